package snapshot

import (
	"cmp"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// The states of a snapshot, as people and the API have them.
const (
	// Ready means that it is complete, and no block is known or suspected to be unreadable.
	Ready = states.SnapshotReady
	// Filling means that it reads as it should, but still needs its source.
	Filling     = states.SnapshotFilling
	Restoring   = states.SnapshotRestoring
	Reattaching = states.SnapshotReattaching
	// Damaged means that some blocks can't be read. Broken means that none can, for good.
	Damaged = states.SnapshotDamaged
	Broken  = states.SnapshotBroken
	// Torn means that it can be read, but may not show one moment.
	Torn = states.SnapshotTorn
	// Unavailable means that something which it needs is away, or is being checked.
	Unavailable = states.SnapshotUnavailable
	Deleted     = states.SnapshotDeleted
)

// Facts are what is known of a volume, and of those that it reads through.
type Facts struct {
	Name string
	// Absent is why the volume is not served with complete data. It is empty while the volume is served.
	Absent string
	// Live is what the data path says of it.
	Live *iodpb.VolumeState
	// HasLog and IsCache are its roles.
	HasLog, IsCache bool

	// Phase of a snapshot: Filling, Restoring, Reattaching, Deleted, or "".
	Phase string
	// Own is the moment of a snapshot that has disks.
	Own uint64
	// Broken is a reason that was recorded earlier.
	Broken string
	// Torn is true if its source was torn, or it has gone on from an older copy or older records.
	Torn bool
	// Source and Cache are set if it needs the source's old blocks of a moment.
	Source, Cache *Facts
	Moment        uint64
}

// A Verdict is the state of a snapshot, and why it is not ready.
type Verdict struct{ State, Reason string }

// Readable reports whether all of it reads as it should.
func (v Verdict) Readable() bool {
	return v.State == Ready || v.State == Torn || v.State == Filling && v.Reason == ""
}

// Judge a snapshot. Whatever shows its state or depends on it asks here.
func Judge(f *Facts) Verdict {
	lost := f.Lost()
	away := cmp.Or(f.Away(), f.Live.GetSnapshots().GetError())
	damage, doubt := f.damage()
	switch {
	case f.Phase == Restoring:
		return Verdict{Restoring, cmp.Or(lost, away, damage)}
	case f.Phase == Deleted:
		return Verdict{Deleted, "its own snapshots still need it"}
	case lost != "":
		return Verdict{Broken, lost}
	case f.Phase == Reattaching:
		return Verdict{Reattaching, ""}
	case f.Phase == Filling:
		return Verdict{Filling, cmp.Or(away, f.Live.GetSnapshots().GetFill().GetError(), damage, doubt)}
	case away != "":
		return Verdict{Unavailable, away}
	case damage != "":
		return Verdict{Damaged, damage}
	case doubt != "":
		return Verdict{Unavailable, doubt}
	case f.moment(f.Own).GetBroken() != "":
		return Verdict{Torn, "its disks were rolled back, and may show another moment: refresh it, or dissociate it"}
	case f.Torn:
		return Verdict{Torn, "it may be a mix of older and newer blocks"}
	}
	return Verdict{Ready, ""}
}

func (f *Facts) moment(id uint64) *iodpb.MomentState {
	for _, m := range f.Live.GetSnapshots().GetMoments() {
		if m.Id == id {
			return m
		}
	}
	return nil
}

// Lost says why the content of a snapshot is lost. The result is empty if nothing is lost, or this is not a snapshot.
func (f *Facts) Lost() string {
	if f.Source == nil {
		return ""
	}
	return cmp.Or(f.Broken, f.Source.moment(f.Moment).GetBroken(), f.Source.Lost())
}

// Away says why a volume, or one that it reads through, is not served now. The result is empty if all are served.
func (f *Facts) Away() string {
	log := f.Live.GetSnapshots()
	cache := f.Live.GetCache()
	switch {
	case f.Absent != "":
		return f.Absent
	case f.HasLog && !log.GetReady():
		return fmt.Sprintf("the log of %s is not ready: %s", f.Name, cmp.Or(log.GetError(), "it is being read"))
	case f.IsCache && (!cache.GetReady() || cache.Error != ""):
		return fmt.Sprintf("cache %s is not ready: %s", f.Name, cmp.Or(cache.GetError(), "it is being read"))
	case f.Source != nil:
		return cmp.Or(f.Source.Away(), f.Cache.Away())
	}
	return ""
}

// damage says which blocks are known to be unreadable, and doubt why some may be.
func (f *Facts) damage() (damage, doubt string) {
	if f.Source == nil {
		var lost int64
		for _, m := range f.Live.GetMirrors() {
			lost += m.Lost
			if n := m.GetScrub().GetUndecided(); n > 0 {
				damage = fmt.Sprintf("its copies differ in %d blocks", n)
			}
		}
		if lost > 0 {
			damage = fmt.Sprintf("%d blocks are damaged on all copies", lost)
		}
		return cmp.Or(damage, f.moment(f.Own).GetDamaged()), f.moment(f.Own).GetDoubt()
	}
	m := f.Source.moment(f.Moment)
	if m == nil {
		return "", fmt.Sprintf("the data path does not have the new table of %s yet", f.Source.Name)
	}
	if f.Source.Source != nil { // what a source with disks has lost, the moment may have saved: it knows that itself
		damage, doubt = f.Source.damage()
	}
	return cmp.Or(m.Damaged, damage), cmp.Or(m.Doubt, doubt)
}
