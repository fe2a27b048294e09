package servicehost

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
	"unicode"

	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
	"github.com/holdfast-ha/holdfast/internal/node/siteplan"
)

// searchPath of scripts, and for the programs that a recipe needs.
const searchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

const (
	// keptOutput is how many bytes of a script's output are kept.
	keptOutput = 800
	// killPatience is for a script's processes to end, and for those that it leaves behind to close its output.
	killPatience = 5 * time.Second
)

// run a script of a step, with further values.
func (j *job) run(ctx context.Context, script string, more recipe.Values) error {
	values := recipe.Values{}
	maps.Copy(values, j.values)
	maps.Copy(values, more)
	_, err := runScript(ctx, script, values, j.lock)
	return err
}

// runScript returns the standard output in one line. Its error says what the script has said. lock may be nil.
func runScript(ctx context.Context, script string, values recipe.Values, lock *os.File) (string, error) {
	watched, lifeline, err := os.Pipe()
	if err != nil {
		return "", err
	}
	defer watched.Close()
	defer lifeline.Close()
	var out, complaints tail
	cmd := exec.CommandContext(ctx, "/proc/self/exe", siteplan.SuperviseCommand, "set -eu; umask 022; "+script) // H5
	cmd.ExtraFiles = []*os.File{watched, lock}
	cmd.Dir, cmd.Stdout, cmd.Stderr = "/", &out, &complaints
	cmd.Env = []string{"PATH=" + searchPath, "HOME=/root"}
	for name, value := range values {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel, cmd.WaitDelay = lifeline.Close, killPatience
	switch err := cmd.Run(); {
	case ctx.Err() != nil:
		return "", ctx.Err()
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		return oneLine(string(out)), nil
	default:
		said := oneLine(string(out) + " " + string(complaints))
		for name, value := range values {
			if secret.Name(name) && value != "" {
				said = strings.ReplaceAll(said, value, secret.Hidden)
			}
		}
		return "", errors.New(cmp.Or(said, "its script has failed: "+err.Error()))
	}
}

// tail keeps the end of what is written to it.
type tail []byte

func (t *tail) Write(b []byte) (int, error) {
	*t = append(*t, b[max(0, len(b)-keptOutput):]...)
	*t = (*t)[max(0, len(*t)-keptOutput):]
	return len(b), nil
}

// oneLine has no control characters, and is valid UTF-8, as a message of the API must be.
func oneLine(text string) string {
	separates := func(r rune) bool { return !unicode.IsPrint(r) || r == ' ' }
	return strings.Join(strings.FieldsFunc(strings.ToValidUTF8(text, "?"), separates), " ")
}
