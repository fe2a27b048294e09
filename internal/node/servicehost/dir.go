package servicehost

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
	"github.com/holdfast-ha/holdfast/internal/linux/selinux"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// Files in a service's OwnDir, beside the secrets. No secret can have these names.
const (
	// ownerFile has the names of the service and of its recipe.
	ownerFile = "name"
	// fromFile has the fingerprint of what was copied in.
	fromFile = "from"
	// madeWithFile has the values that the script has used for the data, in JSON.
	madeWithFile = "made-with.json"
)

func ownFile(dir, name string) string { return filepath.Join(dir, recipe.OwnDir, name) }

// ownerOf a directory; empty: no recipe has marked it.
func ownerOf(dir string) (service, recipeName string) {
	text, _ := os.ReadFile(ownFile(dir, ownerFile))
	service, recipeName, _ = strings.Cut(strings.TrimSpace(string(text)), " ")
	return service, recipeName
}

// exists errs towards yes: what can't be looked at is not overwritten.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// nearest is the path, or the first of its parents that exists.
func nearest(path string) string {
	for !exists(path) {
		path = filepath.Dir(path)
	}
	return path
}

func (s survey) dir() {
	dir := s.q.GetDir()
	if dir == "" {
		return
	}
	if real, err := filepath.EvalSymlinks(nearest(dir)); err == nil && real != nearest(dir) {
		s.problem("%s leads through a symbolic link: name the real directory with --dir", dir)
	}
	var err error
	switch service, recipeName := ownerOf(dir); {
	case s.q.GetStorage() == recipe.Files && mountedAt(recipe.Device(s.q.GetService()), dir):
	case s.q.GetStorage() == recipe.Files && isMountPoint(dir):
		err = fmt.Errorf("something is mounted at %s", dir)
	case s.q.GetStorage() == recipe.Local && isShared(nearest(dir)):
		err = fmt.Errorf("%s is on a network or cluster file system, but each node needs a copy of its own", dir)
	case s.q.GetStorage() == recipe.Local && service == s.q.GetService():
		s.DataRecipe, s.HasData = recipeName, exists(filepath.Join(dir, recipe.DataDir))
		if mark, err := os.Stat(ownFile(dir, ownerFile)); err == nil {
			s.MarkedMs = mark.ModTime().UnixMilli()
		}
	default:
		err = vacant(dir)
	}
	if err != nil {
		s.problem("%v: choose another directory with --dir", err)
	}
	s.Room = freeBytes(nearest(dir))
}

// sharedTypes are the file systems that other machines may write too. Holdfast's own one is among those of FUSE.
var sharedTypes = []uint32{
	unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC,
	unix.OCFS2_SUPER_MAGIC, gfs2Magic, unix.FUSE_SUPER_MAGIC,
}

const gfs2Magic = 0x01161970

func isShared(path string) bool {
	var st unix.Statfs_t
	return unix.Statfs(path, &st) == nil && slices.Contains(sharedTypes, uint32(st.Type))
}

func isMountPoint(dir string) bool {
	all, _ := mounts.Read(mounts.Own) // the mount's own agent looks again
	return slices.ContainsFunc(all, func(m mounts.Mount) bool { return m.Point == dir })
}

// vacant returns an error unless a directory is missing or empty. An OwnDir without an owner is an interrupted mark.
func vacant(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	owner, _ := ownerOf(dir)
	for _, e := range entries {
		if e.Name() != "lost+found" && (e.Name() != recipe.OwnDir || owner != "") {
			return fmt.Errorf("%s is not empty", dir)
		}
	}
	return nil
}

func freeBytes(dir string) int64 {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return 0
	}
	return int64(st.Bavail) * st.Bsize
}

// makeDirs makes a directory and its parents so that the service's user can pass them, whatever the daemon's umask.
func makeDirs(dir string) error {
	if exists(dir) {
		return nil
	}
	if err := makeDirs(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	return errors.Join(os.Chmod(dir, 0o755), atomicfile.SyncDir(filepath.Dir(dir)))
}

// mark a directory as the service's, and give it the secrets that it lacks: those of the job, or else new ones.
func (j *job) mark(dir string, secrets []string) error {
	if err := os.MkdirAll(filepath.Join(dir, recipe.OwnDir), 0o700); err != nil {
		return err
	}
	if err := atomicfile.Write(ownFile(dir, ownerFile), []byte(j.service+" "+j.recipe+"\n"), 0o600); err != nil {
		return err
	}
	for _, name := range secrets {
		value := j.values[name]
		if value == "" && exists(ownFile(dir, name)) {
			continue
		}
		if value == "" {
			value = strings.ToLower(rand.Text())
		}
		if err := atomicfile.Write(ownFile(dir, name), []byte(value+"\n"), 0o600); err != nil {
			return err
		}
	}
	return atomicfile.SyncDir(dir)
}

// readOwn returns the files of OwnDir that exist.
func readOwn(dir string, names ...string) recipe.Values {
	values := recipe.Values{}
	for _, name := range names {
		if text, err := os.ReadFile(ownFile(dir, name)); err == nil {
			values[name] = oneLine(string(text))
		}
	}
	return values
}

func (j *job) keep(ctx context.Context, step *v1.WorkRequest_Keep) error {
	dir := step.GetDir()
	if step.GetCreate() {
		if service, _ := ownerOf(dir); service != j.service {
			if err := vacant(dir); err != nil {
				return err
			}
		}
		if err := makeDirs(dir); err != nil {
			return err
		}
		if err := j.mark(dir, step.GetSecrets()); err != nil {
			return err
		}
		if err := selinux.Relabel(ctx, dir); err != nil {
			return err
		}
	}
	values := readOwn(dir, append(step.GetSecrets(), fromFile)...)
	for name, value := range readMadeWith(dir) {
		values[recipe.MadeWith+name] = value
	}
	j.report(&v1.WorkResponse{Values: values})
	return nil
}

// noteMadeWith which values the data are made. A later run with other values does not change the data.
func (j *job) noteMadeWith(step *v1.WorkRequest_Fill) error {
	used := maps.Clone(j.values)
	maps.DeleteFunc(used, func(name, _ string) bool {
		return !recipe.Uses(step.GetScript(), name) || slices.Contains(step.GetSecrets(), name)
	})
	text, err := json.Marshal(used)
	if err != nil {
		return err
	}
	return atomicfile.Write(ownFile(step.GetDir(), madeWithFile), text, 0o600)
}

// readMadeWith returns nothing for data that somebody has made by hand.
func readMadeWith(dir string) (used recipe.Values) {
	text, err := os.ReadFile(ownFile(dir, madeWithFile))
	if err != nil || json.Unmarshal(text, &used) != nil {
		return nil
	}
	return used
}

// fillDir makes the data unless they are there (H3).
func (j *job) fillDir(ctx context.Context, step *v1.WorkRequest_Fill) error {
	dir := step.GetDir()
	data, fresh := filepath.Join(dir, recipe.DataDir), filepath.Join(dir, recipe.NewDir)
	if exists(data) {
		return sameSource(ctx, step.GetFrom(), readOwn(dir, fromFile)[fromFile])
	}
	if step.GetCompare() {
		return nil
	}
	if err := clearAway(dir, step.GetFrom()); err != nil { // first, since it may have filled the disk
		return err
	}
	if err := errors.Join(j.mark(dir, step.GetSecrets()), j.noteMadeWith(step)); err != nil {
		return err
	}
	if err := makeDirs(fresh); err != nil {
		return err
	}
	// A new file system has no labels. What the script makes inherits these.
	if err := selinux.Relabel(ctx, dir); err != nil {
		return err
	}
	values := readOwn(dir, step.GetSecrets()...)
	values["new"], values["from"] = fresh, step.GetFrom()
	var err error
	if step.GetFrom() == "" {
		j.say("makes the data")
		err = j.run(ctx, step.GetScript(), values)
	} else {
		err = j.copyIn(ctx, step, values)
	}
	if err != nil {
		return err
	}
	if err := syncFileSystem(dir); err != nil {
		return err
	}
	if err := unix.Renameat2(unix.AT_FDCWD, fresh, unix.AT_FDCWD, data, unix.RENAME_NOREPLACE); err != nil {
		return fmt.Errorf("%s can't be renamed to %s: %w", fresh, data, err)
	}
	return atomicfile.SyncDir(dir)
}

func syncFileSystem(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(f.Fd())), f.Close())
}

// copying is in fromFile while a copy from that path is under way.
const copying = "copying "

// clearAway what an interrupted run has left. Only half a copy of the source that is copied again is removed, since
// there may be no room for two. All else is put aside: somebody may have used it.
func clearAway(dir, from string) error {
	fresh := filepath.Join(dir, recipe.NewDir)
	if user := userOf(fresh); user != "" {
		return fmt.Errorf("%s uses %s: end it", user, fresh)
	}
	source, isHalfCopy := strings.CutPrefix(readOwn(dir, fromFile)[fromFile], copying)
	if isHalfCopy && source == from {
		return os.RemoveAll(fresh)
	}
	if isHalfCopy && from == "" && exists(fresh) {
		return fmt.Errorf("%s has an unfinished copy of %s: add --from %[2]s", fresh, source)
	}
	if err := os.RemoveAll(ownFile(dir, fromFile)); err != nil {
		return err
	}
	for n := 1; exists(fresh); n++ {
		if aside := fmt.Sprintf("%s.%d", fresh, n); !exists(aside) {
			return os.Rename(fresh, aside)
		}
	}
	return nil
}

// copyIn copies the source, and runs the script on the copy.
func (j *job) copyIn(ctx context.Context, step *v1.WorkRequest_Fill, values recipe.Values) error {
	from, dir := step.GetFrom(), step.GetDir()
	if err := atomicfile.Write(ownFile(dir, fromFile), []byte(copying+from+"\n"), 0o600); err != nil {
		return err
	}
	source, err := whileUnchanged(ctx, from, func(size int64) error {
		free := freeBytes(dir)
		err := j.during(
			func() error { return j.run(ctx, `cp -a "$from/." "$new"`, values) },
			func() *v1.WorkResponse {
				done := min(max(free-freeBytes(dir), 0), size)
				return &v1.WorkResponse{Progress: "copies " + from, Done: done, Total: size}
			})
		if err != nil {
			return err
		}
		if err := labelCopy(ctx, from, dir, values["new"]); err != nil {
			return err
		}
		return j.run(ctx, step.GetScript(), values)
	})
	if err != nil {
		return err
	}
	return atomicfile.Write(ownFile(dir, fromFile), []byte(source+"\n"), 0o600)
}

// eraseDir empties a directory of the service. Its mark goes last, so that this can be repeated.
func (j *job) eraseDir(dir string) error {
	if service, _ := ownerOf(dir); service != j.service {
		return vacant(dir)
	}
	if user := userOf(dir); user != "" {
		return fmt.Errorf("%s uses %s: end it", user, dir)
	}
	all, err := mounts.Read(mounts.Own)
	if err != nil {
		return err
	}
	for _, m := range all {
		if strings.HasPrefix(m.Point, dir+"/") {
			return fmt.Errorf("something is mounted at %s: unmount it", m.Point)
		}
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.Name() != recipe.OwnDir && e.Name() != "lost+found" {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(filepath.Join(dir, recipe.OwnDir))
}
