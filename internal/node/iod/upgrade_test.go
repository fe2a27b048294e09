//go:build linux

package iod

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// keep starts a keeper with iod and a vold that the test plays. End ends it for the given cause.
func (b *bench) keep() (end func(cause error)) {
	b.t.Setenv("HOLDFAST_TEST_IOD", b.dir)
	b.t.Setenv("GORACE", "atexit_sleep_ms=0") // the race detector's processes rest for a second before they end
	ctx, stop := context.WithCancelCause(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- keeper.Run(ctx, keeper.Options{RunDir: b.dir, Iod: []string{os.Args[0], "iod"}, Vold: []string{os.Args[0], "vold"}, Log: slog.New(slog.NewTextHandler(io.Discard, nil))})
	}()
	return func(cause error) {
		stop(cause)
		if err := <-ended; err != nil {
			b.t.Error(err)
		}
	}
}

// serve what is decided, as vold does when iod is there anew.
func (b *bench) serve(generation uint64) {
	b.t.Helper()
	b.until(func() bool {
		r, err := b.OpenDisks(b.ctx, connect.NewRequest(&iodpb.OpenDisksRequest{Disks: b.disks}))
		return err == nil && r.Msg.Disks[0].Error == ""
	})
	b.load(b.table(generation, 0, 32<<20))
}

// replace iod: SIGTERM is an upgrade, SIGKILL an accident.
func (b *bench) replace(how unix.Signal) {
	b.t.Helper()
	b.signal(how)
	b.serve(1)
	b.export()
}

// signal iod, and wait for the next one.
func (b *bench) signal(how unix.Signal) {
	b.t.Helper()
	holder := func() int { return supervise.Holder(filepath.Join(b.dir, keeper.IodLockName)) }
	iod := holder()
	if err := unix.Kill(iod, how); err != nil {
		b.t.Fatal(err)
	}
	b.until(func() bool { now := holder(); return now != 0 && now != iod })
	b.wait()
}

// writer writes blocks all the time, one after the other.
type writer struct {
	b             *bench
	name          string
	write         func(offset int64) error
	worst, writes atomic.Int64
	enough        atomic.Bool
	ended         chan error
}

func (w *writer) run() {
	for i := int64(0); !w.enough.Load(); i++ {
		begun := time.Now()
		if err := w.write(i % 4096 * 4096); err != nil {
			w.ended <- err
			return
		}
		w.worst.Store(max(w.worst.Load(), int64(time.Since(begun))))
		w.writes.Add(1)
	}
	w.ended <- nil
}

// works: it goes on, without an error.
func (w *writer) works() {
	w.b.t.Helper()
	for before := w.writes.Load(); w.writes.Load() < before+100; time.Sleep(time.Millisecond) {
		select {
		case err := <-w.ended:
			w.b.t.Fatalf("%s: a write failed: %v", w.name, err)
		case <-w.b.ctx.Done():
			w.b.t.Fatalf("%s: writes hang", w.name)
		default:
		}
	}
}

// end it, before what it writes to ends.
func (w *writer) end() {
	w.enough.Store(true)
	if err := <-w.ended; err != nil {
		w.b.t.Errorf("%s: %v", w.name, err)
	}
}

// device is a writer on a block device.
func (b *bench) device() *writer {
	link := filepath.Join(b.dir, "dev", "dg", "data")
	do(b, b.Export, &iodpb.ExportRequest{Volume: volumeID, How: &iodpb.ExportRequest_BlockDevice{BlockDevice: &iodpb.BlockDevice{Link: link}}})
	fd, err := unix.Open(link, unix.O_RDWR|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if err != nil {
		b.t.Fatal(err)
	}
	raw := make([]byte, 8192)
	page := raw[-uintptr(unsafe.Pointer(&raw[0]))&4095:][:4096]
	w := &writer{b: b, name: "block device", ended: make(chan error, 1), write: func(offset int64) error { _, err := unix.Pwrite(fd, page, offset); return err }}
	go w.run()
	b.t.Cleanup(func() {
		if err := unix.Close(fd); err != nil {
			b.t.Error(err)
		}
		if _, err := b.Unexport(b.ctx, connect.NewRequest(&iodpb.UnexportRequest{Volume: volumeID, Name: link})); err != nil {
			b.t.Error(errors.Unwrap(err))
		}
	})
	return w
}

// client is a writer through the NBD socket. One that reconnects waits for a server that has gone.
func (b *bench) client(reconnects bool) *writer {
	uri := "driver=raw,file.driver=nbd,file.server.type=unix,file.server.path=" + filepath.Join(b.dir, "nbd")
	name := "NBD client"
	if b.export(); reconnects {
		uri += ",file.reconnect-delay=60"
		name = "NBD client that connects again"
	}
	qemu := exec.CommandContext(b.ctx, "qemu-io", "--image-opts", uri)
	in, err := qemu.StdinPipe()
	if err != nil {
		b.t.Fatal(err)
	}
	out, err := qemu.StdoutPipe()
	if err != nil {
		b.t.Fatal(err)
	}
	qemu.Stderr = qemu.Stdout
	if err := qemu.Start(); err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = in.Close(); _ = qemu.Wait() })
	said := bufio.NewReader(out)
	w := &writer{b: b, name: name, ended: make(chan error, 1), write: func(offset int64) error {
		if _, err := fmt.Fprintf(in, "write %d 4096\n", offset); err != nil {
			return err
		}
		answer, err := said.ReadString('\n')
		if err != nil || !strings.Contains(answer, "wrote 4096/4096") {
			return fmt.Errorf("%q: %w", answer, err)
		}
		_, err = said.ReadString('\n') // how fast
		return err
	}}
	go w.run()
	return w
}

// TestUpgrade: who writes does not notice that iod and its keeper are replaced, aside from a pause.
func TestUpgrade(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
	b := newBench(t, 1)
	end := b.keep()
	t.Cleanup(func() { end(nil) })
	b.wait()
	b.serve(1)
	writers := []*writer{b.device(), b.client(false), b.client(true)}
	works := func() {
		for _, w := range writers {
			w.works()
		}
	}
	for round := range 5 {
		works()
		if round == 3 { // the keeper is replaced, and iod goes on
			iod := supervise.Holder(filepath.Join(b.dir, keeper.IodLockName))
			end(supervise.ErrSuccessor)
			works()
			end = b.keep()
			if now := supervise.Holder(filepath.Join(b.dir, keeper.IodLockName)); now != iod {
				t.Errorf("another iod runs after the keeper was replaced: %d, not %d", now, iod)
			}
		}
		b.replace(unix.SIGTERM)
		works()
	}
	for _, w := range writers {
		w.end()
	}
}

// TestKill: nor do those notice that iod was killed whose connection goes on without it, or who connect again.
func TestKill(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
	b := newBench(t, 1)
	end := b.keep()
	t.Cleanup(func() { end(nil) })
	b.wait()
	b.serve(1)
	writers := []*writer{b.device(), b.client(true)}
	for range 5 {
		for _, w := range writers {
			w.works()
		}
		b.replace(unix.SIGKILL)
	}
	for _, w := range writers {
		w.works()
		w.end()
	}
}

// BenchmarkPause is how long writes wait while iod is replaced under load: the median of all rounds, and the longest.
func BenchmarkPause(b *testing.B) {
	for _, c := range []struct {
		name string
		how  unix.Signal
		who  func(*bench) *writer
	}{
		{"upgrade/device", unix.SIGTERM, (*bench).device},
		{"upgrade/client", unix.SIGTERM, func(b *bench) *writer { return b.client(false) }},
		{"kill/device", unix.SIGKILL, (*bench).device},
		{"kill/client", unix.SIGKILL, func(b *bench) *writer { return b.client(true) }},
	} {
		b.Run(c.name, func(b *testing.B) {
			host := newBench(b, 1)
			end := host.keep()
			b.Cleanup(func() { end(nil) })
			host.wait()
			host.serve(1)
			w := c.who(host)
			var pauses []float64
			for b.Loop() {
				w.works()
				w.worst.Store(0)
				host.replace(c.how)
				w.works()
				pauses = append(pauses, time.Duration(w.worst.Load()).Seconds()*1e3)
			}
			w.end()
			slices.Sort(pauses)
			b.ReportMetric(pauses[len(pauses)/2], "ms/median")
			b.ReportMetric(pauses[len(pauses)-1], "ms/longest")
		})
	}
}

// TestUpgradeClients: whoever writes through an NBD socket, and can't connect again, does not notice that iod is replaced.
func TestUpgradeClients(t *testing.T) {
	b := newBench(t, 1)
	end := b.keep()
	defer func() { end(nil) }()
	b.wait()
	b.serve(1)
	uri := b.export()
	ended := make(chan error, 1)
	fio := exec.CommandContext(b.ctx, "fio", "--name=verify", "--ioengine=nbd", "--uri="+uri, "--rw=randwrite", "--bsrange=4k-128k", "--size=16M", "--iodepth=16", "--fsync=64",
		"--time_based", "--runtime=1000", "--verify=crc32c", "--verify_backlog=64", "--verify_state_save=0", "--verify_fatal=1")
	fio.Dir = b.dir
	var said strings.Builder
	fio.Stdout, fio.Stderr = &said, &said
	if err := fio.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { ended <- fio.Wait() }()
	works := func() {
		t.Helper()
		done := func() int64 {
			r, err := b.State(b.ctx, connect.NewRequest(&iodpb.StateRequest{}))
			if err != nil || len(r.Msg.Volumes) == 0 {
				return 0
			}
			return r.Msg.Volumes[0].Counters.GetWrites()
		}
		b.until(func() bool {
			select {
			case err := <-ended:
				t.Fatalf("the client has noticed: %v\n%s", err, said.String())
			default:
			}
			return done() > 100
		})
	}
	for range 5 {
		works()
		b.replace(unix.SIGTERM)
	}
	works()
	_ = fio.Process.Signal(unix.SIGINT)
	if <-ended; strings.Contains(said.String(), "error=") || strings.Contains(said.String(), "verify: bad") {
		t.Errorf("the client has noticed:\n%s", said.String())
	}
}

// TestLeftDevice: whoever uses a block device waits for the next iod, but not for a volume that is another host's by then.
func TestLeftDevice(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
	b := newBench(t, 1)
	end := b.keep()
	t.Cleanup(func() { end(nil) })
	b.wait()
	b.serve(1)
	link := filepath.Join(b.dir, "dev", "dg", "data")
	do(b, b.Export, &iodpb.ExportRequest{Volume: volumeID, How: &iodpb.ExportRequest_BlockDevice{BlockDevice: &iodpb.BlockDevice{Link: link}}})
	fd, err := unix.Open(link, unix.O_RDWR|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	if err := unix.Kill(supervise.Holder(filepath.Join(b.dir, keeper.IodLockName)), unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	raw := make([]byte, 8192)
	page := raw[-uintptr(unsafe.Pointer(&raw[0]))&4095:][:4096]
	ended := make(chan error, 1)
	go func() { _, err := unix.Pwrite(fd, page, 0); ended <- err }()
	b.until(func() bool {
		r, err := b.State(b.ctx, connect.NewRequest(&iodpb.StateRequest{}))
		return err == nil && len(r.Msg.Left) == 1 && string(r.Msg.Left[0]) == string(volumeID)
	})
	do(b, b.Remove, &iodpb.RemoveRequest{Volumes: [][]byte{volumeID}})
	select {
	case err := <-ended:
		t.Fatalf("a write has not waited: %v", err)
	default:
	}
	do(b, b.Remove, &iodpb.RemoveRequest{Volumes: [][]byte{volumeID}, Force: true})
	select {
	case err := <-ended:
		if !errors.Is(err, unix.EIO) {
			t.Errorf("the write ended with %v", err)
		}
	case <-b.ctx.Done():
		t.Fatal("the write waits for ever")
	}
	if left := do(b, b.State, &iodpb.StateRequest{}).Left; len(left) != 0 {
		t.Errorf("still left: %x", left)
	}
	if _, err := os.Lstat(link); !os.IsNotExist(err) {
		t.Errorf("the link is still there: %v", err)
	}
}
