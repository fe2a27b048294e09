package vold

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/fiber/live"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/operation/runhost"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
)

// Names in the run directory.
const (
	SocketName    = "vold.sock"
	iodSocket     = "iod.sock"
	monitorSocket = "api.sock"
)

// viewPatience is how long this node may take to carry out a view before it leaves the cluster: VxVM's CVMTimeout.
const viewPatience = time.Minute

// Options of the daemon.
type Options struct {
	// StateDir survives a reboot. Below it, volumes/ has the host's identity, its records of groups, saved
	// configurations, and which files are disks.
	StateDir string
	// RunDir does not: sockets and locks.
	RunDir string
	// OnlyFiles: do not look at the machine's block devices. For tests and labs.
	OnlyFiles bool
	// Health of disks. Unset: SMART and the kernel are asked, unless OnlyFiles.
	Health manager.Health
	// Devices is the directory in which block devices of volumes have their links. Empty: /dev/holdfast.
	Devices string
	// Hooks is the directory of the programs that quiet applications for a snapshot. Empty: /etc/holdfast/freeze.d.
	Hooks string
	// KeyCommands is the directory of the programs that print keys. Empty: keys.d beside Hooks.
	KeyCommands string
	Log         *slog.Logger
}

// vold is the running daemon.
type vold struct {
	Options
	life     context.Context
	loop     *live.Loop
	manager  *manager.Manager
	services http.Handler
	runs     *runhost.Host
	work     sync.WaitGroup
}

// Run the daemon until ctx ends. Volumes are served on without it.
func Run(ctx context.Context, o Options) error {
	o.Log, o.Devices = cmp.Or(o.Log, slog.Default()), cmp.Or(o.Devices, "/dev/holdfast")
	o.Hooks = cmp.Or(o.Hooks, "/etc/holdfast/freeze.d")
	o.KeyCommands = cmp.Or(o.KeyCommands, filepath.Join(filepath.Dir(o.Hooks), "keys.d"))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	v := &vold{Options: o, life: ctx, loop: live.New()}
	if err := errors.Join(os.MkdirAll(v.statePath(""), 0o700), os.MkdirAll(o.RunDir, 0o700)); err != nil {
		return err
	}
	lock, err := supervise.Lock(filepath.Join(o.RunDir, keeper.VoldLockName)) // it tells others that vold runs
	if err != nil {
		return err
	}
	defer lock.Close()
	claim, err := v.claimState()
	if err != nil {
		return err
	}
	defer claim.Close()
	go v.thawLeftovers() // it may wait for volumes, and these for the manager
	others := &peers{vold: v, servers: map[string]*http.Server{}}
	defer others.close()
	if err := v.connect(others); err != nil {
		return err
	}
	defer func() {
		cancel()
		v.manager.Close()
		v.loop.Close()
		v.work.Wait()
	}()
	v.manager.Start()
	l, err := listen(filepath.Join(o.RunDir, SocketName))
	if err != nil {
		return err
	}
	v.serve(l, v.services.ServeHTTP)
	v.work.Go(v.runs.Tend)
	v.loop.Until(ctx, func() bool { return false })
	return nil
}

// connect a new manager to the machine and to the other daemons.
func (v *vold) connect(others *peers) error {
	host, err := hostIdentity(v.statePath(""))
	if err != nil {
		return err
	}
	machine, err := v.openMachine(host)
	if err != nil {
		return err
	}
	paths, err := v.openPaths(machine.Devices, host.Boot)
	if err != nil {
		return err
	}
	shared, err := readList[[]string](v.statePath(sharedName), "share the disks again with holdfast disk share")
	if err != nil {
		return err
	}
	shared = v.activatePool(shared)
	expected, err := readList[map[string]string](v.statePath(expectedName), "check holdfast dg list")
	if err != nil { // no volume needs the list
		v.Log.Warn("a disk group whose disks are all gone may not be missed", "error", err)
	}
	_, alone := identity.Papers(v.StateDir)
	iod := dialIod(v.loop, filepath.Join(v.RunDir, iodSocket))
	clusterd := localService(v.loop, filepath.Join(v.RunDir, monitorSocket))
	monitor := apiclient.NewMonitorService(clusterd.client, clusterd.url, apiclient.Uncompressed)
	event := eventQueue(v.life, v.StateDir, monitor)
	v.manager = manager.New(v.life, manager.Config{
		Env:  session.Env{Scheduler: v.loop.Scheduler, Date: time.Now, NewID: disks.NewID, Log: v.Log},
		Host: host, InCluster: alone == nil, Shared: shared, Expected: expected,
		Machine: machine, Tools: machine, Iod: iod, Monitor: clusterd, Peers: others, Health: v.health(),
		StateDir: v.StateDir, RunDir: v.RunDir, DeviceDir: v.Devices, FileSystems: machine, Paths: paths,
		Sites: v.newSites(), LoadFiles: v.openLoads(), KeyStore: v.newKeyStore(),
		Event: func(code, message string) { event(&v1.AuditRequest{Event: code, Object: message}) },
	})
	v.runs = v.newRunHost(event)
	v.services = v.newServices(audited(v.Log, event))
	v.work.Go(func() { machine.keepPaths(v.life) })
	v.work.Go(func() { v.watchIod(iod) })
	v.work.Go(func() {
		q := &v1.WatchViewsRequest{AnswersWithin: uint32(viewPatience / time.Millisecond)}
		open := func() (stream[v1.ClusterView], error) { return monitor.Watch(v.life, q) }
		watch(v.life, open, func(view *v1.ClusterView, first bool) {
			v.loop.Post(func() { v.manager.View(view, first) })
		}, func(error) {})
	})
	return nil
}

func (v *vold) watchIod(iod dataPath) {
	open := func() (stream[iodpb.Event], error) {
		return iod.Watch(v.life, connect.NewRequest(&iodpb.WatchRequest{}))
	}
	watch(v.life, open, func(e *iodpb.Event, first bool) {
		if first {
			v.loop.Post(v.manager.IodUp)
		}
		v.loop.Post(func() { v.manager.IodEvent(e) })
	}, func(err error) {
		v.Log.Warn("the data path has gone; volumes wait until it is back", "error", err)
		v.loop.Post(v.manager.IodDown)
	})
}
