//go:build linux

package iod

import (
	"context"
	"errors"
	"net"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/peercred"
)

type askerKey struct{}

// withAsker notes which process is at the other end of a connection.
func withAsker(ctx context.Context, c net.Conn) context.Context {
	cred, err := peercred.Of(c)
	if err != nil {
		return ctx
	}
	return context.WithValue(ctx, askerKey{}, int(cred.Pid))
}

// outlives has what a process was to decide about end with it. It is called within the loop.
func (s *shard) outlives(asker int) {
	if asker == 0 || s.askers[asker] {
		return
	}
	ended := func() {
		delete(s.askers, asker)
		if names := s.Died(asker); len(names) > 0 {
			s.daemon.log.Info("volumes keep their old tables: the process that prepared new ones has ended",
				"volumes", names)
		}
	}
	pidfd, err := unix.PidfdOpen(asker, 0)
	if errors.Is(err, unix.ESRCH) {
		ended()
	}
	if err != nil {
		return // there is the limit
	}
	s.askers[asker] = true
	s.loop.Watch(pidfd, func() bool {
		_ = unix.Close(pidfd)
		ended()
		return false
	})
}
