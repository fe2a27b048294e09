//go:build linux

package fsd

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/linux/proc"
)

// exportPatience is longer than a failover leaves an export without a node.
const exportPatience = 10 * time.Second

// stepExport passes a step on to the server. The agent has changed its note before.
func (c *clientDaemon) stepExport(q *fspb.Request) *fspb.Reply {
	c.exports = c.dir.Noted(mountdir.Exports) != ""
	return c.core.AskNew(q)
}

// isNFSServer looks each time, since threads come and go. A node in a container sees the kernel's threads as 0.
func (c *clientDaemon) isNFSServer(thread uint32) bool {
	if !c.exports {
		return false
	}
	if thread == 0 {
		return true
	}
	if name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", thread)); string(name) != "nfsd\n" {
		return false
	}
	const kernelThread = 0x200000 // any program can take the name, but not this flag
	stat, err := proc.ReadStat(int(thread))
	return err == nil && stat.Flags&kernelThread != 0
}

// tellReservations has the agent warn while files stay reserved for an export that no node runs.
func (s *serverDaemon) tellReservations(ctx context.Context) {
	for fine, ok := time.Now(), true; ok; ok = pause(ctx, probeEvery) {
		var export *fspb.ExportState
		s.rt.Do(func() { export = s.core.ExportState() })
		text := ""
		if export.GetReserved() == 0 || export.GetSession() != 0 {
			fine = time.Now()
		} else if time.Since(fine) >= exportPatience {
			text = fmt.Sprintf("files stay locked for the NFS clients of %s, which no node runs: start it, or run "+
				"holdfast fs forget-clients %s", export.GetName(), s.Volume)
		}
		if text != s.dir.Noted(mountdir.Reserved) {
			_ = s.dir.Note(mountdir.Reserved, text) // the next round tries again
		}
	}
}
