//go:build linux

package xfs

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

func (d *Disk) space() (*fspb.Space, error) {
	var st unix.Statfs_t
	err := unix.Fstatfs(d.root, &st)
	return &fspb.Space{
		BlockSize: uint32(st.Bsize), Blocks: st.Blocks, FreeBlocks: st.Bfree, AvailableBlocks: st.Bavail,
		Files: st.Files, FreeFiles: st.Ffree,
	}, err
}

// grow makes the file system fill its device, and returns the size of that.
func (d *Disk) grow() (uint64, error) {
	const (
		getGeometry, growData            = 0x8070587C, 0x4010586E // XFS_IOC_FSGEOMETRY_V4, XFS_IOC_FSGROWFSDATA
		geometrySize, inodesAt, blocksAt = 112, 28, 32
	)
	device, err := os.Open(d.device)
	if err != nil {
		return 0, err
	}
	defer device.Close()
	size, err := device.Seek(0, io.SeekEnd)
	if err != nil {
		return 0, err
	}
	geometry, order := new([geometrySize]byte), binary.NativeEndian
	if err := ioctl(d.root, getGeometry, unsafe.Pointer(geometry)); err != nil {
		return 0, err
	}
	wish := struct {
		blocks       uint64
		inodePercent uint32
	}{uint64(size) / uint64(order.Uint32(geometry[:])), order.Uint32(geometry[inodesAt:])}
	if wish.blocks <= order.Uint64(geometry[blocksAt:]) {
		return uint64(size), nil
	}
	return uint64(size), ioctl(d.root, growData, unsafe.Pointer(&wish))
}

// quotaBlock is the kernel's if_nextdqblk. Limits of space count KiB.
type quotaBlock struct {
	hardSpace, softSpace, bytes, hardFiles, softFiles, files, spaceTime, filesTime uint64
	valid, id                                                                      uint32
}

// nextQuota is Q_GETNEXTQUOTA.
const nextQuota = 0x800009

func (d *Disk) controlQuota(kind fspb.Quota_Kind, command, id uint32, block *quotaBlock) error {
	_, _, errno := unix.Syscall6(unix.SYS_QUOTACTL_FD, uintptr(d.root), uintptr(command<<8|uint32(kind)),
		uintptr(id), uintptr(unsafe.Pointer(block)), 0, 0)
	if errno != 0 {
		return errno
	}
	return nil
}

// maxQuotas is how many users, groups or projects one reply lists.
const maxQuotas = 100_000

// quota sets the limits that a request has, and lists all of its kind.
func (d *Disk) quota(q *fspb.Quota) (all []*fspb.Quota, _ error) {
	const set, spaceLimits, fileLimits = 0x800008, 1, 4
	limits := quotaBlock{hardSpace: (q.GetMaxBytes() + 1023) / 1024, hardFiles: q.GetMaxFiles()}
	if q.MaxBytes != nil {
		limits.valid |= spaceLimits
	}
	if q.MaxFiles != nil {
		limits.valid |= fileLimits
	}
	if limits.valid != 0 {
		if err := errors.Join(d.controlQuota(q.GetKind(), set, q.GetId(), &limits), d.forceLog()); err != nil {
			return nil, err
		}
	}
	for id := uint32(0); len(all) < maxQuotas; {
		var b quotaBlock
		if err := d.controlQuota(q.GetKind(), nextQuota, id, &b); errors.Is(err, unix.ENOENT) {
			break
		} else if err != nil {
			return nil, err
		}
		maxBytes := b.hardSpace * 1024
		all = append(all, &fspb.Quota{
			Kind: q.GetKind(), Id: b.id, Bytes: b.bytes, Files: b.files, MaxBytes: &maxBytes, MaxFiles: &b.hardFiles,
		})
		if id = b.id + 1; id == 0 {
			break
		}
	}
	return all, nil
}
