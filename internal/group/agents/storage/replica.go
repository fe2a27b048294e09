package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/base/errtag/calltag"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

func replicaAttributes(more ...*v1.Attribute) []*v1.Attribute {
	return append([]*v1.Attribute{
		{Name: "DiskGroup", Kind: attr.Text, Required: true, Description: "Name of its disk group."},
		{Name: "Replica", Kind: attr.Text, Description: "Name of the replica. Empty: the disk group's only one."},
	}, more...)
}

func replicaLimits() *v1.Limits {
	return &v1.Limits{
		MonitorInterval: attr.Seconds(5), OfflineMonitorInterval: attr.Seconds(300), OnlineTimeout: attr.Seconds(120),
		OfflineTimeout: attr.Seconds(30), MonitorTimeout: attr.Seconds(30), CleanTimeout: attr.Seconds(30),
		OnlineWaitLimit: proto.Uint32(0),
	}
}

var replicaKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "Replica", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "This site's member of a replica, in either role. It is online while this node serves its log.",
		Attributes:  replicaAttributes(), Limits: replicaLimits(),
	},
	Notes: "It is like RVG of VCS. Make it require the DiskGroup resource, in a group that is online at every site. " +
		"Replication runs for as long as the disk group is imported. While a link is down or a copy is not usable, " +
		"the resource has a confidence of 50 %, and its message says why.",
	Run: func(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
		return runReplica(ctx, h, c, false)
	},
	Drill: drillVolumes,
}

var replicaPrimaryKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "ReplicaPrimary", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "The Primary's role of a replica. Online brings the role to this site; offline leaves it here.",
		Attributes: replicaAttributes(&v1.Attribute{
			Name: "AutoTakeover", Kind: attr.Boolean, Default: "false",
			Description: "Online takes over if the Primary is not connected. That site may only be cut off, so set " +
				"this only for a group that people alone start.",
		}, &v1.Attribute{
			Name: "Shared", Kind: attr.Boolean, Default: "false",
			Description: "It is in a parallel group, below a CFSMount. It needs the shared disk group on no certain " +
				"node, and faults only when another site has taken over.",
		}),
		Limits: replicaLimits(),
	},
	Notes: "It is like RVGPrimary of VCS. Put it below the volumes of the application's group, and give that group " +
		"a local, hard dependency on the group with the Replica resource. On a Secondary, online migrates the role, " +
		"unless the Primary still uses the volumes. The resource faults when another site has taken over.",
	Run:   func(ctx context.Context, h *host.Host, c agent.Call) agent.Result { return runReplica(ctx, h, c, true) },
	Drill: drillVolumes,
}

// A replica as a resource names it.
type replica struct {
	apiclient.ReplicaService
	group, name string
	// unwanted says whether an online is to stop waiting. It may be nil.
	unwanted func() bool
}

func replicaOf(client apiclient.ReplicaService, attributes map[string]string) replica {
	return replica{ReplicaService: client, group: attributes["DiskGroup"], name: attributes["Replica"]}
}

var errUnwanted = errors.New("it has stopped waiting for the replica, because it is to go offline")

func (r replica) isUnwanted() bool { return r.unwanted != nil && r.unwanted() }

// isOrderedOffline on this node. That order is followed only after an online, which may wait minutes for another site.
func isOrderedOffline(ctx context.Context, h *host.Host, c agent.Call) (is bool) {
	if h.Cluster == nil {
		return false
	}
	_ = h.Cluster.Read(ctx, func(s *statepb.State) { // else the online goes on waiting
		on := s.GetGroupStatus()[c.Group].GetNodes()[h.Node]
		is = cmp.Or(on.GetResourceWants()[c.Resource], on.GetWant()) == v1.Want_WANT_OFFLINE
	})
	return is
}

// runReplica serves both types. A replica runs and has its role whether or not anybody wants that, so a record says
// whether the resource was brought online.
func runReplica(ctx context.Context, h *host.Host, c agent.Call, primary bool) agent.Result {
	p, shared := h.PlaceOf(c), c.Attributes["Shared"] == "true"
	switch {
	case c.Entry == agent.Offline || c.Entry == agent.Clean:
		if err := p.Save(host.Record{}); err != nil {
			return host.Failed(err)
		}
		return agent.Result{}
	case c.Entry == agent.Monitor && p.Record().Stage != host.Started:
		return host.Found(false, false, "")
	case c.Entry == agent.Monitor && shared:
		return monitorSharedRole(ctx, h, c.Attributes)
	}
	if r, over := reachVold(ctx, h, c.Entry); over {
		return r
	}
	r := replicaOf(VolumeManager(h).replicas, c.Attributes)
	if c.Entry == agent.Monitor {
		return r.monitor(ctx, h, c, primary)
	}
	if shared {
		r.ReplicaService = VolumeManager(h).replicasAtMaster
		if err := importShared(ctx, h, r.group); err != nil {
			return host.Failed(err)
		}
	}
	r.unwanted = func() bool { return isOrderedOffline(ctx, h, c) }
	info, err := r.awaitRole(ctx, primary)
	if err != nil {
		return host.Passing(host.Failed(err))
	}
	if primary && info.Role != states.RolePrimary {
		if err := refuseWithoutTicket(ctx, h, c.Group); err != nil {
			return host.Failed(err)
		}
		err = r.bringRole(ctx, info, c.Attributes["AutoTakeover"] == "true")
	}
	if errors.Is(err, errUnwanted) {
		return host.Passing(host.Failed(err))
	}
	if err == nil {
		err = p.Save(host.Record{Stage: host.Started})
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}

func (r replica) show(ctx context.Context) (*v1.ReplicaInfo, error) {
	m, err := r.Show(ctx, &v1.ShowReplicaRequest{Group: r.group, Replica: r.name})
	if err != nil {
		return nil, err
	}
	return m.Replica, nil
}

func (r replica) monitor(ctx context.Context, h *host.Host, c agent.Call, primary bool) agent.Result {
	switch info, err := r.show(ctx); {
	case connect.CodeOf(err) == connect.CodeNotFound:
		return host.Passing(host.Found(false, false, PlainError(err).Error()))
	case !primary && r.isAmbiguous(ctx, h):
		return redundant(h, c, []string{"disk group " + r.group + " has several replicas: set the attribute Replica " +
			"in each of its Replica and ReplicaPrimary resources, and restart them"})
	case err != nil:
		return host.Failed(PlainError(err))
	case primary && info.Role == states.RoleSecondary:
		return host.Found(false, false, "site "+info.Primary+" has become the Primary")
	case primary: // a data path that restarts only pauses the volumes
		return host.Found(true, false, "")
	default:
		return redundant(h, c, info.Conditions)
	}
}

// isAmbiguous says whether a resource relies on the disk group's only replica, though there are several. The role could
// not come to this site then, which a move must know before it stops anything.
func (r replica) isAmbiguous(ctx context.Context, h *host.Host) bool {
	unnamed := r.name == ""
	if !unnamed && h.Cluster != nil {
		_ = h.Cluster.Read(ctx, func(s *statepb.State) { // the next monitor reads again
			for _, g := range s.GetGroups() {
				unnamed = unnamed || slices.Contains(state.ReplicasOf(g), r.group)
			}
		})
	}
	if !unnamed {
		return false
	}
	_, err := replica{ReplicaService: r.ReplicaService, group: r.group}.show(ctx)
	return connect.CodeOf(err) == connect.CodeInvalidArgument
}

// monitorSharedRole must not fault while the disk group moves: that would end the mounts above it on all nodes.
func monitorSharedRole(ctx context.Context, h *host.Host, a map[string]string) agent.Result {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	info, _ := replicaOf(VolumeManager(h).replicasAtMaster, a).show(ctx)
	if info.GetRole() == states.RoleSecondary {
		return host.Found(false, false, "site "+info.Primary+" has become the Primary")
	}
	return host.Found(true, false, "")
}

// importShared makes sure that some node has a shared disk group.
func importShared(ctx context.Context, h *host.Host, group string) error {
	if err := awaitView(ctx, h); err != nil {
		return err
	}
	g, err := VolumeManager(h).Shared(ctx, group)
	if err == nil && g.GetMaster() == "" {
		_, err = VolumeManager(h).groups.Import(ctx, &v1.ImportDiskGroupRequest{Group: group})
	}
	return PlainError(err)
}

// awaitRole waits until the replica has read its log. A Primary must also have asked the other sites, if settled.
func (r replica) awaitRole(ctx context.Context, settled bool) (*v1.ReplicaInfo, error) {
	for {
		info, err := r.show(ctx)
		if err == nil && info.Role != states.RoleUnknown && !(settled && info.State == states.ReplicaStarting) {
			return info, nil
		}
		if r.isUnwanted() {
			return nil, errUnwanted
		}
		if connect.CodeOf(err) == connect.CodeNotFound || !host.Rest(ctx, voldAgain) {
			return nil, cmp.Or(PlainError(err), errors.New(info.GetSummary()))
		}
	}
}

// refuseWithoutTicket keeps a site that serves provisionally from fetching the role. It has lost an election then.
func refuseWithoutTicket(ctx context.Context, h *host.Host, group string) (refusal error) {
	if h.Cluster == nil {
		return nil
	}
	err := h.Cluster.Read(ctx, func(s *statepb.State) {
		holder := state.HolderOf(state.TicketValue(s, group))
		if state.IsProvisional(s, group) && holder != "" && !state.HoldsTicket(s, group) {
			refusal = fmt.Errorf("this site is not the Primary, and site %s has the ticket: "+
				"run holdfast site elect %s there", holder, group)
		}
	})
	return cmp.Or(err, refusal)
}

// primaryPatience is how long a Primary that does not answer is asked again.
const primaryPatience = 15 * time.Second

// outwaitSite repeats a migration that has failed because the Primary's site did not answer. That site may be moving
// the replica to another node, which is no fault of this one.
func (r replica) outwaitSite(ctx context.Context, err error) error {
	end := time.Now().Add(primaryPatience)
	for calltag.Of(err).Has(errtag.SiteAway) && time.Now().Before(end) && !r.isUnwanted() && host.Rest(ctx, voldAgain) {
		err = r.migrate(ctx)
	}
	return err
}

// bringRole makes this Secondary the Primary.
func (r replica) bringRole(ctx context.Context, info *v1.ReplicaInfo, takeover bool) error {
	err := r.migrate(ctx)
	if !takeover {
		err = r.outwaitSite(ctx, err)
	}
	if errors.Is(err, errUnwanted) {
		return err
	}
	if now, _ := r.show(ctx); now != nil {
		info = now
	}
	connected := func(m *v1.ReplicaMember) bool { return m.Site == info.Primary && m.Connected }
	if err != nil && takeover && info.Role != states.RolePrimary && !slices.ContainsFunc(info.Members, connected) {
		_, err = r.Takeover(ctx, &v1.TakeoverReplicaRequest{Group: r.group, Replica: r.name})
	}
	if err != nil && info.Role != states.RolePrimary {
		return PlainError(err)
	}
	if info, err = r.awaitRole(ctx, true); err == nil && info.Role != states.RolePrimary {
		return fmt.Errorf("site %s has become the Primary meanwhile", info.Primary)
	}
	return err
}

// migrate asks for the role. It asks again while this site is catching up, since a service may write much when it
// stops.
func (r replica) migrate(ctx context.Context) error {
	const timeForOneMore = 10 * time.Second
	q := &v1.MigrateReplicaRequest{Group: r.group, Replica: r.name, IfUnused: true}
	for {
		_, err := r.Migrate(ctx, q)
		deadline, _ := ctx.Deadline()
		if !calltag.Of(err).Has(errtag.SlowLink) || time.Until(deadline) < timeForOneMore {
			return err
		}
		if r.isUnwanted() {
			return errUnwanted
		}
	}
}
