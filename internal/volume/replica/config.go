package replica

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// maxConfig leaves the header room for two of them.
const maxConfig = 96 << 10

func checkConfig(c *replicapb.Config, unit int64) error {
	switch {
	case len(c.GetId()) != len(ID{}) || c.Term == 0:
		return errors.New("the replica configuration must have an ID and a term")
	case c.MapPages == 0 || c.MapPages > maxMapPages:
		return fmt.Errorf("the change map must have 1 to %d pages", maxMapPages)
	case int64(proto.Size(c)) > min(maxConfig, unit/2):
		return fmt.Errorf("the replica configuration is larger than %d KiB: use fewer volumes", maxConfig>>10)
	}
	for i, v := range c.Volumes {
		switch {
		case v.Number == 0 || i > 0 && v.Number <= c.Volumes[i-1].Number:
			return errors.New("the volumes of a replica must be numbered in ascending order")
		case v.Length <= 0 || v.Length > maxVolume || v.Uncopied < 0 || v.Uncopied > v.Length:
			return fmt.Errorf("a replicated volume must not be empty or larger than %d TiB", maxVolume>>40)
		case v.RegionShift < 12 || v.RegionShift > 50:
			return errors.New("the region size must be between 4 KiB and 1 PiB")
		}
	}
	return nil
}

// checkForeign checks a configuration that another member has sent.
func (r *replica) checkForeign(c *replicapb.Config) error {
	if own := r.table.Config; !bytes.Equal(c.GetId(), own.Id) || c.MapPages != own.MapPages {
		return errors.New("the configuration belongs to another replica")
	}
	return checkConfig(c, r.unit)
}

func memberIn(c *replicapb.Config, name string) *replicapb.Member {
	for _, m := range c.GetMembers() {
		if m.Name == name {
			return m
		}
	}
	return nil
}

func sameVersion(a, b *replicapb.Config) bool {
	return a.GetTerm() == b.GetTerm() && a.GetVersion() == b.GetVersion()
}

// hasRivalConfig reports whether a member has followed another Primary of the term that made this configuration. It may
// then have another configuration with the same term and version, and would not take this one.
func (r *replica) hasRivalConfig(hello *replicapb.Hello) bool {
	term := r.head.config.GetTerm()
	return term < r.header.Term && slices.ContainsFunc(hello.GetEpochs(), func(theirs *replicapb.Epoch) bool {
		same := func(ours *replicapb.Epoch) bool { return ours.Term == term && ours.Primary == theirs.Primary }
		return theirs.Term == term && !slices.ContainsFunc(r.head.epochs, same)
	})
}

// edited reports whether this Primary's manager has made a configuration that the log does not have yet.
func (r *replica) edited() bool {
	c := r.table.Config
	return r.primary() && !r.table.Leaving && c.Term == r.header.Term && c.Version > r.head.config.GetVersion()
}

// wantedConfig is the configuration that the volumes have reached and the table has not, or nil if there is none.
func (r *replica) wantedConfig() *replicapb.Config {
	c, table := r.applied.config, r.table.Config
	if c == nil || sameVersion(c, table) || r.table.Abandoned {
		return nil
	}
	// A member that leaves follows only what its last writes need.
	if r.table.Leaving && covers(table, c) {
		return nil
	}
	isTable := func(later *replicapb.Config) bool { return sameVersion(later, table) }
	tableIsAhead := r.edited() || slices.ContainsFunc(r.configs, isTable)
	if tableIsAhead {
		return nil
	}
	return c
}

// covers reports whether a configuration has all volumes of another one, and none is shorter.
func covers(c, other *replicapb.Config) bool {
	return !slices.ContainsFunc(other.Volumes, func(v *replicapb.Volume) bool {
		return volumeIn(c, v.Number).GetLength() < v.Length
	})
}

// keepConfig writes the manager's changes into the log.
func (r *replica) keepConfig() {
	for r.wait(func() bool { return r.leading && r.edited() && len(r.notes) == 0 }) {
		next := proto.CloneOf(r.table.Config)
		for _, v := range next.Volumes {
			was := volumeIn(r.head.config, v.Number)
			if was == nil {
				r.additions++
			}
			r.carryProgress(v, was)
			r.carryDamageMarks(v, was)
		}
		r.note(&replicapb.Note{Kind: &replicapb.Note_Config{Config: next}})
	}
}
