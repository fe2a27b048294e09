package sitedrill

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

var (
	// runInside are the types that need nothing but files, processes and their own addresses.
	runInside = strings.Fields(`Apache Application ElifNone FileNone FileOnOff FileOnOnly HAProxy Mount MySQL Named
		Nginx PostgreSQL Process SambaServer`)
	// stubbed are those that the drill replaces, or that act outside of it. All other types refuse (D3).
	stubbed = strings.Fields(`CVMVolDg DNS DiskGroup FirewallMark IP IPMultiNIC MultiNIC NIC Phantom Proxy
		RemoteGroup Replica ReplicaPrimary Route SourceAddress Subnet Volume`)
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
	// Replicas are DISKGROUP or DISKGROUP/REPLICA.
	Replicas []string
	// Addresses are those that the copy may listen on.
	Addresses []netip.Addr
	// Foreign are the mount points of the cluster's resources. The sandbox must not keep one of them busy.
	Foreign []string
	// Devices has the number of each snapshot's device, by the path of the volume that it stands for.
	Devices map[string]uint64
}

// NewPlan makes the copy of a group for a node, or says why there can be none.
func NewPlan(s *statepb.State, group, node string) (*Plan, error) {
	g := s.GetGroups()[group]
	p := &Plan{Node: node, Stubs: map[string]string{}, Replicas: state.ReplicasOf(g), Foreign: mountPoints(s, node)}
	cfg := &v1.Configuration{Groups: []*v1.Group{{Name: group, SystemList: []string{node}}}}
	for _, original := range g.GetResources() {
		r, err := p.copyOf(original, s.GetTypes()[original.GetType()])
		if err != nil {
			return nil, err
		}
		cfg.Groups[0].Resources = append(cfg.Groups[0].Resources, r)
		if t := s.GetTypes()[r.GetType()]; !slices.Contains(cfg.Types, t) {
			cfg.Types = append(cfg.Types, t)
		}
	}
	if len(p.Stubs) == len(g.GetResources()) {
		return nil, errors.New("none of its resources would run in a drill")
	}
	var err error
	p.Config, err = proto.Marshal(cfg)
	return p, err
}

func (p *Plan) copyOf(r *v1.Resource, t *v1.ResourceType) (*v1.Resource, error) {
	attributes := state.Attributes(r, t, p.Node)
	c := &v1.Resource{
		Name: r.GetName(), Type: r.GetType(), Attributes: attributes, Requires: r.GetRequires(),
		RequiresAtLeast: r.GetRequiresAtLeast(), Limits: r.GetLimits(), Checks: r.GetChecks(),
	}
	starts := state.Enabled(r) && !r.GetMonitorOnly() && (r.AutoStart == nil || r.GetAutoStart())
	switch {
	case starts && slices.Contains(runInside, r.GetType()):
		if r.GetType() == "Mount" && attributes["FSType"] == "xfs" {
			// XFS refuses a second mount of one UUID, and a takeover must not wait for this one (D4).
			attributes["MountOpt"] = strings.TrimPrefix(attributes["MountOpt"]+",nouuid", ",")
		}
		return c, nil
	case starts && !slices.Contains(stubbed, r.GetType()):
		return nil, fmt.Errorf("its resource %s has the type %s, which a drill can't isolate", r.GetName(), r.GetType())
	case starts && len(r.GetChecks()) > 0:
		return nil, fmt.Errorf("a drill replaces its resource %s, and would skip its checks: move them to the server",
			r.GetName())
	}
	if prefix, err := netip.ParsePrefix(attributes["Address"]); err == nil && strings.HasPrefix(r.GetType(), "IP") {
		p.Addresses = append(p.Addresses, prefix.Addr())
	}
	p.Stubs[r.GetName()] = r.GetType()
	c.Type, c.Limits, c.Checks = stubType, nil, nil
	c.Attributes = map[string]string{"PathName": "/run/stub-" + r.GetName()}
	return c, nil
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
