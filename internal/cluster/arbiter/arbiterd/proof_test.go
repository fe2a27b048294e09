package arbiterd

import (
	"context"
	"runtime"
	"sync"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/cluster/witness/witnesspb"
)

func TestLooksAreRefusedWhileTheDiskHangs(t *testing.T) {
	w := newWorld(t)
	n, c := w.registered("shop"), w.s.committer
	look := with(n.Prepare("n1", 1), func(r *witnesspb.Request) {
		r.Body = &witnesspb.Request_Look{Look: &witnesspb.Look{}}
	})
	hang, release := context.WithCancel(t.Context())
	defer release()
	c.put(change{apply: func(*tables) error { <-hang.Done(); return nil }, done: func() {}})
	var proof sync.WaitGroup
	proof.Go(func() { c.prove(0) })
	for ctx := w.ctx(); !c.overdue.Load() && ctx.Err() == nil; {
		runtime.Gosched()
	}
	wantRefused(t, "while it hangs", w.do(n, look), witnesspb.Refused_REASON_DAMAGED)
	release()
	proof.Wait()
	if reply := w.do(n, look); reply.GetLooked() == nil {
		t.Errorf("after the write: %v", reply)
	}
}

func TestFailedProofEndsTheArbiter(t *testing.T) {
	w := newWorld(t)
	w.fails = ErrWrite
	must(t, w.s.store.close())
	w.s.committer.prove(proofLimit)
	select {
	case <-w.s.committer.ended:
	default:
		t.Error("it goes on without a store")
	}
}
