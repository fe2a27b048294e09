package fsops

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

func planMount(ctx context.Context, e *operation.Env, q *v1.MountFSRequest) (*operation.Plan, error) {
	r, err := open(ctx, e, q.GetFs())
	if err != nil {
		return nil, err
	}
	name := r.fs.GetVolume()
	p := &operation.Plan{Title: "mount the file system " + name}
	p.Forecast = func(ctx context.Context) error { return r.forecastMount(ctx, p, q.Nodes) }
	if q.Options != nil || len(r.unknown(q.Nodes)) > 0 {
		p.Forecast = func(context.Context) error {
			return failure.Usage("--dry-run works neither with --options nor with new nodes")
		}
		p.Step("configure", "change its group", func(ctx context.Context) error {
			return r.configureMounts(ctx, q.Nodes, q.GetOptions(), q.Options != nil)
		})
	}
	p.Step("mount", "mount it", func(ctx context.Context) error { return r.mount(ctx, name, q.Nodes) })
	return p, nil
}

// unknown returns those of some nodes that have no mount of the file system.
func (r run) unknown(some []string) []string {
	known := fsconfig.Nodes(r.fs, func(*v1.ClusterFSMount) bool { return true })
	return slices.DeleteFunc(slices.Clone(some), func(node string) bool { return slices.Contains(known, node) })
}

// configureMounts adds nodes to the file system's group, and sets their options.
func (r run) configureMounts(ctx context.Context, only []string, options string, setsOptions bool) error {
	config, err := r.configuration(ctx)
	if err != nil {
		return err
	}
	first, added := r.fs.GetMounts()[0], r.unknown(only)
	mounts := fsconfig.Chosen(r.fs, only)
	for _, node := range added {
		mounts = append(mounts, &v1.ClusterFSMount{Node: node, Group: first.GetGroup(), Resource: first.GetResource()})
	}
	var changed []*v1.Group
	if !fsconfig.IsDisk(r.fs.GetVolume()) {
		changed = append(changed, fsconfig.VolumeGroup(config, added))
	}
	for _, m := range mounts {
		g := named.Find(config.GetGroups(), m.GetGroup())
		if g == nil {
			return failure.Conflict("the configuration has just changed: repeat the command")
		}
		if !slices.Contains(changed, g) {
			changed = append(changed, g)
		}
		fsconfig.AddNodes(g, []string{m.GetNode()})
		resource := named.Find(g.GetResources(), m.GetResource())
		configured := state.Attributes(resource, nil, m.GetNode())["MountOpt"] // a mount keeps those of its start
		if !setsOptions || options == m.GetOptions() && options == configured && m.GetState() != "" {
			continue
		}
		if m.GetSession() != 0 && options != m.GetOptions() {
			return failure.Conflict("%s mounts %s with other options", m.GetNode(), r.fs.GetVolume()).
				Then(fmt.Sprintf("unmount it there first: holdfast fs unmount %s --nodes %s", r.fs.GetVolume(), m.Node))
		}
		setOptions(resource, m.GetNode(), cmp.Or(options, "rw"))
	}
	change := &v1.ApplyRequest{Documents: &v1.Configuration{Groups: changed}, BaseRevision: config.GetRevision()}
	err = operation.Tell(ctx, r.Cluster, change)
	return err
}

func setOptions(r *v1.Resource, node, options string) {
	if r.NodeAttributes == nil {
		r.NodeAttributes = map[string]*v1.Values{}
	}
	if r.NodeAttributes[node].GetValues() == nil {
		r.NodeAttributes[node] = &v1.Values{Values: map[string]string{}}
	}
	r.NodeAttributes[node].Values["MountOpt"] = options
}

// mount on the chosen nodes that are there.
func (r run) mount(ctx context.Context, name string, only []string) error {
	if err := r.awaitProbes(ctx, name, only); err != nil {
		return err
	}
	err := r.onEach(ctx, only, "mounted", func(m *v1.ClusterFSMount) (*v1.Operation, error) {
		if m.GetState() == states.MountFaulted {
			clear := &v1.ClearGroupRequest{Group: m.GetGroup(), Node: m.GetNode()}
			if err := operation.Tell(ctx, r.Cluster, clear); err != nil {
				return nil, err
			}
		}
		online := &v1.OnlineGroupRequest{Group: m.GetGroup(), Node: m.GetNode(), Propagate: true}
		answer, err := operation.Ask[v1.OnlineGroupResponse](ctx, r.Cluster, online)
		return answer.GetOperation(), err
	})
	if err != nil {
		return err
	}
	if err := r.find(ctx, name); err != nil {
		return err
	}
	r.Conclude(r.fs, "%s is mounted on %s", name, human.List(fsconfig.Nodes(r.fs, (*v1.ClusterFSMount).GetMounted)))
	return nil
}

// awaitProbes waits until the chosen members have looked at a new resource: the cluster refuses orders before that.
// After its limit, that refusal says why.
func (r *run) awaitProbes(ctx context.Context, name string, only []string) error {
	end := r.Now().Add(patience)
	unknown := func(m *v1.ClusterFSMount) bool { return m.GetState() == states.MountUnknown }
	err := r.Until(ctx, func() (bool, error) {
		err := r.find(ctx, name)
		return !slices.ContainsFunc(fsconfig.Chosen(r.fs, only), unknown) || r.Now().After(end), err
	})
	if err != nil {
		return err
	}
	return r.awaitEarlierOrders(ctx)
}
