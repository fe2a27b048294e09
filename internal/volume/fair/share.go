package fair

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// Priority of a volume at its disks. The zero value is Normal.
type Priority int

// Each priority gets four times as much of a busy disk as the next lower one.
const (
	Low Priority = iota - 1
	Normal
	High
)

// Disks has the queues of all disks of a loop.
type Disks struct {
	loop   block.Loop
	queues map[block.Device]*queue
	// Requests allocate nothing, so these are used again.
	freeJobs   *job
	freePieces *piece
}

// NewDisks returns the queues of a loop, of which there are none yet.
func NewDisks(loop block.Loop) *Disks {
	return &Disks{loop: loop, queues: map[block.Device]*queue{}}
}

// A Share is what one volume has of all its disks.
type Share struct {
	disks    *Disks
	lanes    []*lane
	priority Priority
	hurried  bool
	// waited is when a request of the volume's users has last left a queue in which it had waited.
	waited time.Duration
	// inside counts the requests that the volume has not answered yet.
	inside  int
	helpers []*Share
	client  client
}

// NewShare for a volume of normal priority.
func (d *Disks) NewShare() *Share { return &Share{disks: d} }

// Of returns the device through which the volume uses a disk.
func (s *Share) Of(disk block.Device) block.Device {
	for _, l := range s.lanes {
		if l.queue.disk == disk {
			return l
		}
	}
	q := s.disks.queues[disk]
	if q == nil {
		q = newQueue(s.disks, disk)
		s.disks.queues[disk] = q
	}
	q.lanes++
	l := &lane{queue: q}
	l.users = flow{share: s}
	l.background = flow{share: s, background: true}
	s.lanes = append(s.lanes, l)
	return l
}

// Keep forgets the disks that the volume no longer uses.
func (s *Share) Keep(used func(disk block.Device) bool) {
	s.lanes = slices.DeleteFunc(s.lanes, func(l *lane) bool {
		if used(l.queue.disk) {
			return false
		}
		l.queue.lanes--
		if l.queue.lanes == 0 {
			delete(s.disks.queues, l.queue.disk)
		}
		return true
	})
}

// SetPriority counts from the next request on.
func (s *Share) SetPriority(p Priority) { s.priority = min(max(p, Low), High) }

// Hurry sends all requests of the volume to their disks at once, until it is called with false: Q5.
func (s *Share) Hurry(on bool) {
	s.hurried = on
	if !on {
		return
	}
	for _, l := range s.lanes {
		l.queue.sendAll(&l.users)
		l.queue.sendAll(&l.background)
	}
}

// WaitedSince reports whether the volume's users have waited for other volumes since a time. If so, the duration of
// their requests says little about the disks.
func (s *Share) WaitedSince(t time.Duration) bool { return s.waited > t }

// A lane is the way of one volume to one disk.
type lane struct {
	queue             *queue
	users, background flow
}

// Info implements [block.Device].
func (l *lane) Info() block.Info { return l.queue.disk.Info() }

// Submit implements [block.Device].
func (l *lane) Submit(r *block.Request) {
	switch {
	case r.Flags&block.Probe != 0 || !l.takesTime(r):
		l.queue.disk.Submit(r)
	case r.Flags&block.Background != 0:
		l.queue.submit(&l.background, r)
	case l.users.share.inside == 0:
		// The volume keeps its maps or checksums. If that counted as a user, a copy would give way to its own notes.
		l.queue.disk.Submit(r)
	default:
		l.queue.submit(&l.users, r)
	}
}

// takesTime reports whether a request keeps the disk busy in proportion to its length.
func (l *lane) takesTime(r *block.Request) bool {
	if r.Op == block.Zero {
		return r.Flags&block.Fast == 0 && !l.Info().FastZero
	}
	return r.Op == block.Read || r.Op == block.Write
}
