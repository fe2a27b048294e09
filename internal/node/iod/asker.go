//go:build linux

package iod

import (
	"context"
	"errors"
	"net"

	"golang.org/x/sys/unix"
)

type askerKey struct{}

// withAsker notes which process is at the other end of a connection.
func withAsker(ctx context.Context, c net.Conn) context.Context {
	s, ok := c.(*net.UnixConn)
	if !ok {
		return ctx
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return ctx
	}
	_ = raw.Control(func(fd uintptr) {
		if cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			ctx = context.WithValue(ctx, askerKey{}, int(cred.Pid))
		}
	})
	return ctx
}

// outlives has what a process was to decide about end with it. It is called within the loop.
func (d *daemon) outlives(asker int) {
	if asker == 0 || d.askers[asker] {
		return
	}
	ended := func() {
		delete(d.askers, asker)
		if names := d.Died(asker); len(names) > 0 {
			d.log.Info("volumes go on with their old tables: who was to decide about new ones has ended", "volumes",
				names)
		}
	}
	pidfd, err := unix.PidfdOpen(asker, 0)
	if errors.Is(err, unix.ESRCH) {
		ended()
	}
	if err != nil {
		return // there is the limit
	}
	d.askers[asker] = true
	d.loop.Watch(pidfd, func() bool {
		_ = unix.Close(pidfd)
		ended()
		return false
	})
}
