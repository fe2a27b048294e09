package layout

import (
	"errors"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// CheckName of a disk, group, volume or volume set: names become file names and parts of addresses.
func CheckName(kind, s string) error { return invalid(diskgroup.CheckName(kind, s)) }

func invalid(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrInvalid, err)
}

// Check holds a group's records against the invariants of this package, beside those of every group. Whatever is
// committed has passed it.
func Check(g *recordpb.Group) error {
	c := checker{group: g}
	c.say(invalid(diskgroup.Check(g)))
	for _, v := range g.Volumes {
		if c.snapshots(v); !borrows(v) {
			c.volume(v, v, 0)
		}
		c.relayout(v)
		c.replica(v)
		c.encryption(v)
	}
	c.shiftings()
	c.transfer()
	c.site()
	return errors.Join(c.faults...)
}

type checker struct {
	group  *recordpb.Group
	faults []error
}

func (c *checker) say(err error) {
	if err != nil {
		c.faults = append(c.faults, err)
	}
}

func (c *checker) errorf(format string, args ...any) {
	c.say(invalid(fmt.Errorf(format, args...)))
}

func (c *checker) volume(whole, v *recordpb.Volume, depth int) {
	if depth > 1 {
		c.errorf("volume %s lies deeper than one layer below %s", v.Name, whole.Name)
		return
	}
	if v.Length <= 0 || v.Length%4096 != 0 {
		c.errorf("volume %s has a length of %d bytes", v.Name, v.Length)
	}
	if len(v.Plexes) == 0 {
		c.errorf("volume %s has no plex", v.Name)
	}
	if (len(v.Plexes) > 1 || v.Checksums) && v.Region == 0 || v.Region&(v.Region-1) != 0 {
		c.errorf("volume %s has regions of %d bytes", v.Name, v.Region)
	}
	numbers := map[uint32]bool{}
	owner := map[string]*recordpb.Plex{}
	for _, p := range v.Plexes {
		if numbers[p.Number] || p.Number > 31 {
			c.errorf("volume %s: plex number %d", v.Name, p.Number)
		}
		numbers[p.Number] = true
		if p.State == recordpb.PlexState_PLEX_STATE_UNSPECIFIED || recordpb.PlexState_name[int32(p.State)] == "" {
			c.errorf("volume %s: plex %d has state %d", v.Name, p.Number, p.State)
		}
		c.plex(whole, v, p, depth)
		for _, d := range c.group.Disks { // Y2
			if !plexUses(p, &disk{record: d}) {
				continue
			}
			if other := owner[string(d.Id)]; other != nil && !pair(other, p) {
				c.errorf("volume %s: plexes %d and %d are both on disk %s", v.Name, other.Number, p.Number, d.Name)
			}
			owner[string(d.Id)] = p
		}
		by := fmt.Sprintf("volume %s, plex %d", v.Name, p.Number)
		if v.Region != 0 && length(p.GetMap().GetSubdisks()) < mapLength(v.Length, v.Region) {
			c.errorf("%s: too little room for its map", by)
		}
		if v.Checksums && length(p.GetSums().GetSubdisks()) < sumsLength(v.Length) {
			c.errorf("%s: too little room for checksums", by)
		}
	}
}

func (c *checker) plex(whole, v *recordpb.Volume, p *recordpb.Plex, depth int) {
	by := fmt.Sprintf("volume %s, plex %d", v.Name, p.Number)
	if len(p.Columns) == 0 {
		c.errorf("%s has no columns", by)
		return
	}
	var total, first int64
	for i, column := range p.Columns {
		var n int64
		for _, piece := range column.Pieces {
			switch {
			case piece.GetVolume() != nil:
				c.volume(whole, piece.GetVolume(), depth+1)
				n += piece.GetVolume().Length
			case piece.GetSubdisk() != nil:
				n += piece.GetSubdisk().Length
			default:
				c.errorf("%s has an empty piece", by)
			}
		}
		if i == 0 {
			first = n
		}
		if n != first || len(p.Columns) > 1 && (p.StripeUnit == 0 || n%int64(p.StripeUnit) != 0) {
			c.errorf("%s: columns of %d and %d bytes with a stripe unit of %d", by, first, n, p.StripeUnit)
		}
		total += n
	}
	if total < v.Length || total > v.Length && len(p.Columns) == 1 { // a relayout leaves slack in a stripe
		c.errorf("%s has %d bytes, the volume %d", by, total, v.Length)
	}
}
