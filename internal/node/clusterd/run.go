//go:build linux

package clusterd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/cluster/consensus"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/logstore"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/node/engine"
	"github.com/holdfast-ha/holdfast/internal/node/eventlog"
	"github.com/holdfast-ha/holdfast/internal/node/guardclient"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

// APISocket is the name of the API's socket in the run directory.
const APISocket = "api.sock"

// Options of [Run].
type Options struct {
	// StateDir holds the node's identity and log.
	StateDir string
	// RunDir is shared with guard.
	RunDir string
	// Version of the program, for people. Empty: from the build.
	Version string
	// Log; nil: slog.Default.
	Log *slog.Logger
}

// StatusGivenUp is the exit status of a clusterd that can't go on (N5).
const StatusGivenUp = 10

// ErrGivenUp marks the end of a node that can't go on. Starting it again does
// not help before an administrator has acted.
var ErrGivenUp = errors.New("this node can't go on")

// Status is the exit status for what Run returned.
func Status(err error) int {
	switch {
	case err == nil:
		return 0
	case errors.Is(err, ErrGivenUp):
		return StatusGivenUp
	}
	return 1
}

// Run is clusterd. It returns nil when this node has left the cluster or ctx has ended.
func Run(ctx context.Context, o Options) error {
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if o.Version == "" {
		o.Version = buildVersion()
	}
	runDir, err := filepath.Abs(o.RunDir)
	if err != nil {
		return fmt.Errorf("clusterd: run directory: %w", err)
	}
	o.RunDir = runDir
	lock, err := supervise.Lock(filepath.Join(o.RunDir, guardclient.LockName)) // N3
	if err != nil {
		return fmt.Errorf("clusterd: %w", err)
	}
	defer lock.Close()
	if err := usualScheduling(); err != nil {
		o.Log.Warn("clusterd may run with guard's priority", "error", err)
	}
	// The state is small and garbage of plans and snapshots large: collecting often costs little.
	// One goroutine decides, all others wait for files and sockets. A second processor would
	// mostly be woken to find nothing to do: it doubles what an idle node costs.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(40)

	id, err := identity.Load(o.StateDir)
	if err != nil {
		return fmt.Errorf("clusterd: %w", err)
	}
	n := newNode(o, id)
	err = n.prepare()
	if n.store != nil {
		defer closing(o.Log, n.store)
	}
	switch {
	case permanent(err):
		// Guard may protect services that an earlier clusterd has started here.
		n.giveUp(err.Error())
	case err != nil:
		return fmt.Errorf("clusterd: %w", err)
	default:
		stop, err := n.open(ctx)
		defer stop()
		if err != nil {
			return fmt.Errorf("clusterd: %w", err)
		}
		o.Log.Info("clusterd started", "node", id.Node, "cluster", id.ClusterName, "version", o.Version)
	}
	return n.run(ctx)
}

// permanent: trying again would end in the same way.
func permanent(err error) bool {
	for _, class := range []error{logstore.ErrDamaged, logstore.ErrForeign, logstore.ErrNewer, errEngine} {
		if errors.Is(err, class) {
			return true
		}
	}
	return false
}

var errEngine = errors.New("the engine does not start")

// prepare opens the log and makes the engine.
func (n *node) prepare() error {
	store, err := logstore.Open(n.id.LogPath(), logstore.Owner{ClusterUUID: n.id.ClusterUUID, Node: n.id.Node})
	if err != nil {
		return err
	}
	n.store = store
	if n.life.keys, err = n.id.Keys(); err != nil {
		return err
	}
	n.renewAtStart()
	n.life.keyless, n.life.consoleEndsMs = n.id.Keyless(), n.id.ConsoleEndsMs()
	n.copies.otherMachine.Store(n.isOtherMachine())
	n.loadMoves()
	saved, err := store.Load()
	if err != nil {
		return err
	}
	cfg := engine.Config{
		Node: n.id.Node, RaftID: saved.RaftID, Peers: n.id.Nodes, Proposer: newProposer(), Moves: n.moves,
		Saved: consensus.Saved{HardState: saved.HardState, Snapshot: saved.Snapshot, Entries: saved.Entries},
		Logf:  func(format string, args ...any) { n.log.Info(fmt.Sprintf(format, args...)) },
	}
	if n.log.Enabled(context.Background(), slog.LevelDebug) {
		cfg.Trace = func(format string, args ...any) { n.log.Debug(strings.TrimSpace(fmt.Sprintf(format, args...))) }
	}
	e, err := engine.New(guardclient.Boottime(), time.Now().UnixMilli(), cfg)
	if err != nil {
		return fmt.Errorf("%s: %w: %w", n.id.LogPath(), errEngine, err)
	}
	n.engine = e
	return nil
}

// open makes everything around the engine. stop is to be called in any case.
func (n *node) open(ctx context.Context) (stop func(), err error) {
	var stops []func()
	stop = func() {
		n.quit() // nobody waits for the inbox any more
		for i := len(stops) - 1; i >= 0; i-- {
			stops[i]()
		}
	}
	var transport *peer.Transport // made before the first call
	agents, err := catalog.NewHost(host.Options{
		Node: n.id.Node, RunDir: n.o.RunDir, LogDir: filepath.Join(n.o.StateDir, identity.DirServiceLogs), Log: n.log,
		Changed: func(group string) { n.post(func() { n.protect(group, false) }) },
		Look:    n.look, MayStart: n.mayStart, Guard: n.protectNow, Cluster: forAgents{&backend{n}},
		OpenStream: func(ctx context.Context, node string) (net.Conn, error) { return transport.OpenStream(ctx, node) },
		ToolDir:    filepath.Join(n.o.StateDir, "ocf"), APISocket: filepath.Join(n.o.RunDir, APISocket),
		AttachedDir: filepath.Join(n.o.StateDir, identity.DirAttached), StateDir: n.o.StateDir,
		Vold: host.VolumeDaemon{
			Process: func() int { return keeper.Vold(n.o.RunDir) },
			Keeper:  func() int { return keeper.Process(n.o.RunDir) },
			Orphans: func() bool { return keeper.Orphans(n.o.RunDir) },
			Start:   func() error { return keeper.Begin(n.o.StateDir, n.o.RunDir) },
		},
	})
	if err != nil {
		return stop, err
	}
	n.host = agents
	n.machine = n.newMachine(agents.Host)
	stops = append(stops, agents.Close)
	n.notifying.log = eventlog.Open(eventlog.Options{Dir: filepath.Join(n.id.Dir, identity.DirEvents), ClusterUUID: n.id.ClusterUUID, Log: n.log})
	n.notifying.decisions = eventlog.Open(eventlog.Options{Dir: filepath.Join(n.id.Dir, identity.DirDecisions), ClusterUUID: n.id.ClusterUUID, Log: n.log})
	stops = append(stops, n.notifying.log.Close, n.notifying.decisions.Close)
	stops = append(stops, n.openSites().Close)
	stops = append(stops, n.openRuns(ctx))
	handler, port := n.handlers()
	transport = peer.New(peer.Options{
		Identity: n.id, Handler: fromPeers{n}, API: port, Browsers: n.browsers.Load, Enroll: (&backend{n}).enroll,
		Stream: agents.Admit, Boots: fromPeers{n}, Log: n.log,
	})
	n.peers = transport
	stops = append(stops, transport.Close)
	if n.api, err = serveAPI(ctx, filepath.Join(n.o.RunDir, APISocket), handler); err != nil {
		return stop, err
	}
	stops = append(stops, n.api.close)
	n.background(n.notices)
	n.background(n.measure)
	go n.keepHistory(ctx) // nobody waits for it: it may hang in a file system, or at vold
	go n.sweepLogs(ctx, agents.Host)
	go n.inspectFirewall()
	go n.announceConditions(ctx)
	go n.proveWrites(ctx)
	go n.watchStorage(ctx)
	go n.watchPromises(ctx)
	go n.growServices(ctx)
	go n.runBackups(ctx)
	go n.watchBackupFiles(ctx)
	go n.shareBackups(ctx)
	go n.refillSnapshots(ctx)
	go n.inspect() // nobody waits for it: it may hang in a file system
	stops = append(stops, func() {
		if n.givenUp {
			time.Sleep(lastWordsFor)
		}
	})
	return stop, nil
}

func closing(log *slog.Logger, c io.Closer) {
	if err := c.Close(); err != nil {
		log.Error("the raft log was not closed cleanly", "error", err)
	}
}

// usualScheduling takes guard's priority off every thread of this process. A
// thread that is born meanwhile has its parent's, so it looks again until all are usual.
func usualScheduling() error {
	for range 10 {
		changed, err := usualThreads()
		if err != nil || !changed {
			return err
		}
		// A thread inherits the priority before the kernel lists it. This call changes nothing, but every thread has
		// to carry it out, so it returns only after those that were starting another one have done so.
		if err := syscall.Setresgid(-1, -1, -1); err != nil {
			return fmt.Errorf("waiting for new threads: %w", err)
		}
	}
	return errors.New("new threads still get guard's priority")
}

func usualThreads() (changed bool, err error) {
	tasks, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return changed, err
	}
	for _, t := range tasks {
		tid, err := strconv.Atoi(t.Name())
		if err != nil {
			continue
		}
		attr, err := unix.SchedGetAttr(tid, 0)
		if err == nil && attr.Policy != unix.SCHED_NORMAL {
			changed = true
			err = unix.SchedSetAttr(tid, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL}, 0)
		}
		if err != nil && !errors.Is(err, unix.ESRCH) {
			return changed, err
		}
	}
	return changed, nil
}

func buildVersion() string {
	if b, ok := debug.ReadBuildInfo(); ok && b.Main.Version != "" {
		return b.Main.Version
	}
	return "unknown"
}
