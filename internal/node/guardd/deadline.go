//go:build linux

package guardd

import (
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
)

// stopGroups stops the groups whose tickets have expired. One that does not end holds up no other.
func (l *loop) stopGroups(s *guard.Stop) {
	go func() {
		var wait sync.WaitGroup
		var mu sync.Mutex
		var left []string
		for _, p := range s.Protected {
			wait.Go(func() {
				_, err := l.stopper.stop(&guard.Stop{Protected: []*guardpb.Protect{p}, Within: s.Within})
				if err != nil {
					mu.Lock()
					defer mu.Unlock()
					left = append(left, p.GetGroup())
				}
			})
		}
		wait.Wait()
		l.post(func(now time.Duration) { l.core.GroupsStopped(now, left) })
	}()
}

// logStops goes by the table and not by the attempts, of which there are ten a second while a process does not end.
func (l *loop) logStops(table *guardpb.Deadlines) {
	for _, d := range table.GetDeadlines() {
		if d.GetStopping() {
			l.log.Warn("stopping a group, because its ticket has expired", "group", d.GetGroup())
		}
	}
}
