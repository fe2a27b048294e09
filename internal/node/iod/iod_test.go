//go:build linux

package iod

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

const diskSize = 64 << 20

// TestMain is iod and its helper, where a test wants them as processes.
func TestMain(m *testing.M) {
	dir := os.Getenv("HOLDFAST_TEST_IOD")
	if len(os.Args) > 1 && os.Args[1] == attach.HelperCommand {
		os.Exit(attach.Helper(os.Args[2:], os.Stdout, os.Stderr))
	}
	if len(os.Args) > 1 && os.Args[1] == "prepare" {
		os.Exit(prepare(dir))
	}
	if dir == "" {
		os.Exit(m.Run())
	}
	ctx, stop := supervise.Signals(context.Background())
	defer stop()
	err := error(nil)
	if len(os.Args) > 1 && os.Args[1] == "vold" { // the test plays it
		_, err = supervise.Lock(filepath.Join(dir, keeper.VoldLockName))
		<-ctx.Done()
	} else {
		err = Run(ctx, Options{RunDir: dir, MostLoops: 2, Loop: ring.Options{Memory: 8 << 20}})
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

type bench struct {
	t     testing.TB
	dir   string
	disks []*iodpb.Disk
	ctx   context.Context
	iodpb.IodServiceClient
}

// newBench has disks, and no iod yet.
func newBench(t testing.TB, disks int) *bench {
	dir, err := os.MkdirTemp("", "iod") // short, for sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	b := &bench{t: t, dir: dir, ctx: ctx, IodServiceClient: client(dir)}
	for i := range disks {
		b.disks = append(b.disks, b.disk(byte(i+1)))
	}
	return b
}

func client(dir string) iodpb.IodServiceClient {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(dir, Socket))
	}
	return iodpb.NewIodServiceClient(&http.Client{Transport: &http.Transport{DialContext: dial}}, "http://iod")
}

func (b *bench) disk(n byte) *iodpb.Disk {
	layout, err := ondisk.Plan(diskSize, 0)
	if err != nil {
		b.t.Fatal(err)
	}
	h := &ondisk.Header{Disk: ondisk.ID{0: n, 15: n}, Layout: layout, DiskHeader: &recordpb.DiskHeader{
		Sequence: 1, Made: timestamppb.Now(), Size: diskSize, BlockSize: 512, Regions: layout.Regions(), Level: 1}}
	writes, err := h.Writes()
	if err != nil {
		b.t.Fatal(err)
	}
	path := filepath.Join(b.dir, fmt.Sprintf("disk%d", n))
	f, err := os.Create(path)
	if err != nil {
		b.t.Fatal(err)
	}
	defer f.Close()
	for _, w := range writes {
		if _, err := f.WriteAt(w.Data, w.Address); err != nil {
			b.t.Fatal(err)
		}
	}
	if err := f.Truncate(diskSize); err != nil {
		b.t.Fatal(err)
	}
	return &iodpb.Disk{Id: h.Disk[:], Path: path}
}

// run iod within the test.
func (b *bench) run() {
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		log := slog.New(slog.DiscardHandler)
		ended <- Run(ctx, Options{RunDir: b.dir, MostLoops: 2, Loop: ring.Options{Memory: 8 << 20}, Log: log})
	}()
	b.t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			b.t.Errorf("iod ended with %v", err)
		}
	})
	b.wait()
}

func (b *bench) wait() {
	b.t.Helper()
	for {
		if _, err := b.State(b.ctx, connect.NewRequest(&iodpb.StateRequest{})); err == nil {
			return
		} else if b.ctx.Err() != nil {
			b.t.Fatalf("iod does not answer: %v", err)
		}
		time.Sleep(time.Millisecond)
	}
}

func do[Q, R any](b *bench, f func(context.Context, *connect.Request[Q]) (*connect.Response[R], error), q *Q) *R {
	b.t.Helper()
	r, err := f(b.ctx, connect.NewRequest(q))
	if err != nil {
		b.t.Fatal(err)
	}
	return r.Msg
}

func fails[Q, R any](b *bench, f func(context.Context, *connect.Request[Q]) (*connect.Response[R], error), q *Q, code connect.Code, why string) {
	b.t.Helper()
	_, err := f(b.ctx, connect.NewRequest(q))
	if connect.CodeOf(err) != code || !strings.Contains(err.Error(), why) {
		b.t.Errorf("answer %v, want %v with %q", err, code, why)
	}
}

func (b *bench) open() {
	b.t.Helper()
	for _, s := range do(b, b.OpenDisks, &iodpb.OpenDisksRequest{Disks: b.disks}).Disks {
		if s.Error != "" || s.Size != diskSize {
			b.t.Fatalf("disk %s: %v", s.Path, s)
		}
	}
}

var volumeID = []byte("volume0123456789")

// table of one extent.
func (b *bench) table(generation uint64, disk int, length int64) *tablepb.Table {
	return &tablepb.Table{Volume: volumeID, Name: "dg/data", Generation: generation, BlockSize: 512, Root: &tablepb.Target{
		Length: length, Kind: &tablepb.Target_Extent{Extent: &tablepb.Extent{Disk: b.disks[disk].Id, Offset: 8 << 20}}}}
}

func (b *bench) load(t *tablepb.Table) {
	b.t.Helper()
	do(b, b.Prepare, &iodpb.PrepareRequest{Tables: []*tablepb.Table{t}, HoldLimit: 60_000}) // we may be held up
	do(b, b.Resume, &iodpb.ResumeRequest{Volumes: [][]byte{t.Volume}})
}

func (b *bench) export() string {
	b.t.Helper()
	path := filepath.Join(b.dir, "nbd")
	e := do(b, b.Export, &iodpb.ExportRequest{Volume: volumeID, How: &iodpb.ExportRequest_NbdSocket{NbdSocket: &iodpb.NBDSocket{Path: path}}})
	if e.Export.Address != path {
		b.t.Errorf("presented as %v", e.Export)
	}
	return "nbd+unix:///?socket=" + path
}

func (b *bench) io(uri string, commands ...string) {
	b.t.Helper()
	args := []string{"-f", "raw", uri}
	for _, c := range commands {
		args = append(args, "-c", c)
	}
	out, err := exec.CommandContext(b.ctx, "qemu-io", args...).CombinedOutput()
	if err != nil || bytes.Contains(out, []byte("failed")) {
		b.t.Fatalf("qemu-io %q: %v\n%s", commands, err, out)
	}
}

// TestVolume in all that is asked of it. Who decides about its table has a limit: R 9.06.
func TestVolume(t *testing.T) {
	b := newBench(t, 2)
	b.run()

	wrong := &iodpb.Disk{Id: b.disks[1].Id, Path: b.disks[0].Path}
	if s := do(b, b.OpenDisks, &iodpb.OpenDisksRequest{Disks: []*iodpb.Disk{wrong}}).Disks[0]; !strings.Contains(s.Error, "this is disk") {
		t.Errorf("another disk was opened by its path: %v", s)
	}
	b.open()
	b.open()

	fails(b, b.Prepare, &iodpb.PrepareRequest{Tables: []*tablepb.Table{{Volume: volumeID, Name: "dg/data"}}}, connect.CodeFailedPrecondition, "dg/data")
	fails(b, b.Resume, &iodpb.ResumeRequest{Volumes: [][]byte{volumeID}}, connect.CodeNotFound, "")
	b.load(b.table(1, 0, 16<<20))
	uri := b.export()
	b.export() // again
	b.io(uri, "write -P 0x61 0 1M", "flush", "read -P 0x61 0 1M")

	// Held while a table changes, not failed; then on the other disk.
	do(b, b.Prepare, &iodpb.PrepareRequest{Tables: []*tablepb.Table{b.table(2, 1, 32<<20)}, HoldLimit: 60_000})
	wrote := make(chan struct{})
	go func() {
		defer close(wrote)
		b.io(uri, "write -P 0x62 0 1M")
	}()
	for do(b, b.State, &iodpb.StateRequest{}).Volumes[0].Counters.InFlight == 0 {
		time.Sleep(time.Millisecond)
	}
	do(b, b.Resume, &iodpb.ResumeRequest{Volumes: [][]byte{volumeID}})
	<-wrote
	b.io(uri, "read -P 0x62 0 1M", "read -P 0 16M 16M")
	s := do(b, b.State, &iodpb.StateRequest{})
	if v := s.Volumes[0]; v.Table.Generation != 2 || v.Held != 0 || v.Counters.Writes == 0 || len(v.Exports) != 1 || len(s.Disks) != 2 {
		t.Errorf("state %v", s)
	}
	if records := do(b, b.Trace, &iodpb.TraceRequest{Volume: volumeID, Most: 3}).Records; len(records) != 3 {
		t.Errorf("traced %v", records)
	}

	// Nobody resumes: the old table goes on.
	do(b, b.Prepare, &iodpb.PrepareRequest{Tables: []*tablepb.Table{b.table(3, 0, 16<<20)}, HoldLimit: 1})
	b.io(uri, "read -P 0x62 0 1M")
	fails(b, b.Resume, &iodpb.ResumeRequest{Volumes: [][]byte{volumeID}}, connect.CodeFailedPrecondition, "prepare it again")
	do(b, b.Resume, &iodpb.ResumeRequest{Volumes: [][]byte{volumeID}, Abort: true})

	client, err := net.Dial("unix", filepath.Join(b.dir, "nbd"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	_, _ = client.Write([]byte("\x00\x00\x00\x03IHAVEOPT\x00\x00\x00\x01\x00\x00\x00\x00"))
	if _, err := io.ReadFull(client, make([]byte, 18+10)); err != nil {
		t.Fatal(err)
	}
	fails(b, b.Remove, &iodpb.RemoveRequest{Volumes: [][]byte{volumeID}}, connect.CodeFailedPrecondition, "1 clients")
	fails(b, b.Unexport, &iodpb.UnexportRequest{Volume: volumeID, Name: filepath.Join(b.dir, "nbd")}, connect.CodeFailedPrecondition, "force")
	fails(b, b.CloseDisks, &iodpb.CloseDisksRequest{Ids: [][]byte{b.disks[0].Id, b.disks[1].Id}}, connect.CodeFailedPrecondition, "dg/data")
	do(b, b.Remove, &iodpb.RemoveRequest{Volumes: [][]byte{volumeID}, Force: true})
	do(b, b.Remove, &iodpb.RemoveRequest{Volumes: [][]byte{volumeID}})
	do(b, b.CloseDisks, &iodpb.CloseDisksRequest{Ids: [][]byte{b.disks[0].Id, b.disks[1].Id}})
	if s := do(b, b.State, &iodpb.StateRequest{}); len(s.Disks)+len(s.Volumes) != 0 {
		t.Errorf("left: %v", s)
	}
}

// prepare what its input asks for, and then do nothing any more.
func prepare(dir string) int {
	q := &iodpb.PrepareRequest{}
	raw, err := io.ReadAll(os.Stdin)
	if err == nil {
		err = proto.Unmarshal(raw, q)
	}
	if err == nil {
		_, err = client(dir).Prepare(context.Background(), connect.NewRequest(q))
	}
	fmt.Println(err)
	select {}
}

// TestDecider: a volume that is held for a decision goes on at once when nobody is left who could make it.
func TestDecider(t *testing.T) {
	b := newBench(t, 2)
	b.run()
	b.open()
	b.load(b.table(1, 0, 16<<20))
	uri := b.export()
	b.io(uri, "write -P 1 0 1M")
	q, err := proto.Marshal(&iodpb.PrepareRequest{Tables: []*tablepb.Table{b.table(2, 1, 16<<20)}, HoldLimit: 3_600_000})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		vold := exec.Command(os.Args[0], "prepare")
		vold.Env, vold.Stdin, vold.Stderr = append(os.Environ(), "HOLDFAST_TEST_IOD="+b.dir), bytes.NewReader(q), os.Stderr
		vold.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGKILL}
		out, err := vold.StdoutPipe()
		if err == nil {
			err = vold.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		said := ""
		if _, err := fmt.Fscanln(out, &said); err != nil || said != "<nil>" {
			t.Fatal("nothing is prepared: ", said, err)
		}
		if v := do(b, b.State, &iodpb.StateRequest{}).Volumes[0]; v.Held == 0 {
			t.Fatal("the volume is not held")
		}
		_ = vold.Process.Kill()
		_ = vold.Wait()
		b.io(uri, "read -P 1 0 1M")
	}
	b.load(b.table(2, 0, 16<<20))
}

func TestWatch(t *testing.T) {
	b := newBench(t, 1)
	b.run()
	b.open()
	b.load(b.table(1, 0, 16<<20))
	uri := b.export()
	events, err := b.Watch(b.ctx, connect.NewRequest(&iodpb.WatchRequest{}))
	if err != nil {
		t.Fatal(err)
	}
	defer events.Close()
	if !events.Receive() || events.Msg().GetCurrent() == nil {
		t.Fatalf("first %v, %v", events.Msg(), events.Err())
	}
	if err := os.Truncate(b.disks[0].Path, 9<<20); err != nil { // half of the disk is gone
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(b.ctx, "qemu-io", "-f", "raw", uri, "-c", "read 8M 4096").CombinedOutput(); err == nil {
		t.Errorf("read what is gone:\n%s", out)
	}
	if !events.Receive() || !bytes.Equal(events.Msg().GetDiskFailed().GetDisk(), b.disks[0].Id) {
		t.Errorf("then %v, %v", events.Msg(), events.Err())
	}
}

// TestKilled: the next iod serves what the killed one had acknowledged, once its disks are free.
func TestKilled(t *testing.T) {
	b := newBench(t, 1)
	for round := range 5 {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), "HOLDFAST_TEST_IOD="+b.dir)
		cmd.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGKILL}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		b.wait()
		b.open()
		b.load(b.table(1, 0, 16<<20))
		uri := b.export()
		if round > 0 {
			b.io(uri, fmt.Sprintf("read -P %d 0 1M", round))
		}
		b.io(uri, fmt.Sprintf("write -P %d 0 1M", round+1))
		busy := exec.Command("qemu-io", "-f", "raw", uri, "-c", "aio_write 1M 8M", "-c", "aio_write 1M 8M", "-c", "aio_flush")
		if err := busy.Start(); err != nil {
			t.Fatal(err)
		}
		if err := cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		_ = cmd.Wait()
		_ = busy.Wait()
	}
}

// writeAndVerify starts fio on a device, for about four seconds. Each seed gives other data.
func (b *bench) writeAndVerify(device string, seed int) <-chan error {
	b.t.Helper()
	fio := exec.CommandContext(b.ctx, "fio", "--name=verify", "--filename="+device, "--ioengine=libaio", "--direct=1",
		"--rw=randwrite", "--bs=4k", "--iodepth=16", "--size=32M", "--rate_iops=2000", "--verify=crc32c",
		"--verify_fatal=1", "--verify_state_save=0", fmt.Sprintf("--randseed=%d", seed))
	fio.Dir = b.dir
	var out bytes.Buffer
	fio.Stdout, fio.Stderr = &out, &out
	if err := fio.Start(); err != nil {
		b.t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		err := fio.Wait()
		if err != nil {
			err = fmt.Errorf("fio: %w\n%s", err, out.String())
		}
		ended <- err
	}()
	return ended
}

// TestBlockDevice: writers of a block device do not notice that iod is killed, aside from a pause.
func TestBlockDevice(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
	b := newBench(t, 1)
	t.Setenv("HOLDFAST_TEST_IOD", b.dir)
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- keeper.Run(ctx, keeper.Options{RunDir: b.dir, Iod: []string{os.Args[0], "iod"}, Vold: []string{os.Args[0], "vold"}, Log: slog.New(slog.NewTextHandler(io.Discard, nil))})
	}()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	b.wait()
	b.open()
	b.load(b.table(1, 0, 32<<20))
	link := filepath.Join(b.dir, "dev", "dg", "data")
	e := do(b, b.Export, &iodpb.ExportRequest{Volume: volumeID, How: &iodpb.ExportRequest_BlockDevice{BlockDevice: &iodpb.BlockDevice{Link: link}}}).Export
	if e.Address != link || e.Name != link {
		t.Errorf("presented as %v", e)
	}
	b.load(b.table(2, 0, 48<<20))
	if size, err := exec.Command("blockdev", "--getsize64", link).Output(); err != nil || strings.TrimSpace(string(size)) != fmt.Sprint(48<<20) {
		t.Errorf("after growing: %s, %v", size, err)
	}

	written := b.writeAndVerify(link, 1)
	for round := range 4 {
		before := do(b, b.State, &iodpb.StateRequest{}).Volumes[0].Counters.Writes
		for do(b, b.State, &iodpb.StateRequest{}).Volumes[0].Counters.Writes < before+200 {
			select {
			case err := <-written: // fio catches up after each pause, and long ones use up its writes
				if err != nil {
					t.Fatal(err)
				}
				written = b.writeAndVerify(link, round+2)
			case <-time.After(time.Millisecond):
			}
		}
		pid, err := os.ReadFile(filepath.Join(b.dir, keeper.IodLockName))
		if err != nil {
			t.Fatal(err)
		}
		if err := exec.Command("kill", "-9", strings.TrimSpace(string(pid))).Run(); err != nil {
			t.Fatal(err)
		}
		for { // as vold does it
			r, err := b.OpenDisks(b.ctx, connect.NewRequest(&iodpb.OpenDisksRequest{Disks: b.disks}))
			if err == nil && r.Msg.Disks[0].Error == "" {
				break
			}
			if b.ctx.Err() != nil {
				t.Fatalf("no iod comes back: %v %v", r, err)
			}
			time.Sleep(time.Millisecond)
		}
		b.load(b.table(2, 0, 48<<20))
		if exports := do(b, b.State, &iodpb.StateRequest{}).Volumes[0].Exports; len(exports) != 1 || exports[0].Address != link {
			t.Fatalf("after the death of iod the volume is presented as %v", exports)
		}
		if round == 0 { // fio catches up after each pause, and may have finished by the last one
			q := &iodpb.UnexportRequest{Volume: volumeID, Name: link}
			fails(b, b.Unexport, q, connect.CodeFailedPrecondition, "fio")
		}
	}
	if err := <-written; err != nil {
		t.Fatal(err)
	}
	do(b, b.Remove, &iodpb.RemoveRequest{Volumes: [][]byte{volumeID}})
	if _, err := os.Lstat(link); !os.IsNotExist(err) {
		t.Errorf("the link is still there: %v", err)
	}
}
