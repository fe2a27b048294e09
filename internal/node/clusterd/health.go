//go:build linux

package clusterd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

const (
	judgeEvery = 10 * time.Second
	// judgeRest times as long as a judgement took lies before the next. A large cluster is judged less often.
	judgeRest = 100

	storageEvery, storageAtLeastEvery = 3 * time.Second, 10 * time.Second

	proveWritesEvery = 20 * time.Second
	// proofLimit is so long that a disk which is only busy does not miss it.
	proofLimit = 30 * time.Second
)

// announceConditions makes events of the causes that begin and end.
func (n *node) announceConditions(ctx context.Context) {
	var announcer health.Announcer
	for pause := judgeEvery; retry.Sleep(ctx, pause) == nil; {
		began := time.Now()
		n.announceDue(ctx, &announcer)
		pause = min(max(judgeEvery, judgeRest*time.Since(began)), 2*time.Minute)
	}
}

// announceDue judges the whole cluster only on the leader, and beside the loop.
func (n *node) announceDue(ctx context.Context, announcer *health.Announcer) {
	b := &backend{n}
	commit := func(due *statepb.AnnounceConditions) {
		if due != nil && n.ending == "" {
			n.propose(&statepb.Command{Change: &statepb.Command_AnnounceConditions{AnnounceConditions: due}})
		}
	}
	var local *api.Local
	err := b.ask(ctx, func() {
		if local = n.localView(); local.Leader != local.Node {
			f := &health.Facts{State: n.engine.State(), Local: local, Now: n.wall()}
			commit(announcer.Due(n.now(), f, health.OfMachine(f)))
		}
	})
	if err != nil || local.Leader != local.Node {
		return
	}
	s, err := b.State(ctx)
	if err != nil {
		return
	}
	due := announcer.Due(n.now(), &health.Facts{State: s, Local: local}, api.Conditions(s, local, n.wall()))
	n.post(func() { commit(due) })
}

// watchPromises finds the groups without a standby, once after each change. It waits until the cluster is at rest, so
// it takes no processor from a failover.
func (n *node) watchPromises(ctx context.Context) {
	b := &backend{n}
	var before, revision uint64
	for ; retry.Sleep(ctx, judgeEvery) == nil; before = revision {
		var local *api.Local
		if b.ask(ctx, func() { local, revision = n.localView(), n.engine.State().GetPlanRevision() }) != nil {
			return
		}
		if revision != before || revision == local.Stranded.PlanRevision || !local.Lease.Held {
			continue
		}
		s, err := b.State(ctx)
		if err != nil {
			continue
		}
		began := time.Now()
		env := planner.Env{Seeded: true, ClockMs: local.ClockMs}
		found := health.FindStranded(&health.Facts{State: s, Local: local, Now: n.wall()}, env)
		n.post(func() { n.inspection.stranded = found })
		_ = retry.Sleep(ctx, judgeRest*time.Since(began)) // the loop ends with ctx
	}
}

// proveWrites finds a disk that would fail the next vote. The log of a quiet cluster may not be written for weeks.
func (n *node) proveWrites(ctx context.Context) {
	tell := func(trouble string) { n.post(func() { n.setTrouble(health.StoreUnwritable, trouble) }) }
	for retry.Sleep(ctx, proveWritesEvery) == nil {
		result := make(chan error, 1)
		go func() { result <- writeBeside(n.id.LogPath()) }()
		var err error
		select {
		case err = <-result:
		case <-time.After(proofLimit):
			tell(fmt.Sprintf("a write to %s has not ended within %v", n.id.Dir, proofLimit))
			err = <-result
		}
		if err != nil {
			tell("its state directory takes no writes: " + err.Error())
		} else {
			tell("")
		}
	}
}

// writeBeside checks that a store may be written, and makes a durable write beside it. One to the store itself would
// have to end this node if it failed, and with it services that run well.
func writeBeside(store string) error {
	if err := unix.Faccessat(unix.AT_FDCWD, store, unix.W_OK, 0); err != nil {
		return fmt.Errorf("%s: %w", store, err)
	}
	f, err := os.OpenFile(store+".proof", os.O_WRONLY|os.O_CREATE|unix.O_DSYNC, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := os.Remove(f.Name()); err != nil {
		return err
	}
	_, err = f.Write(make([]byte, 4096))
	return err
}

// watchStorage judges the disk groups that this node has imported, whether or not a resource watches them.
func (n *node) watchStorage(ctx context.Context) {
	vold := n.voldClient()
	defer vold.CloseIdleConnections()
	var known health.Storage
	answered := time.Now()
	for pause := time.Duration(0); retry.Sleep(ctx, pause) == nil; {
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, proofLimit)
		found, err := api.ImportedStorage(limited, vold, voldURL)
		cancel()
		unused := errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ECONNREFUSED) && len(known.DiskGroups) == 0
		if err == nil || unused {
			known, answered = found, time.Now()
		}
		known.Silent = time.Since(answered) > proofLimit
		hasZones := false
		if (&backend{n}).ask(ctx, func() { hasZones = len(state.NodeZones(n.engine.State()).Names()) > 0 }) != nil {
			return
		}
		known.HasZones = hasZones
		conditions := known.Raw(time.Now())
		n.post(func() { n.setStorage(conditions) })
		pause = min(max(storageEvery, judgeRest*time.Since(began)), storageAtLeastEvery)
		if len(conditions) > 0 { // somebody may wait for their end
			pause /= 4
		}
	}
}

func (n *node) setStorage(conditions []*v1.RawCondition) {
	same := func(a, b *v1.RawCondition) bool { return proto.Equal(a, b) }
	if !slices.EqualFunc(n.inspection.storage[n.id.Node], conditions, same) {
		n.inspection.storage[n.id.Node] = conditions
		n.tellTroubles()
	}
}
