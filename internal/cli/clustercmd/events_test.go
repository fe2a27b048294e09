package clustercmd

import (
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
)

// The time of an event can be given back to --since, and so can what people type.
func TestTimesOfEventsAreTaken(t *testing.T) {
	now := time.UnixMilli(1798018226480)
	for _, text := range []string{now.Format(groupcmd.EventTime), now.UTC().Format(groupcmd.EventTime),
		now.Format("2006-01-02 15:04:05.000"), now.Format(time.RFC3339Nano)} {
		if ms, number, err := pointInLog("--since", text, now); err != nil || ms != now.UnixMilli() || number != 0 {
			t.Errorf("%s: %d, %d, %v", text, ms, number, err)
		}
	}
	if ms, _, err := pointInLog("--since", "2026-12-23", now); err != nil ||
		ms != time.Date(2026, 12, 23, 0, 0, 0, 0, time.Local).UnixMilli() {
		t.Errorf("a day: %d, %v", ms, err)
	}
}
