//go:build linux

package xfs

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// XFS counts a tree by the project number that each of its files has. It does not know the tree's top directory. So
// the hidden directory has a symbolic link for each project, with that directory's handle.
const projectPrefix = "project-"

// projects has the number of each top directory.
type projects struct {
	mu   sync.Mutex
	tops map[fs.Handle]uint32
}

// extended is the kernel's fsxattr.
type extended struct {
	flags, extentSize, extents, project, cowExtentSize uint32
	_                                                  [8]byte
}

const (
	getExtended, setExtended = 0x801C581F, 0x401C5820 // FS_IOC_FSGETXATTR, FS_IOC_FSSETXATTR
	// passesProject is the flag of a directory whose new files get its project, and that takes no others.
	passesProject = 0x200
)

func projectName(id uint32) string { return projectPrefix + strconv.FormatUint(uint64(id), 10) }

// readProjects finds them among the entries of the hidden directory.
func (d *Disk) readProjects(entries []os.DirEntry) error {
	d.projects.tops = map[fs.Handle]uint32{}
	for _, e := range entries {
		number, found := strings.CutPrefix(e.Name(), projectPrefix)
		id, err := strconv.ParseUint(number, 10, 32)
		if !found || err != nil || e.Name() == exportName {
			continue
		}
		target := make([]byte, 16)
		n, err := unix.Readlinkat(d.hiddenDir, e.Name(), target)
		if err != nil {
			return err
		}
		if top, err := strconv.ParseUint(string(target[:n]), 16, 64); err == nil {
			d.projects.tops[top] = uint32(id)
		}
	}
	// In an adopted XFS it may have inherited a project, and would then refuse links to the files of all others.
	return setProject(&openFile{fd: d.hiddenDir, kind: unix.S_IFDIR}, 0)
}

// project begins or ends that of a directory, and returns its number. Both may be repeated.
func (d *Disk) project(dir fs.Handle, p *fspb.Project) (uint64, error) {
	d.projects.mu.Lock()
	defer d.projects.mu.Unlock()
	id, err := d.projects.tops[dir], error(nil)
	switch {
	case d.readOnly:
		return 0, unix.EPERM
	case p.GetEnd() && id != 0:
		err = d.endProject(dir, id)
	case !p.GetEnd() && id == 0:
		id, err = d.beginProject(dir)
	}
	if err != nil {
		return 0, err
	}
	return uint64(id), d.forceLog()
}

// beginProject takes a number that has neither files nor limits. Files keep theirs when they leave a tree.
func (d *Disk) beginProject(dir fs.Handle) (uint32, error) {
	counted, err := d.quota(&fspb.Quota{Kind: fspb.Quota_KIND_PROJECT})
	if err != nil && !lacksQuotas(err) {
		return 0, err
	}
	taken := slices.Collect(maps.Values(d.projects.tops))
	for _, q := range counted {
		taken = append(taken, q.GetId())
	}
	id := slices.Max(append(taken, 0)) + 1
	for id == 0 || slices.Contains(taken, id) { // an adopted XFS may use the highest number
		id++
	}
	err = d.withReserve(func() error { return unix.Symlinkat(linkName(dir), d.hiddenDir, projectName(id)) })
	if err == nil {
		d.projects.tops[dir] = id
	}
	return id, err
}

// endProject lifts the limits too, since files that have left the tree would stay under them.
func (d *Disk) endProject(dir fs.Handle, id uint32) error {
	none := &fspb.Quota{Kind: fspb.Quota_KIND_PROJECT, Id: id, MaxBytes: new(uint64), MaxFiles: new(uint64)}
	if _, err := d.quota(none); err != nil && !lacksQuotas(err) {
		return err
	}
	if err := unix.Unlinkat(d.hiddenDir, projectName(id), 0); err != nil {
		return err
	}
	delete(d.projects.tops, dir)
	return nil
}

func lacksQuotas(err error) bool { return errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.ESRCH) }

// nameProjects gives those of some quotas their paths that are of projects whose directories still exist.
func (d *Disk) nameProjects(quotas []*fspb.Quota) {
	tops := map[uint32]fs.Handle{}
	d.projects.mu.Lock()
	for top, id := range d.projects.tops {
		tops[id] = top
	}
	d.projects.mu.Unlock()
	for _, q := range quotas {
		top := tops[q.GetId()]
		if q.GetKind() != fspb.Quota_KIND_PROJECT || top == 0 {
			continue
		}
		if _, errno := d.Stat(top); errno == fs.OK {
			q.Path = d.Path(top)
		}
	}
}

// joinProject gives a file its own project if it is the top of one, and else what its directory passes on.
func (d *Disk) joinProject(f *openFile, h, dir fs.Handle) error {
	d.projects.mu.Lock()
	id := d.projects.tops[h]
	d.projects.mu.Unlock()
	if id != 0 {
		return setProject(f, id)
	}
	var above extended
	err := d.use(dir, func(f *openFile) error { return ioctl(f.fd, getExtended, unsafe.Pointer(&above)) })
	if err != nil {
		return err
	}
	if above.flags&passesProject == 0 {
		return setProject(f, 0)
	}
	return setProject(f, above.project)
}

func setProject(f *openFile, id uint32) error {
	if f.special() {
		return setProjectOfSpecial(f, id)
	}
	var before extended
	if err := ioctl(f.fd, getExtended, unsafe.Pointer(&before)); err != nil {
		return err
	}
	after := before
	after.project = id
	after.flags &^= passesProject
	if f.kind == unix.S_IFDIR && id != 0 {
		after.flags |= passesProject
	}
	if after == before {
		return nil
	}
	return ioctl(f.fd, setExtended, unsafe.Pointer(&after))
}

// setProjectOfSpecial is for a symbolic link, FIFO, socket or device. Only new kernels can do that. On the others the
// file stays outside, as it does with xfs_quota.
func setProjectOfSpecial(f *openFile, id uint32) error {
	var a struct { // the kernel's file_attr
		flags                                       uint64
		extentSize, extents, project, cowExtentSize uint32
	}
	path, err := unix.BytePtrFromString(f.path())
	if err != nil {
		return err
	}
	call := func(number uintptr) unix.Errno {
		_, _, errno := unix.Syscall6(number, 0, uintptr(unsafe.Pointer(path)), uintptr(unsafe.Pointer(&a)),
			unsafe.Sizeof(a), 0, 0)
		return errno
	}
	errno := call(unix.SYS_FILE_GETATTR)
	if errno == 0 && a.project != id {
		a.project = id
		errno = call(unix.SYS_FILE_SETATTR)
	}
	switch errno {
	case 0, unix.ENOSYS, unix.EOPNOTSUPP, unix.ENOTTY:
		return nil
	}
	return errno
}
