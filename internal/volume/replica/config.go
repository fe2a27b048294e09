package replica

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// maxConfig leaves the header room for two of them.
const maxConfig = 96 << 10

func checkConfig(c *replicapb.Config, unit int64) error {
	switch {
	case len(c.GetId()) != len(ID{}) || c.Term == 0:
		return errors.New("the replica configuration must have an ID and a term")
	case c.MapPages == 0 || c.MapPages > logformat.MaxMapPages:
		return fmt.Errorf("the change map must have 1 to %d pages", logformat.MaxMapPages)
	case int64(proto.Size(c)) > min(maxConfig, unit/2):
		return fmt.Errorf("the replica configuration is larger than %d KiB: use fewer volumes", maxConfig>>10)
	}
	for i, v := range c.Volumes {
		switch {
		case v.Number == 0 || i > 0 && v.Number <= c.Volumes[i-1].Number:
			return errors.New("the volumes of a replica must be numbered in ascending order")
		case v.Length <= 0 || v.Length > logformat.MaxVolume || v.Uncopied < 0 || v.Uncopied > v.Length:
			return fmt.Errorf("a replicated volume must not be empty or larger than %d TiB", logformat.MaxVolume>>40)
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

// edited reports whether this Primary's manager has made a configuration that the log does not have yet.
func (r *replica) edited() bool {
	c := r.table.Config
	return r.primary() && !r.table.Leaving && c.Term == r.Header().Term && c.Version > r.Head().Config.GetVersion()
}

// wantedConfig is the configuration that the volumes have reached and the table has not, or nil if there is none.
func (r *replica) wantedConfig() *replicapb.Config {
	c, table := r.Applied().Config, r.table.Config
	if c == nil || logformat.SameVersion(c, table) || r.table.Abandoned {
		return nil
	}
	// A member that leaves follows only what its last writes need.
	if r.table.Leaving && logformat.Covers(table, c) {
		return nil
	}
	isTable := func(later *replicapb.Config) bool { return logformat.SameVersion(later, table) }
	tableIsAhead := r.edited() || slices.ContainsFunc(r.Configs(), isTable)
	if tableIsAhead {
		return nil
	}
	return c
}

// keepConfig writes the manager's changes into the log.
func (r *replica) keepConfig() {
	for r.wait(func() bool { return r.leading && r.edited() && len(r.notes) == 0 }) {
		next := r.copier.Carry(r.table.Config)
		r.note(&replicapb.Note{Kind: &replicapb.Note_Config{Config: next}})
	}
}

// acceptDamage clears the damage marks of a volume, because a person says so.
func (r *replica) acceptDamage(number uint32) error {
	if !r.waitFor(openPatience, func() bool { return r.leading && len(r.notes) == 0 }) {
		return fmt.Errorf("this site is not the Primary, or its log is not accepting writes: "+
			"see holdfast replica status %s", r.ref())
	}
	r.copier.AcceptDamage(number)
	if !r.primary() || !r.MakeDurable(r.Head().Offset) {
		return cmp.Or(r.failure, errSecondary)
	}
	return nil
}

// noteUnfinished remembers whether a volume would be half copied if it left the replica now.
func (r *replica) noteUnfinished(v *Volume) {
	number := v.number()
	if logformat.VolumeIn(r.Applied().Config, number) != nil {
		v.unfinished = r.copier.LacksContent(number) ||
			logformat.VolumeIn(r.Fallback().Config, number) == nil && !r.usable()
	}
}
