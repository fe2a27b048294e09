package lab

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const volatileBlock = 4096

// volatileDisks is a directory of disks with a write cache. A power cut takes back most blocks that were not flushed.
type volatileDisks struct {
	fs.Inode
	dir, store string
}

type volatileDisk struct {
	fs.Inode
	mu   sync.Mutex
	file *os.File
	// flushed has what the blocks held that were written since the last flush, by their offsets.
	flushed map[int64][]byte
	// lost counts the blocks that power cuts have taken back.
	lost int
}

// newVolatileDisks mounts them. Call it before the lab is made, so that the nodes see them.
func newVolatileDisks(t *testing.T) *volatileDisks {
	if os.Geteuid() != 0 {
		t.Skip("the disks are a mount: run as root")
	}
	v := &volatileDisks{dir: t.TempDir(), store: t.TempDir()}
	options := &fs.Options{MountOptions: fuse.MountOptions{DirectMountStrict: true, DisableXAttrs: true}}
	if _, err := fs.Mount(v.dir, v, options); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(v.dir, unix.MNT_DETACH|unix.MNT_FORCE); err != nil {
			t.Error(err)
		}
		for _, child := range v.Children() {
			child.Operations().(*volatileDisk).file.Close()
		}
	})
	return v
}

func (v *volatileDisks) Create(
	ctx context.Context, name string, _, _ uint32, _ *fuse.EntryOut,
) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	file, err := os.Create(filepath.Join(v.store, name))
	if err != nil {
		return nil, nil, 0, fs.ToErrno(err)
	}
	return v.NewPersistentInode(ctx, &volatileDisk{file: file, flushed: map[int64][]byte{}}, fs.StableAttr{}), nil, 0, 0
}

// losePower at a machine. Its processes have ended.
func (v *volatileDisks) losePower(machine string) {
	child := v.GetChild("disk-" + machine)
	if child == nil {
		return
	}
	d := child.Operations().(*volatileDisk)
	d.mu.Lock()
	defer d.mu.Unlock()
	for offset, old := range d.flushed {
		if rand.IntN(4) > 0 {
			_, _ = d.file.WriteAt(old, offset) // else the block has reached the disk, as some do
			d.lost++
		}
	}
	clear(d.flushed)
}

func (v *volatileDisks) lostBlocks() (n int) {
	for _, child := range v.Children() {
		d := child.Operations().(*volatileDisk)
		d.mu.Lock()
		n += d.lost
		d.mu.Unlock()
	}
	return n
}

func (d *volatileDisk) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, 0, 0
}

func (d *volatileDisk) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	var st syscall.Stat_t
	err := syscall.Fstat(int(d.file.Fd()), &st)
	out.FromStat(&st)
	return fs.ToErrno(err)
}

func (d *volatileDisk) Setattr(
	ctx context.Context, f fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut,
) syscall.Errno {
	if size, ok := in.GetSize(); ok && d.file.Truncate(int64(size)) != nil {
		return syscall.EIO
	}
	return d.Getattr(ctx, f, out)
}

func (d *volatileDisk) Read(
	_ context.Context, _ fs.FileHandle, to []byte, offset int64,
) (fuse.ReadResult, syscall.Errno) {
	n, err := d.file.ReadAt(to, offset)
	if err != nil && err != io.EOF {
		return nil, syscall.EIO
	}
	return fuse.ReadResultData(to[:n]), 0
}

func (d *volatileDisk) Write(_ context.Context, _ fs.FileHandle, data []byte, offset int64) (uint32, syscall.Errno) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for at := offset / volatileBlock * volatileBlock; at < offset+int64(len(data)); at += volatileBlock {
		if d.flushed[at] == nil {
			d.flushed[at] = make([]byte, volatileBlock)
			_, _ = d.file.ReadAt(d.flushed[at], at) // beyond the end there are zeroes
		}
	}
	n, err := d.file.WriteAt(data, offset)
	return uint32(n), fs.ToErrno(err)
}

// Allocate zeroes or frees a range at once, as a disk may.
func (d *volatileDisk) Allocate(_ context.Context, _ fs.FileHandle, offset, size uint64, mode uint32) syscall.Errno {
	d.mu.Lock()
	defer d.mu.Unlock()
	return fs.ToErrno(unix.Fallocate(int(d.file.Fd()), mode, int64(offset), int64(size)))
}

// Fsync also follows each write with FUA.
func (d *volatileDisk) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.flushed)
	return 0
}

func TestVolatileDisks(t *testing.T) {
	v := newVolatileDisks(t)
	const size = 64 * volatileBlock
	write := func(letter byte, flags int) {
		f, err := os.OpenFile(filepath.Join(v.dir, "disk-n1"), os.O_CREATE|os.O_WRONLY|flags, 0o600)
		if err == nil {
			defer f.Close()
			_, err = f.Write(bytes.Repeat([]byte{letter}, size))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	write('a', unix.O_DSYNC)
	write('b', 0)
	v.losePower("n1")
	left, err := os.ReadFile(filepath.Join(v.dir, "disk-n1"))
	flushed := bytes.Count(left, []byte("a"))
	if flushed == 0 || flushed != v.lostBlocks()*volatileBlock || flushed+bytes.Count(left, []byte("b")) != size {
		t.Fatalf("%d of %d bytes are the flushed ones: %v", flushed, len(left), err)
	}
}
