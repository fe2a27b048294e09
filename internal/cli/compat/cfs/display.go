package cfs

import (
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// This file has the tables of mounts, in the original's columns.

const noMounts = "  No mount point registered with cluster configuration"

// A line is a mount with the two parts of its volume's name.
type line struct {
	*v1.ClusterFSMount
	diskGroup, volume string
}

func (l line) status() string { return kit.Either(l.GetMounted(), "MOUNTED", "NOT MOUNTED") }

func (s *site) linesOf(node string) (lines []line) {
	for _, fs := range s.fileSystems {
		diskGroup, volume, _ := strings.Cut(fs.GetVolume(), "/")
		for _, m := range fs.GetMounts() {
			if m.GetNode() == node {
				lines = append(lines, line{m, diskGroup, volume})
			}
		}
	}
	return lines
}

func (s *site) displayMounts() error {
	if strings.HasPrefix(s.Operand(0), "/") {
		return s.displayFileSystem()
	}
	if err := tool.AllThere("node", s.view.GetNodes(), s.Operands...); err != nil {
		return err
	}
	for _, node := range s.nodes() {
		if tool.Chosen(s.Operands, node) {
			s.displayNode(node)
		}
	}
	return nil
}

func (s *site) displayNode(node string) {
	s.Printf("  Cluster Configuration for Node: %s", node)
	rows := [][]string{{"MOUNT POINT", "TYPE", "SHARED VOLUME", "DISK GROUP", "STATUS", "MOUNT OPTIONS"}}
	for _, l := range s.linesOf(node) {
		rows = append(rows, []string{l.GetMountPoint(), "Regular", l.volume, l.diskGroup, l.status(), l.GetOptions()})
	}
	s.mountTable(rows)
}

func (s *site) mountTable(rows [][]string) {
	if len(rows) == 1 {
		s.Printf(noMounts)
	} else {
		s.table(rows)
	}
	s.Printf("")
}

func (s *site) displayFileSystem() error {
	fs, err := s.find(s.Operand(0))
	if err != nil {
		return err
	}
	diskGroup, volume, _ := strings.Cut(fs.GetVolume(), "/")
	s.Printf("  Mount Point      :  %s", fs.Mounts[0].GetMountPoint())
	s.Printf("  Shared Volume    :  %s", volume)
	s.Printf("  Disk Group       :  %s", diskGroup)
	s.Printf("  Primary Node     :  %s", fs.GetServer())
	rows := [][]string{{"NODE NAME", "STATUS", "MOUNT OPTIONS"}}
	for _, m := range fs.GetMounts() {
		rows = append(rows, []string{m.GetNode(), line{ClusterFSMount: m}.status(), m.GetOptions()})
	}
	s.table(rows)
	return nil
}

func (s *site) clusterStatus() error {
	running := func(runs bool) string { return kit.Either(runs, "running", "not-running") }
	for _, n := range s.view.GetNodes() {
		s.Printf("  Node             :  %s", n.GetName())
		s.Printf("  Cluster Manager  :  %s", running(kit.IsMember(n)))
		s.Printf("  CVM state        :  %s", running(s.runsVolumes(n.GetName())))
		rows := [][]string{{"MOUNT POINT", "SHARED VOLUME", "DISK GROUP", "STATUS"}}
		for _, l := range s.linesOf(n.GetName()) {
			rows = append(rows, []string{l.GetMountPoint(), l.volume, l.diskGroup, l.status()})
		}
		s.mountTable(rows)
	}
	return nil
}

// runsVolumes says whether a node takes part in the shared disk groups.
func (s *site) runsVolumes(node string) bool {
	return slices.ContainsFunc(s.view.Resources, func(r *v1.ResourceInfo) bool {
		online := tool.StatusOn(r, node).GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE
		return online && r.GetResource().GetType() == "CVMCluster"
	})
}
