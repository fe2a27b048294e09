package pool

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
)

const (
	// markFile has the node's name. It is missing while the directory's file system is not mounted.
	markFile    = "holdfast-pool"
	sliceSuffix = ".slice"
	// keptFree is left to the others who write to the file system, or a tenth of that if this is less.
	keptFree = 1 << 30
)

// A directory has a preallocated file for each slice.
type directory string

func openDirectory(path string) (store, error) {
	if _, err := os.Stat(filepath.Join(path, markFile)); err != nil {
		return nil, fmt.Errorf("%w: mount its file system", err)
	}
	_, err := os.ReadDir(path)
	return directory(path), err
}

func (p Pool) markDirectory(path string, members []member, dryRun bool) error {
	for _, m := range members {
		if m.ID == "" && m.Path != path && onOneFileSystem(m.Path, path) {
			return fmt.Errorf("%s adds no room: %s is on the same file system", path, m.Path)
		}
	}
	mark := filepath.Join(path, markFile)
	if text, err := os.ReadFile(mark); err == nil {
		return checkOwner(path, strings.TrimSpace(string(text)), p.Node)
	}
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		if e.Name() != "lost+found" && !strings.Contains(e.Name(), markFile) { // a crash may leave half a mark
			return fmt.Errorf("%s is not empty: choose an empty directory", path)
		}
	}
	if err != nil || dryRun {
		return err
	}
	return atomicfile.Write(mark, []byte(p.Node+"\n"), 0o600)
}

func checkOwner(path, owner, node string) error {
	if owner != node {
		return fmt.Errorf("%s is in the pool of the node %q: remove it there first", path, owner)
	}
	return nil
}

func onOneFileSystem(a, b string) bool {
	var x, y unix.Stat_t
	return unix.Stat(a, &x) == nil && unix.Stat(b, &y) == nil && x.Dev == y.Dev
}

func (d directory) path() string { return string(d) }

func (d directory) slices() (all []*v1.PoolSlice) {
	entries, _ := os.ReadDir(d.path()) // it was readable when it was opened
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() && strings.HasSuffix(e.Name(), sliceSuffix) {
			service, _, _ := strings.Cut(e.Name(), ".")
			path := filepath.Join(d.path(), e.Name())
			all = append(all, &v1.PoolSlice{Service: service, Path: path, Size: usable(info.Size())})
		}
	}
	return all
}

func (d directory) gaps() []span {
	var st unix.Statfs_t
	if unix.Statfs(d.path(), &st) != nil {
		return nil
	}
	free := int64(st.Bavail)*st.Bsize - min(keptFree, int64(st.Blocks)*st.Bsize/10)
	for _, slice := range d.slices() { // a discard punches holes, whose space the service may need again
		var file unix.Stat_t
		if unix.Stat(slice.Path, &file) == nil {
			free -= max(0, file.Size-file.Blocks*sysSector)
		}
	}
	return []span{{length: free / mib * mib}}
}

// tidy removes the files that have never got their size.
func (d directory) tidy(ctx context.Context) (err error) {
	for _, slice := range d.slices() {
		if slice.Size == 0 {
			err = errors.Join(err, d.drop(ctx, slice.Path))
		}
	}
	return err
}

func (d directory) cut(_ context.Context, service string, at span) error {
	path := filepath.Join(d.path(), service+"."+strings.ToLower(rand.Text()[:8])+sliceSuffix)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, at.length); err != nil {
		return errors.Join(fmt.Errorf("%s can't reserve the space: %w", d, err), os.Remove(path))
	}
	return errors.Join(f.Truncate(at.length), f.Sync(), atomicfile.SyncDir(d.path()))
}

func (d directory) drop(_ context.Context, slice string) error {
	return errors.Join(os.Remove(slice), atomicfile.SyncDir(d.path()))
}

func (d directory) unmark() error { return os.Remove(filepath.Join(d.path(), markFile)) }
