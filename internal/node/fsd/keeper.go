//go:build linux

package fsd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fusefs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/store"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
	"github.com/holdfast-ha/holdfast/internal/linux/thread"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
)

type keeper struct {
	*daemon
	// has is closed once the keeper has the files.
	has      chan struct{}
	files    files
	takeOnce sync.Once
	// attached is closed once the mount has its place. tree is a second mount of it, which keeps nobody from
	// unmounting the first.
	attached chan struct{}
	tree     int
	root     func() int
	// ready gets a word whenever a client has a server.
	ready chan struct{}
}

// Keep is fs-keeper. When ctx ends it ends the mount and the other daemons, unless the cause is
// [supervise.ErrSuccessor].
func Keep(ctx context.Context, o Options) error {
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	d, err := begin(life, mountdir.Keeper, o)
	if err != nil {
		// A keeper that was killed in an errand ends only when its client has answered.
		dir := mountdir.Of(o.RunDir, o.Volume)
		if errors.Is(err, supervise.ErrRunning) && supervise.Holder(dir.Lock(mountdir.Client)) == 0 {
			_ = dir.Note(mountdir.Ended, mountdir.BothDead)
		}
		return err
	}
	thread.SlowMonitor(250 * time.Microsecond)
	k := &keeper{daemon: d, has: make(chan struct{}), attached: make(chan struct{}), ready: make(chan struct{}, 1)}
	k.root = sync.OnceValue(k.openRoot)
	if err = k.keep(ctx, life); err != nil {
		_ = d.dir.Note(mountdir.Ended, err.Error()) // the agent finds the mount dead without it, too
	}
	return err
}

func (k *keeper) keep(ctx, life context.Context) error {
	if err := fusefs.HoldMounts(); err != nil {
		return err
	}
	l, err := listen("unixpacket", k.dir.Socket(mountdir.Keeper))
	if err != nil {
		return err
	}
	go accept(l, k.serveClient)
	mount, err := k.getFiles()
	if err != nil {
		return err
	}
	client, server := k.supervise(mountdir.Client), k.supervise(mountdir.Server)
	failed := make(chan error, 2)
	go func() { failed <- k.awaitExpulsion(life) }()
	go func() {
		if err := k.attach(mount); err != nil {
			failed <- err
		}
	}()
	select {
	case err = <-failed:
	case <-ctx.Done():
		if errors.Is(context.Cause(ctx), supervise.ErrSuccessor) {
			client.Leave()
			server.Leave()
			return nil
		}
	}
	k.abort()
	client.End(-1, 0)
	server.End(-1, 0)
	return err
}

// getFiles makes the kernel's side of the mount, or gets it from the client that an earlier keeper has left. It returns
// the mount if that still has to be attached, or -1.
func (k *keeper) getFiles() (mount int, err error) {
	if k.dir.Noted(mountdir.Begun) != "" {
		for supervise.Holder(k.dir.Lock(mountdir.Client)) != 0 {
			select {
			case <-k.has:
				return -1, nil
			case <-time.After(10 * time.Millisecond):
			}
		}
		select {
		case <-k.has:
			return -1, nil
		default:
			return -1, errors.New(mountdir.BothDead)
		}
	}
	var f files
	f.device, mount, err = fusefs.Mount(clusterfs.DeviceDir+k.Volume, k.order.Flags, k.order.Label)
	if err != nil {
		return -1, err
	}
	if f.requests, err = sharedMemory("holdfs-requests", fusefs.Size); err != nil {
		return -1, err
	}
	if f.store, err = sharedMemory("holdfs-store", store.Size); err != nil {
		return -1, err
	}
	if err := k.dir.Note(mountdir.Begun, "yes"); err != nil {
		return -1, err
	}
	k.take(f)
	return mount, nil
}

func sharedMemory(name string, size int) (int, error) {
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err == nil {
		err = unix.Ftruncate(fd, int64(size))
	}
	if err != nil {
		return -1, fmt.Errorf("make shared memory: %w", err)
	}
	return fd, nil
}

func (k *keeper) take(f files) {
	k.takeOnce.Do(func() {
		k.files, f = f, files{}
		close(k.has)
	})
	f.close()
}

// attach shows a new mount once it works, so that a server which can't start leaves nothing behind.
func (k *keeper) attach(mount int) (err error) {
	if mount >= 0 {
		<-k.ready
		err = unix.MoveMount(mount, "", unix.AT_FDCWD, k.order.Point, unix.MOVE_MOUNT_F_EMPTY_PATH)
		unix.Close(mount)
	}
	if err == nil {
		k.tree, err = unix.OpenTree(unix.AT_FDCWD, k.order.Point, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	}
	if err != nil {
		return fmt.Errorf("mount at %s: %w", k.order.Point, err)
	}
	if !k.isOurs(k.tree) {
		return fmt.Errorf("%s has been unmounted", k.order.Point)
	}
	close(k.attached)
	if device, err := fuse.DeviceOf(k.tree); err == nil {
		_ = k.dir.Note(mountdir.Device, strconv.FormatUint(device, 10)) // for an unmount by hand
		// The default of 128 KiB would halve the speed of reading. With 8 MiB, disk, server and client all stay busy.
		bdi := fmt.Sprintf("/sys/class/bdi/%d:%d", unix.Major(device), unix.Minor(device))
		if unix.Major(device) != 0 {
			bdi += "-fuseblk"
		}
		_ = os.WriteFile(bdi+"/read_ahead_kb", []byte("8192"), 0)
	}
	return nil
}

// isOurs says whether a mount is of this file system.
func (k *keeper) isOurs(tree int) bool {
	device, err := fuse.DeviceOf(tree)
	all, _ := mounts.Read(mounts.Own)
	return err == nil && slices.ContainsFunc(all, func(m mounts.Mount) bool {
		return m.Device() == device && m.Source == clusterfs.DeviceDir+k.Volume
	})
}

func (k *keeper) openRoot() int {
	<-k.attached
	root, err := unix.Openat(k.tree, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		k.Log.Error("the mount can't be opened; sizes that other nodes change may show late", "error", err)
	}
	return root
}

// abort fails all requests of the mount, now and later.
func (k *keeper) abort() {
	select {
	case <-k.attached:
		if device, err := fuse.DeviceOf(k.tree); err == nil {
			_ = fuse.Abort(device) // else the end of the daemons does it
		}
	default:
	}
}

// awaitExpulsion returns why the session has to end.
func (k *keeper) awaitExpulsion(ctx context.Context) error {
	why := "the cluster has ended this node's session"
	k.await(ctx, func(r *v1.WatchMountedFSResponse) bool {
		s := state.SessionByID(r.GetMounted(), k.order.Session)
		why = cmp.Or(s.GetEnding(), why)
		return s == nil || s.GetEnding() != ""
	})
	return errors.New(why)
}

// supervise keeps a daemon running.
func (k *keeper) supervise(name string) *supervise.Supervisor {
	self, _ := os.Executable() // else the supervisor reports that it can't start
	s := supervise.New(supervise.Daemon{
		Name: name, Argv: []string{self, name, "--state-dir", k.StateDir, "--run-dir", k.RunDir, k.Volume},
		Lock: k.dir.Lock(name), Eager: true, Renew: true, EndSignal: unix.SIGINT, Log: k.Log,
	})
	s.Start()
	return s
}

// serveClient exchanges the files with a client, and then does its errands.
func (k *keeper) serveClient(conn *net.UnixConn) {
	defer conn.Close()
	theirs, err := receiveFiles(conn)
	if err != nil {
		return
	}
	if theirs != (files{}) {
		k.take(theirs)
	}
	<-k.has
	if sendFiles(conn, k.files) != nil {
		return
	}
	for {
		e, err := receiveErrand(conn)
		if err != nil {
			return
		}
		go func() {
			k.do(e)
			_ = sendErrand(conn, e) // a new client asks again
		}()
	}
}

func (k *keeper) do(e errand) {
	switch e.Kind {
	case dropPages:
		fusefs.DropPages(k.files.device, e.File)
	case renew:
		fusefs.Renew(k.root(), e.File, e.Wanted)
	case cacheName:
		fusefs.CacheName(k.root(), e.File, e.name)
	case dropNames:
		fusefs.DropNames(k.root(), k.files.device, e.File, e.dir)
	case writeBack:
		fusefs.WriteBack(k.root())
	case pauseWrites:
		fusefs.PauseWrites(k.root(), e.File)
	case mark:
		fusefs.Mark(k.root())
	case ready:
		select {
		case k.ready <- struct{}{}:
		default:
		}
	}
}
