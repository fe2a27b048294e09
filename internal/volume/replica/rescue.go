package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/journal"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// rescuePatience is how long a rescue waits for its new log before the old one is tried again.
const rescuePatience = time.Minute

// backlog is how far a Primary's volumes may fall behind its log. One that is to survive its log has all in memory.
func (r *replica) backlog() int64 {
	if logformat.MemberIn(r.table.Config, r.table.Member).GetSettings().GetReplaceLog() {
		return (journal.CacheUnits - 2) * r.unit
	}
	return backlogUnits * r.unit
}

// offerRescue to the log that the volume manager is about to make. A log that still works is given up for that.
func (r *replica) offerRescue() (*replicapb.Answer, error) {
	if r.open && !r.closing() {
		if !r.primary() {
			return nil, errors.New("this site is not the Primary")
		}
		r.startWorker(r.giveUpLog)
	}
	r.reopenAfter = r.Loop.Now() + rescuePatience
	r.Within(2*openPatience, func() bool { return r.Header() == nil && r.down != nil })
	if !r.rescuer.Has() || r.open || r.Header() != nil {
		r.reopenAfter = 0
		return nil, errors.New("the log's contents are not all in memory")
	}
	return &replicapb.Answer{Rescue: r.rescuer.Offer()}, nil
}

// giveUpLog after the volumes and the other members have had a moment to get all of it. The new log begins where the
// volumes are, so a member that is behind would need a pass.
func (r *replica) giveUpLog() {
	r.appendHolds++
	defer func() { r.appendHolds-- }()
	r.applyWaiters++
	r.requestFlushEverywhere(r.Head().Offset)
	behind := func(l *link) bool { return l.streaming() && l.flushBlocker() == "" && l.acked < r.Head().Offset }
	r.waitFor(openPatience, func() bool {
		return r.Applied().Offset == r.Head().Offset && !slices.ContainsFunc(r.links, behind)
	})
	r.fail(errors.New("its log is being replaced"))
}

// rescuedMember implements [rescue.Member].
type rescuedMember struct{ r *replica }

func (m rescuedMember) Stopped() bool                          { return m.r.stopped }
func (m rescuedMember) EmptyRing(from int64) *replicapb.Circle { return m.r.emptyRing(from) }

func (m rescuedMember) VolumesWhole() bool {
	return !m.r.volumeFlushFailed && m.r.absent(m.r.Applied().Config) == ""
}

func (m rescuedMember) FlushVolumes() bool {
	for _, v := range slices.Clone(m.r.bound) {
		if v.dirty && m.r.do(v.below, &block.Request{Op: block.Flush}) != nil {
			return false
		}
	}
	return true
}

func (m rescuedMember) UpdateLinks(records []*replicapb.LinkRecord) {
	for _, record := range records {
		if l := m.r.link(record.Member); l != nil && l.logged {
			record.Offset = l.acked
			record.Writes = l.ackedWrites
		}
	}
}
