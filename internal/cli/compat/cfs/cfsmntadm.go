package cfs

import (
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/fscmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func cfsmntadm() tool.Command {
	return tool.Command{Name: "cfsmntadm", Short: "Configure cluster file systems", Native: "fs",
		Forms: []tool.Form{
			tool.NewForm("add ckpt NAME MOUNT_POINT DIRECTORY NODE=OPTIONS...", "fs checkpoint mount",
				changes((*site).addCheckpointMount)),
			tool.NewForm("add DISK_GROUP VOLUME MOUNT_POINT [GROUP] NODE=OPTIONS...", "fs create --adopt",
				changes((*site).addMount)),
			tool.NewForm("delete MOUNT_POINT", "fs delete --keep-volume", changes((*site).deleteMount)),
			tool.NewForm("display [-v] [NODE_OR_MOUNT_POINT]", "fs show", shows((*site).displayMounts)),
			tool.NewForm("modify MOUNT_POINT CHANGE...", "fs mount --options", changes((*site).modifyMount)),
		},
		Instead: map[string]string{
			"setpolicy": "the disk group's master serves a file system: holdfast dg master --to NODE moves it",
			"vxtunefs":  "the tunables of VxFS have no equal; holdfast fs --help lists what you can set",
			"-f":        "unmount it with cfsumount, and leave -f out",
			"-D":        "leave -D out: the file system's server attaches its volume, and needs no CVMVolDg resource",
		}}
}

// addMount configures a file system, and leaves it unmounted as the original does.
func (s *site) addMount() error {
	if s.Operand(0) == "snapshot" && strings.HasPrefix(s.Operand(3), "/") {
		return kit.Usage("cfsmntadm: add snapshot is not supported").
			Then("take a checkpoint with fsckptadm create, and mount it with cfsmntadm add ckpt")
	}
	volume, point, group, words := s.Operand(0)+"/"+s.Operand(1), s.Operand(2), "", s.Operands[3:]
	if len(words) > 1 && !strings.Contains(words[0], "=") {
		group, words = words[0], words[1:]
	}
	nodes, options, err := s.assignments(words, s.nodes())
	if err != nil {
		return err
	}
	base, own, err := fscmd.Adoption(s.Ctx, s.Client, volume, point, nodes)
	if err != nil {
		return err
	}
	for _, node := range nodes {
		setOptions(own.Resources[0], node, options[node])
	}
	if existing := kit.ByName(s.cfg.GetGroups(), group); existing != nil {
		return s.join(existing, base, own)
	}
	if group != "" {
		own.Name = group
	}
	if err := s.apply(base); err != nil {
		return err
	}
	own.AutoStartList = nodes
	_, err = s.Run(s.Ctx, s.Client, own, nil, nil)
	return err
}

// join puts the resource of a file system's own group into an existing one.
func (s *site) join(g, base, own *v1.Group) error {
	sorted := func(g *v1.Group) []string { return slices.Sorted(slices.Values(g.GetSystemList())) }
	if g.GetName() == base.GetName() || !g.GetParallel() || !slices.Equal(sorted(g), sorted(own)) {
		return conflict("group %s can't mount it: that needs a parallel group of the same nodes, other than %s",
			g.GetName(), base.GetName()).Then("leave the group out, and the file system gets its own")
	}
	g.Resources = append(g.Resources, own.Resources...)
	if !slices.ContainsFunc(g.DependsOn, func(d *v1.GroupDependency) bool { return d.GetGroup() == base.GetName() }) {
		g.DependsOn = append(g.DependsOn, own.DependsOn...)
	}
	return s.apply(base, g)
}

func (s *site) deleteMount() error {
	fs, err := s.find(s.Operand(0))
	if err != nil {
		return err
	}
	return s.Native("fs delete", []string{"--keep-volume"}, fs.GetVolume())
}
