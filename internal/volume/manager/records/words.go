package records

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// FullAdvice is the way out for a disk that is full.
const FullAdvice = "give space to the thin pool or file system that holds it"

// ShortList joins the first entries of a list that may be long.
func ShortList(all []string) string {
	if len(all) > 8 {
		all = append(slices.Clone(all[:8]), "…")
	}
	return strings.Join(all, "; ")
}

// Title of a volume at the start of a sentence.
func Title(c *recordpb.Group, v *recordpb.Volume) string {
	kind := map[string]string{"": "Volume", "snapshot": "Snapshot", "cache": "Cache", "log": "Log"}[RoleOf(v)]
	return fmt.Sprintf("%s %s/%s", kind, c.Name, v.Name)
}

// MissingDisk is the clause for a disk that is not here.
func MissingDisk(name string) string { return fmt.Sprintf("disk %s is missing", name) }

// CutAdvice says why a volume that is lost to a cut has failed, and the way out.
func CutAdvice(c *recordpb.Group, v *recordpb.Volume) string {
	const cause = "its disks have shrunk, and it may have lost data"
	if len(layout.Borrowed(c, v)) > 0 {
		return cause + ": delete this snapshot, and give its source another copy with holdfast plex add"
	}
	if layout.LogOf(c, v) != nil { // a repair gives it new space
		return cause + ": " + LastResort(c, v)
	}
	return cause + ". Give all of them their size back (holdfast disk list). Then " + LastResort(c, v)
}

// LastResort is the advice for a volume whose complete copies are lost for good.
func LastResort(c *recordpb.Group, v *recordpb.Volume) string {
	owner := v
	switch served := layout.Served(c, v); {
	case layout.LogOf(c, v) != nil:
		return "run holdfast replica repair " + c.Name + "/" + layout.LogOf(c, v).Replica.Config.Name
	case v.Cache != nil && len(layout.Cached(c, v)) > 0:
		return "delete the snapshots that need it: " + ShortList(VolumeNames(layout.Cached(c, v)))
	case v.Log && len(served) > 0:
		owner = served[0]
	}
	return fmt.Sprintf("start from an incomplete copy: holdfast volume start %s/%s --force", c.Name, owner.Name)
}

// MinuteOf the day.
func MinuteOf(text string) (uint32, error) {
	t, err := time.Parse("15:04", text)
	if err != nil && text != "24:00" {
		return 0, calls.Invalid.Errorf("%q is not a time of day: write HH:MM", text)
	}
	return uint32(t.Hour()*60 + t.Minute()), nil
}

// Clock is a minute of the day as HH:MM.
func Clock(minute uint32) string { return fmt.Sprintf("%02d:%02d", minute/60, minute%60) }
