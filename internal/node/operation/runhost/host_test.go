package runhost

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A rig has a kind with two steps. Each reports its name, and the second ends only with its context or on a word.
type rig struct {
	*testing.T
	file  string
	begun chan string
	word  chan struct{}
	// events has those of failures.
	events chan *v1.Event
}

func newRig(t *testing.T) rig {
	return rig{t, filepath.Join(t.TempDir(), FileName), make(chan string, 9), make(chan struct{}),
		make(chan *v1.Event, 9)}
}

func (r rig) plan(context.Context, *operation.Env, *v1.SiteElection) (*operation.Plan, error) {
	p := &operation.Plan{Lock: "one"}
	p.Step("first", "", func(context.Context) error {
		r.begun <- "first"
		return nil
	})
	p.Step("second", "", func(ctx context.Context) error {
		r.begun <- "second"
		select {
		case <-ctx.Done():
		case <-r.word:
		}
		return ctx.Err()
	})
	return p, nil
}

func (r rig) host(life context.Context) *Host {
	failed := func(call *audit.Call, why string) { r.events <- call.Failed(why) }
	return New(life, Options{Kinds: operation.Kinds{operation.Define("test", r.plan)}, File: r.file, Failed: failed})
}

// start as a client that dies at once.
func (r rig) start(h *Host, id string) error {
	client, kill := context.WithCancel(r.Context())
	defer kill()
	request, _ := anypb.New(&v1.SiteElection{})
	_, err := h.Start(client, nil, &v1.StartRunRequest{Id: id, Request: request})
	return err
}

func (r rig) expect(steps ...string) {
	for _, want := range steps {
		if step := <-r.begun; step != want {
			r.Fatalf("step %s, want %s", step, want)
		}
	}
}

const someID = "run-12345678"

func (r rig) awaitEnd(h *Host, want v1.Run_State) {
	for !apiview.HasEnded(h.Get(r.Context(), someID)) {
		<-h.wake
	}
	if run := h.Get(r.Context(), someID); run.State != want {
		r.Fatal(run)
	}
}

func TestRunOutlivesClientAndDaemon(t *testing.T) {
	r := newRig(t)
	life, kill := context.WithCancel(t.Context())
	first := r.host(life)
	must(t, r.start(first, someID))
	r.expect("first", "second")
	must(t, r.start(first, someID))
	if err := r.start(first, ""); !operation.HasCode(err, errcode.Conflict) {
		t.Errorf("a second run with the same lock: %v", err)
	}
	kill()
	<-first.wake
	next := r.host(t.Context())
	next.tend(next.runners[0])
	r.expect("second")
	close(r.word)
	r.awaitEnd(next, v1.Run_STATE_DONE)
}

func TestRunWaitsForOneThatTheClusterHasBegun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		h := r.host(t.Context())
		request, _ := anypb.New(&v1.SiteElection{})
		_, err := h.Start(t.Context(), &v1.RunCaller{Who: ByItself}, &v1.StartRunRequest{Request: request})
		must(t, err)
		if err := r.start(h, someID); !operation.HasCode(err, errcode.Conflict) {
			t.Errorf("beside one that goes on: %v", err)
		}
		started := make(chan error)
		go func() { started <- r.start(h, someID) }()
		synctest.Wait()
		close(r.word)
		must(t, <-started)
		r.awaitEnd(h, v1.Run_STATE_DONE)
	})
}

func TestCancelInterruptsAStepEvenWithoutADisk(t *testing.T) {
	r := newRig(t)
	r.file = filepath.Join(r.file, "missing", FileName)
	h := r.host(t.Context())
	must(t, r.start(h, someID))
	r.expect("first", "second")
	must(t, h.Cancel(t.Context(), someID))
	r.awaitEnd(h, v1.Run_STATE_CANCELLED)
}

func TestCancelEndsARunWhoseDaemonHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		defer close(r.word)
		hang := func(context.Context, *v1.RunCaller, operation.Target) (connect.HTTPClient, error) {
			r.begun <- "call"
			<-r.word
			return nil, context.Canceled
		}
		plan := func(_ context.Context, e *operation.Env, _ *v1.SiteElection) (*operation.Plan, error) {
			p := &operation.Plan{}
			p.Step("make", "", func(ctx context.Context) error {
				_ = operation.Tell(ctx, e.Cluster, &v1.FormatFSRequest{})
				return operation.Tell(context.WithoutCancel(ctx), e.Volumes, &v1.DeleteVolumeRequest{})
			})
			return p, nil
		}
		h := New(t.Context(), Options{Kinds: operation.Kinds{operation.Define("test", plan)}, Dial: hang})
		must(t, r.start(h, someID))
		r.expect("call")
		must(t, h.Cancel(t.Context(), someID))
		r.awaitEnd(h, v1.Run_STATE_CANCELLED)
	})
}

func TestGoldenFile(t *testing.T) {
	record := &v1.RunRecord{Format: 1, Revision: 2, Memory: map[string]string{"k": "v"},
		Request: &anypb.Any{TypeUrl: "t", Value: []byte{1}},
		Run: &v1.Run{Id: someID, StartedMs: 3, Steps: []*v1.RunStep{{Name: "s", State: v1.Run_STATE_DONE}},
			Risks: []*v1.Risk{{Code: "c", Object: "o", Facts: map[string]string{"f": "1"}}}}}
	raw := encode([]*v1.RunRecord{record})
	testkit.GoldenFormat(t, "testdata/golden.txt", fmt.Sprintf("%x\n", raw))
	if all, err := decode(raw); err != nil || !proto.Equal(all[0], record) {
		t.Fatal(all, err)
	}
	for n := range raw {
		if _, err := decode(raw[:n]); err == nil {
			t.Errorf("%d of %d bytes are read", n, len(raw))
		}
	}
}

func TestJournalEndsWithItsInterruptedStep(t *testing.T) {
	for fatal, title := range []string{"first", "second"} {
		r := newRig(t)
		life, kill := context.WithCancel(t.Context())
		first := r.host(life)
		run := &v1.Run{Id: someID, Steps: []*v1.RunStep{{Title: "first"}, {Title: "second"}}}
		must(t, first.StartJournal(life, nil, run, func(ctx context.Context, j *operation.Journal) {
			for i := range fatal + 1 {
				_ = j.Take(ctx, i, nil, func() error { return nil }) // the record shows a failure
			}
			kill()
			j.End(v1.Run_STATE_CANCELLED)
		}))
		<-first.wake
		next := r.host(t.Context())
		next.tend(next.runners[0])
		r.awaitEnd(next, v1.Run_STATE_FAILED)
		if got := next.Get(t.Context(), someID).Message; got != `it was interrupted at the step "`+title+`"` {
			t.Error(got)
		}
		if e := <-r.events; !strings.Contains(e.Message, "(operation "+someID+"): it was interrupted") {
			t.Error(e)
		}
	}
}
