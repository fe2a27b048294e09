package host

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// A call that hangs in the kernel is answered, and so are the monitors after it (H5); other resources don't notice.
func TestStuckCall(t *testing.T) {
	release := make(chan struct{})
	defer close(release)
	r := newBare(t, "Stuck", func(_ context.Context, _ *Host, c agent.Call) agent.Result {
		if c.Resource == "app" {
			<-release
		}
		return Found(true, false, "")
	})
	r.h.giveUpAfter = time.Millisecond
	for range 2 {
		if res := r.call(agent.Call{Type: "Stuck", Entry: agent.Monitor, Timeout: time.Millisecond}); !res.TimedOut {
			t.Fatalf("%+v", res)
		}
	}
	if res := r.call(agent.Call{Type: "Stuck", Resource: "other", Entry: agent.Monitor}); res.Err != "" {
		t.Fatalf("%+v", res)
	}
}

// Monitors that hang never keep an offline waiting.
func TestMonitorsDoNotBlockActions(t *testing.T) {
	r := newBare(t, "Slow", func(ctx context.Context, _ *Host, c agent.Call) agent.Result {
		if c.Entry == agent.Monitor {
			<-ctx.Done()
			return Failed(ctx.Err())
		}
		return agent.Result{}
	})
	var hung []<-chan agent.Result
	for i := range 3 * r.h.pool.lanes[0].places {
		hung = append(hung, r.begin(agent.Call{Type: "Slow", Resource: fmt.Sprint(i), Entry: agent.Monitor,
			Timeout: time.Hour}))
	}
	if res := r.call(agent.Call{Type: "Slow", Entry: agent.Offline}); res.Err != "" {
		t.Fatalf("%+v", res)
	}
	r.h.Cancel(uint64(len(hung))) // one that has not begun
	r.h.Cancel(1)
	for _, i := range []int{0, len(hung) - 1} {
		if res := <-hung[i]; !strings.Contains(res.Err, "cancelled") || res.TimedOut {
			t.Fatalf("%+v", res)
		}
	}
}

// bare is a host with one agent, and without control groups.
type bare struct {
	h     *Host
	token uint64
}

func newBare(t *testing.T, name string, run func(context.Context, *Host, agent.Call) agent.Result) *bare {
	t.Helper()
	only := Family{Kinds: []Kind{{Type: &v1.ResourceType{Name: name}, Run: run}}}
	h, err := New(Options{Node: "n1", RunDir: t.TempDir(), CgroupRoot: t.TempDir(), Families: []Family{only}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.Close)
	return &bare{h: h}
}

func (b *bare) begin(c agent.Call) <-chan agent.Result {
	b.token++
	c.Token = b.token
	c.Group = "web"
	c.Resource = cmp.Or(c.Resource, "app")
	c.Timeout = cmp.Or(c.Timeout, 20*time.Second)
	out := make(chan agent.Result, 1)
	b.h.Run(c, func(r agent.Result) { out <- r })
	return out
}

func (b *bare) call(c agent.Call) agent.Result { return <-b.begin(c) }

// Thousands of calls that wait hold no goroutine, and each gets its answer when the host is closed.
func TestWaitingCallsAreCheap(t *testing.T) {
	const calls = 10_000
	release := make(chan struct{})
	r := newBare(t, "Slow", func(context.Context, *Host, agent.Call) agent.Result {
		<-release
		return agent.Result{}
	})
	before := runtime.NumGoroutine()
	answers := make(chan agent.Result, calls)
	for i := range calls {
		r.h.Run(agent.Call{
			Token: uint64(i + 1), Type: "Slow", Group: "g", Resource: fmt.Sprint(i), Entry: agent.Monitor,
			Timeout: time.Hour,
		}, func(res agent.Result) { answers <- res })
	}
	if n := runtime.NumGoroutine() - before; n > 4*r.h.pool.lanes[0].most {
		t.Errorf("%d goroutines for %d calls", n, calls)
	}
	r.h.Cancel(calls)
	if res := <-answers; res.Err != "cancelled before it began" {
		t.Fatalf("%+v", res)
	}
	close(release)
	r.h.Close()
	stopped := 0
	for range calls - 1 {
		if res := <-answers; res.Err == "the engine is stopping" {
			stopped++
		}
	}
	if stopped == 0 {
		t.Error("none was waiting any more")
	}
}
