package state

import (
	"cmp"
	"encoding/hex"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// The log lists the members of each GFS2's lockspace (docs/design/gfs2.md). Each change of them begins a round. A round
// starts when all kernels have stopped in it, and every lost member is shut out.

// GFS2MountType is the type of the resources that mount a GFS2.
const GFS2MountType = "GFS2Mount"

// Phases of a member of a lockspace.
const (
	Announced = v1.LockspaceMember_PHASE_ANNOUNCED
	Entered   = v1.LockspaceMember_PHASE_ENTERED
	Lost      = v1.LockspaceMember_PHASE_LOST
	Expired   = v1.LockspaceMember_PHASE_EXPIRED
)

const (
	volumeDevices = "/dev/holdfast/"
	maxDevicePath = 4096
)

// IsLockspaceName says whether a name is a UUID in 32 hexadecimal digits.
func IsLockspaceName(name string) bool {
	id, err := hex.DecodeString(name)
	return err == nil && len(id) == 16
}

// OnVolume says whether a lockspace's device is a volume, which shuts lost nodes out by itself.
func OnVolume(space *v1.Lockspace) bool { return strings.HasPrefix(space.GetDevice(), volumeDevices) }

// LockspaceOf returns the lockspace of a device, or nil.
func LockspaceOf(all *v1.Lockspaces, device string) (name string, _ *v1.Lockspace) {
	for name, space := range all.GetSpaces() {
		if space.GetDevice() == device {
			return name, space
		}
	}
	return "", nil
}

// MemberOn returns a node's member of a lockspace, or nil.
func MemberOn(space *v1.Lockspace, node string) *v1.LockspaceMember {
	for _, m := range space.GetMembers() {
		if m.GetNode() == node {
			return m
		}
	}
	return nil
}

// MembersIn returns the members that are in one of some phases, the oldest first.
func MembersIn(space *v1.Lockspace, phases ...v1.LockspaceMember_Phase) (members []*v1.LockspaceMember) {
	for _, m := range space.GetMembers() {
		if slices.Contains(phases, m.GetPhase()) {
			members = append(members, m)
		}
	}
	return members
}

// LockspaceTrouble says for which lost node a lockspace waits; empty: for none.
func LockspaceTrouble(space *v1.Lockspace) string {
	lost := MembersIn(space, Lost, Expired)
	switch {
	case len(lost) == 0:
		return ""
	case OnVolume(space):
		return lost[0].GetNode() + " is lost, and the volume has not shut it out yet"
	}
	return lost[0].GetNode() + " is lost, and is not fenced yet; if it is off, run holdfast node confirm-down " +
		lost[0].GetNode()
}

// mountsGFS2OnDisk says whether a group mounts a GFS2 on something else than a volume.
func mountsGFS2OnDisk(g *v1.Group) bool {
	for _, r := range g.GetResources() {
		if r.GetType() != GFS2MountType {
			continue
		}
		for _, node := range g.GetSystemList() {
			device := cmp.Or(r.GetNodeAttributes()[node].GetValues()["BlockDevice"], r.GetAttributes()["BlockDevice"])
			if !strings.HasPrefix(device, volumeDevices) {
				return true
			}
		}
	}
	return false
}

// lostOnDisk says whether such a group needs a node fenced, whatever the node has last reported of it.
func lostOnDisk(s *pb.State, g *v1.Group, node string) bool {
	for _, space := range s.GetLockspaces().GetSpaces() {
		if phase := MemberOn(space, node).GetPhase(); !OnVolume(space) && (phase == Lost || phase == Expired) {
			return mountsGFS2OnDisk(g)
		}
	}
	return false
}

func (a *applier) changeLockspace(c *v1.ChangeLockspaceRequest) *Refused {
	switch c.GetKind() {
	case v1.ChangeLockspaceRequest_KIND_ANNOUNCE:
		return a.announce(c)
	case v1.ChangeLockspaceRequest_KIND_UNHEARD, v1.ChangeLockspaceRequest_KIND_BREAK:
		return a.unheard(c)
	}
	space := a.s.GetLockspaces().GetSpaces()[c.GetLockspace()]
	if c.GetKind() == v1.ChangeLockspaceRequest_KIND_REQUIRE_UNUSED {
		return requireUnused(space, c.GetDevice())
	}
	i := slices.IndexFunc(space.GetMembers(), func(m *v1.LockspaceMember) bool { return m.Number == c.GetMember() })
	if i < 0 {
		return refuse(CodeStale, "lockspace %s has no member %d", c.GetLockspace(), c.GetMember())
	}
	switch m, kind := space.Members[i], c.GetKind(); {
	case kind == v1.ChangeLockspaceRequest_KIND_ENTER && m.Phase == Announced:
		m.Phase = Entered
		a.beginRound(space)
	case kind == v1.ChangeLockspaceRequest_KIND_STOPPED && m.Phase == Entered && c.GetRound() == space.Round:
		m.Stopped = space.Round
	case kind == v1.ChangeLockspaceRequest_KIND_WITHDRAW && m.Phase == Announced:
		a.dropMember(space, m)
	case kind == v1.ChangeLockspaceRequest_KIND_LEAVE && m.Phase != Announced:
		if m.Phase == Entered && m.Boot != c.GetBoot() { // else the kernels would not replay its journal
			a.loseLockNode(m.Node)
		}
		a.dropMember(space, m)
	case kind == v1.ChangeLockspaceRequest_KIND_SHUT_OUT && m.Phase == Expired && OnVolume(space):
		a.dropMember(space, m)
	default:
		return refuse(CodeStale, "%v does not fit member %d of lockspace %s", kind, m.Number, c.GetLockspace())
	}
	a.settleLockspaces()
	return nil
}

// requireUnused passes the log, so that it is in order with each announcement.
func requireUnused(space *v1.Lockspace, device string) *Refused {
	switch {
	case len(space.GetMembers()) == 0:
		return nil
	case space.Device == device:
		return refuse(CodeConflict, "%s mounts %s: unmount it first", space.Members[0].Node, device)
	}
	return otherPath(space, device)
}

func otherPath(space *v1.Lockspace, device string) *Refused {
	return refuse(CodeConflict, "%s has the UUID of the GFS2 on %s: use one path for a disk on all nodes, and "+
		"give a copy another UUID with tunegfs2 -U", device, space.GetDevice())
}

func (a *applier) announce(c *v1.ChangeLockspaceRequest) *Refused {
	if refused := a.mayAnnounce(c); refused != nil {
		return refused
	}
	if a.s.Lockspaces == nil {
		a.s.Lockspaces = &v1.Lockspaces{}
	}
	all, node := a.s.Lockspaces, c.GetNode()
	if all.Nodes[node] != nil && all.Nodes[node].Boot != c.GetBoot() {
		a.loseLockNode(node)
	}
	all.Revision++
	if !takesPart(all, node) {
		// Kernels count the messages of each id. A count that a crash has left behind would block the node's mount.
		address, _ := link.Parse(a.s.Nodes[node].GetLinks()[0].GetAddress()) // the configuration was checked
		entry := &v1.LockNode{Id: kernelNumber(all.Revision), Address: address.Addr().String(), Boot: c.GetBoot()}
		put(&all.Nodes, node, entry)
	}
	if all.Spaces[c.GetLockspace()] == nil {
		put(&all.Spaces, c.GetLockspace(), &v1.Lockspace{Id: kernelNumber(all.Revision), Device: c.GetDevice()})
	}
	space := all.Spaces[c.GetLockspace()]
	space.Members = append(space.Members, &v1.LockspaceMember{
		Number: all.Revision, Node: node, NodeId: all.Nodes[node].Id, Boot: c.GetBoot(), Phase: Announced,
	})
	a.settleLockspaces()
	return nil
}

// kernelNumber is positive as a C int.
func kernelNumber(revision uint64) uint32 { return uint32((revision-1)%(1<<31-1) + 1) }

func (a *applier) mayAnnounce(c *v1.ChangeLockspaceRequest) *Refused {
	all, node, device := a.s.GetLockspaces(), c.GetNode(), c.GetDevice()
	space := all.GetSpaces()[c.GetLockspace()]
	_, ofDevice := LockspaceOf(all, device)
	switch {
	case a.s.GetProtocol() < MountedProtocol:
		return refuse(CodeConflict, "a node's release knows no GFS2: finish the upgrade first")
	case !IsLockspaceName(c.GetLockspace()) || c.GetBoot() == "" || device == "" || len(device) > maxDevicePath:
		return refuse(CodeInvalid, "a mount of GFS2 needs a UUID, a device and the id of the node's boot")
	case MemberOf(a.s, node) == nil || len(a.s.Nodes[node].GetLinks()) == 0:
		return refuse(CodeStale, "%s is not a member", node)
	case space != nil && space != ofDevice:
		return otherPath(space, device)
	case space != ofDevice:
		return refuse(CodeConflict, "other nodes mount another GFS2 as %s: use a path that names the same disk on "+
			"all nodes, such as one in /dev/disk/by-id", device)
	case MemberOn(space, node) != nil:
		return refuse(CodeConflict, "%s mounts %s already", node, device)
	case space == nil && len(all.GetSpaces()) >= MostMounted:
		return refuse(CodeConflict, "the cluster mounts %d GFS2 file systems already", MostMounted)
	}
	return nil
}

// takesPart says whether a node has a member that is not lost.
func takesPart(all *v1.Lockspaces, node string) bool {
	for _, space := range all.GetSpaces() {
		if phase := MemberOn(space, node).GetPhase(); phase == Announced || phase == Entered {
			return true
		}
	}
	return false
}

func (a *applier) beginRound(space *v1.Lockspace) {
	a.s.Lockspaces.Revision++
	space.Round, space.Started = a.s.Lockspaces.Revision, false
}

func (a *applier) dropMember(space *v1.Lockspace, m *v1.LockspaceMember) {
	space.Members = slices.DeleteFunc(space.Members, func(other *v1.LockspaceMember) bool { return other == m })
	switch m.Phase {
	case Entered:
		a.beginRound(space)
	case Lost, Expired:
		a.nodeEvent(v1.Severity_SEVERITY_INFORMATION, "lockspace.shut-out", m.Node,
			"%s can't write to %s any more, so its journal may be replayed", m.Node, space.Device)
	}
}

// settleLockspaces ends each change: it starts the rounds that may start.
func (a *applier) settleLockspaces() {
	all := a.s.Lockspaces
	all.Revision++
	for name, space := range all.Spaces {
		holdsUp := func(m *v1.LockspaceMember) bool {
			return m.Phase == Lost || m.Phase == Expired || m.Phase == Entered && m.Stopped != space.Round
		}
		space.Started = !slices.ContainsFunc(space.Members, holdsUp)
		if len(space.Members) == 0 {
			delete(all.Spaces, name)
		}
	}
	if len(all.Spaces) == 0 {
		all.Nodes = nil
	}
}

// loseLockNode stops the lockspaces of a node that has left the view or was started again. The caller settles them.
func (a *applier) loseLockNode(node string) {
	all := a.s.Lockspaces
	delete(all.Nodes, node)
	for _, name := range SortedKeys(all.Spaces) {
		space := all.Spaces[name]
		switch m := MemberOn(space, node); m.GetPhase() {
		case Announced:
			a.dropMember(space, m)
		case Entered:
			m.Phase = Lost
			a.beginRound(space)
			a.nodeEvent(v1.Severity_SEVERITY_WARNING, "lockspace.stopped", node,
				"%s is lost with %s mounted: locks wait until it is shut out", node, space.Device)
		}
	}
}

// loseMountsOf a node that has left the view or was started again.
func (a *applier) loseMountsOf(node string) {
	if a.s.GetLockspaces().GetNodes()[node] != nil {
		a.loseLockNode(node)
		a.settleLockspaces()
	}
}

// proveMountsOf a lost node. cut: it is cut off from its storage.
func (a *applier) proveMountsOf(node string, p pb.Proof, cut bool) {
	off := p == pb.Proof_PROOF_POWER || p == pb.Proof_PROOF_CONFIRMED
	// A goodbye proves an unmount only where the group's Requirement has made the node take the group down.
	fenced := p == pb.Proof_PROOF_GOODBYE || cut
	for _, name := range SortedKeys(a.s.GetLockspaces().GetSpaces()) {
		space := a.s.Lockspaces.Spaces[name]
		switch m := MemberOn(space, node); {
		case m.GetPhase() != Lost && m.GetPhase() != Expired:
			continue
		case off || fenced && !OnVolume(space):
			a.dropMember(space, m)
		default:
			m.Phase = Expired
		}
		a.settleLockspaces()
	}
}
