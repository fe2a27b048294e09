package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Each node runs the drills of its resources by itself, and reports what it lacks. Status, dry runs and evacuations all
// go by the judgement here. A full disk is not in the replicated state, so only status and dry runs know of it.

// A Standby is a node that may have to take a group from the active node.
type Standby struct {
	Group        *v1.Group
	Status       *pb.GroupStatus
	Node, Active string
}

func (s Standby) statusOn(node string, r *v1.Resource) *v1.ResourceStatus {
	return s.Status.GetNodes()[node].GetResources()[r.GetName()]
}

// Unready says the first thing that the node lacks to start the group; empty: nothing that is known.
func (s Standby) Unready() string {
	for _, r := range s.Group.GetResources() {
		lacks := s.statusOn(s.Node, r).GetUnready()
		if MigrationObstacleOf(s.statusOn(s.Node, r)) != nil {
			lacks = ""
		}
		if why := cmp.Or(lacks, s.OtherAccount(r), s.OtherFormat(r), s.OtherDisk(r)); why != "" {
			return r.GetName() + ": " + why
		}
	}
	return ""
}

// A SendObstacle is what a node lacks to migrate a resource. Why is empty if nothing is known.
type SendObstacle struct {
	*v1.MigrationObstacle
	Resource, Why string
}

func (o SendObstacle) String() string { return o.Resource + ": " + o.Why }

// Hinders says whether it keeps the resource from a node.
func (o SendObstacle) Hinders(target string) bool {
	return o.Why != "" && (len(o.GetTargets()) == 0 || slices.Contains(o.GetTargets(), target))
}

// CannotSend says what the node lacks to migrate the group to others.
func (s Standby) CannotSend() SendObstacle {
	for _, r := range s.Group.GetResources() {
		st := s.statusOn(s.Node, r)
		if o := MigrationObstacleOf(st); o != nil {
			return SendObstacle{o, r.GetName(), st.GetUnready()}
		}
		if target, why := s.mediumLacking(r); why != "" {
			return SendObstacle{&v1.MigrationObstacle{Targets: []string{target}}, r.GetName(), why}
		}
	}
	return SendObstacle{}
}

// Among a guest's disks, these keys stand for lists with one name to a line.
const (
	// MediaKey has the local files that it only reads, as far as the node has them.
	MediaKey = "(media)"
	// WrittenKey has all disks that it writes.
	WrittenKey = "(written)"
	// BackingKey has the files that its images are based on, as far as the node has them.
	BackingKey = "(backing)"
)

// A guest migrates with the hardware that it runs with, which a start may not give it any more.
const (
	// HardwareKey, among the disks on its node, describes that for the other nodes' agents.
	HardwareKey = "(hardware)"
	// ArrivalKey, on a standby, has CanArrive or what the node lacks for that.
	ArrivalKey = "(arrival)"
	CanArrive  = "ok"
)

// A guest's UEFI variables and TPM are part of it.
const (
	// StateKey has the volume from which the node would give it these.
	StateKey = "(state)"
	// LeftBehindKey says which of these lie on each node's own disk, and what to do about that.
	LeftBehindKey = "(left behind)"
	// WouldLose begins that text, and the warning of the guest's monitor.
	WouldLose = "a failover or switch would lose "
)

// LeftBehind says that a guest would start without its UEFI variables or its TPM; empty: nothing is known. A live
// migration takes these along, so they do not count for [Standby.Unready], which would keep evacuations from it.
func (s Standby) LeftBehind(r *v1.Resource) string {
	here := s.statusOn(s.Node, r)
	if s.Node == s.Active || s.Group.GetParallel() || here.GetUndrilled() {
		return ""
	}
	return here.GetDisks()[LeftBehindKey]
}

// NeverMigrates says whether a group starts and stops several resources. Only one can move while it runs.
func NeverMigrates(s *pb.State, group string) bool {
	moving := 0
	for _, r := range s.GetGroups()[group].GetResources() {
		operations := s.GetTypes()[r.GetType()].GetOperations()
		stays := operations == v1.Operations_OPERATIONS_NONE || operations == v1.Operations_OPERATIONS_ON_ONLY
		if Enabled(r) && !r.GetMonitorOnly() && !stays {
			moving++
		}
	}
	return moving > 1
}

// missing returns the first name of a list that another node's list lacks; empty: none, or that is not known.
func missing(key string, ours, theirs map[string]string) string {
	list, known := theirs[key]
	for name := range strings.SplitSeq(ours[key], "\n") {
		if known && name != "" && !slices.Contains(strings.Split(list, "\n"), name) {
			return name
		}
	}
	return ""
}

// mediumLacking says that the running guest reads a file of its node, which another node is not known to have.
func (s Standby) mediumLacking(r *v1.Resource) (node, why string) {
	if s.Node != s.Active {
		return "", ""
	}
	for _, other := range s.Group.GetSystemList() {
		if path := missing(MediaKey, s.statusOn(s.Node, r).GetDisks(), s.statusOn(other, r).GetDisks()); path != "" {
			return other, fmt.Sprintf("%s: it has %s, which no drill has found there: eject that, or copy it and run "+
				"holdfast group drill %s --node %s", CannotMigrateTo(other), path, s.Group.GetName(), other)
		}
	}
	return "", ""
}

// OtherAccount says that a resource would run with another uid than on the active node, although the group takes its
// files along; empty: it would not.
func (s Standby) OtherAccount(r *v1.Resource) string {
	here, there := s.statusOn(s.Node, r).GetAccount(), s.statusOn(s.Active, r).GetAccount()
	if here == "" || there == "" || here == there {
		return ""
	}
	bringsFiles := func(other *v1.Resource) bool {
		return other.GetType() == "Mount" && other.GetAttributes()["FSType"] != "tmpfs"
	}
	if s.Group.GetParallel() || !slices.ContainsFunc(s.Group.GetResources(), bringsFiles) {
		return ""
	}
	return fmt.Sprintf("user %s here, but %s on %s, where it owns the group's files", here, there, s.Active)
}

// formats returns that of the data which a start here would find, and those that the node's programs can run.
func (s Standby) formats(r *v1.Resource) (data string, supported []string) {
	here := s.statusOn(s.Node, r).GetFormats()
	return cmp.Or(here.GetFound(), s.statusOn(s.Active, r).GetFormats().GetFound()), here.GetSupported()
}

// OtherFormat says that no program of the node can run a resource's data; empty: one can, or that is not known.
func (s Standby) OtherFormat(r *v1.Resource) string {
	data, supported := s.formats(r)
	if data == "" || len(supported) == 0 || slices.Contains(supported, data) {
		return ""
	}
	if s.statusOn(s.Node, r).GetFormats().GetRunsOlder() && isOlderFormat(data, supported[0]) {
		return ""
	}
	return fmt.Sprintf("its data need %s, and %s has only %s", data, s.Node, human.List(supported))
}

// isOlderFormat compares two formats of one product, such as "MariaDB 10.6" and "MariaDB 10.11".
func isOlderFormat(format, than string) bool {
	var product, other string
	var version, otherVersion [2]int
	_, err := fmt.Sscanf(format+" "+than, "%s %d.%d %s %d.%d",
		&product, &version[0], &version[1], &other, &otherVersion[0], &otherVersion[1])
	return err == nil && product == other && slices.Compare(version[:], otherVersion[:]) < 0
}

// FormatUnknown says whether a resource's data have a format, which could not be compared with the node's programs.
func (s Standby) FormatUnknown(r *v1.Resource) bool {
	data, supported := s.formats(r)
	hasFormat := s.statusOn(s.Node, r).GetFormats() != nil || s.statusOn(s.Active, r).GetFormats() != nil
	return hasFormat && (data == "" || len(supported) == 0)
}

// OtherDisk says that a guest would find another disk than the one that it writes; empty: it would not.
func (s Standby) OtherDisk(r *v1.Resource) string {
	if s.Group.GetParallel() {
		return ""
	}
	here, there := s.statusOn(s.Node, r).GetDisks(), s.statusOn(s.Active, r).GetDisks()
	if name := missing(WrittenKey, there, here); name != "" {
		return fmt.Sprintf("the guest writes %s on %s, which the definition here lacks, so a failover or reboot "+
			"would boot it from older data: commit its snapshot, or copy the definition", name, s.Active)
	}
	if path := s.OwnDisk(r.GetName()); path != "" {
		return fmt.Sprintf("%s is not the disk that the guest writes on %s, so a failover would start it with "+
			"other data: use a volume or shared storage, or accept that with OwnDisks: true", path, s.Active)
	}
	if len(here) > 0 && there[StateKey] != "" && here[StateKey] == "" {
		return fmt.Sprintf("the guest would start here without the UEFI variables and the TPM in %s: upgrade %s, "+
			"or set StateVolume for it", there[StateKey], s.Node)
	}
	if path := missing(BackingKey, there, here); path != "" {
		return fmt.Sprintf("its disk is based on %s, which no drill has found here: copy that from %s, and run "+
			"holdfast group drill %s --node %s", path, s.Active, s.Group.GetName(), s.Node)
	}
	return ""
}

// OwnDisk returns a path at which the node has another disk than the active one; empty: none is known.
func (s Standby) OwnDisk(resource string) string {
	disks := func(node string) map[string]string {
		return s.Status.GetNodes()[node].GetResources()[resource].GetDisks()
	}
	here, there := disks(s.Node), disks(s.Active)
	for _, path := range SortedKeys(here) {
		if strings.HasPrefix(path, "/") && there[path] != "" && there[path] != here[path] {
			return path
		}
	}
	return ""
}

// OrderedOn returns the first member on which a group is wanted online; empty: none.
func OrderedOn(s *pb.State, group string) string {
	nodes := s.GetGroupStatus()[group].GetNodes()
	for _, node := range SortedKeys(nodes) {
		if nodes[node].GetWant() == v1.Want_WANT_ONLINE && MemberOf(s, node) != nil {
			return node
		}
	}
	return ""
}

// DiffersOn returns the resources of a group for which a node's drill has found another user, disk or medium than a
// node that it is compared with. Each drill has passed by itself, and a person may repair either node.
func DiffersOn(s *pb.State, g *v1.Group, node string) (resources []string) {
	active := OrderedOn(s, g.GetName())
	if active == "" {
		return nil
	}
	for _, r := range g.GetResources() {
		differs := func(other string) bool {
			standby := Standby{Group: g, Status: s.GetGroupStatus()[g.GetName()], Node: other, Active: active}
			theirs, ours := standby.statusOn(other, r).GetDisks(), standby.statusOn(active, r).GetDisks()
			return (node == active || node == other) &&
				cmp.Or(standby.OtherAccount(r), standby.OtherFormat(r), standby.OtherDisk(r),
					missing(MediaKey, ours, theirs)) != ""
		}
		if slices.ContainsFunc(g.GetSystemList(), differs) {
			resources = append(resources, r.GetName())
		}
	}
	return resources
}
