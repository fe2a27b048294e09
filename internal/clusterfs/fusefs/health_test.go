//go:build linux

package fusefs

import (
	"strings"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
)

// wantVerdict lets time pass, and wants these words all the while; empty: no complaint.
func wantVerdict(t *testing.T, s *Session, during time.Duration, words string) {
	t.Helper()
	for range during / JudgeEvery {
		if got := s.Judge(); !strings.Contains(got, words) || words == "" && got != "" {
			t.Fatalf("the verdict is %q, not %q", got, words)
		}
	}
}

func TestOnlyLocksMayWaitLong(t *testing.T) {
	s := &Session{running: map[uint64]*request{}}
	s.noteRunning(&request{InHeader: fuse.InHeader{Unique: 2, Opcode: opSetLockWait}})
	s.noteRunning(&request{InHeader: fuse.InHeader{Unique: 4, Opcode: opFsync}})
	wantVerdict(t, s, patience, "")
	wantVerdict(t, s, time.Minute, "programs wait")
	delete(s.running, 4)
	wantVerdict(t, s, time.Minute, "")
}

func TestFaultsCountForAWhile(t *testing.T) {
	s := &Session{}
	s.noteAnswer(fs.ENOENT)
	wantVerdict(t, s, time.Minute, "")
	s.noteAnswer(fs.EIO)
	s.noteAnswer(fs.OK)
	wantVerdict(t, s, faultMemory, "input/output error")
	wantVerdict(t, s, time.Minute, "")
}
