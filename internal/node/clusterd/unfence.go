//go:build linux

package clusterd

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/fence"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Some fence agents cut a machine off from its storage, and have to be told first that it is to have it: by their
// action on, which each node calls for itself when it has become a member, after each start and each return (the
// standard says "unfencing"). Nothing is started on a node before that, since it could not write. It is done at most
// once for an incarnation, and only between two commands of the log: while an action on may be on its way, nobody takes
// the node for cut off.

const (
	// unfencedFile of the run directory, which a reboot empties, says for what the action on was called.
	unfencedFile = "unfenced"
	retryUnfence = 15 * time.Second
)

// access of this node to the storage that fence agents could cut off.
type access struct {
	// Incarnation and devices that it is about.
	about string
	// Closed when it is known whether there is any; err is to be read after that.
	known chan struct{}
	err   error
}

type unfencing struct {
	now     atomic.Pointer[access]
	running bool
	again   time.Duration
}

// mayStart waits until this node has access to its storage. Nothing may be started before.
func (n *node) mayStart(ctx context.Context) error {
	a := n.unfencing.now.Load()
	if a == nil {
		return nil
	}
	select {
	case <-a.known:
		return a.err
	case <-ctx.Done():
		return errors.New("this node has not got access to its storage yet (action on of its fence devices)")
	}
}

// unfence follows the applied state: it begins when this node is a new member, or its devices have changed.
func (n *node) unfence(s *statepb.State) {
	u := &n.unfencing
	own := state.MemberOf(s, n.id.Node).GetRaftId()
	devices := ownDevices(s, n.id.Node)
	if u.running || own == 0 {
		return
	}
	if len(devices) == 0 {
		u.now.Store(nil)
		return
	}
	about := aboutDevices(own, devices)
	if a := u.now.Load(); a != nil && a.about == about && (a.err == nil || n.now() < u.again) {
		return
	}
	a := &access{about: about, known: make(chan struct{})}
	u.now.Store(a)
	if said, err := os.ReadFile(filepath.Join(n.o.RunDir, unfencedFile)); err == nil && string(said) == about {
		close(a.known)
		return
	}
	u.running = true
	mixed := state.Mixed(s)
	n.background(func() {
		ctx, cancel := n.whileRunning()
		defer cancel()
		err := n.giveAccess(ctx, own, devices, mixed)
		n.post(func() { n.unfenced(a, err) })
	})
}

// unfenced keeps what came of it.
func (n *node) unfenced(a *access, err error) {
	u := &n.unfencing
	u.running, a.err = false, err
	close(a.known)
	if err != nil {
		n.log.Error("this node has no access to its storage: nothing is started here", "error", err)
		u.again = n.now() + retryUnfence
		n.lifeAgain(retryUnfence)
	} else if err := os.WriteFile(filepath.Join(n.o.RunDir, unfencedFile), []byte(a.about), 0o600); err != nil {
		n.log.Warn("the next clusterd will call the action on of fence devices again", "error", err)
	}
	n.notify()
	n.fencingOn() // the devices may have changed meanwhile
}

// giveAccess calls the action on of all devices that ask for it. In a mixed cluster it tells the log nothing: older
// programs refuse that command, and cut storage counts as no proof there.
func (n *node) giveAccess(ctx context.Context, own uint64, devices []*v1.FenceDevice, mixed bool) error {
	runner := &fence.Runner{}
	var ask []*v1.FenceDevice
	for _, d := range devices {
		switch m, err := runner.Metadata(ctx, d.GetAgent()); {
		case errors.Is(err, fence.ErrSilent):
			return err
		case err == nil && m.Unfences: // an agent that is not here is told as a fault of the device
			ask = append(ask, d)
		}
	}
	if len(ask) == 0 {
		return nil
	}
	say := func(done bool) error {
		if mixed {
			return nil
		}
		_, err := (&backend{n}).Submit(ctx,
			&statepb.Command{Change: &statepb.Command_Unfence{Unfence: &statepb.Unfence{Node: n.id.Node, RaftId: own,
				Done: done}}})
		return err
	}
	if err := say(false); err != nil {
		return fmt.Errorf("fence devices: %w", err)
	}
	var errs []error
	for _, d := range ask {
		n.log.Info("getting access to storage", "device", d.GetName(), "agent", d.GetAgent())
		if err := runner.On(ctx, d, n.id.Node); err != nil {
			errs = append(errs, fmt.Errorf("fence device %s: %w", d.GetName(), err))
		}
	}
	return errors.Join(append(errs, say(true))...)
}

// ownDevices can switch a node off, or cut it off.
func ownDevices(s *statepb.State, node string) (devices []*v1.FenceDevice) {
	for _, d := range s.GetCluster().GetFenceDevices() {
		if slices.ContainsFunc(s.GetNodes()[node].GetFenceLevels(), func(l *v1.FenceLevel) bool {
			return slices.Contains(l.GetDevices(), d.GetName())
		}) {
			devices = append(devices, proto.CloneOf(d))
		}
	}
	return devices
}

func aboutDevices(raftID uint64, devices []*v1.FenceDevice) string {
	h := sha256.New()
	for _, d := range devices {
		b, _ := proto.MarshalOptions{Deterministic: true}.Marshal(d)
		fmt.Fprintf(h, "%d %s", len(b), b)
	}
	return fmt.Sprintf("%d %s\n", raftID, hex.EncodeToString(h.Sum(nil)))
}
