package agenttest

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

const (
	Online  = v1.ResourceState_RESOURCE_STATE_ONLINE
	Offline = v1.ResourceState_RESOURCE_STATE_OFFLINE
	Faulted = v1.ResourceState_RESOURCE_STATE_FAULTED
)

// Rig is a host under test.
type Rig struct {
	T       *testing.T
	Host    *host.Host
	Options host.Options
	Token   uint64
}

// InBothModes runs a test with control groups and without.
func InBothModes(t *testing.T, test func(t *testing.T, r *Rig), families ...host.Family) {
	for _, mode := range []string{"cgroups", "sessions"} {
		t.Run(mode, func(t *testing.T) { test(t, NewRig(t, mode, families...)) })
	}
}

// NewRig returns a host with these agents. mode is "cgroups" or "sessions".
func NewRig(t *testing.T, mode string, families ...host.Family) *Rig {
	t.Helper()
	opts := host.Options{Node: "n1", RunDir: t.TempDir(), Families: families}
	opts.CgroupRoot = t.TempDir() // not a control group
	if mode == "cgroups" {
		if os.Geteuid() != 0 {
			t.Skip("control groups need root")
		}
		own, err := host.OwnCgroup()
		if err != nil {
			t.Fatal(err)
		}
		opts.CgroupRoot = filepath.Join(own, fmt.Sprintf("holdfast-test-%d-%s", os.Getpid(), host.FileName(t.Name())))
		t.Cleanup(func() {
			ctx, cancel := context.WithTimeout(context.Background(), host.KillTime)
			defer cancel()
			if err := host.KillCgroup(ctx, opts.CgroupRoot); err != nil {
				t.Error(err)
			}
			removeCgroups(t, opts.CgroupRoot)
		})
	}
	r := &Rig{T: t, Options: opts}
	r.Open()
	if (r.Host.Cgroup != "") != (mode == "cgroups") {
		t.Fatalf("control group %q in mode %s", r.Host.Cgroup, mode)
	}
	t.Cleanup(func() {
		for _, f := range Must(filepath.Glob(filepath.Join(r.Host.RecordsDir(), "*.json"))) {
			group, resource, _ := strings.Cut(strings.TrimSuffix(filepath.Base(f), ".json"), ".")
			p := host.Place{Host: r.Host, Group: host.PlainName(group), Resource: host.PlainName(resource)}
			if err := p.Kill(context.Background()); err != nil {
				t.Error(err)
			}
		}
		r.Host.Close()
	})
	return r
}

func Must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func removeCgroups(t *testing.T, dir string) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Error(err)
	}
	for _, e := range entries {
		if e.IsDir() {
			removeCgroups(t, filepath.Join(dir, e.Name()))
		}
	}
	if err := os.Remove(dir); err != nil {
		t.Error(err)
	}
}

func (r *Rig) Open() {
	r.T.Helper()
	h, err := host.New(r.Options)
	if err != nil {
		r.T.Fatal(err)
	}
	r.Host = h
}

// Reopen replaces the host by a new one, as after a crash of the engine.
func (r *Rig) Reopen() {
	r.T.Helper()
	r.Host.Close()
	r.Open()
}

func (r *Rig) Begin(c agent.Call) <-chan agent.Result {
	r.Token++
	c.Token = r.Token
	if c.Group == "" {
		c.Group = "web"
	}
	if c.Resource == "" {
		c.Resource = "app"
	}
	if c.Timeout == 0 {
		c.Timeout = 20 * time.Second
	}
	full := map[string]string{}
	if k := host.FindKind(r.Host.Families, c.Type); k != nil {
		for _, a := range k.Type.GetAttributes() {
			full[a.Name] = a.Default
		}
	}
	for k, v := range c.Attributes {
		full[k] = v
	}
	c.Attributes = full
	out := make(chan agent.Result, 1)
	r.Host.Run(c, func(res agent.Result) { out <- res })
	return out
}

func (r *Rig) Call(c agent.Call) agent.Result {
	r.T.Helper()
	select {
	case res := <-r.Begin(c):
		return res
	case <-time.After(time.Minute):
		r.T.Fatalf("%s was never answered", c.Entry)
		return agent.Result{}
	}
}

func (r *Rig) Do(typ string, e agent.EntryPoint, attributes map[string]string) agent.Result {
	r.T.Helper()
	res := r.Call(agent.Call{Type: typ, Entry: e, Attributes: attributes})
	if res.Err != "" || res.TimedOut {
		r.T.Fatalf("%s: %+v", e, res)
	}
	return res
}

func (r *Rig) WantState(typ string, attributes map[string]string, want v1.ResourceState) agent.Result {
	r.T.Helper()
	res := r.Do(typ, agent.Monitor, attributes)
	if res.State != want {
		r.T.Fatalf("monitor says %s, not %s: %s", res.State, want, res.Message)
	}
	return res
}

// Monitor looks, and has changes told from then on.
func (r *Rig) Monitor(typ string, attributes map[string]string) agent.Result {
	r.T.Helper()
	res := r.Call(agent.Call{Type: typ, Entry: agent.Monitor, Attributes: attributes, Watch: true})
	if res.Err != "" || res.TimedOut {
		r.T.Fatalf("monitor: %+v", res)
	}
	return res
}

// WatchState is wantState with a watch.
func (r *Rig) WatchState(typ string, attributes map[string]string, want v1.ResourceState) agent.Result {
	r.T.Helper()
	res := r.Monitor(typ, attributes)
	if res.State != want {
		r.T.Fatalf("monitor says %s, not %s: %s", res.State, want, res.Message)
	}
	return res
}

// Notice waits for the next notice.
func (r *Rig) Notice() agent.Notice {
	r.T.Helper()
	select {
	case n := <-r.Host.Notices():
		return n
	case <-time.After(time.Minute):
		r.T.Fatal("no notice came")
		return agent.Notice{}
	}
}

// DropNotices discards the notices that wait. The host keeps one for each resource, so an old one would hide the next.
func (r *Rig) DropNotices() {
	r.T.Helper()
	const last = "the end of the old notices"
	r.Host.Notice(host.Key{Resource: last}, last)
	for r.Notice().What != last {
	}
}

// Script writes an executable shell script.
func Script(t *testing.T, lines ...string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "program")
	// A child that is forked meanwhile would keep the file open, and running it would fail with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(name, []byte("#!/bin/sh\n"+strings.Join(lines, "\n")+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	return name
}

func (r *Rig) Members() []host.ProcStat {
	r.T.Helper()
	m, err := host.Place{Host: r.Host, Group: "web", Resource: "app"}.Members()
	if err != nil {
		r.T.Fatal(err)
	}
	return m
}

// Until repeats a condition that must come true by events that the test can't wait for otherwise.
func Until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	end := time.Now().Add(time.Minute)
	for !ok() {
		if time.Now().After(end) {
			testkit.TimedOut(t, "never: %s", what)
		}
		unix.Nanosleep(&unix.Timespec{Nsec: 1e6}, nil)
	}
}

func (r *Rig) WantErr(c agent.Call, want string) {
	r.T.Helper()
	if res := r.Call(c); !strings.Contains(res.Err, want) || res.Err == "" {
		r.T.Errorf("%s: %+v, not %q", c.Entry, res, want)
	}
}

func With(a map[string]string, pairs ...string) map[string]string {
	a = maps.Clone(a)
	for i := 0; i < len(pairs); i += 2 {
		a[pairs[i]] = pairs[i+1]
	}
	return a
}

// Slowly is do with time for a busy machine.
func (r *Rig) Slowly(typ string, e agent.EntryPoint, a map[string]string) {
	r.T.Helper()
	if res := r.Call(agent.Call{Type: typ, Entry: e, Attributes: a, Timeout: 50 * time.Second}); res.Err != "" {
		r.T.Fatalf("%s: %+v", e, res)
	}
}

// Fails wants an entry point to fail with these words.
func (r *Rig) Fails(typ string, e agent.EntryPoint, a map[string]string, words string) {
	r.T.Helper()
	res := r.Call(agent.Call{Type: typ, Entry: e, Attributes: a, Name: "reload"})
	if res.Err == "" || !strings.Contains(res.Err+res.LastWords, words) {
		r.T.Fatalf("%s should fail with %q: %+v", e, words, res)
	}
}

func (r *Rig) SignalAll(by unix.Signal) {
	r.T.Helper()
	for range 2 { // the first round may miss a child that is being born
		for _, m := range r.Members() {
			_ = m.Signal(by)
		}
	}
}

// Serves takes a server through its life and through the faults that all servers have. use does what a client does.
func (r *Rig) Serves(typ string, a map[string]string, use func()) {
	t := r.T
	t.Helper()
	r.WantState(typ, a, Offline)
	drill := agent.Call{Type: typ, Entry: agent.Action, Name: agent.DrillAction, Attributes: a}
	if res := r.Call(drill); res.Err != "" {
		t.Fatalf("drill: %+v", res)
	}
	r.Slowly(typ, agent.Online, a)
	use() // at once: online has waited
	r.Slowly(typ, agent.Online, a)
	if res := r.WatchState(typ, a, Online); res.Watched || !res.WatchedPartly {
		t.Fatalf("its process is to be watched, and it is to be asked all the same: %+v", res)
	}

	var res agent.Result
	for try := 0; res.State != Faulted && try < 100; try++ { // threads do not all stop at once
		r.SignalAll(unix.SIGSTOP)
		res = r.Call(agent.Call{Type: typ, Entry: agent.Monitor, Attributes: a, Timeout: 3 * time.Second})
	}
	if res.State != Faulted || !strings.Contains(res.Message, "no answer within") {
		t.Fatalf("hung: %+v", res)
	}
	r.Slowly(typ, agent.Clean, a)
	r.WantState(typ, a, Offline)

	r.Slowly(typ, agent.Online, a)
	use()
	r.WatchState(typ, a, Online)
	r.SignalAll(unix.SIGKILL)
	r.Notice()
	Until(t, "its death is seen", func() bool { return r.Monitor(typ, a).State != Online })
	r.Slowly(typ, agent.Clean, a)

	r.Slowly(typ, agent.Online, a)
	use()
	r.Reopen()
	r.WantState(typ, a, Online)
	if res := r.Call(agent.Call{Type: typ, Entry: agent.Offline, Attributes: a,
		Timeout: 50 * time.Second}); res.Err+res.KilledAfter != "" {
		t.Fatalf("offline: %+v", res)
	}
	if r.WantState(typ, a, Offline); len(r.Members()) > 0 {
		t.Fatalf("processes are left: %v", r.Members())
	}
}
