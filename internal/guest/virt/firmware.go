package virt

import (
	"cmp"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
)

// firmware is what a guest remembers beside its disks. A live migration takes that along; a start elsewhere does not.
type firmware struct {
	NVRAM struct {
		Path     string `xml:",chardata"`
		Template string `xml:"template,attr"`
	} `xml:"os>nvram"`
	TPMs []struct {
		Type   string `xml:"type,attr"`
		Source struct {
			Path string `xml:"path,attr"`
		} `xml:"source"`
	} `xml:"devices>tpm>backend"`
}

// defaultTPMState is where libvirt keeps what an emulated TPM has stored.
const defaultTPMState = "/var/lib/libvirt/swtpm"

// checkFirmware returns what this node lacks to give the guest its UEFI variables.
func (f firmware) checkFirmware() []error {
	var errs []error
	if filepath.IsAbs(f.NVRAM.Path) {
		errs = append(errs, checkFile(filepath.Dir(f.NVRAM.Path)))
	}
	if _, err := os.Stat(f.NVRAM.Path); err != nil { // libvirt would copy the template
		errs = append(errs, checkBootFile(f.NVRAM.Template))
	}
	return errs
}

// LeftBehind says what of the guest's state a start on another node would lack; empty: nothing that is known.
func (d *Domain) LeftBehind() string {
	def, _ := d.describe(0) // Check reports that
	return def.leftBehind(isOnSystemDisk)
}

func (f firmware) leftBehind(stays func(path string) bool) string {
	if filepath.IsAbs(f.NVRAM.Path) && stays(f.NVRAM.Path) {
		return "its UEFI variables in " + f.NVRAM.Path
	}
	for _, tpm := range f.TPMs {
		if path := cmp.Or(tpm.Source.Path, defaultTPMState); tpm.Type == "emulator" && stays(path) {
			return "its TPM's state in " + path
		}
	}
	return ""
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
