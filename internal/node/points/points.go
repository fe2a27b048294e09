//go:build linux

// Package points connects a node to coordination points, and asks them who else
// has been there lately, for administrators who are about to override what
// protects from a split brain.
//
// The caller owes it an identity whose files stay where they are while a point
// is open, and closes what it opened.
//
//	O1  asking changes nothing that binds anybody: a look promises and acknowledges nothing
//	O2  a point that could not be asked is reported as that, never as one that has seen nobody
package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/lockdisk"
	"github.com/holdfast-ha/holdfast/internal/cluster/lockdisk/device"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/witness/witnesspb"
)

// Point is a coordination point: an arbiter, or a slot on a lock disk. Do may
// be called from several goroutines at once.
type Point interface {
	Do(ctx context.Context, r *witnesspb.Request) (*witnesspb.Reply, error)
	Close() error
}

// Open a point for the node with that number and raft id. Nothing is sent yet.
func Open(cp *v1.CoordinationPoint, id *identity.Identity, number uint32, raftID uint64) (Point, error) {
	switch k := cp.GetKind().(type) {
	case *v1.CoordinationPoint_Arbiter:
		return arbiter.Dial(k.Arbiter, id.PeerTLS()), nil
	case *v1.CoordinationPoint_LockDisk:
		return OpenDisk(k.LockDisk, id, number, raftID)
	}
	return nil, fmt.Errorf("coordination point %s is of a kind that this version does not know: upgrade this node", cp.GetName())
}

// DiskPath of a lock disk on a node.
func DiskPath(d *v1.LockDiskPoint, node string) string {
	if own := d.GetPaths()[node]; own != "" {
		return own
	}
	return d.GetPath()
}

// OpenDisk opens a node's block on a lock disk.
func OpenDisk(d *v1.LockDiskPoint, id *identity.Identity, number uint32, raftID uint64) (*device.Disk, error) {
	disk, err := lockdisk.ParseID(d.GetDisk())
	if err != nil {
		return nil, err
	}
	cluster, err := lockdisk.ParseID(id.ClusterUUID)
	if err != nil {
		return nil, err
	}
	return device.Open(DiskPath(d, id.Node), lockdisk.Config{Disk: disk, Cluster: cluster, Slot: int(d.GetSlot()), Number: number, Node: id.Node, RaftID: raftID})
}

// Sign of life of a node at a point.
type Sign struct {
	Point, Node string
	// How long ago.
	Age time.Duration
}

// Unasked is a point that did not say who has been there, or can't know it.
type Unasked struct {
	Point string
	Err   error
}

// Answers of the points.
type Answers struct {
	// Sets of points, each of which may have decided for others: those in use, and those that were wanted in their place.
	Sets    []Set
	Signs   []Sign
	Unasked []Unasked
	// Suspecting points have promised others to acknowledge the asker's lease no more.
	Suspecting []string
}

// Set of points, and how many of them have told who was there.
type Set struct{ Points, Told int }

const (
	// lookEvery is how often a lock disk is read while it is watched.
	lookEvery = 250 * time.Millisecond
	// diskWatch is how long a lock disk is watched: a node that lives gives a sign there more often.
	diskWatch = lockdisk.SignOfLife + 2*time.Second
	// looksMissed at an arbiter by a node that does not live.
	looksMissed = 3
	// answerLimit is how long a point may take for one answer.
	answerLimit = 5 * time.Second
)

// OthersAlive asks all points that a node's newest state names, at the same
// time, who else has been there lately. Lock disks are watched for some seconds.
func OthersAlive(ctx context.Context, id *identity.Identity, s *statepb.State) Answers {
	type answer struct {
		point  *v1.CoordinationPoint
		looked *witnesspb.Looked
		err    error
	}
	var answers []*answer
	var wg sync.WaitGroup
	w := s.GetWitness()
	sets := [][]*v1.CoordinationPoint{w.GetPoints()}
	if w.GetWanted() != nil { // perhaps the others have got them
		sets = append(sets, w.GetWanted().GetPoints())
	}
	in := make([][]*answer, len(sets))
	for i, set := range sets {
		for _, cp := range set {
			k := slices.IndexFunc(answers, func(a *answer) bool { return proto.Equal(a.point, cp) })
			if k < 0 {
				k = len(answers)
				one, register := &answer{point: cp}, w.GetRaftId()
				if i > 0 {
					register = s.GetNextRaftId()
				}
				answers = append(answers, one)
				wg.Go(func() { one.looked, one.err = othersAt(ctx, cp, id, s, register) })
			}
			in[i] = append(in[i], answers[k])
		}
	}
	wg.Wait()
	all := Answers{}
	for _, set := range in {
		one := Set{Points: len(set)}
		for _, a := range set {
			if a.err == nil {
				one.Told++
			}
		}
		all.Sets = append(all.Sets, one)
	}
	own, stays := state.MemberOf(s, id.Node).GetRaftId(), s.GetNodeStatus()[id.Node].GetStays()
	for _, a := range answers {
		name := a.point.GetName()
		for _, one := range a.looked.GetSeen() {
			all.Signs = append(all.Signs, Sign{Point: name, Node: one.GetNode(), Age: one.GetAge().AsDuration()})
		}
		if a.err != nil {
			all.Unasked = append(all.Unasked, Unasked{name, a.err})
		}
		if suspected := a.looked.GetSuspectedRaftId(); suspected > own || suspected != 0 && suspected == own && a.looked.GetSuspectedStays() >= stays {
			all.Suspecting = append(all.Suspecting, name)
		}
	}
	return all
}

// othersAt one point: its last look, of which those remain that live. A disk that hangs is given up by device.Disk when its time is over.
func othersAt(ctx context.Context, cp *v1.CoordinationPoint, id *identity.Identity, s *statepb.State, register uint64) (*witnesspb.Looked, error) {
	raftID := cmp.Or(state.MemberOf(s, id.Node).GetRaftId(), s.GetNextRaftId()) // a node that was stopped has none
	p, err := Open(cp, id, s.GetNodeStatus()[id.Node].GetNumber(), raftID)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	look := &witnesspb.Request{Cluster: id.ClusterUUID, Register: register, Node: id.Node, RaftId: raftID,
		Body: &witnesspb.Request_Look{Look: &witnesspb.Look{}}}
	until := time.Now().Add(diskWatch)
	for {
		looked, err := lookOnce(ctx, p, look)
		if err != nil {
			return nil, err
		}
		memory := diskWatch
		if cp.GetLockDisk() == nil {
			memory = looksMissed * looked.GetLookEvery().AsDuration()
		}
		looked.Seen = slices.DeleteFunc(looked.GetSeen(), func(one *witnesspb.Seen) bool {
			return one.GetNode() == id.Node || one.GetAge().AsDuration() >= memory
		})
		if cp.GetLockDisk() == nil {
			return looked, remembersEnough(looked, memory)
		}
		if len(looked.GetSeen()) > 0 || !time.Now().Before(until) {
			return looked, nil
		}
		select {
		case <-time.After(lookEvery):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// remembersEnough: who has not been seen at an arbiter may have been there before it was started.
func remembersEnough(l *witnesspb.Looked, memory time.Duration) error {
	switch have := l.GetRemembers(); {
	case len(l.GetSeen()) > 0:
		return nil
	case have == nil || memory == 0:
		return errors.New("it runs an earlier release, which does not say how long it has watched the nodes")
	case have.AsDuration() < memory:
		return fmt.Errorf("it was started %v ago, and does not know yet which nodes run: ask it again in %v",
			have.AsDuration().Round(time.Second), (memory-have.AsDuration()).Round(time.Second)+time.Second)
	}
	return nil
}

func lookOnce(ctx context.Context, p Point, look *witnesspb.Request) (*witnesspb.Looked, error) {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	reply, err := p.Do(ctx, look)
	switch {
	case err != nil:
		return nil, err
	case reply.GetRefused() != nil:
		return nil, fmt.Errorf("it refuses: %s", reply.GetRefused().GetMessage())
	case reply.GetLooked() == nil:
		return nil, fmt.Errorf("it gives an unexpected answer: %T", reply.GetBody())
	}
	return reply.GetLooked(), nil
}
