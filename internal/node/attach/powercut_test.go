//go:build linux

package attach

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/keeper/keeperpb"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

const (
	cutSize   = 32 << 20 // of the volume
	cutRegion = 1 << 20
	cutDisks  = 2
)

func cutDiskSize() int64 {
	return cutSize + target.MapLength(cutSize, cutRegion) + target.SumsLength(cutSize)
}

// cutTable is a mirror with checksums.
func cutTable() *tablepb.Table {
	m := &tablepb.Mirror{Id: make([]byte, 16), Region: cutRegion, Checksums: true}
	for i := range cutDisks {
		at := int64(0)
		extent := func(length int64) *tablepb.Target {
			at += length
			id := target.ID{0: 1, 15: byte(i)}
			return &tablepb.Target{Length: length, Kind: &tablepb.Target_Extent{Extent: &tablepb.Extent{Disk: id[:], Offset: at - length}}}
		}
		m.Plexes = append(m.Plexes, &tablepb.Plex{Number: uint32(i), State: tablepb.PlexState_PLEX_STATE_ACTIVE, Data: extent(cutSize),
			Map: extent(target.MapLength(cutSize, cutRegion)), Sums: extent(target.SumsLength(cutSize))})
	}
	return &tablepb.Table{Volume: make([]byte, 16), Name: "data/vol", Generation: 1, BlockSize: 512,
		Root: &tablepb.Target{Length: cutSize, Kind: &tablepb.Target_Mirror{Mirror: m}}}
}

// entry of the log: a request that a disk has done, or a moment in which the volume has promised that something is durable.
type entry struct {
	Disk   int8 // -1: a promise
	Op     block.Op
	Flags  block.Flags
	Begun  int64 // entries that were there when it began
	Offset int64
	Length int64 // of the data that follows, if it is a write
}

// recorder writes down what the device below has done, before anybody is told.
type recorder struct {
	block.Device
	log  *recording
	disk int8
}

type recording struct {
	loop    block.Loop
	w       *bufio.Writer
	entries int64
}

type recorded struct {
	block.Request
	r     *recorder
	user  *block.Request
	entry entry
}

func (r *recorder) Submit(user *block.Request) {
	x := &recorded{r: r, user: user, entry: entry{Disk: r.disk, Op: user.Op, Flags: user.Flags, Begun: r.log.entries, Offset: user.Offset, Length: user.Length}}
	x.Op, x.Flags, x.Offset, x.Length, x.Data, x.Extents, x.Owner = user.Op, user.Flags, user.Offset, user.Length, user.Data, user.Extents, x
	r.Device.Submit(&x.Request)
}

func (x *recorded) Completed(*block.Request) {
	l := x.r.log
	promise := x.Op == block.Flush || x.Flags&block.FUA != 0
	if x.Err == nil && x.Op != block.Read && x.Op != block.Status && (x.r.disk >= 0 || promise) {
		err := binary.Write(l.w, binary.LittleEndian, x.entry)
		if x.r.disk >= 0 && x.Op == block.Write {
			_, werr := l.w.Write(x.Data)
			err = errors.Join(err, werr)
		}
		if err = errors.Join(err, l.w.Flush()); err != nil {
			panic(err)
		}
		l.entries++
	}
	x.user.Extents = x.Extents
	l.loop.Complete(x.user, x.Err)
}

// record serves a mirror as a block device, and writes DIR/log. It says which device it is, and ends with its input.
func record(dir string) error {
	loop, err := ring.Start(ring.Options{Memory: 16 << 20})
	if err != nil {
		return err
	}
	file, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		return err
	}
	log := &recording{loop: loop, w: bufio.NewWriterSize(file, 2<<20)}
	disks := map[target.ID]block.Device{}
	for i := range cutDisks {
		disk, err := loop.Open(context.Background(), filepath.Join(dir, fmt.Sprint("disk", i)), ring.DiskOptions{})
		if err != nil {
			return err
		}
		disks[target.ID{0: 1, 15: byte(i)}] = &recorder{Device: disk, log: log, disk: int8(i)}
	}
	var v *target.Volume
	ready := make(chan error, 1)
	if err := loop.Call(func() {
		v = target.New(target.Config{Loop: loop, Disk: func(id target.ID) block.Device { return disks[id] }, Event: func(e target.Event) { panic(fmt.Sprintf("%+v", e)) }})
		v.Prepare(cutTable(), func(err error) { ready <- err })
	}); err != nil {
		return err
	}
	if err := <-ready; err != nil {
		return err
	}
	if err := loop.Call(func() { v.Resume(false) }); err != nil {
		return err
	}
	k, _, err := keeper.Connect(dir, quietLog())
	if err != nil {
		return err
	}
	m, err := New(Options{RunDir: dir, Keeper: k, Driver: keeperpb.Driver_DRIVER_FUSE,
		Helper: []string{"/proc/self/exe", HelperCommand}, Log: quietLog()})
	if err != nil {
		return err
	}
	d, err := m.Attach(context.Background(), Volume{ID: make([]byte, 16), Group: "data", Name: "vol",
		Link: filepath.Join(dir, "links", "data", "vol")}, loop,
		&recorder{Device: v, log: log, disk: -1})
	if err != nil {
		return err
	}
	fmt.Println(d.Path())
	signal.Ignore(unix.SIGINT)
	_, _ = io.Copy(io.Discard, os.Stdin)
	return m.Close(context.Background())
}

// written is a file that was made durable when the log had a length.
type written struct {
	name string
	text string
	log  int64
}

// TestPowerCuts is R 14.14: whenever the volume has promised that something is durable, the power goes. The mirror recovers from what its disks
// have then, and the file system from what the mirror has, with every file that was synced.
func TestPowerCuts(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
	for _, fs := range []struct {
		name        string
		make, check []string
	}{
		{"ext4", []string{"mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0"}, []string{"e2fsck", "-fn"}},
		{"xfs", []string{"mkfs.xfs", "-q", "--unsupported"}, []string{"xfs_repair", "-n"}},
	} {
		t.Run(fs.name, func(t *testing.T) {
			dir := t.TempDir()
			files := writeRecorded(t, dir, fs.make)
			cuts := 0
			replay(t, filepath.Join(dir, "log"), func(at int64, image []byte) {
				durable := 0
				for _, f := range files {
					if f.log <= at {
						durable++
					}
				}
				if durable == 0 { // the file system was just being made
					return
				}
				cuts++
				file := filepath.Join(dir, "image")
				if err := os.WriteFile(file, image, 0o600); err != nil {
					t.Fatal(err)
				}
				mount := filepath.Join(dir, "mounted")
				_ = os.Mkdir(mount, 0o700)
				run(t, "mount", "-o", "loop", file, mount)
				for _, f := range files[:durable] {
					if text, err := os.ReadFile(filepath.Join(mount, f.name)); err != nil || string(text) != f.text {
						t.Errorf("cut at %d: %s, synced at %d, has %d bytes and not its %d: %v", at, f.name, f.log, len(text), len(f.text), err)
					}
				}
				run(t, "umount", mount)
				run(t, fs.check[0], append(fs.check[1:], file)...)
			})
			t.Logf("%d power cuts", cuts)
			if cuts < len(files) {
				t.Errorf("%d files were synced, and there were only %d moments to cut the power", len(files), cuts)
			}
		})
	}
}

// writeRecorded makes a file system on a recorded mirror, and synced files on it.
func writeRecorded(t *testing.T, dir string, mkfs []string) (files []written) {
	t.Helper()
	for i := range cutDisks {
		f, err := os.Create(filepath.Join(dir, fmt.Sprint("disk", i)))
		if err = errors.Join(err, f.Truncate(cutDiskSize()), f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	server := exec.Command("/proc/self/exe")
	server.Env = append(os.Environ(), roleVariable+"=recorder", dirVariable+"="+dir)
	server.Stderr = os.Stderr
	server.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGKILL}
	input, err := server.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := server.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = input.Close(); _ = server.Wait() }()
	device, err := bufio.NewReader(output).ReadString('\n')
	if err != nil {
		t.Fatal("the recorder does not serve")
	}
	device = strings.TrimSpace(device)
	run(t, mkfs[0], append(mkfs[1:], device)...)
	mount := filepath.Join(dir, "live")
	if err := os.Mkdir(mount, 0o700); err != nil {
		t.Fatal(err)
	}
	run(t, "mount", device, mount)
	defer run(t, "umount", mount)
	for i := range 8 {
		f := written{name: fmt.Sprint("file", i), text: strings.Repeat(fmt.Sprintf("%d of the files. ", i), 1+i*2500)}
		file, err := os.Create(filepath.Join(mount, f.name))
		if err == nil {
			_, err = file.WriteString(f.text)
			err = errors.Join(err, file.Sync(), file.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
		log, err := os.Stat(filepath.Join(dir, "log"))
		if err != nil {
			t.Fatal(err)
		}
		f.log = log.Size()
		files = append(files, f)
		// Something that is on its way, and nobody has asked to be durable.
		_ = os.WriteFile(filepath.Join(mount, fmt.Sprint("other", i%3)), make([]byte, 300_000), 0o600)
	}
	return files
}

// logged is an entry with its data.
type logged struct {
	entry
	data []byte
	end  int64 // of the entry in the log
}

// replay a log. At each promise, cut gets what the mirror has after a power cut.
func replay(t *testing.T, path string, cut func(at int64, volume []byte)) {
	t.Helper()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	in := bufio.NewReaderSize(file, 1<<20)
	var log []logged
	at := int64(0)
	for {
		var e logged
		if err := binary.Read(in, binary.LittleEndian, &e.entry); err != nil {
			break
		}
		at += int64(binary.Size(e.entry))
		if e.Disk >= 0 && e.Op == block.Write {
			e.data = make([]byte, e.Length)
			if _, err := io.ReadFull(in, e.data); err != nil {
				t.Fatal(err)
			}
			at += e.Length
		}
		e.end = at
		log = append(log, e)
	}
	var stable [cutDisks][]byte
	var cached [cutDisks][]int // done, and not flushed
	for i := range stable {
		stable[i] = make([]byte, cutDiskSize())
	}
	random := rand.New(rand.NewPCG(1, 2))
	apply := func(to []byte, e *logged, some bool) {
		for b := int64(0); b < e.Length; b += 512 {
			switch {
			case some && random.IntN(2) == 0:
			case e.Op == block.Write:
				copy(to[e.Offset+b:e.Offset+b+512], e.data[b:])
			default:
				clear(to[e.Offset+b : e.Offset+b+512])
			}
		}
	}
	for i := range log {
		e := &log[i]
		switch {
		case e.Disk < 0:
			var disks [cutDisks][]byte
			for d := range disks {
				disks[d] = append([]byte(nil), stable[d]...)
				for _, j := range cached[d] {
					apply(disks[d], &log[j], log[j].Flags&block.FUA == 0)
				}
			}
			for j := i + 1; j < min(len(log), i+200); j++ { // on their way
				if later := &log[j]; later.Disk >= 0 && later.Begun <= int64(i) && later.Op != block.Flush {
					apply(disks[later.Disk], later, true)
				}
			}
			cut(e.end, recovered(t, disks))
		case e.Op == block.Flush:
			var left []int
			for _, j := range cached[e.Disk] {
				if int64(j) < e.Begun {
					apply(stable[e.Disk], &log[j], false)
				} else {
					left = append(left, j)
				}
			}
			cached[e.Disk] = left
		case e.Flags&block.FUA != 0:
			// It is applied again, whole, after what it covers.
			apply(stable[e.Disk], e, false)
			cached[e.Disk] = append(cached[e.Disk], i)
		default:
			cached[e.Disk] = append(cached[e.Disk], i)
		}
	}
}

type reading struct {
	block.Request
	done bool
}

func (r *reading) Completed(*block.Request) { r.done = true }

// recovered is what a mirror has that begins with these disks.
func recovered(t *testing.T, disks [cutDisks][]byte) []byte {
	t.Helper()
	loop := volsim.NewLoop(time.Hour)
	all := map[target.ID]block.Device{}
	for i, data := range disks {
		all[target.ID{0: 1, 15: byte(i)}] = &block.Memory{Loop: loop, Data: data}
	}
	v := target.New(target.Config{Loop: loop, Disk: func(id target.ID) block.Device { return all[id] }, Event: func(target.Event) {}})
	ready := false
	v.Prepare(cutTable(), func(err error) {
		if ready = true; err != nil {
			t.Fatal(err)
		}
	})
	loop.RunUntil(func() bool { return ready }, time.Hour)
	v.Resume(false)
	image := make([]byte, cutSize)
	for at := int64(0); at < cutSize; at += cutRegion {
		r := &reading{}
		r.Op, r.Offset, r.Length, r.Data, r.Owner = block.Read, at, cutRegion, image[at:at+cutRegion], r
		v.Submit(&r.Request)
		if !loop.RunUntil(func() bool { return r.done }, time.Hour) || r.Err != nil {
			t.Fatalf("the recovered mirror can't be read at %d: %v", at, r.Err)
		}
	}
	return image
}
