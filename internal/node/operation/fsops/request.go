package fsops

import (
	"cmp"
	"path/filepath"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
)

// mostJournals is the most nodes of a cluster.
const mostJournals = 64

// minSize is that of the smallest XFS.
const minSize = 300 << 20

func (k *creation) checkFlags() error {
	if err := k.checkType(); err != nil {
		return err
	}
	_, isVolume := clusterfs.VolumeOf(clusterfs.DeviceDir + k.Volume)
	switch {
	case !isVolume && !fsconfig.IsDisk(k.Volume):
		return failure.Usage("%q is no name of a volume: write GROUP/VOLUME", k.Volume)
	case !filepath.IsAbs(k.MountPoint):
		return failure.Usage("--mount needs the full path of a directory, such as /srv/home")
	case k.Adopt && (k.Size != 0 || k.Mirrors != 0):
		return failure.Usage("--adopt takes the volume as it is: leave --size and --mirrors out")
	case len(k.Unlock) > 0 && (k.Adopt || fsconfig.IsDisk(k.Volume)):
		return failure.Usage("--encrypt is only for a new volume: leave it out")
	case k.Adopt || fsconfig.IsDisk(k.Volume) || k.Size >= minSize:
	case k.Type == gfs2.Type:
		return failure.Usage("--size must be at least %s", human.Size(minSize))
	default:
		return failure.Usage("--size must be at least %s, which is the smallest XFS", human.Size(minSize))
	}
	k.MountPoint = filepath.Clean(k.MountPoint)
	return nil
}

// checkType checks the flags that depend on the type.
func (k *creation) checkType() error {
	k.Type = cmp.Or(k.Type, fsconfig.Served)
	k.Volume = strings.TrimPrefix(k.Volume, clusterfs.DeviceDir)
	switch {
	case k.Type != fsconfig.Served && k.Type != gfs2.Type:
		return failure.Usage("--type is %s or %s, not %q", fsconfig.Served, gfs2.Type, k.Type)
	case k.Journals != 0 && (k.Type != gfs2.Type || k.Adopt):
		return failure.Usage("--journals is only for a new GFS2: leave it out")
	case k.Journals > mostJournals:
		return failure.Usage("--journals must be at most %d, the most nodes of a cluster", mostJournals)
	case !fsconfig.IsDisk(k.Volume):
		return nil
	case k.Type != gfs2.Type:
		return failure.Usage("only --type gfs2 can use a disk: add that, or name a volume as GROUP/VOLUME")
	case !strings.HasPrefix(k.Volume, "/dev/") || filepath.Clean(k.Volume) != k.Volume:
		return failure.Usage("%q is no plain path of a disk: write one such as /dev/disk/by-id/NAME", k.Volume)
	case k.Size != 0 || k.Mirrors != 0:
		return failure.Usage("GFS2 takes the whole disk: leave --size and --mirrors out")
	}
	return nil
}

// countJournals gives each node of the cluster a journal: one that is added later takes minutes.
func (k *creation) countJournals(config *v1.Configuration) error {
	k.Journals = cmp.Or(k.Journals, uint32(len(config.GetNodes())))
	if int(k.Journals) < len(k.Nodes) {
		return failure.Usage("each of the %d nodes needs a journal: raise --journals, or choose --nodes", len(k.Nodes))
	}
	return nil
}
