package guardd

import (
	"fmt"
	"net"
	"os"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard"
)

const (
	// shutdownLimit is how long an orderly end may take before guard gives up on it.
	shutdownLimit = guard.TakeDownLimit + 5*time.Second
	// longestLeave ends a leave whatever its progress. systemd resets a machine whose shutdown takes 30 minutes.
	longestLeave = 25 * time.Minute
)

// endInOrder ends a guard that was told to: the node leaves the cluster, and if that takes too long, everything stops.
func (l *loop) endInOrder(manager serviceManager, ended <-chan struct{}) {
	if l.o.LeaveTime > 0 && l.leave(manager, ended) {
		return
	}
	l.post(func(now time.Duration) { l.core.Shutdown(now, "guard is told to end") })
	select {
	case <-ended:
	case <-time.After(shutdownLimit):
		l.post(func(time.Duration) {
			l.fatal = fmt.Errorf("guardd: not everything has stopped within %v; ending without a goodbye",
				shutdownLimit)
		})
	}
}

// leave has the engine leave the cluster, and says whether guard has ended by that in time.
func (l *loop) leave(manager serviceManager, ended <-chan struct{}) bool {
	asked := make(chan bool, 1)
	l.post(func(now time.Duration) { asked <- l.core.Leave(now) })
	select {
	case <-ended:
		return true
	case yes := <-asked:
		if !yes {
			return false
		}
	}
	limit := l.o.LeaveTime
	l.log.Info("guard is told to end: this node leaves the cluster first", "limit", limit)
	manager.extend(limit, "leaving the cluster")
	begun, told := time.Now(), ""
	timeout := time.NewTimer(limit)
	defer timeout.Stop()
	for {
		select {
		case <-ended:
			return true
		case <-timeout.C:
			l.log.Warn("this node has not left the cluster in time; what runs here is stopped", "limit", limit)
			return false
		case work := <-l.leaveProgress:
			if work != told {
				l.log.Info("this node is leaving the cluster", "work", work)
				told = work
			}
			// A manager that does not wait would kill guard, and leave the services running.
			mayGoOn := l.o.LeaveWhileProgress && time.Since(begun)+limit < longestLeave
			if mayGoOn && manager.extend(limit, "leaving the cluster: "+work) {
				timeout.Reset(limit)
			}
		}
	}
}

// serviceManager is the address of systemd's socket for notifications (sd_notify); empty: there is none.
type serviceManager string

// takeServiceManager hides the socket from all that guard starts. Servers and container runtimes would use it too.
func takeServiceManager() serviceManager {
	address := os.Getenv("NOTIFY_SOCKET")
	_ = os.Unsetenv("NOTIFY_SOCKET")
	return serviceManager(address)
}

// extend asks for time to leave, and then to stop what is left. It says whether the request went out.
func (m serviceManager) extend(leave time.Duration, status string) bool {
	if m == "" {
		return false
	}
	conn, err := net.Dial("unixgram", string(m))
	if err != nil {
		return false
	}
	defer conn.Close()
	_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
	_, err = fmt.Fprintf(conn, "EXTEND_TIMEOUT_USEC=%d\nSTATUS=%s", (leave + 2*shutdownLimit).Microseconds(), status)
	return err == nil
}
