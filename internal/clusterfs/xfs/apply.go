//go:build linux

package xfs

import (
	"errors"
	"maps"
	"runtime"

	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/link"
)

// Apply makes a change. The client's kernel has checked the caller's rights.
func (d *Disk) Apply(c *fspb.Change, data []byte) (written uint64, _ fs.Errno) {
	defer link.Recycle(data)
	if d.readOnly {
		return 0, fs.Errno(unix.EPERM) // EROFS would mean that XFS has failed
	}
	err := d.use(c.GetFile(), func(f *openFile) error {
		if f.kind == unix.S_IFREG {
			defer d.noteWritten(c.GetFile())
		}
		try := func() error {
			if fs.ChangesNames(c) {
				return d.changeNames(f, c)
			}
			if dir := c.GetJoinProject(); dir != 0 {
				return d.joinProject(f, c.GetFile(), dir)
			}
			if c.GetCopy() != nil {
				return d.copyRange(f, c.GetCopy(), &written)
			}
			return changeFile(f, c, data, &written)
		}
		if c.GetRepeated() || c.GetBehind() { // its program may take it for done
			return d.withReserve(try)
		}
		return try()
	})
	if written > 0 && (errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) || errors.Is(err, unix.EFBIG)) {
		return written, fs.OK // a short write
	}
	return written, errnoOf(err)
}

func changeFile(f *openFile, c *fspb.Change, data []byte, written *uint64) error {
	switch k := c.GetKind().(type) {
	case *fspb.Change_Write:
		for *written < uint64(len(data)) {
			n, err := unix.Pwrite(f.fd, data[*written:], int64(k.Write+*written))
			if err != nil {
				return err
			}
			*written += uint64(n)
		}
		return nil
	case *fspb.Change_SetAttr:
		return setAttr(f, k.SetAttr)
	case *fspb.Change_Allocate:
		return f.allocate(k.Allocate, c.GetRepeated())
	case *fspb.Change_SetXattr:
		return unix.Setxattr(f.path(), string(k.SetXattr), data, 0)
	case *fspb.Change_RemoveXattr:
		err := unix.Removexattr(f.path(), string(k.RemoveXattr))
		if c.GetRepeated() && errors.Is(err, unix.ENODATA) {
			return nil
		}
		return err
	}
	return unix.ENOSYS
}

// copyRange lets XFS share the blocks where it can.
func (d *Disk) copyRange(to *openFile, c *fspb.Copy, copied *uint64) error {
	return d.use(c.GetSource(), func(from *openFile) error {
		source, offset := int64(c.GetSourceOffset()), int64(c.GetOffset())
		n, err := unix.CopyFileRange(from.fd, &source, to.fd, &offset, int(c.GetLength()), 0)
		*copied = uint64(max(n, 0))
		return err
	})
}

// setAttr changes the owner before the mode, since that clears setuid, and the times last.
func setAttr(f *openFile, set *fspb.SetAttr) error {
	times := set.Atime != nil || set.Mtime != nil
	nothing := set.Size == nil && set.Mode == nil && !times
	if set.Uid != nil || set.Gid != nil || nothing {
		if err := unix.Fchownat(f.fd, "", idOf(set.Uid), idOf(set.Gid), unix.AT_EMPTY_PATH); err != nil {
			return err
		}
	}
	if set.Size != nil {
		if err := unix.Ftruncate(f.fd, int64(set.GetSize())); err != nil {
			return err
		}
	}
	if set.Mode != nil {
		if err := f.chmod(set.GetMode() &^ unix.S_IFMT); err != nil {
			return err
		}
	}
	if times {
		return f.setTimes(&[2]unix.Timespec{timespec(set.Atime), timespec(set.Mtime)})
	}
	return nil
}

func idOf(id *uint32) int {
	if id == nil {
		return -1
	}
	return int(*id)
}

func timespec(t *fspb.Time) unix.Timespec {
	if t == nil {
		return unix.Timespec{Nsec: unix.UTIME_OMIT}
	}
	return unix.Timespec{Sec: t.GetSeconds(), Nsec: int64(t.GetNanos())}
}

func (d *Disk) changeNames(dir *openFile, c *fspb.Change) error {
	switch k := c.GetKind().(type) {
	case *fspb.Change_Create:
		if err := checkName(c.GetFile(), k.Create.GetName()); err != nil {
			return err
		}
		if k.Create.GetSpare() != 0 {
			return d.nameSpare(dir, k.Create)
		}
		return create(dir, k.Create)
	case *fspb.Change_Link:
		if err := checkName(c.GetFile(), k.Link.GetName()); err != nil {
			return err
		}
		return d.use(k.Link.GetTarget(), func(target *openFile) error {
			return unix.Linkat(target.fd, "", dir.fd, string(k.Link.GetName()), unix.AT_EMPTY_PATH)
		})
	case *fspb.Change_Remove:
		if err := checkName(c.GetFile(), k.Remove.GetName()); err != nil {
			return err
		}
		flags := 0
		if k.Remove.GetDirectory() {
			flags = unix.AT_REMOVEDIR
		}
		defer d.unlinked(k.Remove.GetVictim())
		return unix.Unlinkat(dir.fd, string(k.Remove.GetName()), flags)
	case *fspb.Change_Rename:
		return d.rename(dir, c.GetFile(), k.Rename)
	}
	return unix.ENOSYS
}

func (d *Disk) rename(from *openFile, dir fs.Handle, r *fspb.Rename) error {
	if err := errors.Join(checkName(dir, r.GetName()), checkName(r.GetNewDirectory(), r.GetNewName())); err != nil {
		return err
	}
	flags := uint(0)
	if r.GetExchange() {
		flags = unix.RENAME_EXCHANGE
	}
	if r.GetVictim() != 0 {
		defer d.unlinked(r.GetVictim())
	}
	return d.use(r.GetNewDirectory(), func(to *openFile) error {
		return unix.Renameat2(from.fd, string(r.GetName()), to.fd, string(r.GetNewName()), flags)
	})
}

// create makes a file with its owner in one step, so that no crash leaves one of root's.
func create(dir *openFile, c *fspb.Create) error {
	name, mode := string(c.GetName()), modeIn(dir, c)
	return as(c.GetUid(), c.GetGid(), func() error {
		switch mode & unix.S_IFMT {
		case unix.S_IFDIR:
			return unix.Mkdirat(dir.fd, name, mode&^unix.S_IFMT)
		case unix.S_IFLNK:
			return unix.Symlinkat(string(c.GetTarget()), dir.fd, name)
		}
		return unix.Mknodat(dir.fd, name, mode, int(c.GetRdev()))
	})
}

// modeIn returns the mode for a new file. A default ACL takes the umask's place.
func modeIn(dir *openFile, c *fspb.Create) uint32 {
	if hasDefaultACL(dir.fd) {
		return c.GetMode()
	}
	return c.GetMode() &^ (c.GetUmask() & 0o777)
}

// as calls do with a user's ids for new files, and with root's rights.
func as(uid, gid uint32, do func() error) error {
	const noSetuidFixup = 1 << 2 // SECBIT_NO_SETUID_FIXUP
	if uid == 0 && gid == 0 {
		return do()
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_SECUREBITS, noSetuidFixup, 0, 0, 0); err != nil {
		return err
	}
	// These calls report no failure, and root's have none.
	_, _ = unix.SetfsgidRetGid(int(gid))
	_, _ = unix.SetfsuidRetUid(int(uid))
	err := do()
	_, _ = unix.SetfsuidRetUid(0)
	_, _ = unix.SetfsgidRetGid(0)
	return err
}

func (d *Disk) noteWritten(h fs.Handle) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.changes++
	d.written[h] = d.changes
}

// Flush makes files durable. Those with changed data are synced one by one. XFS's log has all other changes in one
// order, so one force of the log covers them.
func (d *Disk) Flush(files []fs.Handle, dataOnly bool) fs.Errno {
	if d.readOnly {
		return fs.OK
	}
	d.mu.Lock()
	upTo := d.changes
	var written []fs.Handle
	for _, h := range files {
		if d.written[h] != 0 {
			written = append(written, h)
		}
	}
	d.mu.Unlock()
	err := d.flush(files, written, dataOnly)
	if err != nil {
		return errnoOf(err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(files) == 0 {
		maps.DeleteFunc(d.written, func(_ fs.Handle, change uint64) bool { return change <= upTo })
	}
	for _, h := range written {
		if d.written[h] <= upTo {
			delete(d.written, h)
		}
	}
	return fs.OK
}

func (d *Disk) flush(files, written []fs.Handle, dataOnly bool) error {
	if len(files) == 0 {
		if err := unix.Syncfs(d.root); err != nil {
			return err
		}
		return d.forceLog() // before Linux 5.17, syncfs hides a failure of the log
	}
	sync := unix.Fsync
	if dataOnly {
		sync = unix.Fdatasync
	}
	synced := 0
	for _, h := range written {
		err := d.use(h, func(f *openFile) error { return sync(f.fd) })
		if err == nil {
			synced++
		} else if !errors.Is(err, unix.ESTALE) { // else the log has its deletion
			return err
		}
	}
	if synced == len(files) {
		return nil
	}
	return d.forceLog()
}

// forceLog makes a small change, and syncs that with all before it.
func (d *Disk) forceLog() error {
	if err := unix.Fchmod(d.hiddenDir, 0o700); err != nil {
		return err
	}
	return unix.Fsync(d.hiddenDir)
}
