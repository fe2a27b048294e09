package cfs

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func cfsmount() tool.Command {
	return tool.Command{Name: "cfsmount", Short: "Mount a cluster file system", Native: "fs mount",
		Forms: []tool.Form{tool.NewForm("MOUNT_POINT [NODE...]", "fs mount", onMounts((*site).mount))}}
}

func cfsumount() tool.Command {
	return tool.Command{Name: "cfsumount", Short: "Unmount a cluster file system", Native: "fs unmount",
		Forms: []tool.Form{tool.NewForm("[-f] MOUNT_POINT [NODE...]", "fs unmount", onMounts((*site).unmount))}}
}

func onMounts(do func(s *site, fs *v1.ClusterFS, nodes []string) error) func(*tool.Call) error {
	return changes(func(s *site) error {
		fs, err := s.find(s.Operand(0))
		if err != nil {
			return err
		}
		return do(s, fs, s.Operands[1:])
	})
}

func (s *site) mount(fs *v1.ClusterFS, nodes []string) error {
	return s.turn(fs, nodes, "fs mount", func(m *v1.ClusterFSMount) error {
		on := []string{"--node=" + m.GetNode()}
		if m.GetState() == states.MountFaulted {
			if err := s.Native("group clear", on, m.GetGroup()); err != nil {
				return err
			}
		}
		return s.Native("resource online", on, m.GetResource())
	})
}

func (s *site) unmount(fs *v1.ClusterFS, nodes []string) error {
	return s.turn(fs, nodes, "fs unmount", func(m *v1.ClusterFSMount) error {
		return s.Native("resource offline", []string{"--node=" + m.GetNode()}, m.GetResource())
	})
}

// turn mounts or unmounts. Holdfast's command acts on whole groups, so a mount that shares its group is turned alone.
func (s *site) turn(fs *v1.ClusterFS, nodes []string, command string, alone func(*v1.ClusterFSMount) error) error {
	mounts, err := mountsOn(fs, nodes)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(mounts, s.sharesGroup) {
		return s.Native(command, nodeFlags(nodes), fs.GetVolume())
	}
	// The server comes last, so that it need not hand over.
	if i := slices.IndexFunc(mounts, func(m *v1.ClusterFSMount) bool { return m.Node == fs.Server }); i >= 0 {
		mounts = append(slices.Concat(mounts[:i], mounts[i+1:]), mounts[i])
	}
	for _, m := range mounts {
		if m.GetState() == states.MountAway && len(nodes) == 0 {
			fmt.Fprintf(s.Err, "%s is away, and is left out.\n", m.GetNode())
			continue
		}
		if err := s.awaitProbe(m.GetGroup(), m.GetNode()); err != nil {
			return err
		}
		if err := alone(m); err != nil {
			return err
		}
	}
	return nil
}

// awaitProbe waits until a member has looked at a group's new resources. The cluster refuses orders before that.
func (s *site) awaitProbe(group, node string) error {
	return s.Poll(kit.CallLimit, node+" has not probed "+group, func() (bool, error) {
		v, err := s.Status()
		if err != nil {
			return false, err
		}
		probed := func(on *v1.GroupOnNodeInfo) bool { return on.GetNode() == node && on.GetProbed() }
		return !kit.IsMember(kit.ByName(v.GetNodes(), node)) ||
			slices.ContainsFunc(kit.ByName(v.GetGroups(), group).GetNodes(), probed), nil
	})
}

func nodeFlags(nodes []string) (flags []string) {
	for _, node := range nodes {
		flags = append(flags, "--nodes="+node)
	}
	return flags
}
