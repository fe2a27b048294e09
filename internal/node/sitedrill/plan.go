//go:build linux

package sitedrill

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
)

// stubType keeps a stub's place among the dependencies, and only makes a file.
const stubType = "FileOnOff"

// A Plan is all that a drill needs of the cluster. The sandbox gets it as JSON, so both are of one program.
type Plan struct {
	Node string
	// Config is a holdfast.v1.Configuration with the copy of the group, and its types.
	Config []byte
	// Stubs has the type that each stub stands for, by resource.
	Stubs map[string]string
	// LeftOut are the stubs that an administrator has asked for. One may be the service itself.
	LeftOut []string
	// Unattached are the volumes for which a takeover would find no device. So the copy gets none either.
	Unattached []string
	// Replicas are DISKGROUP or DISKGROUP/REPLICA.
	Replicas []string
	// Addresses are those that the copy may listen on.
	Addresses []netip.Addr
	// Foreign are the mount points of the cluster's resources. The sandbox must not keep one of them busy.
	Foreign []string
	// Notes say what the success of a resource does not prove, by resource.
	Notes map[string]string
	// The sandbox has what guests, containers and images need only if the copy has any.
	HasGuests, HasContainers, HasImages bool
	// Units has the name of each unit of systemd, by resource.
	Units map[string]string
	// Cards are those of all guests.
	Cards []qemu.Card
	// Unready is what the cluster knows that the node lacks. A stub would hide it.
	Unready string
	// Unplaceable says why the real group would get no node here. The copy needs none of what it lacks.
	Unplaceable string
	// Restored: the volumes are those of a backup, and not on the node's disks.
	Restored bool

	// The node that runs the drill adds the rest.

	Cgroups Cgroups
	// Listeners are the node's own TCP servers.
	Listeners []netip.AddrPort
	// MountFlags are those of its file systems, by mount point.
	MountFlags map[string]uintptr
	// Links are the node's ends of the cards, by name.
	Links map[string]Link
	// ImageStore is podman's directory.
	ImageStore string
	// Devices has the number of each snapshot's device, by the path of the volume that it stands for.
	Devices map[string]uint64
}

// NewPlan makes the copy of a group for a node, or says why there can be none.
func NewPlan(s *statepb.State, group, node string) (*Plan, error) {
	if why := sites.WhyOldData(s, group); why != "" {
		return nil, errors.New(why)
	}
	g := s.GetGroups()[group]
	p := &Plan{
		Node: node, Stubs: map[string]string{}, Notes: map[string]string{}, Replicas: state.ReplicasOf(g),
		Foreign: mountPoints(s, node), Units: map[string]string{}, Unattached: sites.Unattached(s, group),
		Unready: state.Standby{Group: g, Status: s.GetGroupStatus()[group], Node: node}.Unready(),
	}
	if here := planner.Globals(s, planner.Env{Seeded: true})[group]; here.Target == "" {
		p.Unplaceable = here.Refusal
	}
	if err := p.copyGroup(s, group); err != nil {
		return nil, err
	}
	return p, nil
}

// copyGroup sets the plan's configuration.
func (p *Plan) copyGroup(s *statepb.State, group string) error {
	g := s.GetGroups()[group]
	cfg := &v1.Configuration{Groups: []*v1.Group{{Name: group, SystemList: []string{p.Node}}}}
	for _, original := range g.GetResources() {
		r, err := p.copyOf(original, s.GetTypes()[original.GetType()])
		if err != nil {
			return err
		}
		cfg.Groups[0].Resources = append(cfg.Groups[0].Resources, r)
		if t := s.GetTypes()[r.GetType()]; !slices.Contains(cfg.Types, t) {
			cfg.Types = append(cfg.Types, t)
		}
	}
	for _, r := range cfg.Groups[0].Resources {
		if box := r.GetAttributes()["Inside"]; p.Stubs[box] != "" {
			return fmt.Errorf("its resource %s runs in %s, which a drill replaces: give it inSiteDrill: stub too",
				r.GetName(), box)
		}
	}
	if len(p.Stubs) == len(g.GetResources()) {
		return errors.New("none of its resources would run in a drill: " +
			"add one that does, such as a Mount, or remove an inSiteDrill: stub")
	}
	var err error
	p.Config, err = proto.Marshal(cfg)
	return err
}

func (p *Plan) copyOf(r *v1.Resource, t *v1.ResourceType) (*v1.Resource, error) {
	attributes := state.Attributes(r, t, p.Node)
	c := &v1.Resource{
		Name: r.GetName(), Type: r.GetType(), Attributes: attributes, Requires: r.GetRequires(),
		RequiresAtLeast: r.GetRequiresAtLeast(), Limits: r.GetLimits(), Checks: r.GetChecks(),
	}
	switch runs, err := runsInside(r, t); {
	case err != nil:
		return nil, err
	case runs && isUnit(t):
		p.Units[r.GetName()] = attributes["Unit"]
		p.Notes[r.GetName()] = "it ran under the drill's own systemd, without the node's other services"
		return c, nil
	case runs && t.GetAgent() == nil:
		return c, p.adapt(c)
	case runs:
		return c, nil
	}
	if address, err := netip.ParseAddr(attributes["ip"]); err == nil && strings.HasPrefix(t.GetOcf().GetAgent(), "IP") {
		p.Addresses = append(p.Addresses, address)
	}
	if r.GetInSiteDrill() == "stub" {
		p.Notes[r.GetName()] = "not tried: it has inSiteDrill: stub"
		p.LeftOut = append(p.LeftOut, r.GetName())
	}
	if prefix, err := netip.ParsePrefix(attributes["Address"]); err == nil && strings.HasPrefix(r.GetType(), "IP") {
		p.Addresses = append(p.Addresses, prefix.Addr())
	}
	p.Stubs[r.GetName()] = r.GetType()
	c.Type, c.Limits, c.Checks = stubType, nil, nil
	c.Attributes = map[string]string{"PathName": "/run/stub-" + r.GetName()}
	return c, nil
}

// adapt the copy of a bundled type's resource and the sandbox to each other.
func (p *Plan) adapt(r *v1.Resource) error {
	switch a := r.GetAttributes(); r.GetType() {
	case "Mount":
		if a["FSType"] == "xfs" {
			// XFS refuses a second mount of one UUID, and a takeover must not wait for this one (D4).
			a["MountOpt"] = strings.TrimPrefix(a["MountOpt"]+",nouuid", ",")
		}
	case "Container":
		p.HasContainers, p.HasImages = true, p.HasImages || a["Image"] != ""
	case "VirtualMachine":
		return p.addGuest(r)
	}
	return nil
}

func mountPoints(s *statepb.State, node string) (points []string) {
	for _, g := range s.GetGroups() {
		for _, r := range g.GetResources() {
			if point := state.Attributes(r, s.GetTypes()[r.GetType()], node)["MountPoint"]; point != "" {
				points = append(points, point)
			}
		}
	}
	return points
}
