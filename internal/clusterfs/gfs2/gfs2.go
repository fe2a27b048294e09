// Package gfs2 has what agent, daemon and commands know of a GFS2 file system (docs/design/gfs2.md): its names and its
// superblock.
package gfs2

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/linux/disksig"
)

const (
	// Type of the file system.
	Type = "gfs2"
	// Cluster is the name by which the kernels know every Holdfast cluster. It begins each lock table.
	Cluster = "holdfast"
	// Protocol is that of a GFS2 that several nodes mount.
	Protocol = "lock_dlm"
)

// DeviceOf returns the block device of a file system that is named GROUP/VOLUME, or by a disk's path.
func DeviceOf(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return clusterfs.DeviceDir + name
}

// Places in struct gfs2_sb, which is big-endian.
const (
	superblockAt   = 64 << 10
	superblockSize = 272
	magic          = 0x01161970
	superblockType = 1
	protocolAt     = 96
	nameSize       = 64
	uuidAt         = 256
)

// The name of a protocol begins with one of these.
const lockPrefix, repairPrefix = "lock_", "fsck_"

// Head returns the beginning of a device, which has the signatures of its content.
func Head(device string) ([]byte, error) {
	f, err := os.Open(device)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("this node has no %s", device)
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // another node may have written; without a cache it fails
	return io.ReadAll(io.LimitReader(f, max(disksig.HeadBytes, superblockAt+superblockSize)))
}

// A Superblock is what Holdfast reads of one.
type Superblock struct {
	// Lockspace is the UUID, so two names of one disk can't lead to two lockspaces. It is empty without a UUID.
	Lockspace string
	Protocol  string
}

// Repairing says whether a repair has begun, and has not ended.
func (s Superblock) Repairing() bool { return strings.HasPrefix(s.Protocol, repairPrefix) }

// ReadSuperblock fails if a device has none.
func ReadSuperblock(device string) (s Superblock, _ error) {
	head, err := Head(device)
	if err != nil {
		return s, err
	}
	if len(head) == 0 { // as a volume's device reads before it is connected
		return s, fmt.Errorf("%s is not ready: it has no size; connect its disk or start its volume", device)
	}
	sb := head[min(superblockAt, len(head)):]
	if len(sb) < superblockSize || binary.BigEndian.Uint32(sb) != magic ||
		binary.BigEndian.Uint32(sb[4:]) != superblockType {
		if content := disksig.Find(head); content != "" {
			return s, fmt.Errorf("%s holds %s, not a usable GFS2", device, content)
		}
		return s, fmt.Errorf("%s holds no GFS2", device)
	}
	s.Protocol, _, _ = strings.Cut(string(sb[protocolAt:protocolAt+nameSize]), "\x00")
	if uuid := sb[uuidAt:superblockSize]; !bytes.Equal(uuid, make([]byte, len(uuid))) {
		s.Lockspace = hex.EncodeToString(uuid)
	}
	return s, nil
}

// MarkRepair sets or clears the mark by which fsck.gfs2 keeps mounts away. fsck.gfs2 leaves its own in this node's
// cache at first; this one is on the disk at the return.
func MarkRepair(device string, repairing bool) error {
	s, err := ReadSuperblock(device)
	if err != nil || !s.Repairing() && !strings.HasPrefix(s.Protocol, lockPrefix) {
		return err
	}
	prefix := lockPrefix
	if repairing {
		prefix = repairPrefix
	}
	f, err := os.OpenFile(device, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte(prefix), superblockAt+protocolAt)
	return errors.Join(err, f.Sync(), f.Close())
}

// Lockspace returns the name of the lockspace of a GFS2 that may be mounted.
func Lockspace(device string) (string, error) {
	s, err := ReadSuperblock(device)
	switch {
	case err != nil:
		return "", err
	case s.Repairing():
		return "", fmt.Errorf("fsck.gfs2 is checking %s, or was interrupted: let it run to its end", device)
	case s.Protocol != Protocol:
		return "", fmt.Errorf("the GFS2 on %s is made for one node (%q): unmount it, and run tunegfs2 -o "+
			"lockproto=%s,locktable=%s:NAME %[1]s", device, s.Protocol, Protocol, Cluster)
	case s.Lockspace == "":
		return "", fmt.Errorf("the GFS2 on %s has no UUID: give it one with tunegfs2 -U", device)
	}
	return s.Lockspace, nil
}
