package state

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// The coordination points, which together are one voter.

// WitnessName stands for the coordination points where voters have names; no node has it.
const WitnessName = ""

// WitnessID is the raft id of the coordination points where they vote, else 0.
func WitnessID(s *pb.State) uint64 {
	if w := s.GetWitness(); w.GetVotes() {
		return w.GetRaftId()
	}
	return 0
}

// IsWitness says whether a raft id is that of the coordination points, or of
// those before them, whose vote may still count.
func IsWitness(s *pb.State, raftID uint64) bool {
	w := s.GetWitness()
	return raftID != 0 && (raftID == w.GetRaftId() || raftID == w.GetFormer().GetRaftId())
}

// Voters of the view, the coordination points included.
func Voters(s *pb.State) int {
	n := len(s.GetView().GetMembers())
	if WitnessID(s) != 0 {
		n++
	}
	return n
}

// WitnessVotes says whether points vote in a view with so many members: exactly
// where the number is even, so that healthy nodes alone are always a majority.
func WitnessVotes(points []*v1.CoordinationPoint, members int) bool {
	return len(points) > 0 && members%2 == 0
}

// MaxNodes of a cluster; also the number of blocks on a lock disk.
const MaxNodes = 64

// numberNodes gives every node without one the lowest number that is free.
func numberNodes(s *pb.State) {
	used := map[uint32]bool{}
	for _, st := range s.NodeStatus {
		used[st.GetNumber()] = true
	}
	next := uint32(1)
	for _, name := range SortedKeys(s.NodeStatus) {
		if st := s.NodeStatus[name]; st.GetNumber() == 0 {
			for used[next] {
				next++
			}
			st.Number, used[next] = next, true
		}
	}
}

// CheckPoints says what is wrong with a set of coordination points.
func CheckPoints(points []*v1.CoordinationPoint) *Refused {
	if n := len(points); n != 0 && n != 1 && n != 3 {
		return refuse(CodeInvalid, "%d coordination points: one or three are possible (of two, the loss of either would stop them all)", n)
	}
	names, places := map[string]bool{}, map[string]string{}
	for _, p := range points {
		name := p.GetName()
		var place string
		switch k := p.GetKind().(type) {
		case *v1.CoordinationPoint_Arbiter:
			if k.Arbiter.GetAddress() == "" || len(k.Arbiter.GetKeyFingerprint()) != 64 || k.Arbiter.GetInstance() == "" {
				return refuse(CodeInvalid, "coordination point %s needs the arbiter's address, key fingerprint and instance: holdfast quorum add takes them from a token of the arbiter", name)
			}
			place = "arbiter " + k.Arbiter.GetInstance()
		case *v1.CoordinationPoint_LockDisk:
			if !filepath.IsAbs(k.LockDisk.GetPath()) || len(k.LockDisk.GetDisk()) != 32 {
				return refuse(CodeInvalid, "coordination point %s needs an absolute path and the identity of a formatted lock disk", name)
			}
			place = "lock disk " + k.LockDisk.GetDisk()
		default:
			return refuse(CodeInvalid, "coordination point %s is neither an arbiter nor a lock disk", name)
		}
		switch other := places[place]; {
		case name == "":
			return refuse(CodeInvalid, "a coordination point has no name")
		case names[name]:
			return refuse(CodeConflict, "there are two coordination points named %s", name)
		case other != "":
			return refuse(CodeConflict, "%s and %s are the same %s: points must fail independently", other, name, place)
		}
		names[name], places[place] = true, name
	}
	return nil
}

func (a *applier) wantPoints(c *pb.WantPoints) *Refused {
	w := a.s.GetWitness()
	if c.GetBaseRaftId() != w.GetRaftId() || w.GetWanted() != nil {
		return refuse(CodeStale, "the coordination points have changed meanwhile, or are being changed: check them "+
			"with holdfast quorum show")
	}
	if err := CheckPoints(c.GetPoints()); err != nil {
		return err
	}
	if w == nil {
		w = &pb.Witness{}
		a.s.Witness = w
	}
	w.Wanted = &pb.Points{}
	for _, p := range c.GetPoints() {
		w.Wanted.Points = append(w.Wanted.Points, proto.CloneOf(p))
	}
	a.out.ViewChanged = true
	return nil
}

// setPoints begins a view in which the wanted points vote, if any do.
func (a *applier) setPoints(c *pb.SetPoints) *Refused {
	if err := a.checkBase(c.GetBaseEpoch()); err != nil {
		return err
	}
	w := a.s.GetWitness()
	switch {
	case w.GetWanted() == nil:
		return refuse(CodeStale, "no change of the coordination points is pending")
	case c.GetRaftId() != a.s.NextRaftId:
		return refuse(CodeStale, "the next raft id is %d, not %d", a.s.NextRaftId, c.GetRaftId())
	}
	a.s.NextRaftId++
	var names []string
	for _, p := range w.Wanted.GetPoints() {
		names = append(names, p.GetName())
	}
	slices.Sort(names)
	w.Former = nil
	if w.GetVotes() {
		w.Former = &pb.FormerPoints{RaftId: w.GetRaftId(), Points: w.GetPoints()}
	}
	w.RaftId, w.Points, w.Wanted = c.GetRaftId(), w.Wanted.GetPoints(), nil
	w.Troubles, w.NoArbitration = nil, false // what members say of points is about these from now on
	a.nextView(nil, nil)
	text := "there are no coordination points any more"
	if len(names) > 0 {
		text = fmt.Sprintf("the coordination points are %v", names)
	}
	a.event(&v1.Event{Severity: v1.Severity_SEVERITY_INFORMATION, Code: "quorum.changed", Message: text})
	return nil
}

// setPointPaths changes where nodes find a lock disk. It is the same one, and so is its register.
func (a *applier) setPointPaths(c *pb.SetPointPaths) *Refused {
	w := a.s.GetWitness()
	if c.GetWitnessRaftId() != w.GetRaftId() || w.GetWanted() != nil {
		return refuse(CodeStale, "the coordination points have changed meanwhile, or are being changed: check them "+
			"with holdfast quorum show")
	}
	i := slices.IndexFunc(w.GetPoints(), func(p *v1.CoordinationPoint) bool { return p.GetName() == c.GetPoint() && p.GetLockDisk() != nil })
	if i < 0 {
		return refuse(CodeNotFound, "there is no lock disk %s among the coordination points", c.GetPoint())
	}
	for _, path := range append(slices.Collect(maps.Values(c.GetPaths())), c.GetPath()) {
		if !filepath.IsAbs(path) {
			return refuse(CodeInvalid, "the path %q is not absolute", path)
		}
	}
	disk := w.Points[i].GetLockDisk()
	for _, p := range slices.Concat(w.GetPoints(), w.GetFormer().GetPoints()) {
		if d := p.GetLockDisk(); d != nil && d.GetDisk() == disk.GetDisk() {
			d.Path, d.Paths = c.GetPath(), maps.Clone(c.GetPaths())
		}
	}
	return nil
}

// judgePoints tells, once, that members can't use coordination points, and that nobody reaches a majority of them.
func (a *applier) judgePoints() {
	w := a.s.GetWitness()
	switch a.c.GetChange().(type) {
	case *pb.Command_Stand, *pb.Command_Evict, *pb.Command_Leave, *pb.Command_Promote:
	default:
		return
	}
	if len(w.GetPoints()) == 0 {
		return
	}
	troubles, words, able := map[string]pb.PointTrouble_Kind{}, map[string]string{}, false
	for _, m := range a.s.GetView().GetMembers() {
		usable := len(w.GetPoints())
		for _, t := range PointTroubles(a.s, m.GetNode()) {
			if t.GetKind() > troubles[t.GetPoint()] {
				troubles[t.GetPoint()] = t.GetKind()
				words[t.GetPoint()] = fmt.Sprintf("%s can't use the coordination point %s: %s", m.GetNode(), t.GetPoint(), t.GetWhy())
			}
			usable--
		}
		able = able || usable > len(w.GetPoints())/2
	}
	for _, p := range w.GetPoints() {
		name := p.GetName()
		e := &v1.Event{Severity: v1.Severity_SEVERITY_WARNING, Message: words[name]}
		switch is := troubles[name]; {
		case is == w.GetTroubles()[name]:
			continue
		case is == pb.PointTrouble_KIND_UNSPECIFIED:
			e.Severity, e.Code, e.Message = v1.Severity_SEVERITY_INFORMATION, "quorum.point-back", fmt.Sprintf("all members can use the coordination point %s again", name)
		case is == pb.PointTrouble_KIND_ABSTAINS:
			e.Code = "quorum.point-abstains"
		case is == pb.PointTrouble_KIND_NOT_SHARED:
			e.Severity, e.Code = v1.Severity_SEVERITY_ERROR, "quorum.point-not-shared"
		default:
			e.Code = "quorum.point-lost"
		}
		a.event(e)
	}
	if !able && !w.NoArbitration {
		a.event(&v1.Event{Severity: v1.Severity_SEVERITY_ERROR, Code: "quorum.no-arbitration",
			Message: "no member can use a majority of the coordination points: nothing stops while the nodes see each other, but the next failure of a node, or a split, may stop everything"})
	}
	w.Troubles, w.NoArbitration = troubles, !able
}

// PointTroubles are the coordination points that a member has said it can't use.
func PointTroubles(s *pb.State, node string) (out []*pb.PointTrouble) {
	m, st := MemberOf(s, node), s.GetStandings()[node]
	if m == nil || st.GetRaftId() != m.GetRaftId() || st.GetWitnessRaftId() != s.GetWitness().GetRaftId() {
		return nil
	}
	for _, t := range st.GetPoints() {
		if slices.ContainsFunc(s.GetWitness().GetPoints(), func(p *v1.CoordinationPoint) bool { return p.GetName() == t.GetPoint() }) {
			out = append(out, t)
		}
	}
	return out
}
