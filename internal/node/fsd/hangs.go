//go:build linux

package fsd

import (
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

const (
	// beatEvery is how often a daemon shows the others that it runs.
	beatEvery = time.Second
	// hangAfter so many missed beats, a daemon is killed. That is well before the server would expel its node.
	hangAfter = 5
)

func (d *daemon) beat() {
	for range time.Tick(beatEvery) {
		now := time.Now()
		_ = os.Chtimes(d.lock.Name(), now, now) // else it is killed, and starts again
	}
}

// killWhenHung watches another daemon of the mount until ctx ends.
func (d *daemon) killWhenHung(ctx context.Context, name string) {
	var last time.Time
	for missed := 0; pause(ctx, beatEvery); missed++ {
		if info, err := os.Stat(d.dir.Lock(name)); err != nil || !info.ModTime().Equal(last) {
			missed = 0
			if err == nil {
				last = info.ModTime()
			}
		}
		if missed < hangAfter {
			continue
		}
		if pidfd, _ := supervise.Running(d.dir.Lock(name)); pidfd >= 0 {
			d.Log.Error(name + " hangs, and is killed")
			_ = unix.PidfdSendSignal(pidfd, unix.SIGKILL, nil, 0)
			unix.Close(pidfd)
		}
	}
}
