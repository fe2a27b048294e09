package target

import (
	"bytes"
	"errors"
	"fmt"
	"math/bits"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/holemap"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// A plan is a table made into devices, not yet in force.
type plan struct {
	id           ID
	table        *tablepb.Table
	root         block.Device
	info         block.Info
	mirrors      []*mirrorPlan
	relayout     *relayoutPlan
	shifting     *shiftingPlan
	disks        disks // of what is in no mirror
	diskReopened bool  // a disk of what nobody stands in for is back, as another device
}

// disks that something uses. If a disk was away and has been opened anew, it may have forgotten what it had
// acknowledged. A plex that others can stand in for keeps the old one, whose errors tell. All else goes on with the new
// one, and the next flush fails.
type disks map[ID]block.Device

// Uses says whether the volume may have requests for an open disk.
func (v *Volume) Uses(disk block.Device) bool {
	has := func(all disks) bool {
		for _, d := range all {
			if d == disk {
				return true
			}
		}
		return false
	}
	return v.next != nil || has(v.disks) || slices.ContainsFunc(v.mirrors, func(m *mirror) bool {
		return slices.ContainsFunc(m.plexes, func(p *plex) bool { return has(p.disks) })
	})
}

// Deepest tree of targets, and most parts of one. Anything beyond is a mistake or an attack.
const (
	maxDepth = 8
	maxParts = 4096
)

func (v *Volume) build(t *tablepb.Table) (*plan, error) {
	id, err := idOf(t.GetVolume())
	switch {
	case err != nil:
		return nil, err
	case v.table != nil && id != v.id:
		return nil, fmt.Errorf("the table is for volume %s, not %s", id, v.id)
	case t.GetGeneration() < v.table.GetGeneration():
		return nil, fmt.Errorf("generation %d is older than the current generation %d",
			t.GetGeneration(), v.table.GetGeneration())
	case t.GetBlockSize() != 512 && t.GetBlockSize() != 4096:
		return nil, fmt.Errorf("block size %d must be 512 or 4096", t.GetBlockSize())
	}
	p := &plan{id: id, table: t, disks: disks{}}
	b := builder{
		volume: v, plan: p, blockSize: int64(t.GetBlockSize()),
		had: v.disks, uses: p.disks, diskReopened: &p.diskReopened,
	}
	if p.shifting, err = planShifting(t.GetShifting()); err != nil {
		return nil, err
	}
	if p.root, err = b.target(t.GetRoot(), 0); err != nil {
		return nil, err
	}
	p.shifting.join(v)
	if err := v.relayout.mayEnd(p); err != nil {
		return nil, err
	}
	p.info = p.root.Info()
	p.info.BlockSize = int(b.blockSize)
	p.info.ReadOnly = p.info.ReadOnly || t.GetReadOnly()
	return p, nil
}

type builder struct {
	volume    *Volume
	plan      *plan
	blockSize int64
	// had is what the part that is being built has in the table in force, uses what it has in this one.
	had, uses disks
	// keep makes the part go on with the devices that it had, even if a disk was opened anew.
	keep bool
	// diskReopened is set when the part gets another device for a disk that it had.
	diskReopened *bool
}

func (b *builder) target(t *tablepb.Target, depth int) (block.Device, error) {
	switch {
	case depth > maxDepth:
		return nil, fmt.Errorf("targets are nested more than %d deep", maxDepth)
	case t.GetLength() <= 0 || t.GetLength()%b.blockSize != 0:
		return nil, fmt.Errorf("target length %d must be a positive multiple of the block size", t.GetLength())
	}
	info := block.Info{Size: t.Length, BlockSize: int(b.blockSize), Ordered: true, FastZero: true}
	switch kind := t.Kind.(type) {
	case *tablepb.Target_Extent:
		return b.extent(kind.Extent, info)
	case *tablepb.Target_Concat:
		return b.concat(kind.Concat, info, depth)
	case *tablepb.Target_Stripe:
		return b.stripe(kind.Stripe, info, depth)
	case *tablepb.Target_Mirror:
		return b.mirror(kind.Mirror, info, depth)
	case *tablepb.Target_Relayout:
		return b.relayout(kind.Relayout, info, depth)
	case *tablepb.Target_Shift:
		return b.shift(kind.Shift, info)
	case *tablepb.Target_Zero:
		info.ReadOnly, info.Sparse = true, true
		return &zero{core: &b.volume.core, info: info}, nil
	case *tablepb.Target_View:
		if depth > 0 {
			return nil, errors.New("a view must be the whole volume, not a part of it")
		}
		info.FastZero, info.Sparse = false, true
		return &zero{core: &b.volume.core, info: info}, nil // the layer serves it; only the last flush comes here
	case *tablepb.Target_Missing:
		reason := kind.Missing.GetReason()
		if reason == "" {
			reason = "this part of the volume is not available on this node"
		}
		return &missing{core: &b.volume.core, info: info, err: fmt.Errorf("%w: %s", block.ErrGone, reason)}, nil
	}
	return nil, errors.New("unknown kind of target")
}

func (b *builder) extent(e *tablepb.Extent, info block.Info) (block.Device, error) {
	id, err := idOf(e.GetDisk())
	if err != nil {
		return nil, err
	}
	disk := b.had[id]
	if now := b.volume.Disk(id); disk == nil || now != nil && now != disk && !b.keep {
		*b.diskReopened = *b.diskReopened || disk != nil
		disk = now
	}
	if disk == nil {
		return nil, fmt.Errorf("disk %s is not open", id)
	}
	b.uses[id] = disk
	if disk, err = b.withHoles(disk, e); err != nil {
		return nil, fmt.Errorf("disk %s: %w", id, err)
	}
	have := disk.Info()
	switch {
	case int64(have.BlockSize) > b.blockSize:
		return nil, fmt.Errorf("disk %s has block size %d, more than the volume's %d", id, have.BlockSize, b.blockSize)
	case e.Offset < 0 || e.Offset%b.blockSize != 0 || info.Size > have.Size || e.Offset > have.Size-info.Size:
		return nil, fmt.Errorf("disk %s: extent of %d bytes at offset %d is unaligned or out of range",
			id, info.Size, e.Offset)
	}
	info.ReadOnly = have.ReadOnly
	info.Rotating = have.Rotating
	info.Remote = have.Remote
	info.Ordered = have.Ordered
	info.FastZero = have.FastZero
	info.Sparse = have.Sparse
	return &extent{id: id, disk: b.volume.share.Of(disk), offset: e.Offset, info: info}, nil
}

// withHoles returns the disk of an extent as its hole map shows it, if it has one.
func (b *builder) withHoles(disk block.Device, e *tablepb.Extent) (block.Device, error) {
	maps := b.plan.table.GetHoleMaps()
	i := slices.IndexFunc(maps, func(m *tablepb.HoleMap) bool { return bytes.Equal(m.GetDisk(), e.GetDisk()) })
	if i < 0 {
		return disk, nil
	}
	m := maps[i]
	c := holemap.Config{ID: m.Id, Offset: m.Offset, Length: m.Length, Chunk: m.Chunk, Empty: m.Empty}
	if e.GetOffset() < c.End() {
		return nil, fmt.Errorf("the extent at offset %d begins before the end of the hole map", e.GetOffset())
	}
	return b.volume.HoleMaps.Of(disk, c)
}

// parts are built alike for all targets that have several.
func (b *builder) parts(of []*tablepb.Target, info *block.Info, depth int) ([]block.Device, error) {
	if len(of) == 0 || len(of) > maxParts {
		return nil, fmt.Errorf("a target has %d parts, but must have 1 to %d", len(of), maxParts)
	}
	parts := make([]block.Device, len(of))
	for i, t := range of {
		part, err := b.target(t, depth+1)
		if err != nil {
			return nil, err
		}
		parts[i] = part
		have := part.Info()
		info.ReadOnly = info.ReadOnly || have.ReadOnly
		info.Rotating = info.Rotating || have.Rotating
		info.Remote = info.Remote || have.Remote
		info.Ordered = info.Ordered && have.Ordered
		info.FastZero = info.FastZero && have.FastZero
		info.Sparse = info.Sparse || have.Sparse
	}
	return parts, nil
}

func (b *builder) concat(c *tablepb.Concat, info block.Info, depth int) (block.Device, error) {
	parts, err := b.parts(c.GetParts(), &info, depth)
	if err != nil {
		return nil, err
	}
	t := &concat{core: &b.volume.core, info: info, parts: parts, starts: make([]int64, len(parts)+1)}
	t.flushed = onePerDisk(parts)
	for i, part := range parts {
		t.starts[i+1] = t.starts[i] + part.Info().Size
	}
	if end := t.starts[len(parts)]; end != info.Size {
		return nil, fmt.Errorf("the parts add up to %d bytes, but the target has %d", end, info.Size)
	}
	return t, nil
}

func (b *builder) stripe(s *tablepb.Stripe, info block.Info, depth int) (block.Device, error) {
	columns, err := b.parts(s.GetColumns(), &info, depth)
	if err != nil {
		return nil, err
	}
	unit := int64(s.GetUnit())
	if bits.OnesCount64(uint64(unit)) != 1 || unit < b.blockSize {
		return nil, fmt.Errorf("stripe unit %d must be a power of two and at least one block", unit)
	}
	for _, column := range columns {
		if size := column.Info().Size; size%unit != 0 || size*int64(len(columns)) != info.Size+max(s.GetSlack(), 0) {
			return nil, fmt.Errorf("column size %d does not fit a stripe of %d columns, %d bytes and unit %d",
				size, len(columns), info.Size, unit)
		}
	}
	return &stripe{core: &b.volume.core, info: info, columns: columns, shift: bits.TrailingZeros64(uint64(unit))}, nil
}

// onlyDisk of a target that is one extent; else zero.
func onlyDisk(t *tablepb.Target) ID {
	id, _ := idOf(t.GetExtent().GetDisk())
	return id
}
