package manager

import (
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// LevelProtocol is the cluster's protocol from which on all nodes can import disk groups of level 2.
const LevelProtocol = 2

// holeMapProtocol is the same for levels 3 and 4.
const holeMapProtocol = 4

// highestLevel that a group may get now. Any node may have to import it, also one that is not upgraded yet.
func (m *Manager) highestLevel() uint32 {
	switch protocol := m.cluster.view.GetProtocol(); {
	case !m.InCluster && m.cluster.view == nil, protocol >= holeMapProtocol:
		return diskgroup.MaxLevel
	case protocol >= LevelProtocol:
		return 2
	}
	return 1
}

// setLevel raises the level of a group; 0 stands for the usual one, as far as all nodes know that.
func (m *Manager) setLevel(next *recordpb.Group, level uint32) error {
	switch {
	case level == 0:
		level = max(next.Level, min(m.highestLevel(), terms.UsualDiskGroupLevel))
	case level > diskgroup.MaxLevel:
		return invalid("there is no level %d: this release knows 1 to %d", level, diskgroup.MaxLevel)
	case level < next.Level:
		return refused("disk group %s has level %d, and a level is never lowered", next.Name, next.Level)
	case level > max(next.Level, m.highestLevel()):
		return refused("not all nodes are known to read level %d: upgrade and start them first; "+
			"holdfast cluster security shows their versions", level)
	}
	next.Level = level
	return nil
}
