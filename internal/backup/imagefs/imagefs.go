// Package imagefs shows the volumes of a backup as files, devices and mounted file systems, without a copy. Writes stay
// in memory, and never reach the repository.
//
// This process serves the files, so it must not wait for them itself: nobody could kill it then. Programs do that.
package imagefs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// An Image is the content of a volume.
type Image struct {
	Name string
	Size int64
	Data io.ReaderAt
}

// Files is a directory with one for each image.
type Files struct {
	dir string
	// own: the directory was made for them.
	own   bool
	loops []string

	mu     sync.Mutex
	failed error
}

type file struct {
	fs.Inode
	overlay
	files *Files
}

func (f *file) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o600, uint64(f.size)
	return 0
}

func (f *file) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_KEEP_CACHE, 0
}

func (f *file) Read(_ context.Context, _ fs.FileHandle, b []byte, at int64) (fuse.ReadResult, syscall.Errno) {
	b = b[:max(0, min(int64(len(b)), f.size-at))]
	if len(b) == 0 {
		return fuse.ReadResultData(nil), 0
	}
	return fuse.ReadResultData(b), f.files.note(f.read(b, at))
}

func (f *file) Write(_ context.Context, _ fs.FileHandle, b []byte, at int64) (uint32, syscall.Errno) {
	if at+int64(len(b)) > f.size {
		return 0, syscall.ENOSPC
	}
	return uint32(len(b)), f.files.note(f.write(b, at))
}

func (f *file) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return 0 }

func (f *Files) note(err error) syscall.Errno {
	if err == nil {
		return 0
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failed == nil {
		f.failed = err
	}
	return syscall.EIO
}

// Err is the cause of the first request that has failed.
func (f *Files) Err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failed
}

// Show the images read-only in a directory.
func Show(dir string, images []Image) (*Files, error) {
	f := &Files{dir: dir}
	return f, f.serve(images, syscall.MS_RDONLY)
}

// Hide the images in a directory of their own, for [Files.Device] and [Files.Mount].
func Hide(images []Image) (*Files, error) {
	dir, err := os.MkdirTemp("", "holdfast-backup-")
	if err != nil {
		return nil, err
	}
	f := &Files{dir: dir, own: true}
	if err := f.serve(images, 0); err != nil {
		return nil, errors.Join(err, os.Remove(dir))
	}
	return f, nil
}

func (f *Files) serve(images []Image, flags uintptr) error {
	root := &fs.Inode{}
	_, err := fs.Mount(f.dir, root, &fs.Options{
		MountOptions: fuse.MountOptions{
			FsName: "holdfast-backup", Name: "backup", MaxWrite: 1 << 20, DisableXAttrs: true,
			DirectMountStrict: true, DirectMountFlags: flags | syscall.MS_NOSUID | syscall.MS_NODEV,
		},
		OnAdd: func(ctx context.Context) {
			for _, image := range images {
				node := &file{files: f}
				node.below, node.size, node.pages = image.Data, image.Size, map[int64]*[pageSize]byte{}
				root.AddChild(image.Name, root.NewPersistentInode(ctx, node, fs.StableAttr{}), false)
			}
		},
	})
	if err != nil {
		return fmt.Errorf("%s can't be mounted, which needs root and /dev/fuse: %w", f.dir, err)
	}
	return nil
}

func run(program string, args ...string) (string, error) {
	out, err := exec.Command(program, args...).CombinedOutput()
	said := strings.Join(strings.Fields(string(out)), " ")
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", program, err, said)
	}
	return said, nil
}

// Device returns a block device of an image.
func (f *Files) Device(name string) (string, error) {
	device, err := run("losetup", "--find", "--show", filepath.Join(f.dir, name))
	if err == nil {
		f.loops = append(f.loops, device)
	}
	return device, err
}

// Mount the file system of an image read-only. The caller unmounts it.
func (f *Files) Mount(name, point string) error {
	const options = "ro,nosuid,nodev"
	device, err := f.Device(name)
	if err != nil {
		return err
	}
	if _, err = run("mount", "-o", options, device, point); err != nil {
		// XFS refuses a second mount of one UUID.
		if _, again := run("mount", "-t", "xfs", "-o", options+",nouuid", device, point); again != nil {
			return errors.Join(f.Err(), err)
		}
	}
	return f.releaseDevices() // so it goes with the mount, even if this process is killed
}

// Unmount a directory. Programs that still use it get errors when this process ends.
func Unmount(point string) error {
	_, err := run("umount", "--lazy", "--no-canonicalize", point)
	return err
}

// releaseDevices lets each go with its last user.
func (f *Files) releaseDevices() (failure error) {
	for _, device := range f.loops {
		_, err := run("losetup", "--detach", device)
		failure = errors.Join(failure, err)
	}
	f.loops = nil
	return failure
}

// Close removes the devices and the files.
func (f *Files) Close() error {
	err := errors.Join(f.releaseDevices(), Unmount(f.dir))
	if err == nil && f.own {
		err = os.Remove(f.dir)
	}
	return err
}
