//go:build linux

package guardd

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/node/guardclient"
)

func TestDeadlinePages(t *testing.T) {
	reader := guardclient.Deadlines{RunDir: t.TempDir()}
	until := func(d time.Duration) []*guardpb.Deadline {
		return []*guardpb.Deadline{{Group: "db", Until: durationpb.New(d)}, {Group: "web"}}
	}
	for _, step := range []struct {
		what    string
		table   []*guardpb.Deadline
		expired bool
	}{
		{"no ticket", nil, false},
		{"never renewed", until(0), false},
		{"passed", until(now()), true},
		{"renewed", until(now() + time.Hour), false},
		{"passed again", until(now()), true},
		{"pinned", []*guardpb.Deadline{{Group: "db"}}, false},
		{"passed after the pin", until(now()), true},
		{"forgotten", nil, false},
	} {
		// Each step is that of a new guard, which has ended when the reader asks.
		pages := newDeadlinePages(reader.RunDir)
		err := pages.publish(step.table)
		pages.close()
		if err != nil || reader.Expired("db") != step.expired || reader.Expired("web") {
			t.Fatalf("%s: db %v, web %v, %v", step.what, reader.Expired("db"), reader.Expired("web"), err)
		}
	}
}

// BenchmarkDeadline is one look of iod at a deadline.
func BenchmarkDeadline(b *testing.B) {
	reader := guardclient.Deadlines{RunDir: b.TempDir()}
	pages := newDeadlinePages(reader.RunDir)
	defer pages.close()
	if err := pages.set("db", now()+time.Hour); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		reader.Expired("db")
	}
}
