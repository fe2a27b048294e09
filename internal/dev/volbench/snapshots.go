package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"text/tabwriter"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// Phases of a volume's life that are measured, in the order of the table.
const (
	beforeSnapshot = "no snapshot"
	firstWrites    = "first writes"
	firstUntilHome = "first writes, until the log is empty"
	laterWrites    = "later writes"
	afterSnapshot  = "snapshot deleted"
)

// snapshotJobs write the same blocks in each run, each block once. They end with a flush, so that no run leaves its
// work to the next one.
var snapshotJobs = []struct {
	name, arguments string
	// share of the volume that is written, as a divisor, in requests of so many KiB
	share, kib int
}{
	{"rw1", "--rw=randwrite --iodepth=1", 64, 4},
	{"rw32", "--rw=randwrite --iodepth=32", 6, 4},
	{"sw", "--rw=write --iodepth=4", 3, 1024},
}

// snapshots measures writes under a space-optimised snapshot, beside an internal snapshot of qcow2.
func snapshots(ctx context.Context, o options) error {
	own, err := newSnapshotted(ctx, o)
	if err != nil {
		return err
	}
	defer own.server.Close(ctx)
	image := filepath.Join(o.dir, "snapshots.qcow2")
	defer os.Remove(image)
	if err := qemuImg(ctx, "convert", "-U", "-t", "none", "-f", "raw", "-O", "qcow2", own.file, image); err != nil {
		return err
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(table, "snapshots\t\trequests/s\ttime × plain\tp99 µs\tqcow2 requests/s\tholdfast ×\t\n")
	for _, j := range snapshotJobs {
		if !o.jobs.MatchString(j.name) {
			continue
		}
		requests := o.used() << 10 / j.share / j.kib
		once := job{name: j.name, arguments: fmt.Sprintf(
			"%s --bs=%dk --number_ios=%d --time_based=0 --runtime=0 --norandommap=0 --randrepeat=1 --end_fsync=1",
			j.arguments, j.kib, requests)}
		ours, theirs := map[string][]result{}, map[string][]result{}
		for range o.repeats {
			if err := own.life(ctx, o, once, requests, ours); err != nil {
				return err
			}
			if err := qcow2Life(ctx, o, once, image, theirs); err != nil {
				return err
			}
		}
		theirs[firstUntilHome] = theirs[firstWrites]
		rate := func(all []result) float64 { return median(all, func(r result) float64 { return r.rate }) }
		for _, phase := range []string{beforeSnapshot, firstWrites, firstUntilHome, laterWrites, afterSnapshot} {
			a, b := rate(ours[phase]), rate(theirs[phase])
			fmt.Fprintf(table, "%s\t%s\t%.0f\t%.2f\t%.0f\t%.0f\t%.2f\t\n", j.name, phase, a,
				rate(ours[beforeSnapshot])/a, median(ours[phase], func(r result) float64 { return r.p99 }), b, a/b)
		}
	}
	return table.Flush()
}

func qemuImg(ctx context.Context, arguments ...string) error {
	if out, err := exec.CommandContext(ctx, "qemu-img", arguments...).CombinedOutput(); err != nil {
		return fmt.Errorf("qemu-img %v: %w: %s", arguments, err, out)
	}
	return nil
}

func qcow2Life(ctx context.Context, o options, j job, image string, results map[string][]result) error {
	socket := image + ".sock"
	command := []string{"qemu-nbd", "-f", "qcow2", "--cache=none", "--aio=native", "-t", "-k", socket, image}
	for _, phase := range []string{beforeSnapshot, firstWrites, laterWrites, afterSnapshot} {
		if verb := map[string]string{firstWrites: "-c", afterSnapshot: "-d"}[phase]; verb != "" {
			if err := qemuImg(ctx, "snapshot", verb, "bench", image); err != nil {
				return err
			}
		}
		cmd, err := start(ctx, command, socket)
		if err != nil {
			return err
		}
		r, err := measure(ctx, o, j, socket, cmd.Process.Pid)
		if halt(cmd); err != nil {
			return err
		}
		results[phase] = append(results[phase], r)
	}
	return nil
}

// snapshotted is a volume with its log in one file, and a cache in another.
type snapshotted struct {
	loop               *ring.Loop
	path               *datapath.Path
	server             *serve.Server
	file, socket       string
	volume, log, cache *tablepb.Table
}

func newSnapshotted(ctx context.Context, o options) (s *snapshotted, err error) {
	files := group{name: "snapshots"}
	s = &snapshotted{file: files.file(o, 0), socket: filepath.Join(o.dir, "snapshots.sock")}
	if s.loop, err = ring.Start(ring.Options{Spin: o.spin}); err != nil {
		return nil, err
	}
	s.path = datapath.New(datapath.Config{
		Loop: s.loop, Note: func(string, ...any) {},
		Target: func(target.ID) target.Config { return target.Config{Event: func(target.Event) {}} },
	})
	for i := range 2 {
		if err := fill(ctx, files.file(o, i), o.size>>i); err != nil {
			return nil, err
		}
		if s.path.Disks[target.ID{byte(i)}], err = s.loop.Open(ctx, files.file(o, i), ring.DiskOptions{}); err != nil {
			return nil, err
		}
	}
	// New identities, so that nothing counts that an earlier run has left.
	table := func(disk target.ID, from, to int) *tablepb.Table {
		extent := &tablepb.Target_Extent{Extent: &tablepb.Extent{Disk: disk[:], Offset: int64(from) << 20}}
		root := &tablepb.Target{Length: int64(to-from) << 20, Kind: extent}
		return &tablepb.Table{Volume: fmt.Appendf(nil, "%016x", rand.Uint64()), BlockSize: 4096, Root: root}
	}
	s.volume, s.log = table(target.ID{0}, 0, o.used()), table(target.ID{0}, o.used(), min(o.size, o.used()+64))
	s.cache = table(target.ID{1}, 0, o.size/2)
	if err := s.load(true); err != nil {
		return nil, err
	}
	_ = os.Remove(s.socket)
	s.server, err = serve.Unix(s.socket, serve.Config{Loop: s.loop, Exports: func() []*nbd.Export {
		v, _ := s.path.Find(s.volume.Volume)
		return []*nbd.Export{{Name: "volume", Device: v}}
	}})
	return s, err
}

// load tables with the layer or without, and take moments.
func (s *snapshotted) load(layer bool, moments ...uint64) error {
	if s.volume.Snapshots, s.cache.Cache = nil, new(tablepb.Cache); layer {
		s.volume.Snapshots = &tablepb.Snapshots{Log: s.log.Volume, Cache: s.cache.Volume}
	}
	for _, id := range moments {
		s.volume.Snapshots.Moments = append(s.volume.Snapshots.Moments, &tablepb.Moment{Id: id, Saved: true})
		s.cache.Cache.Kept = append(s.cache.Cache.Kept, &tablepb.Kept{Moment: id})
	}
	q := &iodpb.PrepareRequest{Tables: []*tablepb.Table{s.volume, s.log, s.cache}, Moments: moments, HoldLimit: 60000}
	loaded := make(chan error, 1)
	resume := func(err error) {
		if err == nil {
			all := [][]byte{s.volume.Volume, s.log.Volume, s.cache.Volume}
			_, err = s.path.Resume(&iodpb.ResumeRequest{Volumes: all})
		}
		loaded <- err
	}
	if err := s.loop.Do(func() {
		if err := s.path.Prepare(proto.CloneOf(q), 0, resume); err != nil {
			loaded <- err
		}
	}); err != nil {
		return err
	}
	if err := <-loaded; err != nil {
		return err
	}
	_, err := s.rest()
	return err
}

// rest waits until the log is empty, and returns how long that took.
func (s *snapshotted) rest() (time.Duration, error) {
	for begun := time.Now(); ; time.Sleep(time.Millisecond) {
		var state *iodpb.SnapshotsState
		err := s.loop.Call(func() {
			for _, v := range s.path.State(func(*datapath.Volume) []*iodpb.ExportState { return nil }).Volumes {
				if v.Snapshots != nil {
					state = v.Snapshots
				}
			}
		})
		switch snapshot := len(state.GetMoments()) > 0; {
		case state.GetError() != "" || snapshot && state.Moments[0].Broken != "":
			return 0, fmt.Errorf("the snapshot has failed: %v", state)
		case state == nil || state.Idle || snapshot && state.Logged == 0:
			return time.Since(begun), err
		}
	}
}

// life of one snapshot, with the job in each phase.
func (s *snapshotted) life(ctx context.Context, o options, j job, requests int, results map[string][]result) error {
	phase := func(name string) error {
		r, err := measure(ctx, o, j, s.socket, os.Getpid())
		if err != nil {
			return err
		}
		results[name] = append(results[name], r)
		took, err := s.rest()
		if name == firstWrites {
			r.rate = 1 / (1/r.rate + took.Seconds()/float64(requests))
			results[firstUntilHome] = append(results[firstUntilHome], r)
		}
		return err
	}
	for _, step := range []func() error{
		func() error { return s.load(false) },
		func() error { return phase(beforeSnapshot) },
		func() error { return s.load(true) },
		func() error { return s.load(true, rand.Uint64()|1) },
		func() error { return phase(firstWrites) },
		func() error { return phase(laterWrites) },
		func() error { return s.load(true) },
		func() error { return s.load(false) },
		func() error { return phase(afterSnapshot) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}
