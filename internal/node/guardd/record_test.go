//go:build linux

package guardd

import (
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard"
)

// The record of a false eviction may come while the one before it is being written.
func TestNewestRecordIsSaved(t *testing.T) {
	l := &loop{o: Options{StateDir: t.TempDir()}, log: slog.Default()}
	synctest.Test(t, func(*testing.T) { // returns when the writer has ended
		for held := range uint32(100) {
			l.record(&guard.Record{Held: held})
		}
	})
	if got := loadRecord(l.o.StateDir, l.log).GetHeld(); got != 99 {
		t.Errorf("record %d was saved last", got)
	}
}
