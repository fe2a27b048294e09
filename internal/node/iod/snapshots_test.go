//go:build linux

package iod

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// TestSnapshotSurvivesKills while its source is written, and while that is restored.
func TestSnapshotSurvivesKills(t *testing.T) {
	b := newBench(t, 3)
	source, log := b.table(1, 0, 16<<20), b.table(1, 1, 4<<20)
	cache, view := b.table(1, 2, 24<<20), b.table(1, 0, 16<<20)
	id := func(name string) []byte { return fmt.Appendf(nil, "%-16s", name) }
	log.Volume, cache.Volume, view.Volume = id("log"), id("cache"), id("view")
	source.Snapshots, cache.Cache = &tablepb.Snapshots{Log: log.Volume, Cache: cache.Volume}, &tablepb.Cache{}
	moment := &tablepb.Point{Volume: volumeID, Moment: 7}
	view.Root.Kind = &tablepb.Target_View{View: moment}

	var iod *exec.Cmd
	kill := func() { _ = iod.Process.Kill(); _ = iod.Wait() }
	start := func() (uri string) {
		iod = exec.Command(os.Args[0])
		iod.Env = append(os.Environ(), "HOLDFAST_TEST_IOD="+b.dir)
		iod.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGKILL}
		if err := iod.Start(); err != nil {
			t.Fatal(err)
		}
		b.wait()
		b.open()
		for _, table := range []*tablepb.Table{view, source, log, cache} {
			b.load(table)
		}
		return b.export()
	}
	decide := func(moments ...uint64) {
		tables := []*tablepb.Table{source, cache}
		do(b, b.Prepare, &iodpb.PrepareRequest{Tables: tables, Moments: moments, HoldLimit: 50000})
		do(b, b.Resume, &iodpb.ResumeRequest{Volumes: [][]byte{source.Volume, cache.Volume}})
	}
	state := func() *iodpb.VolumeState { return do(b, b.State, &iodpb.StateRequest{}).Volumes[3] }

	uri := start()
	defer kill()
	b.io(uri, "write -P 1 0 16M")
	source.Snapshots.Moments = []*tablepb.Moment{{Id: moment.Moment, Saved: true}}
	cache.Cache.Kept = []*tablepb.Kept{{Moment: moment.Moment, Pinned: true}}
	decide(moment.Moment)
	for round := range 3 {
		span := fmt.Sprintf("-P 2 %d 3M", round*3<<20+512)
		b.io(uri, "write "+span)
		kill()
		b.io(start(), "read "+span)
	}
	socket := &iodpb.NBDSocket{Path: filepath.Join(b.dir, "view")}
	do(b, b.Export, &iodpb.ExportRequest{Volume: view.Volume, How: &iodpb.ExportRequest_NbdSocket{NbdSocket: socket}})
	b.io("nbd+unix:///?socket="+socket.Path, "read -P 1 0 16M", "write -P 3 15M 1M")
	changes := do(b, b.Changes, &iodpb.ChangesRequest{Volume: volumeID, Since: moment.Moment})
	if len(changes.Ranges) != 1 || changes.Ranges[0].Length != 9<<20+4<<10 {
		t.Errorf("changes: %v", changes)
	}

	from := &tablepb.Point{Volume: view.Volume}
	source.Snapshots.Fill = &tablepb.Fill{Id: 8, From: from, Since: []*tablepb.Point{moment, from}, Rate: 1 << 20}
	decide()
	b.io(uri, "write -P 4 8M 1M")
	kill()
	source.Snapshots.Fill.Rate = 0
	restored := []string{"read -P 1 0 8M", "read -P 4 8M 1M", "read -P 1 9M 6M", "read -P 3 15M 1M"}
	b.io(start(), restored...)
	b.until(func() bool { return state().Snapshots.Fill.GetDone() })
	source.Snapshots.Fill, source.Snapshots.Moments, cache.Cache.Kept = nil, nil, nil
	decide()
	b.until(func() bool { return state().Snapshots.Idle })
	source.Snapshots = nil
	decide()
	b.io(uri, restored...)
}
