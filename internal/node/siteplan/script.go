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

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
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

// watched runs a command beside a shell that kills both if descriptor 3 ends without a line, as it does with clusterd.
const watched = `(read -r _ <&3 || kill -s KILL 0) >/dev/null 2>&1 & exec /bin/sh -c "$1" 3<&-`

// Script runs a step's command. At its time-out, or when the run is cancelled, it kills the whole process group.
func Script(ctx context.Context, run *v1.PlanRun, step *v1.PlanStep) (string, error) {
	limit := step.GetTimeout().AsDuration()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	said := &tail{}
	watcher, alive, err := os.Pipe()
	if err != nil {
		return "", err
	}
	defer watcher.Close()
	defer alive.Close()
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", watched, "sh", step.GetText())
	cmd.ExtraFiles = []*os.File{watcher}
	cmd.Dir, cmd.Stdout, cmd.Stderr = "/", said, said
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOLDFAST_PLAN=" + run.GetName(), "HOLDFAST_GROUP=" + step.GetGroup(),
		"HOLDFAST_TO_SITE=" + step.GetSite(),
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second // a process that it leaves behind may keep the output open
	err = cmd.Run()
	_, _ = alive.WriteString("\n") // else what the script has left behind ends, too
	switch {
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		return said.String(), nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		err = fmt.Errorf("it was killed after %v", limit)
	}
	if said.String() != "" {
		err = fmt.Errorf("%w: %s", err, said)
	}
	return "", err
}
