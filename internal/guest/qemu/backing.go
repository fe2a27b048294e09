package qemu

import (
	"encoding/binary"
	"path/filepath"
	"strings"
)

// BackingFiles returns the chain of files that a qcow2 image is based on, as far as this node can read it. Ask only
// about images that are known to have that format: a guest can write any header into a raw disk.
func BackingFiles(image string) (chain []string) {
	const longest = 64
	for image = backingFile(image); image != "" && len(chain) < longest; image = backingFile(image) {
		chain = append(chain, image)
	}
	return chain
}

// backingFile is empty if there is none, or if it is on a server.
func backingFile(image string) string {
	b, _, err := head(image)
	if err != nil || formatOf(b) != "qcow2" {
		return ""
	}
	offset, length := binary.BigEndian.Uint64(b[8:]), uint64(binary.BigEndian.Uint32(b[16:]))
	if offset == 0 || offset > uint64(len(b)) || offset+length > uint64(len(b)) {
		return ""
	}
	name := string(b[offset:][:length])
	first, _, _ := strings.Cut(name, "/")
	switch {
	case name == "" || strings.Contains(first, ":"):
		return ""
	case filepath.IsAbs(name):
		return name
	}
	return filepath.Join(filepath.Dir(image), name)
}

// Layered returns the disks that may have backing files.
func (c Config) Layered() (paths []string) {
	for _, d := range c.Disks {
		if d.Network == "" && d.Format == "qcow2" {
			paths = append(paths, d.Path)
		}
	}
	return paths
}
