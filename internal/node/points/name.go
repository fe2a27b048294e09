//go:build linux

package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/lockdisk/device"
	"github.com/holdfast-ha/holdfast/internal/cluster/witness"
	"github.com/holdfast-ha/holdfast/internal/cluster/witness/witnesspb"
)

// Results of [NameWatch.Look].
var (
	ErrWatching  = errors.New("this node has just started, and checks that no copy of it uses the point")
	ErrNameInUse = errors.New("a coordination point shows that another machine runs as this node: switch the copy off")
)

// usualLook is how often nodes look at an arbiter that is too old to say so.
const usualLook = 10 * time.Second

// NameWatch finds out whether another machine uses this node's name at a point. It leaves no trace that could be taken
// for that machine's, and takes nothing away from it.
type NameWatch struct {
	Point    *v1.CoordinationPoint
	Identity *identity.Identity
	Register uint64
	// Boot is this machine's.
	Boot uint64

	// answered is when the arbiter has first done so.
	answered time.Time
	// reading is under way. A disk that hangs gets no second one.
	reading chan error
}

// Look returns nil if the name has been unused for longer than a running node stays away.
func (w *NameWatch) Look(ctx context.Context) error {
	if d := w.Point.GetLockDisk(); d != nil {
		return w.watchDisk(ctx, d)
	}
	c := arbiter.Dial(w.Point.GetArbiter(), w.Identity.PeerTLS()) // a client that is kept would answer from memory
	defer c.Close()
	look := &witnesspb.Request{
		Cluster: w.Identity.ClusterUUID, Register: w.Register, Node: w.Identity.Node, RaftId: w.bootID(),
		Body: &witnesspb.Request_Look{Look: &witnesspb.Look{}},
	}
	asked := time.Now()
	looked, err := lookOnce(ctx, c, look)
	if err != nil {
		return err
	}
	if w.answered.IsZero() {
		w.answered = time.Now()
	}
	return w.judge(looked, asked.Sub(w.answered))
}

func (w *NameWatch) bootID() uint64 { return w.Boot | witness.FirstBootID }

// judge what an arbiter shows after it was watched for so long.
func (w *NameWatch) judge(l *witnesspb.Looked, watched time.Duration) error {
	every := cmp.Or(l.GetLookEvery().AsDuration(), usualLook)
	enough := every + every/4
	unused := watched
	if l.GetRemembers() != nil {
		unused = l.GetRemembers().AsDuration()
	}
	for _, seen := range l.GetSeen() {
		if seen.GetNode() != w.Identity.Node || seen.GetRaftId() == w.bootID() {
			continue
		}
		age := seen.GetAge().AsDuration()
		if age < min(watched, enough) { // so it is not of this machine's last boot
			return ErrNameInUse
		}
		unused = min(unused, age)
	}
	if unused < enough {
		return ErrWatching
	}
	return nil
}

// watchDisk only reads. A write would claim the node's block, and the original would stop using the disk.
func (w *NameWatch) watchDisk(ctx context.Context, d *v1.LockDiskPoint) error {
	path := DiskPath(d, w.Identity.Node)
	if w.reading == nil {
		done := make(chan error, 1)
		go func() {
			err := w.readDisk(ctx, path, d.GetSlot())
			if errors.Is(err, ErrNameInUse) { // a block that could not be read once looks changed, too
				err = w.readDisk(ctx, path, d.GetSlot())
			}
			done <- err
		}()
		w.reading = done
	}
	select {
	case err := <-w.reading:
		w.reading = nil
		return err
	case <-time.After(2*diskWatch + answerLimit):
		return fmt.Errorf("%s has not answered in time", path)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (w *NameWatch) readDisk(ctx context.Context, path string, ownSlot uint32) error {
	view, err := device.Show(ctx, path, diskWatch)
	for _, slot := range view.GetUsed() {
		for _, node := range slot.GetNodes() {
			if slot.GetSlot() == ownSlot && node.GetNode() == w.Identity.Node && node.GetMoved() {
				return ErrNameInUse
			}
		}
	}
	return err
}
