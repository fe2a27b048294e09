package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// A restore has another name until it is complete, so that an interrupted one is never taken for that (K8).
const (
	unfinishedSuffix = ".restoring"
	// Both tags have the backup's identity.
	tagRestoring = "backup.restoring"
	tagRestored  = "backup.restored"
)

// encryptionOf the copy of a volume; nil: it gets none (K4). The copy has a new key.
func (c Chosen) encryptionOf(v repo.Volume) *v1.NewEncryption {
	if !v.Encrypted || c.Plain {
		return nil
	}
	sectorSize, _ := strconv.ParseUint(v.Properties[propertySectorSize], 10, 32) // else as the disks have it
	e := &v1.NewEncryption{Unlock: c.Unlock, SectorSize: uint32(sectorSize)}
	if len(e.Unlock) == 0 {
		e.Unlock = strings.Fields(v.Properties[propertyUnlock])
	}
	return e
}

// copy an image, and record the damage that it meets.
func (c Chosen) copy(ctx context.Context, a admin.Session, image *repo.Image, to io.WriterAt) error {
	progress, stop := Watch(a, "restore of "+image.Name)
	err := image.CopyTo(ctx, to, progress)
	stop()
	if _, isDamage := errors.AsType[*repo.DamageError](err); isDamage {
		_ = c.repository.NoteDamage(ctx, err) // the repository may be read-only here
		return failure.WithNext(err, "run holdfast backup verify, and take a backup that it does not name")
	}
	return err
}

// ToFile restores a volume to a new sparse file.
func (c Chosen) ToFile(ctx context.Context, a admin.Session, image *repo.Image, path string) error {
	if c.encryptionOf(image.Volume) != nil {
		return failure.Conflict("volume %s was encrypted, and a file would not be", image.Name).
			Then("add --plain to accept that, or restore it with --to-volume")
	}
	if _, err := os.Lstat(path); err == nil {
		return failure.Conflict("%s exists, and a restore overwrites nothing", path).Then("name a new file")
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*"+unfinishedSuffix)
	if err != nil {
		return failure.Usage("%v", err).Then("name a file in a directory that you may write to")
	}
	defer os.Remove(f.Name())
	if err = f.Truncate(image.Size); err == nil {
		err = c.copy(ctx, a, image, eagerFile{f})
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	err = unix.Renameat2(unix.AT_FDCWD, f.Name(), unix.AT_FDCWD, path, unix.RENAME_NOREPLACE)
	if errors.Is(err, unix.EINVAL) { // NFS lacks that flag
		err = os.Link(f.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}

// An eagerFile begins to write to its disk at once, so that little is left for the flush at the end.
type eagerFile struct{ file *os.File }

func (f eagerFile) WriteAt(b []byte, at int64) (int, error) {
	n, err := f.file.WriteAt(b, at)
	_ = unix.SyncFileRange(int(f.file.Fd()), at, int64(n), unix.SYNC_FILE_RANGE_WRITE) // the flush reports errors
	return n, err
}

// ToVolume restores a volume to a new one, GROUP/NAME. With 0 mirrors it gets as many as the original had.
func (n Node) ToVolume(ctx context.Context, c Chosen, image *repo.Image, name string, mirrors uint32) error {
	group, volume, _ := strings.Cut(name, "/")
	if group == "" || volume == "" {
		return failure.Usage("name the new volume as GROUP/VOLUME")
	}
	original, _ := strconv.ParseUint(image.Properties[propertyMirrors], 10, 32) // else the default
	return n.toVolume(ctx, c, image, &v1.CreateVolumeRequest{
		Group: group, Name: volume, Rules: &v1.VolumeRules{Mirrors: cmp.Or(mirrors, uint32(original))},
	})
}

// toVolume completes the request for the volume.
func (n Node) toVolume(ctx context.Context, c Chosen, image *repo.Image, q *v1.CreateVolumeRequest) error {
	if err := requireMaster(ctx, n.Session, q.Group); err != nil {
		return err
	}
	finish := &v1.SetVolumeRequest{NewName: new(q.Name), Tags: map[string]string{tagRestoring: "", tagRestored: c.ID}}
	maps.Copy(finish.Tags, q.Tags)
	if _, err := showVolume(ctx, n.Session, q.Group+"/"+q.Name); !hasCode(err, errcode.NotFound) {
		return cmp.Or[error](err, failure.Conflict("%s/%s exists, and a restore overwrites nothing", q.Group, q.Name).
			Then("name a new volume"))
	}
	q.Name += unfinishedSuffix
	finish.Volume = q.Group + "/" + q.Name
	if left, _ := showVolume(ctx, n.Session, finish.Volume); left.GetTags()[tagRestoring] != "" {
		if err := n.purge(ctx, finish.Volume); err != nil { // vold refuses while another restore writes to it
			return err
		}
	}
	q.Size, q.NoChecksums = image.Size, image.Properties[propertyNoChecksums] != ""
	q.Tags, q.Encryption = map[string]string{tagRestoring: c.ID}, c.encryptionOf(image.Volume)
	n.Show("making the volume " + finish.Volume)
	made, err := operation.Ask[v1.CreateVolumeResponse](ctx, n.Volumes, q)
	if err != nil {
		return err
	}
	if err := n.fill(ctx, c, image, made.GetVolume()); err != nil {
		tidy, cancel := context.WithTimeout(context.WithoutCancel(ctx), tidyLimit)
		defer cancel()
		_ = n.purge(tidy, finish.Volume) // else the next restore does
		return err
	}
	if err := operation.Tell(ctx, n.Volumes, finish); err != nil || q.Encryption == nil {
		return err
	}
	fmt.Fprintf(n.Err, "%s/%s has a new key, and no recovery key yet: run holdfast volume key recovery %[1]s/%[2]s\n",
		q.Group, finish.GetNewName())
	return nil
}

// fill leaves the holes out, since a new volume reads as zeroes.
func (n Node) fill(ctx context.Context, c Chosen, image *repo.Image, v *v1.VolumeInfo) error {
	data, err := n.dial(ctx, v)
	if err != nil {
		return err
	}
	defer data.close()
	if err := c.copy(ctx, n.Session, image, data); err != nil {
		return err
	}
	now, err := showVolume(ctx, n.Session, v.GetGroup()+"/"+v.GetName())
	if err == nil && now.GetId() != v.GetId() {
		return failure.Conflict("another restore has replaced %s/%s", v.GetGroup(), v.GetName())
	}
	return err
}

func (n Node) purge(ctx context.Context, volume string) error {
	return operation.Tell(ctx, n.Volumes, &v1.DeleteVolumeRequest{Volume: volume, Purge: true})
}
