package manager

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/snapshotting"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// SetUser: the group's master alone decides who uses a volume, and how.
func (s volumeService) SetUser(ctx context.Context, q *v1.SetVolumeUserRequest) (*v1.SetVolumeUserResponse, error) {
	asked := q.GetUser()
	u := &recordpb.User{Node: asked.GetNode(), Shared: asked.GetShared(), ReadOnly: asked.GetReadOnly()}
	if asked.GetStandby() {
		u.Shared = true
		u.ReadOnly = true
		u.Standby = true
	}
	g, before, err := s.find(q.Volume)
	if err != nil {
		return nil, err
	}
	if !g.Shared() || core.MemberOf(s.cluster.view, u.Node) == nil && !q.Remove {
		return nil, calls.Transient(refused("volume %s is not a shared volume, or node %q is not a member: holdfast "+
			"volume cluster show", q.Volume, u.Node))
	}
	_, err = s.change(ctx, q.Volume, "user "+u.Node, false,
		func(next *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
			view := s.cluster.view
			others := slices.DeleteFunc(slices.Clone(v.Users), func(x *recordpb.User) bool {
				return x.Node == u.Node || core.MemberOf(view, x.Node) == nil
			})
			if q.Remove {
				v.Users = others
				return v, nil
			}
			if err := records.CheckUsable(g.Config(), v); err != nil {
				return nil, err
			}
			switch {
			case v.Stopped || !records.Startable(v):
				return nil, refused("volume %s is not served: holdfast volume start %s", q.Volume, q.Volume)
			case g.unservable[string(v.Id)] != nil && records.UserOf(v, u.Node) == nil: // its reads would only wait
				return nil, calls.Transient(refused("volume %s can't be served: %v", q.Volume,
					g.unservable[string(v.Id)]))
			case v.Encryption != nil && !q.KnowsEncryption:
				return nil, refused("volume %s is encrypted, and node %s runs a release without encryption: upgrade it",
					q.Volume, u.Node)
			case v.Attached:
				return nil, refused("volume %s is attached wherever its group is imported: holdfast volume detach "+
					"%s first",
					q.Volume, q.Volume)
			}
			if u.Standby {
				if err := records.NeedLevel(next, 2, "live migration"); err != nil {
					return nil, err
				}
			}
			takesOver := records.UserOf(v, u.Node).GetStandby() && !u.Shared && !u.ReadOnly
			if takesOver { // F9
				others = slices.DeleteFunc(others, func(x *recordpb.User) bool { return x.Node == q.TakeFrom })
			}
			// What it holds back for itself would go over what others write.
			if x := records.UserOf(v, u.Node); x != nil && modeOf(x) != modeOf(u) && !takesOver {
				return nil, refused("node %s has volume %s for %s: detach it there first (holdfast volume detach %s "+
					"--here)", u.Node, q.Volume, modeOf(x), q.Volume)
			}
			for _, x := range others {
				if !compatibleUsers(x, u) {
					return nil, refused("node %s has volume %s for %s, which leaves no room for %s: detach it there "+
						"first (holdfast volume detach %s --here)", x.Node, q.Volume, modeOf(x), modeOf(u), q.Volume)
				}
			}
			v.Users = slices.SortedFunc(slices.Values(append(others, u)), func(a, b *recordpb.User) int {
				return strings.Compare(a.Node, b.Node)
			})
			return v, nil
		})
	if err == nil && u.Shared && !u.ReadOnly && records.UserOf(before, u.Node) != nil {
		err = g.confirmUsers(ctx, before.Id)
	}
	return &v1.SetVolumeUserResponse{}, err
}

// confirmUsers succeeds only if iod serves a volume to none but its recorded users. A shared writer attaches again to
// learn that, before it replays the journal of a lost one.
func (g *group) confirmUsers(ctx context.Context, id []byte) error {
	defer g.m.Lock(&g.change)()
	v := layout.ByID(g.Config(), id)
	if v == nil {
		return notFound("the volume was deleted meanwhile")
	}
	if err := g.lend(ctx, v); err != nil {
		return calls.Transient(refused("the data path does not know the users of volume %s yet: %v", v.Name, err))
	}
	return nil
}

// compatibleUsers reports whether two nodes may use a volume at once in their activation modes.
func compatibleUsers(a, b *recordpb.User) bool {
	return a.Shared == b.Shared && (a.Shared || a.ReadOnly && b.ReadOnly) ||
		a.Shared && a.ReadOnly || b.Shared && b.ReadOnly
}

// modeOf a user in VxVM's words.
func modeOf(u *recordpb.User) string {
	switch {
	case u.Standby:
		return "standing by"
	case u.Shared && u.ReadOnly:
		return "shared reading"
	case u.Shared:
		return "shared writing"
	case u.ReadOnly:
		return "reading alone"
	}
	return "exclusive writing"
}

// attachHere makes a block device on this node of a volume that another one may serve.
func (s volumeService) attachHere(ctx context.Context, q *v1.AttachVolumeRequest) (*v1.AttachVolumeResponse, error) {
	c := s.cluster
	g, v, err := c.findShared(ctx, q.Volume)
	if err == nil {
		err = s.needKey(g.Config, v)
	}
	if err != nil {
		return nil, err
	}
	u := &v1.VolumeUser{Shared: q.Shared, ReadOnly: q.ReadOnly, Standby: q.Standby}
	if err := c.tellMaster(ctx, g, v, &v1.SetVolumeUserRequest{User: u, TakeFrom: q.TakeFrom}); err != nil {
		return nil, err
	}
	late := c.follow(ctx)
	if now, _, err := c.findShared(ctx, q.Volume); err == nil {
		s.afterAttach(ctx, now.Config)
	}
	state, err := s.iod.State(ctx)
	if e := exportAt(state, proxyID(v.Id), s.linkOf(g.Config, v)); e != nil {
		return &v1.AttachVolumeResponse{Device: e.Address, Kind: e.Kind}, nil
	}
	return nil, calls.Transient(refused("volume %s/%s is assigned to this node, but has no block device yet: %v",
		g.Config.Name, v.Name, cmp.Or(late, err, errors.New("this node has not read the master's record"))))
}

// tellMaster of a volume's group how this node uses the volume. A group that has none is taken.
func (c *cluster) tellMaster(
	ctx context.Context, g *session.SharedGroup, v *recordpb.Volume, q *v1.SetVolumeUserRequest,
) error {
	q.User.Node = c.Node()
	q.KnowsEncryption = true
	q.Volume = g.Config.Name + "/" + v.Name
	if master := c.OtherMaster(g); master != nil {
		_, err := c.Forward(ctx, master, q, calls.IodTimeout)
		if KindOf(err) != NotFound {
			return err
		}
		// It lacks the volume or the group. Only the second is a reason to take the group.
		_, err = c.Forward(ctx, master, &v1.ListVolumeSetsRequest{Group: g.ID.String()}, calls.IodTimeout)
		if KindOf(err) != NotFound {
			return stale("volume %s has changed meanwhile: try again", q.Volume)
		}
	}
	if !c.view.Lease {
		return errNoLease
	}
	if err := c.m.importShared(ctx, g.ID, g.Lock, records.ByVold("node "+c.Node()+" uses it")); err != nil {
		refusal := refused("no node has disk group %s imported, and this one can't: %v", g.Config.Name, err)
		if importMayHeal(err) {
			return calls.Transient(refusal)
		}
		return refusal
	}
	_, err := volumeService{c.m}.SetUser(ctx, q)
	if KindOf(err) == NotFound {
		return calls.Transient(err) // the group has gone again
	}
	return err
}

func (s volumeService) detachHere(ctx context.Context, q *v1.DetachVolumeRequest) error {
	c := s.cluster
	g, v, err := c.findShared(ctx, q.Volume)
	if err != nil {
		return err
	}
	unlock := s.Lock(&c.following)
	id := [][]byte{proxyID(v.Id)}
	if q.Force {
		err = s.iod.revoke(ctx, id)
	} else {
		// The kernel flushes a device that goes. If the master changes meanwhile, that flush must reach the new one.
		c.closing[string(v.Id)]++
		unlock()
		err = s.iod.remove(ctx, id, false)
		unlock = s.Lock(&c.following)
		countDown(c.closing, string(v.Id))
		if err == nil {
			err = s.iod.closeDisks(ctx, id)
		}
	}
	unlock()                           // the master may be dead, and other volumes must follow its successor
	if err != nil || c.view.Stopping { // the master dismisses a node that has left
		return err
	}
	c.detaching[string(v.Id)]++
	err = c.tellMaster(ctx, g, v, &v1.SetVolumeUserRequest{User: &v1.VolumeUser{}, Remove: true})
	defer s.Lock(&c.following)() // a round that has read the older record ends first
	countDown(c.detaching, string(v.Id))
	return err
}

func countDown(counts map[string]int, key string) {
	counts[key]--
	if counts[key] == 0 {
		delete(counts, key)
	}
}

// findShared volume by "GROUP/VOLUME", or by its name where only one shared group has it.
func (c *cluster) findShared(ctx context.Context, name string) (*session.SharedGroup, *recordpb.Volume, error) {
	groups, err := c.SharedGroups(ctx)
	if err != nil {
		return nil, nil, err
	}
	group, volume, full := strings.Cut(name, "/")
	if !full {
		volume = name
	}
	var in *session.SharedGroup
	var found *recordpb.Volume
	for _, g := range groups {
		if v := layout.Find(g.Config, volume); v != nil && (!full || g.Config.Name == group) {
			if in != nil {
				return nil, nil, refused("several groups have a volume %s: write GROUP/%s", name, name)
			}
			in = g
			found = v
		}
	}
	if in == nil {
		err := notFound("the cluster has no volume %s; holdfast volume cluster show lists them", name)
		if full && !slices.ContainsFunc(groups, func(g *session.SharedGroup) bool { return g.Config.Name == group }) {
			err = notFound("the cluster has no volume %s, since it has no shared disk group %s: if its disks are "+
				"here, run holdfast dg import %[2]s", name, group)
		}
		if c.m.Now() < c.replayEnds {
			err = calls.Transient(err)
		}
		return nil, nil, err
	}
	return in, found, nil
}

func (s groupService) ShowCluster(
	ctx context.Context, _ *v1.ShowVolumeClusterRequest,
) (*v1.ShowVolumeClusterResponse, error) {
	view := s.cluster.view
	m := &v1.ShowVolumeClusterResponse{Cluster: view.GetCluster(), Epoch: view.GetEpoch(), Node: view.GetNode()}
	if view == nil {
		return m, nil
	}
	for _, x := range view.Members {
		m.Nodes = append(m.Nodes, x.Node)
	}
	groups, err := s.cluster.SharedGroups(ctx)
	if err != nil {
		return nil, err
	}
	state := observe[*group](ctx, s.Manager).state
	for _, g := range groups {
		x := &v1.SharedGroup{
			Name: g.Config.Name, Id: g.ID.String(), Master: s.cluster.master(g).GetNode(), Epoch: g.Config.Epoch,
			Free: freeByNode(g.Config), Schedules: snapshotting.SchedulesOf(g.Config),
		}
		for _, v := range g.Config.Volumes {
			one := sharedVolume(g.Config, v)
			if link := s.linkOf(g.Config, v); exportAt(state, proxyID(v.Id), link) != nil ||
				records.ContainsID(state.GetLeft(), proxyID(v.Id)) {
				one.Device = link
			}
			x.Volumes = append(x.Volumes, one)
		}
		m.Groups = append(m.Groups, x)
	}
	return m, nil
}
