//go:build linux

package iod

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/linux/footprint"
	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// Socket is the name of iod's socket in the run directory.
const Socket = "iod.sock"

// Options of [Run].
type Options struct {
	// RunDir has the socket. It is made if it is not there.
	RunDir string
	// StateDir survives a reboot. Empty: RunDir.
	StateDir string
	// Log; nil: slog.Default.
	Log *slog.Logger
	// MostLoops that may run. 0: as many as the processors and the memory allow.
	MostLoops int
	// Loop, for tests.
	Loop ring.Options
	// started gets the daemon, for benchmarks.
	started chan<- *daemon
}

const (
	// stopPatience of volumes that are flushed at the end; then their I/O fails.
	stopPatience = 5 * time.Second
	// drainPatience with what NBD clients have asked for when there is a successor.
	drainPatience = time.Second
)

// Run is iod. It returns when ctx has ended and all volumes have stopped. If the cause is [supervise.ErrSuccessor], block devices
// go on with the next iod.
func Run(ctx context.Context, o Options) error {
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if err := os.MkdirAll(o.RunDir, 0o700); err != nil {
		return fmt.Errorf("iod: %w", err)
	}
	// Garbage is rare, and collecting it must not need memory from the machine whose dirty pages we write.
	available := supervise.AvailableMemory()
	memory := budgetOf(available)
	debug.SetMemoryLimit(int64(memory.heap))
	debug.SetGCPercent(40) // each page that garbage has touched stays locked
	if o.Loop.Memory == 0 {
		o.Loop.Memory = memory.requests
	}
	if err := supervise.LockMemory(); err != nil {
		o.Log.Warn("this process can be swapped out: a volume that is mounted here can hang when memory is short", "error", err)
	}
	touchHeap()
	if o.MostLoops == 0 {
		o.MostLoops = mostLoops(ring.Processors, available)
	}
	loops, err := startLoops(o)
	if err != nil {
		return fmt.Errorf("iod: %w", err)
	}
	fail := func(err error) error {
		for _, loop := range loops {
			loop.Close()
		}
		return fmt.Errorf("iod: %w", err)
	}
	lock, err := predecessor(ctx, o)
	if lock == nil && err == nil {
		lock, err = supervise.Lock(filepath.Join(o.RunDir, keeper.IodLockName))
	}
	if err != nil {
		return fail(err)
	}
	keeping, left, err := keeper.Connect(o.RunDir, o.Log)
	if err != nil {
		return fail(err)
	}
	defer keeping.Close()
	d := newDaemon(o, memory)
	d.keeping = keeping
	d.devices, err = attach.New(attach.Options{
		RunDir: o.RunDir, Keeper: keeping, Memory: memory.requests / 2, Log: o.Log,
	})
	if err != nil {
		return fail(err)
	}
	d.left.add(append(left, d.devices.Orphans()...)...)
	for _, loop := range loops {
		d.addShard(loop)
	}
	defer time.AfterFunc(movedPatience, d.forgo).Stop()
	server, err := listen(context.WithoutCancel(ctx), filepath.Join(o.RunDir, Socket), d)
	if err != nil {
		return fail(err)
	}
	go d.guard(ctx)
	o.Log.Info("iod started")
	if o.started != nil {
		o.started <- d
	}
	<-ctx.Done()
	// Without a keeper the kernel would lose its devices, and whoever uses them.
	successor := errors.Is(context.Cause(ctx), supervise.ErrSuccessor) && keeping.Kept()
	if successor {
		if err := startSuccessor(lock, len(d.shards())); err != nil {
			o.Log.Warn("the next iod is not started before this one ends: the pause is longer", "error", err)
		}
	}
	_ = server.Close()
	d.stop(successor)
	d.retireDisks()
	if successor {
		last = append(last, lock)
	} else {
		d.stamps.stop()
		_ = lock.Close()
	}
	o.Log.Info("iod stopped")
	return nil
}

// startLoops starts the first one. A successor starts as many as its predecessor has, while that one still serves.
func startLoops(o Options) ([]*ring.Loop, error) {
	first, err := ring.Start(o.Loop)
	if err != nil {
		return nil, err
	}
	for _, c := range first.Conditions() {
		o.Log.Warn(c)
	}
	loops := []*ring.Loop{first}
	wanted, _ := strconv.Atoi(os.Getenv(successorVariable))
	for len(loops) < min(wanted, o.MostLoops) {
		loop, err := ring.Start(o.Loop)
		if err != nil {
			break // it is tried again when a disk group needs it
		}
		loops = append(loops, loop)
	}
	return loops, nil
}

// last files to be closed, by the end of this process with all its threads: until then it may take requests from the kernel,
// and its successor must not begin.
var last []*os.File

// successorVariable tells an iod, in its environment, that it is the successor of a running one, with these descriptors: it closes
// 3 when it is ready to begin, 4 ends with its predecessor, and 5 is the lock of both.
// Its value is the predecessor's number of loops.
const successorVariable = "HOLDFAST_IOD_SUCCESSOR"

// startSuccessor returns when the next iod, by the program that has our name now, has its memory: what takes long is done
// while this one still serves. If it fails, the keeper starts another.
func startSuccessor(lock *os.File, loops int) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	ready, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer ready.Close()
	defer w.Close()
	ended, alive, err := os.Pipe()
	if err != nil {
		return err
	}
	defer ended.Close()
	last = append(last, alive)
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Env = append(os.Environ(), fmt.Sprint(successorVariable, "=", loops))
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = os.Stdout, os.Stderr, []*os.File{w, ended, lock}
	cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	_ = w.Close()
	_ = ready.SetReadDeadline(time.Now().Add(stopPatience))
	if _, err := ready.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// predecessor is waited for if it has started this process; its lock is ours then.
func predecessor(ctx context.Context, o Options) (lock *os.File, err error) {
	if os.Getenv(successorVariable) == "" {
		return nil, nil
	}
	_ = os.Unsetenv(successorVariable)
	for fd := 3; fd <= 5; fd++ {
		unix.CloseOnExec(fd)
	}
	ctx, cancel := context.WithTimeout(ctx, stopPatience) // the predecessor waits no longer
	defer cancel()
	// volumed has done this, and could refuse. Who sends SIGTERM by hand has not, and the predecessor ends in any case.
	if _, err := attach.DrainPredecessor(ctx, o.RunDir); err != nil {
		o.Log.Warn("requests that the former iod leaves unanswered will fail", "error", err)
	}
	_ = unix.Close(3)
	ended := os.NewFile(4, "predecessor")
	_, _ = ended.Read(make([]byte, 1))
	_ = ended.Close()
	lock = os.NewFile(5, "lock")
	return lock, supervise.Inherit(lock)
}

// listen on the socket: I6.
func listen(ctx context.Context, path string, d *daemon) (*http.Server, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	old := unix.Umask(0o177)
	l, err := net.Listen("unix", path)
	unix.Umask(old)
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.Handle(iodpb.NewIodServiceHandler(d, connect.WithInterceptors(connect.UnaryInterceptorFunc(sendTags))))
	mux.Handle(apiserver.NewFootprintServiceHandler(footprint.Service{}))
	s := &http.Server{
		Handler: mux, ReadHeaderTimeout: 10 * time.Second, MaxHeaderBytes: 64 << 10,
		BaseContext: func(net.Listener) context.Context { return ctx }, ConnContext: withAsker,
		ErrorLog: log.New(io.Discard, "", 0), Protocols: new(http.Protocols),
	}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	go func() { _ = s.Serve(l) }()
	return s, nil
}
