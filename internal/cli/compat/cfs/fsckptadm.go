package cfs

import (
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func fsckptadm() tool.Command {
	const space = "checkpoints share the cache of their disk group: see holdfast snapshot --help"
	return tool.Command{Name: "fsckptadm", Short: "Manage checkpoints of cluster file systems", Native: "fs checkpoint",
		Getopt: true,
		Forms: []tool.Form{
			tool.NewForm("[-r] create NAME MOUNT_POINT", "fs checkpoint create",
				onCheckpoint(func(s *site, name, volume string) error {
					return s.Native("fs checkpoint create", []string{"--name=" + name}, volume)
				})),
			tool.NewForm("[-s] remove NAME MOUNT_POINT", "fs checkpoint delete",
				onCheckpoint(func(s *site, name, volume string) error {
					return s.Native("fs checkpoint delete", nil, volume, name)
				})),
			tool.NewForm("info NAME MOUNT_POINT", "fs checkpoint list", onCheckpoint((*site).describeCheckpoint)),
			tool.NewForm("list MOUNT_POINT...", "fs checkpoint list", shows((*site).listCheckpoints)),
		},
		Instead: map[string]string{
			"-n":            "every checkpoint has its data: leave -n out",
			"-u":            "a checkpoint is not mounted until you mount it: leave -u out",
			"createall":     "holdfast snapshot create takes several volumes of a disk group at one moment",
			"restore":       "run cfsumount, and then holdfast fs checkpoint restore FS NAME",
			"rename":        "a checkpoint keeps its name: take another one with fsckptadm create",
			"set":           "a checkpoint has no flags to change: fsckptadm remove frees its space",
			"clear":         "a checkpoint has no flags to change: you can always mount it",
			"blockinfo":     "holdfast snapshot list shows how much has changed since a checkpoint",
			"getquotalimit": space, "setquotalimit": space, "quotaon": space, "quotaoff": space,
		}}
}

func onCheckpoint(do func(s *site, name, volume string) error) func(*tool.Call) error {
	return changes(func(s *site) error {
		fs, err := s.find(s.Operand(1))
		if err != nil {
			return err
		}
		return do(s, s.Operand(0), fs.GetVolume())
	})
}

// checkpointsOf a volume are its snapshots, under their names as checkpoints. The newest is first, as in the original.
func (s *site) checkpointsOf(volume string) (list []*v1.SnapshotInfo, _ error) {
	v, err := s.DialVolumes()
	if err != nil {
		return nil, err
	}
	group, source, _ := strings.Cut(volume, "/")
	all, err := kit.Call(s.Ctx, v.Client, v.Snapshots.List, &v1.ListSnapshotsRequest{Group: group})
	for _, c := range slices.Backward(all.GetSnapshots()) {
		if c.GetSource() == source && c.GetState() != states.SnapshotDeleted {
			c.Name = strings.TrimPrefix(c.GetName(), source+".")
			list = append(list, c)
		}
	}
	return list, err
}

func (s *site) listCheckpoints() error {
	for _, point := range s.Operands {
		fs, err := s.find(point)
		if err != nil {
			return err
		}
		list, err := s.checkpointsOf(fs.GetVolume())
		if err != nil {
			return err
		}
		s.Printf("%s", point)
		for _, c := range list {
			s.printCheckpoint(c)
		}
	}
	return nil
}

func (s *site) describeCheckpoint(name, volume string) error {
	list, err := s.checkpointsOf(volume)
	if err != nil {
		return err
	}
	if err := tool.AllThere("checkpoint", list, name); err != nil {
		return err
	}
	s.printCheckpoint(kit.ByName(list, name))
	return nil
}

// printCheckpoint shows a state other than "ready" as a flag, so that nobody relies on a broken one.
func (s *site) printCheckpoint(c *v1.SnapshotInfo) {
	taken, flags := c.GetTaken().AsTime().Local().Format(time.ANSIC), "largefiles"
	if c.GetCache() != "" {
		flags += ", removable"
	}
	if c.GetState() != states.SnapshotReady {
		flags += ", " + c.GetState()
	}
	s.Printf("%s:", c.GetName())
	s.Printf("  ctime   = %s", taken)
	s.Printf("  mtime   = %s", taken)
	s.Printf("  flags   = %s", flags)
}

// addCheckpointMount is cfsmntadm add ckpt.
func (s *site) addCheckpointMount() error {
	name, point := s.Operand(0), s.Operand(2)
	fs, err := s.find(s.Operand(1))
	if err != nil {
		return err
	}
	var all []string
	for _, m := range fs.GetMounts() {
		all = append(all, m.GetNode())
	}
	nodes, options, err := s.assignments(s.Operands[3:], all)
	if err != nil {
		return err
	}
	for _, node := range nodes {
		if other := changedOptions(options[node], "-", "ro"); other != "" {
			return kit.Usage("cfsmntadm: a checkpoint is mounted with ro alone, not with %s", other).
				Then("write all=ro; holdfast snapshot create makes a copy that you can write")
		}
	}
	return s.Native("fs checkpoint mount", append(nodeFlags(nodes), "--mount="+point), fs.GetVolume(), name)
}
