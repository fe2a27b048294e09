//go:build linux

package ublk

import (
	"os"
	"path/filepath"
	"strings"
)

// The kernel keeps no name for a ublk device, so a file does. The udev rules of the packages import it.
const (
	namesDir = "/run/holdfast-ublk"
	nameKey  = "HOLDFAST_VOLUME="
)

func nameFile(device string) string { return filepath.Join(namesDir, filepath.Base(device)) }

func (d Device) setName(name string) error {
	if err := os.MkdirAll(namesDir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(nameFile(d.Path()), []byte(nameKey+name+"\n"), 0o644)
}

func (d Device) dropName() { _ = os.Remove(nameFile(d.Path())) }

// Name returns what a block device was added with, or "" if it is none of ours.
func Name(device string) string {
	text, _ := os.ReadFile(nameFile(device))
	return strings.TrimSpace(strings.TrimPrefix(string(text), nameKey))
}

// Find the device that has a name.
func Find(name string) (Device, bool) {
	entries, _ := os.ReadDir(namesDir)
	for _, e := range entries {
		if d, err := ByPath("/dev/" + e.Name()); err == nil && Name(e.Name()) == name {
			return d, true
		}
	}
	return 0, false
}
