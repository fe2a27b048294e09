package deliver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
)

// programTimeout where a notifier says nothing.
const programTimeout = 30 * time.Second

// maxSaid bounds what of a program's output goes into an error, in characters.
const maxSaid = 160

type program struct {
	*v1.ProgramNotifier
	run RunProgram
}

func (p program) name() (way, to string) { return "program", p.GetCommand() }

func (p program) argv() ([]string, error) {
	argv, err := shellwords.SplitEscapingAll(p.GetCommand())
	switch {
	case err != nil:
		return nil, err
	case len(argv) == 0:
		return nil, errors.New("no program is named")
	case !filepath.IsAbs(argv[0]):
		return nil, fmt.Errorf("%q is not an absolute path: no search path and no shell is used", argv[0])
	}
	info, err := os.Stat(argv[0])
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular() || info.Mode()&0o111 == 0:
		return nil, fmt.Errorf("%s is not an executable program", argv[0])
	}
	return argv, nil
}

func (p program) check() error {
	_, err := p.argv()
	return err
}

func (p program) send(ctx context.Context, notifier string, m *Message, _ *[]string) error {
	argv, err := p.argv()
	if err != nil {
		return err
	}
	status, said := p.run(ctx, notifier, argv, append(m.JSON(notifier), '\n'), cmp.Or(p.GetTimeout().AsDuration(), programTimeout))
	text := []rune(squeezed(said))
	if len(text) > maxSaid {
		text = append([]rune("…"), text[len(text)-maxSaid:]...)
	}
	tail := ""
	if len(text) > 0 {
		tail = ": " + string(text)
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case status < 0:
		return fmt.Errorf("%s did not end by itself%s", argv[0], tail)
	case status > 0:
		return fmt.Errorf("%s ended with status %d%s", argv[0], status, tail)
	}
	return nil
}
