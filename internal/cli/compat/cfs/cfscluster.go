package cfs

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/fscmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func cfscluster() tool.Command {
	return tool.Command{Name: "cfscluster", Short: "Prepare, start and stop cluster file systems", Native: "fs",
		Forms: []tool.Form{
			tool.NewForm("config [-s]", "fs create", changes(func(s *site) error { return s.runVolumes(s.nodes()) })),
			tool.NewForm("status", "fs list", shows((*site).clusterStatus)),
			tool.NewForm("start [NODE...]", "fs mount", start),
			tool.NewForm("stop [-f] [NODE...]", "fs unmount", changes(func(s *site) error {
				return s.onAll((*site).unmount)
			})),
		},
		Instead: map[string]string{
			"unconfig": "run cfsmntadm delete for each mount point; holdfast apply --prune removes the group cvm",
			"add":      "holdfast node add adds a node; then run cfscluster config",
			"delete":   "run cfsmntadm modify MOUNT_POINT delete NODE, then holdfast node remove",
			"-t":       "leave -t out: the nodes use the cluster's links, and its timers",
		}}
}

// runVolumes has some nodes take part in the shared disk groups, and waits for those that are members.
func (s *site) runVolumes(nodes []string) error {
	g, err := fscmd.VolumeGroup(s.cfg, nodes)
	if err != nil {
		return err
	}
	if err := s.apply(g); err != nil {
		return err
	}
	for _, node := range nodes {
		if !kit.IsMember(kit.ByName(s.view.GetNodes(), node)) {
			continue
		}
		if err := s.awaitProbe(g.GetName(), node); err != nil {
			return err
		}
		if err := s.Native("group online", []string{"--node=" + node}, g.GetName()); err != nil {
			return err
		}
	}
	return nil
}

func start(x *tool.Call) error {
	if err := x.StartNodes(x.Operands, false); err != nil {
		return err
	}
	return changes(func(s *site) error { return s.onAll((*site).mount) })(x)
}

// onAll mounts or unmounts each file system on the nodes of the operands; without any, on all.
func (s *site) onAll(do func(s *site, fs *v1.ClusterFS, nodes []string) error) error {
	if err := tool.AllThere("node", s.view.GetNodes(), s.Operands...); err != nil {
		return err
	}
	for _, fs := range s.fileSystems {
		nodes := slices.DeleteFunc(slices.Clone(s.Operands), func(node string) bool {
			return !slices.ContainsFunc(fs.GetMounts(), func(m *v1.ClusterFSMount) bool { return m.GetNode() == node })
		})
		if len(nodes) == 0 && len(s.Operands) > 0 {
			continue
		}
		if err := do(s, fs, nodes); err != nil {
			return err
		}
	}
	return nil
}
