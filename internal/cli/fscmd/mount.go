package fscmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

func mount(a *kit.App) *cobra.Command {
	var only []string
	var options string
	c := &cobra.Command{
		Use: "mount FS", Short: "Mount a file system on its nodes, or on further ones", Args: kit.Args(1, 1),
		Example: "  holdfast fs mount data/home\n  holdfast fs mount data/home --nodes n4 --options ro",
	}
	c.Flags().StringSliceVar(&only, "nodes", nil, "only on these nodes; new ones are added to its group")
	c.Flags().StringVar(&options, "options", "", "mount options of these nodes from now on, such as ro,nosuid")
	a.NamesFlag(c, "nodes", kit.NodeNames)
	a.WithRehearsal(c)
	return withFS(a, c, func(ctx context.Context, r run, _ []string) error {
		setsOptions := c.Flags().Changed("options")
		configures := setsOptions || len(r.unknown(only)) > 0
		switch {
		case a.Rehearses && configures:
			return kit.Usage("--dry-run works neither with --options nor with new nodes")
		case a.Rehearses:
			return r.rehearseMount(ctx, only)
		case configures:
			if err := r.configure(ctx, only, options, setsOptions); err != nil {
				return err
			}
			if err := r.find(ctx, r.fs.GetVolume()); err != nil {
				return err
			}
		}
		return r.mount(ctx, only)
	})
}

// unknown returns those of some nodes that have no mount of the file system.
func (r run) unknown(some []string) []string {
	known := nodes(r.fs, func(*v1.ClusterFSMount) bool { return true })
	return slices.DeleteFunc(slices.Clone(some), func(node string) bool { return slices.Contains(known, node) })
}

// chosen returns the mounts on some nodes; all if there are none.
func (r run) chosen(only []string) []*v1.ClusterFSMount {
	return slices.DeleteFunc(slices.Clone(r.fs.GetMounts()), func(m *v1.ClusterFSMount) bool {
		return len(only) > 0 && !slices.Contains(only, m.GetNode())
	})
}

// configure adds nodes to the file system's group, and sets their options.
func (r run) configure(ctx context.Context, only []string, options string, setsOptions bool) error {
	config, err := r.configuration(ctx)
	if err != nil {
		return err
	}
	first, added := r.fs.GetMounts()[0], r.unknown(only)
	mounts := r.chosen(only)
	for _, node := range added {
		mounts = append(mounts, &v1.ClusterFSMount{Node: node, Group: first.GetGroup(), Resource: first.GetResource()})
	}
	var changed []*v1.Group
	if !isDisk(r.fs.GetVolume()) {
		changed = append(changed, volumeGroup(config, added))
	}
	for _, m := range mounts {
		g := kit.ByName(config.GetGroups(), m.GetGroup())
		if g == nil {
			return conflict("the configuration has just changed: repeat the command")
		}
		if !slices.Contains(changed, g) {
			changed = append(changed, g)
		}
		addNodes(g, []string{m.GetNode()})
		resource := kit.ByName(g.GetResources(), m.GetResource())
		configured := state.Attributes(resource, nil, m.GetNode())["MountOpt"] // a mount keeps those of its start
		if !setsOptions || options == m.GetOptions() && options == configured && m.GetState() != "" {
			continue
		}
		if m.GetSession() != 0 && options != m.GetOptions() {
			return conflict("%s mounts %s with other options", m.GetNode(), r.fs.GetVolume()).
				Then(fmt.Sprintf("unmount it there first: holdfast fs unmount %s --nodes %s", r.fs.GetVolume(), m.Node))
		}
		setOptions(resource, m.GetNode(), cmp.Or(options, "rw"))
	}
	change := &v1.ApplyRequest{Documents: &v1.Configuration{Groups: changed}, BaseRevision: config.GetRevision()}
	_, err = kit.Call(ctx, r.cluster, r.cluster.Config.Apply, change)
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

// mount on the chosen nodes that are there, and show the result.
func (r run) mount(ctx context.Context, only []string) error {
	if err := r.awaitProbes(ctx, only); err != nil {
		return err
	}
	err := r.onEach(ctx, only, "mounted", func(m *v1.ClusterFSMount) (*v1.Operation, error) {
		if m.GetState() == "faulted" {
			clear := &v1.ClearGroupRequest{Group: m.GetGroup(), Node: m.GetNode()}
			if _, err := kit.Call(ctx, r.cluster, r.cluster.Groups.Clear, clear); err != nil {
				return nil, err
			}
		}
		online := &v1.OnlineGroupRequest{Group: m.GetGroup(), Node: m.GetNode(), Propagate: true}
		answer, err := kit.Call(ctx, r.cluster, r.cluster.Groups.Online, online)
		return answer.GetOperation(), err
	})
	if err != nil {
		return err
	}
	if err := r.find(ctx, r.fs.GetVolume()); err != nil {
		return err
	}
	return r.show(ctx)
}

// inTurn returns the chosen mounts, the server's last.
func (r run) inTurn(only []string) []*v1.ClusterFSMount {
	mounts := r.chosen(only)
	if i := slices.IndexFunc(mounts, func(m *v1.ClusterFSMount) bool { return m.Node == r.fs.Server }); i >= 0 {
		mounts = append(slices.Concat(mounts[:i], mounts[i+1:]), mounts[i])
	}
	return mounts
}

// isLeftOut says whether a node is away, and nobody has named it.
func isLeftOut(m *v1.ClusterFSMount, only []string) bool {
	return m.GetState() == "away" && len(only) == 0
}

// onEach carries out an operation for each chosen mount in turn. It goes on after a failure.
func (r run) onEach(ctx context.Context, only []string, done string,
	begin func(*v1.ClusterFSMount) (*v1.Operation, error),
) error {
	failure := &kit.Failure{Code: errcode.Failed, Next: "see holdfast fs show " + r.fs.GetVolume()}
	progress := &kit.Progress{A: r.App}
	defer progress.End()
	var failed []string
	for _, m := range r.inTurn(only) {
		if isLeftOut(m, only) {
			fmt.Fprintf(r.Err, "%s is away, and is left out.\n", m.GetNode())
			continue
		}
		op, err := begin(m)
		if err == nil && op.GetState() == v1.OperationState_OPERATION_STATE_RUNNING {
			op, err = r.Follow(ctx, r.cluster, op, progress, "")
		}
		switch {
		case ctx.Err() != nil:
			return cmp.Or(err, ctx.Err())
		case err != nil:
			failure.Faults = append(failure.Faults, m.GetNode()+": "+err.Error())
		case op.GetState() != v1.OperationState_OPERATION_STATE_DONE:
			failure.Faults = append(failure.Faults, m.GetNode()+": "+op.GetMessage())
		default:
			continue
		}
		failed = append(failed, m.GetNode())
	}
	if len(failed) == 0 {
		return nil
	}
	failure.Message = fmt.Sprintf("%s is not %s on %s", r.fs.GetVolume(), done, strings.Join(failed, ", "))
	return failure
}
