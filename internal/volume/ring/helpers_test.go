package ring

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/block/blocktest"
)

// fuseFile is a disk file whose server can hang. The kernel caches neither its name nor its size.
type fuseFile struct {
	fs.Inode
	path string
	// gate is locked while the server hangs, and for each access to the data.
	gate  sync.Mutex
	hangs bool
	data  []byte
}

func (f *fuseFile) hang(now bool) {
	switch {
	case now && !f.hangs:
		f.gate.Lock()
	case !now && f.hangs:
		f.gate.Unlock()
	}
	f.hangs = now
}

func (f *fuseFile) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, 0, 0
}

func (f *fuseFile) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	f.gate.Lock()
	defer f.gate.Unlock()
	out.Mode, out.Nlink, out.Size = 0o600, 1, uint64(len(f.data))
	return 0
}

func (f *fuseFile) Read(_ context.Context, _ fs.FileHandle, to []byte, at int64) (fuse.ReadResult, syscall.Errno) {
	f.gate.Lock()
	defer f.gate.Unlock()
	n := copy(to, f.data[at:])
	return fuse.ReadResultData(to[:n]), 0
}

func (f *fuseFile) Write(_ context.Context, _ fs.FileHandle, data []byte, at int64) (uint32, syscall.Errno) {
	f.gate.Lock()
	defer f.gate.Unlock()
	return uint32(copy(f.data[at:], data)), 0
}

func (f *fuseFile) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return 0 }

// mountFile mounts a new file system with one file.
func mountFile(t *testing.T, dir string, size int) *fuseFile {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root mounts without fusermount")
	}
	f := &fuseFile{path: filepath.Join(dir, "disk"), data: make([]byte, size)}
	root := &fs.Inode{}
	options := &fs.Options{OnAdd: func(ctx context.Context) {
		root.AddChild("disk", root.NewPersistentInode(ctx, f, fs.StableAttr{}), false)
	}}
	options.DirectMountStrict = true
	if _, err := fs.Mount(dir, root, options); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return f
}

func TestFUSEDisk(t *testing.T) {
	l := start(t, Options{})
	blocktest.All(t, func(t *testing.T) *blocktest.Bench {
		d := open(t, l, mountFile(t, t.TempDir(), 8<<20).path, DiskOptions{})
		return &blocktest.Bench{Loop: l, Device: d, Do: do(t, l)}
	})
}

// TestHungFileSystemIsAlone: R7. A write that was given back stores what it had, whatever its memory has later: R1.
func TestHungFileSystemIsAlone(t *testing.T) {
	machines(t, func(t *testing.T, l *Loop) {
		const asked = 4 * helpersPerDisk
		f := mountFile(t, t.TempDir(), asked*block.Align)
		hung, good := open(t, l, f.path, DiskOptions{}), open(t, l, file(t, 1<<20), DiskOptions{})
		t.Cleanup(func() { f.hang(false) }) // before they are closed
		f.hang(true)

		written := bytes.Repeat([]byte{7}, block.Align)
		answers := make(chan error, asked+1)
		var requests []*asking
		var until time.Duration
		_ = l.Do(func() {
			until = l.Now()
			for i := range int64(asked) {
				r := &asking{done: answers}
				r.Request = block.Request{Op: []block.Op{block.Read, block.Write}[i%2], Offset: i * block.Align,
					Length: block.Align, Data: l.Alloc(block.Align), Until: &until, Owner: r}
				copy(r.Data, written)
				requests = append(requests, r)
				hung.Submit(&r.Request)
			}
			if hung.Gone() {
				t.Error("a file that hangs is called gone")
			}
			r := &asking{done: answers}
			r.Request = block.Request{Op: block.Read, Length: block.Align, Data: l.Alloc(block.Align), Owner: r}
			good.Submit(&r.Request)
		})
		limit, givenBack := time.After(time.Minute), 0
		for range asked + 1 {
			select {
			case err := <-answers:
				if errors.Is(err, block.ErrGone) {
					givenBack++
				} else if err != nil {
					t.Error(err)
				}
			case <-limit:
				t.Fatal("the loop waits for a file system that hangs")
			}
		}
		if givenBack != asked {
			t.Errorf("%d of %d requests were given back", givenBack, asked)
		}

		reused := bytes.Repeat([]byte{9}, block.Align)
		for _, r := range requests {
			copy(r.Data, reused)
		}
		f.hang(false)
		closeDisk(t, l, hung)
		stored, err := os.ReadFile(f.path)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range requests {
			if !bytes.Equal(r.Data, reused) {
				t.Fatalf("a late %s has changed memory that was given back", r.Op)
			}
			if r.Op == block.Write && !bytes.Equal(stored[r.Offset:r.End()], written) {
				t.Fatalf("a late write at %d has stored other data", r.Offset)
			}
		}
	})
}

// TestRevokedCallsStayHere: a write that waits for a helper does not reach a disk that is another host's by then.
func TestRevokedCallsStayHere(t *testing.T) {
	l := start(t, Options{})
	const asked = 4 * helpersPerDisk
	f := mountFile(t, t.TempDir(), asked*block.Align)
	d := open(t, l, f.path, DiskOptions{})
	f.hang(true)
	answers := make(chan error, asked)
	_ = l.Call(func() {
		for i := range int64(asked) {
			r := &asking{done: answers}
			r.Request = block.Request{Op: block.Write, Offset: i * block.Align, Length: block.Align,
				Data: l.Alloc(block.Align), Owner: r}
			d.Submit(&r.Request)
		}
		d.Revoke()
	})
	f.hang(false)
	written := 0
	for range asked {
		if err := <-answers; err == nil {
			written++
		} else if !errors.Is(err, block.ErrGone) {
			t.Error(err)
		}
	}
	if written > helpersPerDisk {
		t.Errorf("%d writes have reached the disk, and at most %d were on their way", written, helpersPerDisk)
	}
}

// TestReplacedFileIsGone, also where the kernel has to ask a server for its name.
func TestReplacedFileIsGone(t *testing.T) {
	l := start(t, Options{})
	path := file(t, 1<<20)
	d := open(t, l, path, DiskOptions{})
	if err := os.Rename(path, path+".old"); err != nil || d.Gone() {
		t.Errorf("with another name: gone %t, %v", d.Gone(), err)
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil || !d.Gone() {
		t.Errorf("with another file in its place: gone %t, %v", d.Gone(), err)
	}

	dir := t.TempDir()
	d = open(t, l, mountFile(t, dir, 1<<20).path, DiskOptions{})
	if d.Gone() {
		t.Error("a FUSE file is gone at once")
	}
	mountFile(t, dir, 1<<20)
	for end := time.Now().Add(time.Minute); !d.Gone(); runtime.Gosched() {
		if time.Now().After(end) {
			t.Fatal("a file is not gone after its file system was mounted anew")
		}
	}
}
