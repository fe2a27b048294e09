package qemu

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// QEMU takes a guest into a machine with other devices, or with another disk at the same path, without a word. So the
// two nodes compare both before anything moves.

// Hardware is what the guest sees of each attribute. Paths and bridges may differ between nodes.
func (c Config) Hardware() map[string]string {
	var disks, cards []string
	for _, d := range c.Disks {
		what := d.Format
		if d.Network != "" {
			what += " " + d.Path
		}
		if d.ReadOnly {
			what += " readonly"
		}
		disks = append(disks, what)
	}
	for _, card := range c.Cards {
		cards = append(cards, fmt.Sprintf("%s %s queues=%d", card.Model, card.MAC, card.Queues))
	}
	set := func(path string) string { return map[bool]string{true: "set", false: "unset"}[path != ""] }
	drive, firmware := "unset", set(c.Firmware)
	if c.CDDrive {
		drive = "set"
	}
	if c.Firmware == UEFI {
		firmware = UEFI
	}
	// A release without these attributes offers no value for them, which must equal "off".
	on := func(is bool) string { return map[bool]string{true: "true"}[is] }
	return map[string]string{
		"StateVolume": c.StateVolume, "SecureBoot": on(c.SecureBoot), "TPM": on(c.TPM),
		"Memory": fmt.Sprintf("%dM", c.Memory>>20), "CPUs": fmt.Sprint(c.CPUs), "CPUModel": c.CPUModel,
		"Volumes": strings.Join(c.Volumes, " "), "Disks": strings.Join(disks, ", "), "DiskBus": c.DiskBus,
		"Networks": strings.Join(cards, ", "), "Arguments": strings.Join(c.Extra, " "), "ISO": drive,
		"Firmware": firmware, "FirmwareVariables": set(c.FirmwareVariables), "Kernel": set(c.Kernel),
	}
}

// Written are the files and devices that the guest writes.
func (c Config) Written() (paths []string) {
	for _, d := range c.Disks {
		if d.Network == "" && !d.ReadOnly {
			paths = append(paths, d.Path)
		}
	}
	if c.FirmwareVariables != "" {
		paths = append(paths, c.FirmwareVariables)
	}
	if c.stateIsPath() {
		paths = append(paths, c.StateVolume)
	}
	return paths
}

// CheckStateMoves refuses the migration of a guest whose state nothing guards against a late save by the source.
func (c Config) CheckStateMoves() error {
	if c.stateIsPath() {
		return fmt.Errorf("its state is in %s, and only a volume can be handed over: use holdfast group switch",
			c.StateVolume)
	}
	return nil
}

// markOf is a file beside an image. Only a node that shares the directory sees it.
func markOf(path, token string) (string, error) {
	real, err := filepath.EvalSymlinks(path)
	return filepath.Join(filepath.Dir(real), "."+filepath.Base(real)+".holdfast-"+filepath.Base(token)), err
}

// identity of a block device, which is the same on all nodes that reach it; empty: it has none.
func identity(path string) string {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return ""
	}
	dir := fmt.Sprintf("/sys/dev/block/%d:%d/", unix.Major(uint64(st.Rdev)), unix.Minor(uint64(st.Rdev)))
	partition, _ := os.ReadFile(dir + "partition")
	if len(partition) > 0 {
		dir += "../"
	}
	for _, file := range []string{"dm/uuid", "wwid", "device/wwid", "serial", "device/name"} {
		if b, _ := os.ReadFile(dir + file); strings.TrimSpace(string(b)) != "" {
			return strings.TrimSpace(strings.TrimSpace(string(b)) + " " + string(partition))
		}
	}
	return ""
}

// IsNameless says whether a path is a block device that can't be told from another node's.
func IsNameless(path string) bool { return isDevice(path) && identity(path) == "" }

func errNameless(path string) error {
	return fmt.Errorf("%s has no WWID or serial number, so it may be another disk on each node: "+
		"use a volume, and name it in Volumes", path)
}

// CheckNamed predicts the refusal of [Config.SameDisks] that holds for any target.
func (c Config) CheckNamed() error {
	if i := slices.IndexFunc(c.Written(), IsNameless); i >= 0 {
		return errNameless(c.Written()[i])
	}
	return nil
}

// localFileSystems can be mounted by only one node at a time.
var localFileSystems = []uint32{
	unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, unix.TMPFS_MAGIC,
	unix.OVERLAYFS_SUPER_MAGIC, zfsMagic,
}

const zfsMagic = 0x2fc12fc1

// IsLocalFile reports whether a file lies on a file system that no other node can have mounted now.
func IsLocalFile(path string) bool {
	var fs unix.Statfs_t
	return !isDevice(path) && unix.Statfs(path, &fs) == nil && slices.Contains(localFileSystems, uint32(fs.Type))
}

// MayBeOwn says whether a path is a device or a local file, and not a file on shared storage.
func MayBeOwn(path string) bool { return isDevice(path) || IsLocalFile(path) }

// DiskIdentity differs between two nodes only if they have different disks at the path. It is empty if nothing is
// known. Unlike [Config.MarkDisks] it writes nothing, so it can't tell two network file systems apart.
func DiskIdentity(path string) string {
	if isDevice(path) {
		return identity(path)
	}
	var file unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO|unix.STATX_BTIME, &file) != nil {
		return ""
	}
	if !IsLocalFile(path) {
		return "shared file"
	}
	// The device's number is left out: it changes when a file system moves to another node.
	return fmt.Sprintf("file %d of %d.%09d", file.Ino, file.Btime.Sec, file.Btime.Nsec)
}

// MarkDisks returns what [Config.SameDisks] needs on the target, and how to remove the marks afterwards.
func (c Config) MarkDisks() (tokens []string, remove func(), err error) {
	var marks []string
	remove = func() {
		for _, mark := range marks {
			_ = os.Remove(mark)
		}
	}
	for _, path := range c.Written() {
		if isDevice(path) {
			tokens = append(tokens, identity(path))
			continue
		}
		token := rand.Text()
		mark, err := markOf(path, token)
		if err == nil {
			err = os.WriteFile(mark, nil, 0o600)
		}
		if err != nil {
			return nil, remove, fmt.Errorf("can't write a file beside %s to check that both nodes share it: %w", path,
				err)
		}
		tokens, marks = append(tokens, token), append(marks, mark)
	}
	return tokens, remove, nil
}

// SameDisks says whether this node has the very disks that the source writes.
func (c Config) SameDisks(tokens []string) error {
	paths := c.Written()
	if len(paths) != len(tokens) {
		return errors.New("the two nodes give the guest different disks")
	}
	for i, path := range paths {
		same := tokens[i] != "" && identity(path) == tokens[i]
		if !isDevice(path) {
			mark, err := markOf(path, tokens[i])
			_, missing := os.Stat(mark)
			same = err == nil && missing == nil
		} else if tokens[i] == "" {
			return errNameless(path)
		}
		if !same {
			return fmt.Errorf("%s is not the disk that the guest writes, but this node's own: "+
				"use a volume or shared storage", path)
		}
	}
	return nil
}
