// Package mounts reads the kernel's tables of mounted file systems.
package mounts

import (
	"os"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// Own is the table of this process.
const Own = "/proc/self/mountinfo"

// A Mount is one line of a table.
type Mount struct {
	ID, Parent   int
	Major, Minor uint32
	// Root is the directory of the file system that is seen at Point.
	Root, Point string
	// Options are those of this mount.
	Options string
	FSType  string
	Source  string
	// Super are the options of the file system, which all its mounts share.
	Super string
}

// Device returns the number of the file system's device.
func (m Mount) Device() uint64 { return unix.Mkdev(m.Major, m.Minor) }

// Read returns a table, oldest mount first: of two at the same point, the later one is on top.
func Read(file string) ([]Mount, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	lines, err := mountinfo.GetMountsFromReader(f, nil)
	if err != nil {
		return nil, err
	}
	all := make([]Mount, len(lines))
	for i, l := range lines {
		all[i] = Mount{
			ID: l.ID, Parent: l.Parent, Major: uint32(l.Major), Minor: uint32(l.Minor), Root: l.Root,
			Point: l.Mountpoint, Options: l.Options, FSType: l.FSType, Source: l.Source, Super: l.VFSOptions,
		}
	}
	return all, nil
}

// Cgroup2 returns the first mount of the control groups of version 2, or the zero Mount.
func Cgroup2() Mount {
	all, _ := Read(Own)
	for _, m := range all {
		if m.FSType == "cgroup2" {
			return m
		}
	}
	return Mount{}
}
