package layout

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// Table compiles the records of a volume for iod. A plex on a disk that is not
// here stays in the table as its state says: whoever calls has detached it first, or iod tells that it failed.
func Table(g *recordpb.Group, v *recordpb.Volume) (*tablepb.Table, error) {
	t := &tablepb.Table{Volume: v.Id, Name: g.Name + "/" + v.Name, Generation: g.Generation, BlockSize: blockSize(g, v), ReadOnly: v.ReadOnly}
	if l := v.Limits; l != nil {
		t.Limits = &tablepb.Limits{Iops: l.Iops, Bandwidth: l.Bandwidth, Burst: l.Burst}
	}
	t.Priority = priorityOf(g, v)
	t.KeyCheck = v.Encryption.GetKeyCheck()
	t.Snapshots, t.Cache = snapshotsTable(g, v), cacheTable(g, v)
	t.Checked = v.Log || v.Cache != nil || v.Replica != nil
	t.Replica, t.Binding = replicaTable(g, v), bindingTable(g, v)
	if borrows(v) {
		var err error
		if t.Root, err = borrowedTarget(g, v); err != nil {
			return t, err
		}
		return withHoleMaps(g, withoutRemovedDisks(g, t)), nil
	}
	root, err := treeTarget(v)
	if err != nil {
		return nil, fmt.Errorf("volume %s: %w", t.Name, err)
	}
	t.Root = root
	addShifts(g, t)
	return withHoleMaps(g, withoutRemovedDisks(g, t)), nil
}

// withoutRemovedDisks gives the extents of a removed disk an identity that no disk has. Their plexes wait for a
// replacement, and iod must let go of the disk meanwhile: it may join another group.
func withoutRemovedDisks(g *recordpb.Group, t *tablepb.Table) *tablepb.Table {
	if !slices.ContainsFunc(g.Disks, (*recordpb.Disk).GetRemoved) {
		return t
	}
	eachExtent(t, func(e *tablepb.Extent) {
		if !DiskByID(g, e.Disk).GetRemoved() {
			return
		}
		e.Disk = slices.Clone(e.Disk)
		for i := range e.Disk {
			e.Disk[i] ^= 0xff
		}
	})
	return t
}

// eachExtent finds them by their type, so that no kind of target can hide one.
func eachExtent(t *tablepb.Table, do func(*tablepb.Extent)) {
	_ = protorange.Range(t.Root.ProtoReflect(), func(p protopath.Values) error { // this function never fails
		if m, ok := p.Index(-1).Value.Interface().(interface{ Interface() proto.Message }); ok {
			if e, ok := m.Interface().(*tablepb.Extent); ok {
				do(e)
			}
		}
		return nil
	})
}

// blockSize that a volume promises to its users: for as long as it lives.
func blockSize(g *recordpb.Group, v *recordpb.Volume) uint32 {
	size := v.BlockSize
	for _, d := range g.Disks {
		if v.BlockSize == 0 && UsesDisk(v, d.Id) {
			size = max(size, d.BlockSize)
		}
	}
	return max(size, 512)
}

// volumeTarget of a volume, or of a part below the volume whole.
func volumeTarget(whole, v *recordpb.Volume) (*tablepb.Target, error) {
	if v.Region == 0 {
		if len(v.Plexes) != 1 {
			return nil, fmt.Errorf("%s has %d plexes and no maps", v.Name, len(v.Plexes))
		}
		return plexTarget(whole, v.Plexes[0], v.Length)
	}
	m := &tablepb.Mirror{Id: v.Id, Region: v.Region, Checksums: v.Checksums, CopyRate: whole.CopyRate, CopyPaused: whole.CopyPaused}
	m.CopyGently = onlyMoves(v)
	if whole.DirtyLimit > 0 { // each part of a volume gets its share
		m.DirtyLimit = max(1, int64(float64(whole.DirtyLimit)*float64(v.Length)/float64(whole.Length)))
	}
	var err error
	if m.ReadPolicy, m.Preferred, err = ReadPolicy(whole.ReadPolicy); err != nil {
		return nil, err
	}
	for _, p := range v.Plexes {
		data, err := plexTarget(whole, p, v.Length)
		if err != nil {
			return nil, err
		}
		q := &tablepb.Plex{Number: p.Number, State: tableState[p.State], Data: data, Begun: p.Begun}
		if !p.MapFailed {
			q.Map = areaTarget(p.Map.GetSubdisks())
		}
		if v.Checksums {
			q.Sums = areaTarget(p.Sums.GetSubdisks())
		}
		m.Plexes = append(m.Plexes, q)
	}
	slices.SortFunc(m.Plexes, func(a, b *tablepb.Plex) int { return int(a.Number) - int(b.Number) })
	return &tablepb.Target{Length: v.Length, Kind: &tablepb.Target_Mirror{Mirror: m}}, nil
}

var tableState = map[recordpb.PlexState]tablepb.PlexState{
	recordpb.PlexState_PLEX_STATE_ACTIVE:    tablepb.PlexState_PLEX_STATE_ACTIVE,
	recordpb.PlexState_PLEX_STATE_IOFAIL:    tablepb.PlexState_PLEX_STATE_DETACHED,
	recordpb.PlexState_PLEX_STATE_STALE:     tablepb.PlexState_PLEX_STATE_DETACHED,
	recordpb.PlexState_PLEX_STATE_OFFLINE:   tablepb.PlexState_PLEX_STATE_DETACHED,
	recordpb.PlexState_PLEX_STATE_RETURNING: tablepb.PlexState_PLEX_STATE_RETURNING,
	recordpb.PlexState_PLEX_STATE_TEMP:      tablepb.PlexState_PLEX_STATE_NEW,
}

// ReadPolicy reads "select" (also ""), "round" or "prefer:NUMBER".
func ReadPolicy(s string) (tablepb.ReadPolicy, uint32, error) {
	switch name, number, _ := strings.Cut(s, ":"); name {
	case "", "select":
		return tablepb.ReadPolicy_READ_POLICY_SELECT, 0, nil
	case "round":
		return tablepb.ReadPolicy_READ_POLICY_ROUND, 0, nil
	case "prefer":
		var n uint32
		if _, err := fmt.Sscanf(number, "%d", &n); err == nil && fmt.Sprint(n) == number {
			return tablepb.ReadPolicy_READ_POLICY_PREFER, n, nil
		}
	}
	return 0, 0, fmt.Errorf("%w: read policy %q; there are select, round and prefer:NUMBER", ErrInvalid, s)
}

func plexTarget(whole *recordpb.Volume, p *recordpb.Plex, length int64) (*tablepb.Target, error) {
	var columns []*tablepb.Target
	for _, c := range p.Columns {
		var parts []*tablepb.Target
		for _, piece := range c.Pieces {
			if v := piece.GetVolume(); v != nil {
				t, err := volumeTarget(whole, v)
				if err != nil {
					return nil, err
				}
				parts = append(parts, t)
				continue
			}
			parts = append(parts, extent(piece.GetSubdisk()))
		}
		columns = append(columns, concat(parts))
	}
	if len(columns) == 1 {
		return columns[0], nil
	}
	stripe := &tablepb.Stripe{Columns: columns, Unit: p.StripeUnit, Slack: -length}
	for _, c := range columns {
		stripe.Slack += c.Length
	}
	return &tablepb.Target{Length: length, Kind: &tablepb.Target_Stripe{Stripe: stripe}}, nil
}

func areaTarget(subdisks []*recordpb.Subdisk) *tablepb.Target {
	var parts []*tablepb.Target
	for _, s := range subdisks {
		parts = append(parts, extent(s))
	}
	return concat(parts)
}

func extent(s *recordpb.Subdisk) *tablepb.Target {
	return &tablepb.Target{Length: s.GetLength(), Kind: &tablepb.Target_Extent{Extent: &tablepb.Extent{Disk: s.GetDisk(), Offset: s.GetOffset()}}}
}

// concat of parts; of one: that one.
func concat(parts []*tablepb.Target) *tablepb.Target {
	if len(parts) == 1 {
		return parts[0]
	}
	length := int64(0)
	for _, p := range parts {
		length += p.Length
	}
	return &tablepb.Target{Length: length, Kind: &tablepb.Target_Concat{Concat: &tablepb.Concat{Parts: parts}}}
}
