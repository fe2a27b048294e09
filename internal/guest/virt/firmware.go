package virt

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
)

// firmware is what a guest remembers beside its disks. A live migration takes that along; a start elsewhere does not.
type firmware struct {
	System system `xml:"os"`
	TPMs   []struct {
		Type   string `xml:"type,attr"`
		Source struct {
			Path string `xml:"path,attr"`
		} `xml:"source"`
	} `xml:"devices>tpm>backend"`
}

// system is the element os.
type system struct {
	Firmware string `xml:"firmware,attr"`
	Type     struct {
		Arch    string `xml:"arch,attr"`
		Machine string `xml:"machine,attr"`
	} `xml:"type"`
	Kernel string `xml:"kernel"`
	Initrd string `xml:"initrd"`
	Loader struct {
		Path      string `xml:",chardata"`
		Stateless string `xml:"stateless,attr"`
	} `xml:"loader"`
	NVRAM struct {
		Path     string `xml:",chardata"`
		Type     string `xml:"type,attr"`
		Template string `xml:"template,attr"`
		Source   struct {
			File string `xml:"file,attr"`
			Dev  string `xml:"dev,attr"`
		} `xml:"source"`
	} `xml:"nvram"`
}

// Where libvirt keeps UEFI variables, and what an emulated TPM has stored.
const (
	defaultVariables = "/var/lib/libvirt/qemu/nvram"
	defaultTPMState  = "/var/lib/libvirt/swtpm"
)

// variablesPath is the file or device with the UEFI variables; empty: the definition names none.
func (f firmware) variablesPath() string {
	nvram := f.System.NVRAM
	return cmp.Or(nvram.Source.File, nvram.Source.Dev, strings.TrimSpace(nvram.Path))
}

// checkFirmware returns what this node lacks to give the guest its UEFI variables.
func (f firmware) checkFirmware() []error {
	var errs []error
	path := f.variablesPath()
	if filepath.IsAbs(path) {
		errs = append(errs, checkFile(filepath.Dir(path)))
	}
	if _, err := os.Stat(path); err != nil { // libvirt would copy the template
		errs = append(errs, checkBootFile(f.System.NVRAM.Template))
	}
	return errs
}

// A Memory is a place at which libvirt keeps what the guest's firmware or TPM remembers.
type Memory struct {
	// What is kept there, in a few words.
	What, Path string
}

// Memories of the domain: as it runs, or else as it would start. One on a server is left out.
func (d *Domain) Memories() []Memory {
	def, _ := d.describe(0) // Check reports that
	return def.memories(d.UUID())
}

func (f firmware) memories(uuid string) (all []Memory) {
	if path := f.variablesPath(); path != "" {
		all = append(all, Memory{"its UEFI variables", path})
	} else if f.System.Firmware == "efi" && f.System.NVRAM.Type != "network" && f.System.Loader.Stateless != "yes" {
		all = append(all, Memory{"its UEFI variables", defaultVariables}) // libvirt names the file at the start
	}
	for _, tpm := range f.TPMs {
		if tpm.Type == "emulator" {
			all = append(all, Memory{"its TPM's state", cmp.Or(tpm.Source.Path, filepath.Join(defaultTPMState, uuid))})
		}
	}
	return all
}

// LeftBehind says what of the guest's state lies on this node's system disk; empty: nothing.
func (d *Domain) LeftBehind() string {
	return Describe(slices.DeleteFunc(d.Memories(), func(m Memory) bool { return !isOnSystemDisk(m.Path) }))
}

// Describe memories for people.
func Describe(memories []Memory) string {
	var texts []string
	for _, m := range memories {
		texts = append(texts, m.What+" in "+m.Path)
	}
	return strings.Join(texts, " and ")
}

// IsLocal says whether only this node can have it now. libvirt may not have made it yet.
func (m Memory) IsLocal() bool { return qemu.IsLocalFile(nearestExisting(m.Path)) }

func nearestExisting(path string) string {
	for {
		if _, err := os.Stat(path); err == nil || path == filepath.Dir(path) {
			return path
		}
		path = filepath.Dir(path)
	}
}

// isOnSystemDisk tells the node's own files from those of a local file system that moves with the group.
func isOnSystemDisk(path string) bool {
	var file, system unix.Stat_t
	if !qemu.IsLocalFile(path) || unix.Stat(path, &file) != nil {
		return false
	}
	for _, dir := range []string{"/", "/var/lib"} {
		if unix.Stat(dir, &system) == nil && system.Dev == file.Dev {
			return true
		}
	}
	return false
}
