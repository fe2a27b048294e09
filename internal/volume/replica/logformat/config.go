package logformat

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// MemberIn a configuration by its name, or nil.
func MemberIn(c *replicapb.Config, name string) *replicapb.Member {
	for _, m := range c.GetMembers() {
		if m.Name == name {
			return m
		}
	}
	return nil
}

// SameVersion compares the terms and versions of two configurations.
func SameVersion(a, b *replicapb.Config) bool {
	return a.GetTerm() == b.GetTerm() && a.GetVersion() == b.GetVersion()
}

// Covers reports whether a configuration has all volumes of another one, and none is shorter.
func Covers(c, other *replicapb.Config) bool {
	return !slices.ContainsFunc(other.Volumes, func(v *replicapb.Volume) bool {
		return VolumeIn(c, v.Number).GetLength() < v.Length
	})
}

// BeingAdded reports whether the volume has content that only its source has. The new space of a grown volume has none,
// since all writes to it pass the log.
func BeingAdded(v *replicapb.Volume) bool { return v.GetUncopied() > 0 && !v.Grown }
