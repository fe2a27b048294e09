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

// Head returns the beginning of a device, which has the signatures of its content.
func Head(device string) ([]byte, error) {
	f, err := os.Open(device)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("this node has no %s", device)
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, max(disksig.HeadBytes, superblockAt+superblockSize)))
}

// Lockspace returns the name of the lockspace of the GFS2 on a device. That is its UUID, so two names of one disk can't
// lead to two lockspaces.
func Lockspace(device string) (string, error) {
	head, err := Head(device)
	if err != nil {
		return "", err
	}
	sb := head[min(superblockAt, len(head)):]
	if len(sb) < superblockSize || binary.BigEndian.Uint32(sb) != magic ||
		binary.BigEndian.Uint32(sb[4:]) != superblockType {
		if content := disksig.Find(head); content != "" {
			return "", fmt.Errorf("%s holds %s, not a usable GFS2", device, content)
		}
		return "", fmt.Errorf("%s holds no GFS2", device)
	}
	protocol, _, _ := strings.Cut(string(sb[protocolAt:protocolAt+nameSize]), "\x00")
	uuid := sb[uuidAt:superblockSize]
	switch {
	case strings.HasPrefix(protocol, "fsck_"):
		return "", fmt.Errorf("fsck.gfs2 is checking %s, or was interrupted: let it run to its end", device)
	case protocol != Protocol:
		return "", fmt.Errorf("the GFS2 on %s is made for one node (%q): unmount it, and run tunegfs2 -o "+
			"lockproto=%s,locktable=%s:NAME %[1]s", device, protocol, Protocol, Cluster)
	case bytes.Equal(uuid, make([]byte, len(uuid))):
		return "", fmt.Errorf("the GFS2 on %s has no UUID: give it one with tunegfs2 -U", device)
	}
	return hex.EncodeToString(uuid), nil
}
