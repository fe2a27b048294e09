package qemu

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/linux/distro"
)

// UEFI as a guest's firmware stands for whatever each node has. Distributions give the files different names, and
// describe them in JSON (docs/interop/firmware.json of QEMU).
const UEFI = "uefi"

// Descriptors name only versioned machine types. These match the patterns for all versions.
const anyQ35, anyPC = "pc-q35-0", "pc-i440fx-0"

// descriptorDirs in rising order of precedence.
var descriptorDirs = []string{"/usr/share/qemu/firmware", "/etc/qemu/firmware"}

// Firmware is the code of a UEFI, and the template of its variables.
type Firmware struct{ Code, Variables string }

type flashFile struct{ Filename, Format string }

type descriptor struct {
	Interfaces []string `json:"interface-types"`
	Mapping    struct {
		Device     string
		Executable flashFile
		Template   flashFile `json:"nvram-template"`
	}
	Targets  []firmwareTarget
	Features []string
}

type firmwareTarget struct {
	Architecture string
	// Machines are patterns of versioned machine types.
	Machines []string
}

// descriptors in the order of their file names. A file hides one of the same name, also if it is empty.
func descriptors() (all []descriptor) {
	paths := map[string]string{}
	for _, dir := range descriptorDirs {
		files, _ := filepath.Glob(filepath.Join(dir, "*.json"))
		for _, file := range files {
			paths[filepath.Base(file)] = file
		}
	}
	for _, name := range slices.Sorted(maps.Keys(paths)) {
		var d descriptor
		if text, err := os.ReadFile(paths[name]); err == nil && json.Unmarshal(text, &d) == nil {
			all = append(all, d)
		}
	}
	return all
}

// suits says whether a machine can boot from it. Secure Boot needs keys, and SMM to protect them. SUSE also has
// firmware with only one of the two, which suits neither kind of guest.
func (d descriptor) suits(machine string, secureBoot bool) bool {
	forMachine := func(t firmwareTarget) bool {
		return t.Architecture == "x86_64" && slices.ContainsFunc(t.Machines, func(pattern string) bool {
			matches, _ := filepath.Match(pattern, machine)
			return matches
		})
	}
	fits := slices.Contains(d.Features, "requires-smm") == secureBoot &&
		slices.Contains(d.Features, "enrolled-keys") == secureBoot
	raw := d.Mapping.Device == "flash" && d.Mapping.Executable.Format == "raw" && d.Mapping.Template.Format == "raw"
	return slices.Contains(d.Interfaces, "uefi") && raw && fits && slices.ContainsFunc(d.Targets, forMachine)
}

// FindFirmware returns this node's UEFI for a guest that asks for any; zero: it does not ask.
func (c Config) FindFirmware() (Firmware, error) {
	if c.Firmware != UEFI {
		return Firmware{}, nil
	}
	machine := c.Machine
	if versioned := map[string]string{"q35": anyQ35, "pc": anyPC}[machine]; versioned != "" {
		machine = versioned
	}
	own, ownErr := os.Stat(c.FirmwareVariables)
	missing := errors.New("this node has no UEFI firmware for QEMU: install " + distro.Package("ovmf"))
	if c.SecureBoot {
		missing = errors.New("this node has no UEFI firmware with the keys of Secure Boot: install " +
			distro.Package("ovmf"))
	}
	for _, d := range descriptors() {
		f := Firmware{d.Mapping.Executable.Filename, d.Mapping.Template.Filename}
		template, err := os.Stat(f.Variables)
		switch {
		case err != nil || !d.suits(machine, c.SecureBoot):
		case ownErr == nil && own.Mode().IsRegular() && own.Size() != template.Size():
			missing = fmt.Errorf("%s does not fit this node's firmware, whose variables have the size of %s",
				c.FirmwareVariables, f.Variables)
		case c.VariablesSize != 0 && c.VariablesSize != template.Size():
			missing = fmt.Errorf("the guest's variables have %d bytes, and do not fit this node's firmware %s: "+
				"install the firmware that it has run with", c.VariablesSize, f.Code)
		default:
			return f, nil
		}
	}
	return Firmware{}, missing
}

// CheckVariablesSize returns an error unless some guest could run with such variables on this node.
func CheckVariablesSize(size int64) error {
	var sizes []int64
	for _, d := range descriptors() {
		template, err := os.Stat(d.Mapping.Template.Filename)
		if err == nil && (d.suits(anyQ35, false) || d.suits(anyQ35, true) || d.suits(anyPC, false)) {
			sizes = append(sizes, template.Size())
		}
	}
	switch {
	case len(sizes) == 0:
		return errors.New("this node has no UEFI firmware to check the variables against: use a node that may run " +
			"the guest, or install " + distro.Package("ovmf"))
	case !slices.Contains(sizes, size):
		return fmt.Errorf("the variables have %d bytes, and fit no firmware of this node, whose variables have %d: "+
			"install the firmware that the guest has run with, or begin with new variables", size, sizes[0])
	}
	return nil
}
