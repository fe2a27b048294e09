package datapath

import (
	"errors"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// State of disks and volumes, in the order of their identities. exports says how a volume is presented.
func (p *Path) State(exports func(*Volume) []*iodpb.ExportState) *iodpb.StateResponse {
	state := &iodpb.StateResponse{KnowsHoleMaps: true, KnowsEncryption: true}
	for _, id := range slices.SortedFunc(maps.Keys(p.Disks), compare) {
		state.Disks = append(state.Disks, diskState(id, p.Disks[id]))
	}
	for _, v := range p.All() {
		if v.Table != nil {
			one := v.state()
			one.Exports = exports(v)
			state.Volumes = append(state.Volumes, one)
		}
	}
	return state
}

func diskState(id target.ID, disk Disk) *iodpb.DiskState {
	info, c := disk.Info(), disk.Counters()
	return &iodpb.DiskState{
		Id: id[:], Path: disk.Path(), Size: info.Size, BlockSize: uint32(info.BlockSize), Counters: CountersOf(c),
	}
}

// CountersOf a device, as vold gets them.
func CountersOf(c block.Counters) *iodpb.Counters {
	return &iodpb.Counters{
		Reads: c.Reads, ReadBytes: c.ReadBytes, Writes: c.Writes, WriteBytes: c.WriteBytes, Flushes: c.Flushes,
		Zeroes: c.Zeroes, Errors: c.Errors,
		ReadTime: c.ReadTime.Microseconds(), WriteTime: c.WriteTime.Microseconds(), InFlight: c.InFlight,
	}
}

func (v *Volume) state() *iodpb.VolumeState {
	s := v.State()
	v.doubtDamaged()
	p := &iodpb.VolumeState{Table: v.Table, Counters: CountersOf(s.Counters), Leaving: v.leaving, Locked: v.Locked()}
	p.Snapshots, p.Cache, p.Replica = v.layer.State(), v.layer.CacheState(), v.replicated.State()
	p.Scrub = v.layer.ScrubState()
	p.Shifting = shiftingState(s.Shifting)
	if v.Table.Replica != nil { // people print this
		p.Table = proto.CloneOf(v.Table)
		p.Table.Replica.Key = nil
	}
	if s.Held > 0 {
		p.Held = max(1, s.Held.Milliseconds())
	}
	if r := s.Relayout; r != nil {
		p.Relayout = &iodpb.RelayoutState{Copied: r.Copied, Rate: r.Rate, Ready: r.Ready}
		if r.Err != nil {
			p.Relayout.Error = r.Err.Error()
		}
	}
	for _, m := range s.Mirrors {
		mirror := &iodpb.MirrorState{
			Id: m.ID[:], Dirty: m.Dirty, Regions: m.Regions, Healed: m.Healed, Lost: m.Lost, Recovering: m.Recovering,
			Scrub: &iodpb.ScrubState{
				Running: m.Scrub.Running, Done: m.Scrub.Done, Total: m.Scrub.Total, Mismatches: m.Scrub.Mismatches,
				Undecided: m.Scrub.Undecided, FirstUndecided: m.Scrub.FirstUndecided,
				Rate: m.Scrub.Rate,
			},
		}
		for _, x := range m.Damaged {
			damaged := &iodpb.Damaged{Offset: x.Offset, Length: x.Length}
			for n := range uint32(32) {
				if x.Plexes&(1<<n) != 0 {
					damaged.Plexes = append(damaged.Plexes, n)
				}
			}
			mirror.Damaged = append(mirror.Damaged, damaged)
		}
		for _, x := range m.Plexes {
			mirror.Plexes = append(mirror.Plexes, &iodpb.PlexProgress{
				Number: x.Number, State: x.State, Missing: x.Missing, Rate: x.Rate, Slow: x.Slow,
			})
		}
		p.Mirrors = append(p.Mirrors, mirror)
	}
	return p
}

// Waiting are the events that wait for a decision.
func (p *Path) Waiting() (events []*iodpb.Event) {
	for _, v := range p.All() {
		for _, e := range v.Events() {
			events = append(events, EventOf(v.ID, e))
		}
	}
	return events
}

// Spoiler is the plex because of which Prepare has failed, where its mirror could do without it; nil: none.
func Spoiler(err error) *iodpb.PlexFailed {
	if failed, ok := errors.AsType[target.PlexFailed](err); ok {
		return EventOf(target.ID{}, failed).GetPlexFailed()
	}
	return nil
}

// EventOf a volume, as vold gets it.
func EventOf(volume target.ID, e target.Event) *iodpb.Event {
	p := &iodpb.Event{Volume: volume[:]}
	switch e := e.(type) {
	case target.PlexFailed:
		failed := &iodpb.PlexFailed{
			Mirror: e.Mirror[:], Plex: e.Plex, Error: e.Err.Error(), ErrorTags: errtag.Of(e.Err).Wire(),
		}
		if e.Disk != (target.ID{}) {
			failed.Disk = e.Disk[:]
		}
		p.Kind = &iodpb.Event_PlexFailed{PlexFailed: failed}
	case target.MapFailed:
		p.Kind = &iodpb.Event_MapFailed{
			MapFailed: &iodpb.MapFailed{
				Mirror: e.Mirror[:], Plex: e.Plex, Error: e.Err.Error(), ErrorTags: errtag.Of(e.Err).Wire(),
			},
		}
	case target.PlexReady:
		p.Kind = &iodpb.Event_PlexReady{PlexReady: &iodpb.PlexReady{Mirror: e.Mirror[:], Plex: e.Plex}}
	case target.RelayoutReady:
		p.Kind = &iodpb.Event_RelayoutReady{RelayoutReady: &iodpb.RelayoutReady{}}
	case target.Healed:
		p.Kind = &iodpb.Event_Healed{
			Healed: &iodpb.Healed{Mirror: e.Mirror[:], Plex: e.Plex, Offset: e.Offset, Length: e.Length},
		}
	case target.PlexSlow:
		slow := &iodpb.PlexSlow{Mirror: e.Mirror[:], Plex: e.Plex, Over: e.Over}
		if e.Disk != (target.ID{}) {
			slow.Disk = e.Disk[:]
		}
		p.Kind = &iodpb.Event_PlexSlow{PlexSlow: slow}
	case target.LayerChanged:
		p.Kind = &iodpb.Event_SnapshotsChanged{SnapshotsChanged: &iodpb.SnapshotsChanged{}}
	case target.ReplicaNews:
		p.Kind = &iodpb.Event_Replica{Replica: &replicapb.News{Code: e.Code, Text: e.Text}}
	case target.DiskFailed:
		p.Kind = &iodpb.Event_DiskFailed{
			DiskFailed: &iodpb.DiskFailed{Disk: e.Disk[:], Error: e.Err.Error(), ErrorTags: errtag.Of(e.Err).Wire()},
		}
	}
	return p
}
