//go:build linux

package points

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/lockdisk"
	"github.com/holdfast-ha/holdfast/internal/cluster/lockdisk/device"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/witness"
	"github.com/holdfast-ha/holdfast/internal/cluster/witness/witnesspb"
)

// An arbiter that has just been started has seen nobody, and is not believed that nobody is there.
func TestRemembersEnough(t *testing.T) {
	const memory = 30 * time.Second
	for _, c := range []struct {
		l    *witnesspb.Looked
		want string
	}{
		{&witnesspb.Looked{Remembers: durationpb.New(memory)}, ""},
		{&witnesspb.Looked{Remembers: durationpb.New(10 * time.Second)}, "started 10s ago"},
		{&witnesspb.Looked{Remembers: durationpb.New(0), Seen: []*witnesspb.Seen{{Node: "n2"}}}, ""},
		{&witnesspb.Looked{}, "earlier release"},
	} {
		if err := remembersEnough(c.l, memory); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: %v", c.l, err)
		}
	}
}

// What the points have promised about incarnations of the old lineage binds none of the new one: also about those that the
// node which began it had not heard of.
func TestOldSuspicionsDoNotBindANewLineage(t *testing.T) {
	s, err := state.Initial(&v1.Configuration{Cluster: &v1.Cluster{Name: "c"}, Nodes: []*v1.Node{{Name: "n1"}, {Name: "n2"}}})
	if err != nil {
		t.Fatal(err)
	}
	cluster := lockdisk.ID{1}
	ask := func(register uint64, node string, raftID uint64, body *witnesspb.Request) *witnesspb.Request {
		body.Cluster, body.Register, body.Node, body.RaftId = cluster.String(), register, node, raftID
		return body
	}
	// n1 was evicted twice since n2 was cut off.
	suspect := &witnesspb.Request{Body: &witnesspb.Request_Suspect{Suspect: &witnesspb.Suspect{About: "n1", AboutRaftId: s.NextRaftId + 7}}}
	anew, err := state.Anew(s, "n2", "l")
	if err != nil {
		t.Fatal(err)
	}
	oldRegister, oldID := s.NextRaftId, uint64(2)
	register, joins := anew.NextRaftId, anew.NextRaftId+1 // of the points that are added again, and of n1 that joins again
	renew := func() *witnesspb.Request {
		return &witnesspb.Request{Body: &witnesspb.Request_Renew{Renew: &witnesspb.Renew{}}}
	}

	arbiter := witness.NewPoint(0)
	kept := witness.Admitted(nil, oldRegister)
	kept, reply := arbiter.Do(0, kept, ask(oldRegister, "n2", oldID, suspect))
	if reply.GetSuspected() == nil {
		t.Fatal(reply)
	}
	if _, reply = arbiter.Do(0, kept, ask(register, "n1", joins, renew())); reply.GetRenewed() == nil {
		t.Errorf("the same arbiter: %v", reply)
	}

	path := filepath.Join(t.TempDir(), "lock")
	if _, err := device.Format(path, device.FormatOptions{Create: true}); err != nil {
		t.Fatal(err)
	}
	h, slot, err := device.Claim(t.Context(), path, cluster)
	if err != nil {
		t.Fatal(err)
	}
	do := func(number uint32, r *witnesspb.Request) *witnesspb.Reply {
		t.Helper()
		d, err := device.Open(path, lockdisk.Config{Disk: h.Disk, Cluster: cluster, Slot: slot, Number: number, Node: r.GetNode(), RaftID: r.GetRaftId()})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		reply, err := d.Do(t.Context(), r)
		if err != nil {
			t.Fatal(fmt.Errorf("%v: %w", r, err))
		}
		return reply
	}
	if reply := do(2, ask(oldRegister, "n2", oldID, suspect)); reply.GetSuspected() == nil {
		t.Fatal(reply)
	}
	if reply := do(1, ask(register, "n1", joins, renew())); reply.GetRenewed() == nil {
		t.Errorf("the same lock disk: %v", reply)
	}
}
