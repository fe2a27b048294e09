//go:build linux

package vold

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

const (
	mib = int64(1) << 20
	tib = int64(1) << 40

	// Limits of each step with a volume of 16 TiB. One region of its change map has more than that traffic.
	largeDeadline = 2 * time.Minute
	largeMemory   = 256 * mib
	largeTraffic  = 64 * mib // read, and written
)

// largeHost has a group g of sparse files in memory, each with room for a volume of 16 TiB.
type largeHost struct{ snapshotHost }

func newLargeHost(t *testing.T, disks ...string) largeHost {
	dir := thinStore(t, 2<<30)
	h := newHost(t)
	q := &v1.CreateDiskGroupRequest{Name: "g"}
	for _, name := range disks {
		path := filepath.Join(dir, name)
		do(h, h.disks.Init, &v1.InitDiskRequest{Paths: []string{path}, CreateSize: 18 * tib})
		q.Disks = append(q.Disks, name+"="+path)
	}
	do(h, h.groups.Create, q)
	return largeHost{withSnapshots(h)}
}

// traffic is the bytes that iod has read and written on all disks.
func (l largeHost) traffic() (read, written int64) {
	state, err := dialIod(nil, filepath.Join(l.dir, "run", iodSocket)).state(l.t.Context())
	if err != nil {
		l.t.Fatal(err)
	}
	for _, d := range state.Disks {
		read, written = read+d.Counters.GetReadBytes(), written+d.Counters.GetWriteBytes()
	}
	return read, written
}

// peakMemory of iod, in bytes.
func (l largeHost) peakMemory() (n int64) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", l.iod.Process.Pid))
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	if _, bad := fmt.Sscan(peak, &n); err != nil || bad != nil {
		l.t.Fatal(err, bad)
	}
	return n << 10
}

// shadowFactor is by how much the race detector multiplies a process's memory: it keeps a shadow of each page.
func shadowFactor() int64 {
	build, _ := debug.ReadBuildInfo()
	if slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		return 3
	}
	return 1
}

// step does something within the limits.
func (l largeHost) step(name string, work func()) {
	l.t.Helper()
	began := time.Now()
	readBefore, writtenBefore := l.traffic()
	work()
	read, written := l.traffic()
	if read >= readBefore && written >= writtenBefore { // else the disks were opened anew, and count from 0
		read, written = read-readBefore, written-writtenBefore
	}
	took, memory := time.Since(began).Round(time.Millisecond), l.peakMemory()
	report := l.t.Logf
	if max(read, written) > largeTraffic || took > largeDeadline || memory > largeMemory*shadowFactor() {
		report = l.t.Errorf
	}
	report("%s: %v, %d MiB read, %d MiB written, %d MiB of memory", name, took, read/mib, written/mib, memory/mib)
}

// scattered are commands of qemu-io for four blocks that lie far apart.
func scattered(verb string, pattern int) (commands []string) {
	for _, at := range []int64{0, 3*tib + 4096, 9 * tib, 15*tib - 4096} {
		commands = append(commands, fmt.Sprintf("%s -P %d %d 4k", verb, pattern, at))
	}
	return commands
}

const scatteredBytes = 4 * 4096

func (l largeHost) put(volume string, pattern int) {
	l.t.Helper()
	l.expect(volume, append(scattered("write", pattern), "flush")...)
}

func (l largeHost) has(volume string, pattern int) {
	l.t.Helper()
	l.expect(volume, append(scattered("read", pattern), "read -P 0 5T 4k")...)
}

func (l largeHost) healthy(volume string) {
	l.t.Helper()
	l.until("no task is left", func() bool { return len(do(l.host, l.tasks.List, &v1.ListTasksRequest{}).Tasks) == 0 })
	l.becomes(volume, v1.VolumeState_VOLUME_STATE_HEALTHY)
}

func (l largeHost) movesTo(disks ...string) {
	l.t.Helper()
	l.until("v has moved", func() bool {
		plexes := l.volume("v").Plexes
		return len(plexes) == 1 && slices.Equal(plexes[0].Disks, disks)
	})
	l.healthy("v")
}

func (l largeHost) create() {
	rules := &v1.VolumeRules{Mirrors: 2, Disks: []string{"a", "b"}}
	do(l.host, l.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 16 * tib, Rules: rules})
	l.healthy("v")
	l.put("v", 1)
}

func (l largeHost) take(kind, name string) {
	q := snapshotOf(kind, "", "v")
	q.Names, q.Force = map[string]string{"v": name}, true
	if kind == "full" {
		q.Rules = &v1.VolumeRules{Mirrors: 1}
	}
	do(l.host, l.Create, q)
	l.reaches(name, "ready")
}

func (l largeHost) refresh(name string) {
	do(l.host, l.Refresh, &v1.RefreshSnapshotsRequest{Group: "g", Snapshots: []string{name}})
	l.reaches(name, "ready")
}

// TestLargeVolume takes one volume of 16 TiB through its commands.
func TestLargeVolume(t *testing.T) {
	l := newLargeHost(t, "a", "b", "c")
	l.step("create", l.create)
	l.snapshotCommands()
	l.volumeCommands()
	l.copyCommands()
	l.step("delete", func() { do(l.host, l.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "v", Purge: true}) })
}

func (l largeHost) volumeCommands() {
	h := l.host
	l.step("largest, list and set", func() {
		do(h, h.volumes.Largest, &v1.LargestVolumeRequest{Group: "g"})
		do(h, h.volumes.List, &v1.ListVolumesRequest{})
		do(h, h.volumes.Set, &v1.SetVolumeRequest{Volume: "v", Comment: new("large")})
	})
	l.step("grow and shrink", func() {
		do(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "v", Size: 17 * tib})
		l.healthy("v")
		do(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "v", Size: 16 * tib, Force: true})
	})
	l.step("stop and start", func() {
		do(h, h.volumes.Stop, &v1.StopVolumeRequest{Volume: "v"})
		do(h, h.volumes.Start, &v1.StartVolumeRequest{Volume: "v"})
		l.healthy("v")
	})
	l.step("plex detach and attach", func() {
		do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Plex: 1})
		l.put("v", 2)
		do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Plex: 1, Online: true})
		l.healthy("v")
	})
	l.step("crash", func() {
		l.put("v", 3)
		l.crash()
		l.healthy("v")
	})
	l.step("deport and import", func() {
		do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "g"})
		do(h, h.groups.Import, &v1.ImportDiskGroupRequest{Group: "g"})
		l.healthy("v")
	})
}

// copyCommands would go through all of the volume, if they did not pass over its holes.
func (l largeHost) copyCommands() {
	h := l.host
	l.step("scrub", func() {
		do(h, h.volumes.Scrub, &v1.ScrubVolumeRequest{Volume: "v"})
		l.healthy("v")
	})
	l.step("plex remove and add", func() {
		do(h, h.volumes.RemoveMirror, &v1.RemoveMirrorRequest{Volume: "v", Plex: 1})
		do(h, h.volumes.AddMirror, &v1.AddMirrorRequest{Volume: "v", Disks: []string{"b"}})
		l.healthy("v")
		do(h, h.volumes.RemoveMirror, &v1.RemoveMirrorRequest{Volume: "v", Plex: h.plexOn("v", "a")})
		l.has("v", 3)
	})
	l.step("move", func() {
		do(h, h.moves.Evacuate, &v1.EvacuateRequest{Group: "g", From: []string{"b"}, To: []string{"c"}})
		l.movesTo("c")
		l.has("v", 3)
	})
	l.step("relayout", func() {
		rules := &v1.VolumeRules{Mirrors: 1, Columns: 2, Disks: []string{"a", "b"}}
		do(h, h.moves.Relayout, &v1.RelayoutRequest{Volume: "v", Rules: rules})
		l.movesTo("a", "b")
		l.has("v", 3)
	})
}

func (l largeHost) snapshotCommands() {
	h, t := l.host, l.t
	l.step("snapshot", func() {
		l.take("", "monday")
		l.put("v", 2)
		l.take("", "tuesday")
	})
	l.step("diff", func() {
		total := int64(0)
		m := do(h, l.Diff, &v1.DiffSnapshotsRequest{Group: "g", From: "monday", To: "tuesday"})
		for _, r := range m.Ranges {
			total += r.Length
		}
		if total != scatteredBytes || m.Next != 0 {
			t.Errorf("the diff is %v", m)
		}
	})
	l.step("bitmap", func() {
		uri := "nbd+unix:///?socket=" + h.socket("g/tuesday")
		totals := h.tool("nbdinfo", "--totals", "--map=qemu:dirty-bitmap:monday", uri)
		totals = strings.Join(strings.Fields(totals), " ")
		if !strings.Contains(totals, fmt.Sprintf(" %d 0.0%% 1 dirty", scatteredBytes)) {
			t.Errorf("nbdinfo finds %s", totals)
		}
		l.unused("tuesday")
	})
	l.step("restore", func() {
		if m := do(h, l.Restore, restoration("monday")); m.Bytes != scatteredBytes {
			t.Errorf("the restore announces %d bytes", m.Bytes)
		}
		l.reaches("monday", "ready")
		l.healthy("v")
		l.has("v", 1)
		l.has("tuesday", 2)
	})
	l.step("refresh", func() {
		l.refresh("tuesday")
		l.has("tuesday", 1)
	})
	l.step("break off and reattach", func() {
		l.take("mirror", "half")
		l.put("v", 3)
		l.has("half", 1)
		do(h, l.Reattach, &v1.ReattachSnapshotsRequest{Group: "g", Snapshots: []string{"half"}})
		h.until("the mirror is back", func() bool { return h.volume("v").Plexes[1].State == "active" })
		l.healthy("v")
	})
	l.step("full-sized snapshot and its refresh", func() {
		l.take("full", "copy")
		l.has("copy", 3)
		l.put("v", 4)
		l.refresh("copy")
		l.has("copy", 4)
	})
	l.step("snapshot delete", func() {
		for _, s := range l.all().Snapshots {
			do(h, l.Delete, deletion(s.Name))
		}
		l.leaves(1)
		l.has("v", 4)
	})
}
