// Package zeroing keeps the manager's rule V20. Its caller reports each change and each discard before iod gets it.
//
// Space is zeroed while it is still free. So no record and no table knows of unfinished zeroing, and a crash costs
// only the work. An edit zeroes what is quick. For the rest it fails with a [Pending], which is zeroed in pieces
// between other changes. Then the edit is repeated.
//
// That also holds for a volume that another site is about to fill. The copy may never end, and its volume outlives the
// replica.
package zeroing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	// AtOnce bytes, or more while a piece takes less than quickPiece. Other changes of the group wait meanwhile.
	AtOnce     = 32 << 20
	quickPiece = 250 * time.Millisecond
	// piecePause lets those changes have their turn.
	piecePause = time.Millisecond
)

// A Group is an imported disk group.
type Group interface {
	Config() *recordpb.Group
	// Lock keeps other changes of the group out.
	Lock() (unlock func())
	// Vacant returns the parts of places that hold nothing.
	Vacant(c *recordpb.Group, places []*recordpb.Subdisk) []*recordpb.Subdisk
	// Zero places under the lock. It fails with [block.ErrNotFast] if that would take long.
	Zero(ctx context.Context, next *recordpb.Group, volume string, places []*recordpb.Subdisk) error
	// Ended is told how work in the background has ended.
	Ended(volume string, err error)
}

// A Space knows which free space of a group is zeroed, and zeroes more.
type Space struct {
	env   session.Env
	group Group
	life  context.Context
	// zeroed are vacant places. A place leaves the list before iod may write there.
	zeroed []*recordpb.Subdisk
	// tasks run now, and add to zeroed.
	tasks []*task
	// faults say why work in the background has failed, by the names of volumes.
	faults map[string]error
}

// New returns a space of which nothing is zeroed. Its work ends with life.
func New(life context.Context, env session.Env, g Group) *Space {
	return &Space{env: env, group: g, life: life}
}

// Pending is the error of an edit whose new space takes long to zero.
type Pending struct {
	Volume string
	Places []*recordpb.Subdisk
}

func (u *Pending) Error() string {
	return fmt.Sprintf("the new space of volume %s is being zeroed; holdfast task list shows the progress", u.Volume)
}

// A task ends a [Pending].
type task struct {
	*Pending
	started time.Time
	// done bytes, and how many a second the last piece has had.
	done, rate int64
}

// Now zeroes places within an edit, or returns a [*Pending].
func (s *Space) Now(ctx context.Context, next *recordpb.Group, name string, places []*recordpb.Subdisk) error {
	places = layout.Except(places, s.zeroed)
	err := s.group.Zero(ctx, next, name, places)
	if errors.Is(err, block.ErrNotFast) {
		return &Pending{name, places}
	}
	return err
}

// Slowly what is still vacant of some places. The caller does not have the group's lock.
func (s *Space) Slowly(ctx context.Context, u *Pending) error {
	z := &task{Pending: u, started: s.env.Date()}
	s.tasks = append(s.tasks, z)
	defer func() { s.tasks = slices.DeleteFunc(s.tasks, func(x *task) bool { return x == z }) }()
	for most := int64(AtOnce); ; {
		began := s.env.Now()
		over, err := s.zeroPiece(ctx, z, most)
		switch {
		case errors.Is(err, block.ErrNotFast) && most > AtOnce:
			most = AtOnce
		case err != nil || over:
			return err
		case s.env.Now()-began < quickPiece:
			most *= 2
		default:
			most = max(most/2, AtOnce)
		}
		s.env.Sleep(ctx, piecePause)
	}
}

// zeroPiece zeroes up to so many bytes, or reports that nothing is left.
func (s *Space) zeroPiece(ctx context.Context, z *task, most int64) (over bool, _ error) {
	defer s.group.Lock()()
	if err := cmp.Or(context.Cause(s.life), ctx.Err()); err != nil {
		return false, err
	}
	config := s.group.Config()
	left := layout.Except(s.group.Vacant(config, z.Places), s.zeroed)
	piece, began := layout.Head(left, most), s.env.Now()
	if err := s.group.Zero(ctx, config, z.Volume, piece); err != nil {
		return false, err
	}
	s.zeroed = layout.Joined(s.zeroed, piece)
	z.done = layout.Total(z.Places) - layout.Total(left) + layout.Total(piece)
	z.rate = layout.Total(piece) / max(1, (s.env.Now()-began).Milliseconds()) * 1000
	return len(left) == 0, nil
}

// Aside starts to zero for an edit that can't wait, unless that is under way.
func (s *Space) Aside(u *Pending) {
	s.env.Go(func() {
		if s.isZeroing(u.Volume) {
			return
		}
		err := s.Slowly(s.life, u)
		s.noteZeroFault(u.Volume, err)
		s.group.Ended(u.Volume, err)
	})
}

func (s *Space) isZeroing(volume string) bool {
	return slices.ContainsFunc(s.tasks, func(z *task) bool { return z.Volume == volume })
}

// Forget places that a change uses. iod may write there even if the change is not decided.
func (s *Space) Forget(next *recordpb.Group) {
	switch {
	case next.Transfer != nil:
		s.zeroed = nil
	case len(s.zeroed) > 0:
		s.zeroed = s.group.Vacant(next, s.zeroed)
	}
}

// Tasks of a volume, or of all ("").
func (s *Space) Tasks(volume string) (list []*v1.TaskInfo) {
	for _, z := range s.tasks {
		if volume != "" && volume != z.Volume {
			continue
		}
		name := s.group.Config().Name + "/" + z.Volume
		t := &v1.TaskInfo{
			Id: "zero:" + name, Kind: "zero", Volume: name, Started: timestamppb.New(z.started),
			Done: z.done, Total: layout.Total(z.Places), Rate: z.rate,
		}
		list = append(list, t)
	}
	return list
}

// Ahead zeroes the vacant space that a new volume would get, in the background if that takes long. It returns a
// [*Pending] meanwhile. The caller does not have the group's lock.
func (s *Space) Ahead(ctx context.Context, v *recordpb.Volume, dryRun bool) error {
	if s.isZeroing(v.Name) {
		return &Pending{Volume: v.Name}
	}
	if err := s.faults[v.Name]; err != nil {
		delete(s.faults, v.Name) // the next command tries again
		return err
	}
	defer s.group.Lock()()
	config := s.group.Config()
	places := s.group.Vacant(config, layout.Fresh(nil, v))
	err := s.Now(ctx, config, v.Name, places)
	if slow, ok := errors.AsType[*Pending](err); ok {
		s.Aside(slow)
	}
	if err == nil && !dryRun {
		s.zeroed = layout.Joined(s.zeroed, places)
	}
	return err
}

// noteZeroFault for a command that waits. It would otherwise begin the zeroing again and again.
func (s *Space) noteZeroFault(volume string, err error) {
	if err == nil {
		delete(s.faults, volume)
		return
	}
	if s.faults == nil {
		s.faults = map[string]error{}
	}
	s.faults[volume] = err
}

// Discarded forgets places, since not every disk returns zeroes after a discard.
func (s *Space) Discarded(places []*recordpb.Subdisk) { s.zeroed = layout.Except(s.zeroed, places) }
