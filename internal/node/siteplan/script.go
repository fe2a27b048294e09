package siteplan

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
	"unicode"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// keptOutput is how many bytes of a script's output the record keeps.
const keptOutput = 300

// tail keeps the end of what is written to it.
type tail struct{ bytes []byte }

func (t *tail) Write(b []byte) (int, error) {
	t.bytes = append(t.bytes, b[max(0, len(b)-keptOutput):]...)
	t.bytes = t.bytes[max(0, len(t.bytes)-keptOutput):]
	return len(b), nil
}

// String is one line without control characters.
func (t *tail) String() string {
	separates := func(r rune) bool { return !unicode.IsPrint(r) || r == ' ' }
	return strings.Join(strings.FieldsFunc(strings.ToValidUTF8(string(t.bytes), "?"), separates), " ")
}

// killPatience is for a script's processes to end, and for those that it leaves behind to close its output.
const killPatience = 5 * time.Second

// Script runs a step's command below [Supervise]. At its time-out, when the run is cancelled, or when clusterd ends,
// that kills all its processes.
func Script(ctx context.Context, run *v1.PlanRun, step *v1.PlanStep) (string, error) {
	limit := step.GetTimeout().AsDuration()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	said := &tail{}
	watched, lifeline, err := os.Pipe()
	if err != nil {
		return "", err
	}
	defer watched.Close()
	defer lifeline.Close()
	cmd := exec.CommandContext(ctx, "/proc/self/exe", SuperviseCommand, step.GetText())
	cmd.ExtraFiles = []*os.File{watched}
	cmd.Dir, cmd.Stdout, cmd.Stderr = "/", said, said
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOLDFAST_PLAN=" + run.GetName(), "HOLDFAST_GROUP=" + step.GetGroup(),
		"HOLDFAST_TO_SITE=" + step.GetSite(),
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel, cmd.WaitDelay = lifeline.Close, killPatience
	switch err = cmd.Run(); {
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		return said.String(), nil
	case cmd.ProcessState != nil && !cmd.ProcessState.Exited():
		err = errors.New("it has not finished, and some of its processes may still run")
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		err = fmt.Errorf("it was killed after %v", limit)
	}
	if said.String() != "" {
		err = fmt.Errorf("%w: %s", err, said)
	}
	return "", err
}
