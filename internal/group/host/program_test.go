package host_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

func TestProgram(t *testing.T) {
	agenttest.InBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		run := func(ctx context.Context, timeout time.Duration, argv ...string) host.ProgramResult {
			return r.Host.RunProgram(ctx, host.Program{Name: "7", Argv: argv, Input: []byte(`{"a":1}`),
				Env: []string{"HOLDFAST_GROUP=web"}, Timeout: timeout})
		}
		background := context.Background()
		got := run(background, time.Minute, agenttest.WriteProgram(t, `cat; echo " $HOLDFAST_GROUP $# $2"; exit 3`),
			"preonline", "two words")
		if got != (host.ProgramResult{Status: 3, Message: `{"a":1} web 2 two words`}) {
			t.Fatalf("%+v", got)
		}
		if got = run(background, time.Minute, "/nowhere/preonline"); got != (host.ProgramResult{Status: -1,
			Message: "no program /nowhere/preonline"}) {
			t.Fatalf("%+v", got)
		}
		if got = run(background, time.Minute, agenttest.WriteProgram(t, `kill -9 $$`)); got.Status != -1 ||
			got.Message != "it was killed by signal 9" {
			t.Fatalf("%+v", got)
		}
		if got = run(background, time.Minute, agenttest.WriteProgram(t,
			`head -c 100000 /dev/zero | tr '\0' x; echo end`)); len(got.Message) > host.TailSize ||
			!strings.HasSuffix(got.Message, "xend") {
			t.Fatalf("%d bytes", len(got.Message))
		}

		// What it leaves behind is killed, also when it takes too long or is not wanted any more.
		pid := filepath.Join(t.TempDir(), "pid")
		gone := func(how string) {
			t.Helper()
			p := host.Process{Pid: pidIn(t, pid)}
			if st, err := host.ReadStat(p.Pid); err == nil && !st.Zombie {
				t.Fatalf("%s: process %d goes on", how, p.Pid)
			}
		}
		child := `setsid sleep 1000 >/dev/null 2>&1 & echo $! >` + pid + `.new; mv ` + pid + `.new ` + pid + "\n"
		if got = run(background, time.Minute, agenttest.WriteProgram(t,
			child+`echo done`)); got != (host.ProgramResult{Status: 0, Message: "done"}) {
			t.Fatalf("%+v", got)
		}
		gone("it has ended")
		for limit := 300 * time.Millisecond; ; limit *= 2 {
			got = run(background, limit, agenttest.WriteProgram(t, child+`echo begun; wait`))
			killed := host.ProgramResult{Status: -1}
			killed.Message = fmt.Sprintf("it took longer than %v and was killed", limit)
			if got == killed && limit < time.Minute {
				continue // before it had a child, which shows nothing
			}
			if killed.Message += ": begun"; got != killed {
				t.Fatalf("%+v", got)
			}
			break
		}
		gone("it was too slow")
		if err := os.Remove(pid); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(background)
		ended := make(chan host.ProgramResult)
		go func() { ended <- run(ctx, time.Minute, agenttest.WriteProgram(t, child+`wait`)) }()
		pidIn(t, pid)
		cancel()
		if got = <-ended; got != (host.ProgramResult{Status: -1, Message: "it was ended early"}) {
			t.Fatalf("%+v", got)
		}
		gone("it was not wanted any more")

		if left := agenttest.Must(filepath.Glob(filepath.Join(r.Host.RunDir, "agents", "*"))); len(left) > 0 {
			t.Fatalf("left behind: %v", left)
		}
		if left := agenttest.Must(filepath.Glob(filepath.Join(r.Host.GroupDir(host.ProgramGroup),
			"*.call"))); r.Host.Cgroup != "" && len(left) > 0 {
			t.Fatalf("left behind: %v", left)
		}
		r.Host.Close()
		if got = run(background, time.Minute, "/bin/true"); got.Status != -1 {
			t.Fatalf("%+v", got)
		}
	})
}

// pidIn waits for a file with a process number.
func pidIn(t *testing.T, file string) (pid int) {
	t.Helper()
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); {
		if n, err := os.ReadFile(file); err == nil {
			for _, c := range strings.TrimSpace(string(n)) {
				pid = pid*10 + int(c-'0')
			}
			return pid
		}
	}
	t.Fatalf("%s never comes", file)
	return 0
}
