//go:build linux

// Package dlmd is the daemon that controls the kernel's lock manager for GFS2 (docs/design/gfs2.md). It connects the
// core of package lockspace with the kernel, clusterd, vold and the other nodes.
//
// The first GFS2Mount resource of a node starts it, and it ends after the last unmount. It runs outside the groups,
// because it must outlive the lease to reset the machine.
package dlmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/dlm"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/lockspace"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/plock"
	"github.com/holdfast-ha/holdfast/internal/node/guardclient"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

// leaseEvery is how often the daemon looks at the lease when nothing else happens.
const leaseEvery = 50 * time.Millisecond

// Options of the daemon.
type Options struct {
	StateDir, RunDir string
	// Revision of the lockspaces that the agent has seen. A restarted clusterd may tell older ones first.
	Revision uint64
}

// daemon implements lockspace.Machine. Only its loop calls the core.
type daemon struct {
	Options
	*dlm.Kernel
	*peers
	*proposer
	name   string
	dir    gfs2.Dir
	plocks *dlm.Plocks
	core   *lockspace.Node
	steps  chan func()
}

// Run is dlmd. The end of ctx does not end it: the mounts could not go on without it.
func Run(ctx context.Context, o Options) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	d := &daemon{Options: o, dir: gfs2.DirOf(o.RunDir), steps: make(chan func(), 256)}
	if err := os.MkdirAll(string(d.dir), 0o700); err != nil {
		return err
	}
	lock, err := supervise.Lock(d.dir.Lock())
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := d.open(ctx); err != nil {
		d.noteFailure(err)
		return err
	}
	d.loop()
	d.former.close()
	return d.Kernel.Close()
}

func (d *daemon) open(ctx context.Context) error {
	id, err := identity.Papers(d.StateDir)
	if err != nil {
		return err
	}
	boot, err := dlm.Boot()
	if err != nil {
		return err
	}
	d.name = id.Node
	d.core = lockspace.New(id.Node, boot, d)
	d.proposer = newProposer(ctx, d.RunDir)
	events, err := dlm.OpenEvents()
	if err != nil {
		return err
	}
	if d.Kernel, err = dlm.Open(d.fail); err != nil {
		return err
	}
	if d.plocks, err = dlm.OpenPlocks(); err != nil {
		return err
	}
	d.peers = newPeers(ctx, d.Options, gfs2.DaemonPorts, d.steps, d.core)
	if err := d.listen(); err != nil {
		return err
	}
	go pass(d, events.Next, d.onEvent)
	go pass(d, d.plocks.Next, d.core.Lock)
	go d.watch(ctx)
	return nil
}

// pass gives the loop all that a source yields.
func pass[T any](d *daemon, next func() (T, error), take func(T)) {
	for {
		item, err := next()
		if err != nil {
			d.steps <- func() { d.fail(err) }
			return
		}
		d.steps <- func() { take(item) }
	}
}

func (d *daemon) loop() {
	lease := &guardclient.Lease{RunDir: d.RunDir}
	defer lease.Close()
	ticks, looks := time.Tick(lockspace.TickEvery), time.Tick(leaseEvery)
	for !d.core.Idle() {
		step := func() {}
		select {
		case step = <-d.steps:
		case <-ticks:
			step = d.tick
		case <-looks:
		}
		d.core.SetLease(isOver(lease)) // first: a machine that was paused must grant nothing
		step()
	}
}

func (d *daemon) tick() {
	d.core.Tick()
	d.tendFormerPort()
}

func isOver(lease *guardclient.Lease) bool {
	over, err := lease.Over()
	until, _ := lease.Until() // it fails as Over does
	return over || err != nil || until == guardclient.Detached
}

func (d *daemon) onEvent(e dlm.Event) {
	slog.Info("the kernel tells of a lockspace", "lockspace", e.Lockspace, "action", e.Action)
	switch e.Action {
	case dlm.Joining:
		d.core.Joining(e.Lockspace)
	case dlm.Leaving:
		d.core.Leaving(e.Lockspace)
	case dlm.Gone:
		d.core.Gone(e.Lockspace)
	}
}

// Answer implements lockspace.Machine.
func (d *daemon) Answer(op plock.Op) {
	if err := d.plocks.Answer(op); err != nil {
		d.fail(err)
	}
}

// Ready implements lockspace.Machine.
func (d *daemon) Ready(name string, member uint64) {
	if err := d.dir.SetReady(name, member); err != nil {
		slog.Error("the agent can't be told to mount", "lockspace", name, "error", err)
	}
}

// Reset implements lockspace.Machine. If the reset fails, the daemon's exit at least stops all lockspaces.
func (d *daemon) Reset(why string) {
	go slog.Error("this machine is reset, because it mounts a GFS2", "reason", why) // a log may hang
	d.exit(errors.Join(errors.New(why), dlm.Reset(why)))
}

// fail ends the daemon, and a node with a mount too.
func (d *daemon) fail(err error) {
	if d.core.Mounts() {
		d.Reset(fmt.Sprintf("%s has failed: %v", gfs2.Daemon, err))
	}
	d.exit(err)
}

func (d *daemon) exit(err error) {
	d.noteFailure(err)
	slog.Error("the daemon ends", "error", err)
	os.Exit(1)
}

func (d *daemon) noteFailure(err error) {
	_ = os.WriteFile(d.dir.Failure(), []byte(err.Error()), 0o600) // the log has it too
}
