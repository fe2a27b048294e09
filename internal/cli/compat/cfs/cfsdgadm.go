package cfs

import (
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// An imported shared disk group is open to all nodes, and each user of a volume says how it uses that. So there is no
// activation mode to store: "sw" stands for an imported group, and "off" for a deported one.

const modeAdvice = "all nodes may write to a shared disk group: give a node the mount option ro with cfsmntadm"

func cfsdgadm() tool.Command {
	return tool.Command{Name: "cfsdgadm", Short: "Open shared disk groups to the nodes", Native: "dg",
		Forms: []tool.Form{
			tool.NewForm("add DISK_GROUP NODE=MODE...", "dg import", changes((*site).addDiskGroup)),
			tool.NewForm("delete DISK_GROUP", "dg deport", changes((*site).deleteDiskGroup)),
			tool.NewForm("display [-v] [DISK_GROUP]", "volume cluster show", shows((*site).displayDiskGroups)),
		},
		Instead: map[string]string{
			"modify":     modeAdvice,
			"move":       "holdfast dg move moves volumes to another disk group",
			"activate":   "leave it out: cfsdgadm add opens a disk group to all nodes",
			"deactivate": "cfsdgadm delete deports a disk group",
			"-f":         "run cfsmntadm delete for its mount points, and leave -f out",
		}}
}

// sharedGroups returns the shared disk groups, and fails unless those of the names are among them.
func (s *site) sharedGroups(names ...string) ([]*v1.SharedGroup, error) {
	v, err := s.DialVolumes()
	if err != nil {
		return nil, err
	}
	cluster, err := kit.Call(s.Ctx, v.Client, v.Groups.ShowCluster, &v1.ShowVolumeClusterRequest{})
	if err != nil {
		return nil, err
	}
	return cluster.GetGroups(), tool.AllThere("shared disk group", cluster.GetGroups(), names...)
}

func (s *site) addDiskGroup() error {
	name := s.Operand(0)
	nodes, modes, err := s.assignments(s.Operands[1:], s.nodes())
	if err != nil {
		return err
	}
	for _, node := range nodes {
		if !slices.Contains([]string{"sw", "sharedwrite", "shared-write"}, modes[node]) {
			return kit.Usage("cfsdgadm: the activation mode %q is not supported; write sw", modes[node]).
				Then(modeAdvice)
		}
	}
	groups, err := s.sharedGroups(name)
	if err != nil {
		return err
	}
	if err := s.runVolumes(nodes); err != nil || kit.ByName(groups, name).GetMaster() != "" {
		return err
	}
	return s.Native("dg import", nil, name)
}

func (s *site) deleteDiskGroup() error {
	name := s.Operand(0)
	for _, fs := range s.fileSystems {
		if point := fs.Mounts[0].GetMountPoint(); strings.HasPrefix(fs.GetVolume(), name+"/") {
			return conflict("%s is on disk group %s", point, name).Then("run cfsmntadm delete " + point + " first")
		}
	}
	groups, err := s.sharedGroups(name)
	if err != nil || kit.ByName(groups, name).GetMaster() == "" {
		return err
	}
	return s.Native("dg deport", nil, name)
}

func (s *site) displayDiskGroups() error {
	groups, err := s.sharedGroups(s.Operands...)
	if err != nil {
		return err
	}
	for _, node := range s.nodes() {
		s.Printf("  Node Name : %s", node)
		rows := [][]string{{"DISK GROUP", "ACTIVATION MODE"}}
		for _, g := range groups {
			if open := g.GetMaster() != "" && s.runsVolumes(node); tool.Chosen(s.Operands, g.GetName()) {
				rows = append(rows, []string{g.GetName(), kit.Either(open, "sw", "off")})
			}
		}
		s.table(rows)
		s.Printf("")
	}
	return nil
}
