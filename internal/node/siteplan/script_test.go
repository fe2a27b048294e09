package siteplan

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == SuperviseCommand {
		os.Exit(Supervise(os.Args[2]))
	}
	os.Exit(m.Run())
}

func TestScript(t *testing.T) {
	for command, want := range map[string]string{
		`printf 'a\n\033b '; echo $HOLDFAST_GROUP`: "a b db <nil>",
		"echo no >&2; exit 3":                      " exit status 3: no",
		"sleep 600 & wait":                         " it was killed after 1s",
	} {
		step := &v1.PlanStep{Text: command, Group: "db", Timeout: durationpb.New(time.Minute)}
		if strings.HasPrefix(command, "sleep") {
			step.Timeout = durationpb.New(time.Second)
		}
		said, err := Script(t.Context(), &v1.PlanRun{}, step)
		if got := fmt.Sprint(said, " ", err); got != want {
			t.Errorf("%s: %q", command, got)
		}
	}
}

// A cancellation closes the lifeline, as the end of clusterd does.
func TestScriptEndsWithAllItsProcesses(t *testing.T) {
	for _, wrapper := range []string{"", "timeout 600", "setsid", "setsid --fork"} {
		fifo := filepath.Join(t.TempDir(), "pid")
		if err := unix.Mkfifo(fifo, 0o600); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		pid := 0
		go func() {
			defer cancel()
			text, _ := os.ReadFile(fifo)
			_, _ = fmt.Sscan(string(text), &pid)
		}()
		command := fmt.Sprintf("%s sh -c 'echo $$ >%s; exec sleep 600'; sleep 600", wrapper, fifo)
		_, err := Script(ctx, &v1.PlanRun{}, &v1.PlanStep{Text: command, Timeout: durationpb.New(time.Minute)})
		if err == nil || pid == 0 || unix.Kill(pid, 0) == nil {
			t.Errorf("below %q, process %d goes on: %v", wrapper, pid, err)
		}
	}
}
