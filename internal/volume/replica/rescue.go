package replica

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// rescueUnits of the log are rescued at most.
	rescueUnits = 2 * cacheUnits
	// rescuePatience is how long a rescue waits for its new log before the old one is tried again.
	rescuePatience = time.Minute
)

// A rescue is what a Primary's log had when it failed, taken from memory. A new log begins with it, and then starts
// as the old one would have: with the same history, and with every write that was acknowledged.
type rescue struct {
	token   uint64
	header  *replicapb.Header
	changes []int64
	// batches follow header.Applied.
	batches [][]byte
}

// backlog is how far a Primary's volumes may fall behind its log. One that is to survive its log has all in memory.
func (r *replica) backlog() int64 {
	if memberIn(r.table.Config, r.table.Member).GetSettings().GetReplaceLog() {
		return (cacheUnits - 2) * r.unit
	}
	return backlogUnits * r.unit
}

// keepRescue saves what memory has of a log that has failed, if this is the Primary and nothing is missing.
func (r *replica) keepRescue() {
	staysPrimary := !r.stopped && r.primary() && r.header.Role == primary && !r.table.Leaving
	if !staysPrimary {
		return
	}
	volumesWhole := !r.volumeFlushFailed && r.absent(r.applied.config) == ""
	backlogFits := r.written-r.applied.offset <= rescueUnits*r.unit
	if !volumesWhole || !backlogFits {
		return
	}
	x := &rescue{token: r.random(), header: proto.CloneOf(r.header), changes: slices.Clone(r.changes.entries)}
	before := r.applied
	for _, b := range r.batches {
		if b.end.offset > r.written {
			break
		}
		data := r.copyOf(b, before)
		if data == nil {
			return
		}
		x.batches, before = append(x.batches, data), b.end
	}
	for _, v := range slices.Clone(r.bound) { // the new log begins behind what they have
		if v.dirty && r.do(v.below, &block.Request{Op: block.Flush}) != nil {
			return
		}
	}
	h := x.header
	h.Applied, h.Bound = r.applied.proto(), r.written
	h.Lost, h.Messages = r.lostBlocks(), nil
	for _, record := range h.Links {
		if l := r.link(record.Member); l != nil && l.logged {
			record.Offset = l.acked
			record.Writes = l.ackedWrites
		}
	}
	r.rescue = x
}

// copyOf returns a batch's bytes from memory or from a log that can still be read, or nil if neither has them.
func (r *replica) copyOf(b *batch, before mark) []byte {
	if b.data != nil {
		return bytes.Clone(b.data)
	}
	buffer := r.Loop.Alloc(int(b.end.offset - b.from))
	defer r.Loop.Free(buffer)
	if r.readChosen(b.from, buffer) != nil {
		return nil
	}
	if read, err := decodeBatch(buffer, before); err != nil || read.end.sum != b.end.sum {
		return nil
	}
	return bytes.Clone(buffer)
}

// forgetRescue drops what was kept of a failed log, because the log works and goes on beyond it.
func (r *replica) forgetRescue() {
	maps.DeleteFunc(r.rescues, func(_ uint64, x *rescue) bool {
		return bytes.Equal(x.header.Replica, r.header.Replica)
	})
	r.rescue = nil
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
	r.Within(2*openPatience, func() bool { return r.header == nil && r.down != nil })
	if r.rescue == nil || r.open || r.header != nil {
		r.reopenAfter = 0
		return nil, errors.New("the log's contents are not all in memory")
	}
	r.rescues[r.rescue.token] = r.rescue
	return &replicapb.Answer{Rescue: r.rescue.token}, nil
}

// giveUpLog after the volumes and the other members have had a moment to get all of it. The new log begins where the
// volumes are, so a member that is behind would need a pass.
func (r *replica) giveUpLog() {
	r.appendHolds++
	defer func() { r.appendHolds-- }()
	r.applyWaiters++
	r.requestFlushEverywhere(r.head.offset)
	behind := func(l *link) bool { return l.streaming() && l.flushBlocker() == "" && l.acked < r.head.offset }
	r.waitFor(openPatience, func() bool {
		return r.applied.offset == r.head.offset && !slices.ContainsFunc(r.links, behind)
	})
	r.fail(errors.New("its log is being replaced"))
}

// renew fills the header of a log that takes the place of another one. The caller writes the change map, and flushes.
func (r *replica) renew() error {
	how := r.table.Renewal
	x := r.rescues[how.Rescue]
	if x == nil {
		r.header.Role = secondary
		r.header.Repair = &replicapb.Repair{Base: -1, Damage: how.Reason, Unique: how.Unique}
		return nil
	}
	r.header = proto.CloneOf(x.header)
	at := r.header.Applied.Offset
	r.header.Circle = r.emptyRing(at)
	if r.header.Bound > r.ring().limit(at) {
		return errors.New("it is too small for the contents of the old log")
	}
	copy(r.changes.entries, x.changes)
	buffer := r.Loop.Alloc(int(r.unit))
	defer r.Loop.Free(buffer)
	for _, data := range x.batches {
		data = buffer[:copy(buffer, data)]
		batchHeader(data).stamp(r.ring().Salt, 0)
		t := transfer{host: r.Host}
		for _, q := range r.requests(block.Write, 0, at, data) {
			t.submit(r.log.below, q)
		}
		if err := t.drain(0); err != nil {
			return err
		}
		at += int64(len(data))
	}
	return nil
}
