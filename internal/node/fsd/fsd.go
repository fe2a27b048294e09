//go:build linux

// Package fsd has the three daemons of one mount of a cluster file system (docs/design/cluster-fs.md). A CFSMount
// resource starts the keeper, and the keeper the other two.
//
//	fs-keeper  holds the kernel's side of the mount, restarts the others, and ends the mount with its session
//	fs-client  answers the kernel
//	fs-server  waits until the cluster names its node, and then serves XFS to all clients
//
// Any of them may be killed while programs use the mount. Only the death of keeper and client at once ends it.
package fsd

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/live"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/node/guardclient"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

// Options of each daemon.
type Options struct {
	StateDir, RunDir string
	// Volume is GROUP/VOLUME.
	Volume string
	Log    *slog.Logger
}

// daemon is what the three have in common.
type daemon struct {
	Options
	dir   mountdir.Dir
	order mountdir.Order
	lock  *os.File
	*record
}

func begin(ctx context.Context, name string, o Options) (d *daemon, err error) {
	o.Log = cmp.Or(o.Log, slog.Default()).With("volume", o.Volume)
	d = &daemon{Options: o, dir: mountdir.Of(o.RunDir, o.Volume)}
	if d.order, err = d.dir.Order(); err != nil {
		return nil, err
	}
	if d.lock, err = supervise.Lock(d.dir.Lock(name)); err != nil {
		return nil, err
	}
	d.record = watchRecord(ctx, d.local("api.sock"), d.order)
	go d.beat()
	// Each watches both others: a new keeper can't begin while the client hangs.
	for _, other := range []string{mountdir.Keeper, mountdir.Client, mountdir.Server} {
		if other != name {
			go d.killWhenHung(ctx, other)
		}
	}
	return d, nil
}

// local returns a client for another daemon of this node.
func (d *daemon) local(socket string) *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(d.RunDir, socket))
	}
	return &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}

func (d *daemon) newRuntime() *live.Runtime {
	lease := &guardclient.Lease{RunDir: d.RunDir}
	return &live.Runtime{Clock: guardclient.Boottime, LeaseEnd: func() time.Duration {
		until, _ := lease.Until() // 0 is no lease
		return until
	}}
}

// listen on a socket of the mount's directory, which only root can enter.
func listen(network, path string) (*net.UnixListener, error) {
	if err := os.RemoveAll(path); err != nil {
		return nil, err
	}
	return net.ListenUnix(network, &net.UnixAddr{Name: path, Net: network})
}

// accept calls serve for each connection, until the listener is closed.
func accept(l *net.UnixListener, serve func(*net.UnixConn)) {
	for {
		conn, err := l.AcceptUnix()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil {
			go serve(conn)
		} else {
			time.Sleep(10 * time.Millisecond) // descriptors may be short
		}
	}
}

// pause reports false if ctx has ended first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
