package state

import (
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Package lockspace simulates these rules together with the nodes that obey them.

var uuid = strings.Repeat("a", 32)

func lockCommand(q *v1.ChangeLockspaceRequest) *pb.Command {
	return &pb.Command{Change: &pb.Command_ChangeLockspace{ChangeLockspace: q}}
}

func announceOn(node, name, device string) *pb.Command {
	return lockCommand(&v1.ChangeLockspaceRequest{
		Kind: v1.ChangeLockspaceRequest_KIND_ANNOUNCE, Lockspace: name, Node: node, Device: device, Boot: "first",
	})
}

func byMember(s *pb.State, kind v1.ChangeLockspaceRequest_Kind, node string) *pb.Command {
	space := s.Lockspaces.Spaces[uuid]
	return lockCommand(&v1.ChangeLockspaceRequest{
		Kind: kind, Lockspace: uuid, Member: MemberOn(space, node).GetNumber(), Round: space.Round, Boot: "first",
	})
}

// gfs2OnThree has n1 to n3 in a lockspace. Their group says that time is enough for a takeover.
func gfs2OnThree(t *testing.T, device string) *pb.State {
	s := three(t)
	s.Protocol = MountedProtocol - 1
	refused(t, s, announceOn("n1", uuid, device), CodeConflict)
	s.Protocol = MountedProtocol
	g := s.Groups["web"]
	g.Parallel, g.Takeover = true, v1.Takeover_TAKEOVER_TIME
	g.Resources[0].Type, g.Resources[0].Attributes = GFS2MountType, map[string]string{"BlockDevice": device}
	for _, node := range g.SystemList {
		must(t, s, announceOn(node, uuid, device))
		must(t, s, byMember(s, v1.ChangeLockspaceRequest_KIND_ENTER, node))
	}
	return s
}

func TestOneDeviceHasOneLockspace(t *testing.T) {
	s := gfs2OnThree(t, "/dev/sdb")
	must(t, s, byMember(s, v1.ChangeLockspaceRequest_KIND_LEAVE, "n3"))
	refused(t, s, announceOn("n3", uuid, "/dev/sdc"), CodeConflict)
	refused(t, s, announceOn("n3", strings.Repeat("b", 32), "/dev/sdb"), CodeConflict)
	refused(t, s, announceOn("n2", uuid, "/dev/sdb"), CodeConflict)
	refused(t, s, announceOn("n3", "../home", "/dev/sdb"), CodeInvalid)
	refused(t, s, announceOn("n4", uuid, "/dev/sdb"), CodeStale)
	must(t, s, announceOn("n3", uuid, "/dev/sdb"))
}

func TestNoRepairUnderAMount(t *testing.T) {
	s := gfs2OnThree(t, "/dev/sdb")
	unused := func(name, device string) *pb.Command {
		return lockCommand(&v1.ChangeLockspaceRequest{
			Kind: v1.ChangeLockspaceRequest_KIND_REQUIRE_UNUSED, Lockspace: name, Device: device,
		})
	}
	refused(t, s, unused(uuid, "/dev/sdb"), CodeConflict)
	refused(t, s, unused(uuid, "/dev/sdc"), CodeConflict)
	must(t, s, unused(strings.Repeat("b", 32), "/dev/sdc"))
}

// The agent withdraws after a look at the kernel. A mount may have entered since.
func TestEnteredMemberIsNotWithdrawn(t *testing.T) {
	s := gfs2OnThree(t, "/dev/sdb")
	refused(t, s, byMember(s, v1.ChangeLockspaceRequest_KIND_WITHDRAW, "n3"), CodeStale)
}

func TestProofsThatFreeALockspace(t *testing.T) {
	const volume, disk = "/dev/holdfast/data/home", "/dev/sdb"
	const (
		byTime, storage = pb.Proof_PROOF_TIME, pb.Proof_PROOF_STORAGE
		goodbye, power  = pb.Proof_PROOF_GOODBYE, pb.Proof_PROOF_POWER
	)
	for _, c := range []struct {
		device string
		proofs []pb.Proof
		starts bool
	}{
		{disk, []pb.Proof{byTime}, false},
		{disk, []pb.Proof{storage}, false},
		{disk, []pb.Proof{storage, byTime}, true},
		{disk, []pb.Proof{byTime, storage}, true},
		{disk, []pb.Proof{byTime, power}, true},
		{disk, []pb.Proof{goodbye}, true},
		{volume, []pb.Proof{byTime}, false},
		{volume, []pb.Proof{goodbye}, false}, // its guard says that with the file system still mounted
		{volume, []pb.Proof{storage, byTime}, false},
		{volume, []pb.Proof{power}, true},
	} {
		s := gfs2OnThree(t, c.device)
		must(t, s, evict(s, time.Hour, "n1", statement(s, "n2", "n1", 0), statement(s, "n3", "n1", 0)))
		refused(t, s, byMember(s, v1.ChangeLockspaceRequest_KIND_SHUT_OUT, "n1"), CodeStale)
		must(t, s, byMember(s, v1.ChangeLockspaceRequest_KIND_STOPPED, "n2"))
		must(t, s, byMember(s, v1.ChangeLockspaceRequest_KIND_STOPPED, "n3"))
		for _, p := range c.proofs {
			must(t, s, &pb.Command{Change: &pb.Command_Proven{Proven: &pb.Proven{Node: "n1", RaftId: 1, Proof: p}}})
		}
		if got := s.Lockspaces.Spaces[uuid].Started; got != c.starts {
			t.Errorf("%s after %v: started is %v", c.device, c.proofs, got)
		}
		if c.device == disk && !c.starts {
			refused(t, s, byMember(s, v1.ChangeLockspaceRequest_KIND_SHUT_OUT, "n1"), CodeStale)
		}
	}
}

// A node may report its group offline before it has left the lockspace, as after a reboot.
func TestLostMemberOfADiskIsFencedWhateverItHasReported(t *testing.T) {
	s := gfs2OnThree(t, "/dev/sdb")
	report(t, s, "n1", v1.ResourceState_RESOURCE_STATE_OFFLINE, 1)
	must(t, s, evict(s, time.Hour, "n1", statement(s, "n2", "n1", time.Hour), statement(s, "n3", "n1", time.Hour)))
	if got := Unproven(s, "n1"); !slices.Equal(got, []string{"web"}) {
		t.Errorf("these groups wait for a fence: %v", got)
	}
}

func TestSilentNodeIsExpelledUnlessItHasAnnouncedThat(t *testing.T) {
	s := gfs2OnThree(t, "/dev/sdb")
	must(t, s, byMember(s, v1.ChangeLockspaceRequest_KIND_LEAVE, "n3"))
	nodes := s.Lockspaces.Nodes
	complain := func() {
		must(t, s, lockCommand(&v1.ChangeLockspaceRequest{
			Kind: v1.ChangeLockspaceRequest_KIND_BREAK, NodeId: nodes["n2"].Id, Unheard: []string{"n1"},
		}))
	}
	s.NodeStatus["n1"].Silence = &pb.Silence{}
	if complain(); nodes["n1"].Expelled+nodes["n2"].Expelled != "" {
		t.Errorf("during an announced silence: %v", nodes)
	}
	s.NodeStatus["n1"].Silence = nil
	complain()
	if complain(); nodes["n1"].Expelled == "" || nodes["n2"].Expelled != "" {
		t.Errorf("after it: %v", nodes)
	}
}
