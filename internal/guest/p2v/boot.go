package p2v

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/guest/oci"
	"github.com/holdfast-ha/holdfast/internal/linux/thread"
)

// Boot is what was found and done to make a copy boot.
type Boot struct {
	Changes, Warnings []string
	// MACs of the guest's network cards.
	MACs []string
	UEFI bool
}

// A partition of a copy; number 0 is a whole disk.
type partition struct {
	disk              *Disk
	number            int
	offset, size      int64
	kind, uuid, label string
	partUUID          string
}

// system is a copy whose root file system is mounted.
type system struct {
	Boot
	partitions []partition
	dir        string
	root       partition
}

func (s *system) changed(format string, args ...any) {
	s.Changes = append(s.Changes, fmt.Sprintf(format, args...))
}

func (s *system) warn(format string, args ...any) {
	s.Warnings = append(s.Warnings, fmt.Sprintf(format, args...))
}

// MakeBootable adapts the Linux system in the copy to virtual hardware. macs has an address for each network card of
// the guest; an empty one is chosen.
func (m *Import) MakeBootable(ctx context.Context, macs []string) (_ Boot, err error) {
	s := &system{Boot: Boot{MACs: slices.Clone(macs)}}
	if s.dir, err = os.MkdirTemp("", "holdfast-import-"); err != nil {
		return Boot{}, err
	}
	defer os.Remove(s.dir)
	for _, d := range m.Disks {
		s.findPartitions(ctx, d)
	}
	// Mounts in a namespace of their own go with this process, however it ends.
	err = thread.Run(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return err
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
			return err
		}
		return s.adapt(ctx)
	})
	for _, d := range m.Disks {
		err = errors.Join(err, flush(d.Target))
	}
	return s.Boot, errors.Join(err, ctx.Err())
}

// findPartitions ignores failures of partx and blkid, which is how they report that they recognise nothing.
func (s *system) findPartitions(ctx context.Context, d *Disk) {
	var all []partition
	table, _ := Machine{}.Run(ctx, `partx -gro NR,START,SECTORS,TYPE,UUID - "$1"`, d.Target.Name())
	for line := range strings.Lines(table) {
		p, kind := partition{disk: d}, ""
		if n, _ := fmt.Sscan(line, &p.number, &p.offset, &p.size, &kind, &p.partUUID); n >= 3 {
			p.offset, p.size = p.offset*512, p.size*512
			all, s.UEFI = append(all, p), s.UEFI || kind == "c12a7328-f81f-11d2-ba4b-00a0c93ec93b" || kind == "0xef"
		}
	}
	if all == nil {
		all = []partition{{disk: d, size: d.Size}}
	}
	for _, p := range all {
		probe := fmt.Sprintf(`blkid -po export -O %d -S %d "$1"`, p.offset, p.size)
		out, _ := Machine{}.Run(ctx, probe, d.Target.Name())
		tags := map[string]string{}
		for line := range strings.SplitSeq(out, "\n") {
			name, value, _ := strings.Cut(line, "=")
			tags[name] = value
		}
		p.kind, p.uuid, p.label = tags["TYPE"], tags["UUID"], tags["LABEL"]
		s.partitions = append(s.partitions, p)
	}
}

func (p partition) mountable() bool {
	return slices.Contains([]string{"ext2", "ext3", "ext4", "xfs", "btrfs"}, p.kind)
}

func (p partition) mount(ctx context.Context, dir string) error {
	options := fmt.Sprintf("loop,offset=%d,sizelimit=%d,nosuid,nodev", p.offset, p.size)
	if p.kind == "xfs" {
		options += ",nouuid"
	} else if p.kind != "btrfs" {
		options += ",errors=remount-ro" // its superblock may ask for a panic
	}
	_, err := Machine{}.Run(ctx, `mount -n "$@"`, "-t", p.kind, "-o", options, p.disk.Target.Name(), dir)
	if err != nil {
		return fmt.Errorf("partition %d of %s: %w", p.number, p.disk.Name, err)
	}
	return nil
}

func (s *system) adapt(ctx context.Context) error {
	for _, s.root = range s.partitions {
		if !s.root.mountable() {
			continue
		}
		if err := s.root.mount(ctx, s.dir); err != nil {
			return err
		}
		var err error
		fstab := s.read("etc/fstab")
		if fstab != "" {
			err = s.adaptRoot(ctx, fstab)
		}
		if err := errors.Join(err, unix.Unmount(s.dir, 0)); err != nil || fstab != "" {
			return err
		}
	}
	s.warn("no plain partition has /etc/fstab, so nothing was adapted: the system must have virtio drivers, and must " +
		"not depend on the names of its disks and network cards")
	return nil
}

func (s *system) adaptRoot(ctx context.Context, fstab string) (err error) {
	names := s.deviceNames(fstab)
	for _, e := range entries(fstab) {
		p, known := names[e.device]
		if !known || !p.mountable() || p == s.root || !slices.Contains([]string{"/boot", "/usr", "/var"}, e.point) {
			continue
		}
		dir := s.dir + e.point
		if st, err := os.Lstat(dir); err != nil || !st.IsDir() {
			return fmt.Errorf("%s of the copy is not a directory", e.point)
		}
		if err := p.mount(ctx, dir); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, unix.Unmount(dir, 0)) }()
	}
	if err := errors.Join(s.nameByUUID(fstab, names), s.keepNetworkNames()); err != nil {
		return err
	}
	return s.addDrivers(ctx)
}

// read a file of the copy; empty: it has none.
func (s *system) read(name string) string {
	text, _ := oci.ReadFile(s.dir, name)
	return string(text)
}

// glob finds names in the copy, for read and write.
func (s *system) glob(patterns ...string) (names []string) {
	for _, pattern := range patterns {
		found, _ := filepath.Glob(filepath.Join(s.dir, pattern)) // the patterns are good ones
		for _, name := range found {
			names = append(names, strings.TrimPrefix(name, s.dir+"/"))
		}
	}
	return names
}

// write a file of the copy in place, which keeps its owner and its SELinux label.
func (s *system) write(name, text string) error {
	root, err := os.OpenRoot(s.dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return errors.Join(root.MkdirAll(filepath.Dir(name), 0o755), root.WriteFile(name, []byte(text), 0o644))
}
