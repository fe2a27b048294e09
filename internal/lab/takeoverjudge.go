package lab

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// The bench of takeovers asks the kernel, and not the clusters, which sites run the database.

func (b *takeoverBench) watchServers(ctx context.Context, fail context.CancelCauseFunc) {
	for retry.Sleep(ctx, 100*time.Millisecond) == nil {
		if b.asleep.Load() {
			continue
		}
		if servers := b.servers(); len(servers) > 1 {
			fail(fmt.Errorf("UNSAFE: both sites run the database: %v", servers))
		}
	}
}

// servers names one process of the database for each site that has any.
func (b *takeoverBench) servers() map[string]string {
	found := map[string]string{}
	for site, cgroups := range b.cgroups {
		for _, c := range cgroups {
			for _, pid := range c.processes() {
				if found[site] == "" && isServer(pid) {
					command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // it may have ended
					found[site] = fmt.Sprintf("process %d %q", pid, command)
				}
			}
		}
	}
	return found
}

func isServer(pid int) bool {
	dir, _ := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid)) // it may have ended
	return strings.HasPrefix(dir, databaseMount) && !isKilled(pid)
}

// isKilled says whether a process has been sent SIGKILL. It may still wait in the kernel, but runs no more of its code.
func isKilled(pid int) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // if it has ended, the next read fails too
	for _, line := range []string{"SigPnd:", "ShdPnd:"} {
		_, pending, _ := strings.Cut(string(status), line)
		var signals uint64
		_, _ = fmt.Sscanf(pending, "%x", &signals) // without the line, none is pending
		if signals&(1<<(unix.SIGKILL-1)) != 0 {
			return true
		}
	}
	// The signal of cgroup.kill is no longer pending while the process frees its memory. It is then its exit code,
	// which is the last field.
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err != nil || strings.HasSuffix(string(stat), fmt.Sprintf(" %d\n", unix.SIGKILL))
}
