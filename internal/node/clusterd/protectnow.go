package clusterd

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
)

// protectLimit is how long guard's answer is waited for. A guard that restarts meanwhile never gives one.
const protectLimit = 10 * time.Second

// protectNow adds a process group to what guard stops of a group, and waits for its answer. It is for a service that
// another daemon has started, whose processes nobody could name before.
func (n *node) protectNow(ctx context.Context, group string, processGroup int) error {
	ctx, cancel := context.WithTimeout(ctx, protectLimit)
	defer cancel()
	g, answer := &n.guard, make(chan error, 1)
	var call uint64
	n.post(func() {
		p := proto.CloneOf(g.protected[group])
		if p == nil || !g.lease.GetHeld() {
			answer <- errors.New("this node has no lease for the group")
			return
		}
		p.ProcessGroups, call = append(p.ProcessGroups, int32(processGroup)), g.newCall()
		if !g.send(&guardpb.ToGuard{Call: call, Body: &guardpb.ToGuard_Protect{Protect: p}}) {
			answer <- errors.New("guard is not connected")
			return
		}
		g.protected[group], g.awaited[call] = p, answer
	})
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		go n.post(func() { delete(g.awaited, call) })
		return errors.New("guard has not answered")
	}
}

// protectedNow passes guard's answer on, if protectNow waits for it.
func (g *guardSide) protectedNow(call uint64, refusal string) {
	answer, ok := g.awaited[call]
	delete(g.awaited, call)
	switch {
	case ok && refusal != "":
		answer <- errors.New(refusal)
	case ok:
		answer <- nil
	}
}
