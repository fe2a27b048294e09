package qemu

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFindFirmware(t *testing.T) {
	dir, usual := t.TempDir(), descriptorDirs
	descriptorDirs = []string{dir}
	t.Cleanup(func() { descriptorDirs = usual })
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	describe := func(name, variables string, features ...string) {
		write(name+".json", fmt.Sprintf(`{"interface-types": ["uefi"], "features": ["%s"],
			"targets": [{"architecture": "x86_64", "machines": ["pc-q35-*"]}], "mapping": {"device": "flash",
			"executable": {"filename": %q, "format": "raw"}, "nvram-template": {"filename": %q, "format": "raw"}}}`,
			strings.Join(features, `", "`), name, write(name+".fd", variables)))
	}
	describe("40-secure", "4444", "requires-smm")
	describe("45-unprotected", "4444", "enrolled-keys")
	describe("50-enrolled", "4444", "requires-smm", "enrolled-keys")
	describe("60-large", "4444", "acpi-s3")
	describe("70-small", "22", "acpi-s3")
	for _, c := range []struct{ machine, variables, want string }{
		{"q35", "", "60-large"},
		{"pc-q35-7.2", write("own.fd", "xx"), "70-small"},
		{"q35", write("odd.fd", "x"), "does not fit"},
		{"pc", "", "install ovmf"},
	} {
		f, err := Config{Firmware: UEFI, Machine: c.machine, FirmwareVariables: c.variables}.FindFirmware()
		if f.Code != c.want && !strings.Contains(fmt.Sprint(err), c.want) || (err == nil) != (f.Code != "") {
			t.Errorf("%+v: %+v, %v", c, f, err)
		}
	}
	for size, fits := range map[int64]bool{2: true, 3: false, 4: true} {
		if err := CheckVariablesSize(size); (err == nil) != fits {
			t.Errorf("variables of %d bytes: %v", size, err)
		}
	}
	for want, c := range map[string]Config{
		"50-enrolled": {SecureBoot: true}, "70-small": {VariablesSize: 2},
		"do not fit": {SecureBoot: true, VariablesSize: 2},
	} {
		c.Firmware, c.Machine = UEFI, "q35"
		if f, err := c.FindFirmware(); f.Code != want && !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("want %s: %+v, %v", want, f, err)
		}
	}
}

func TestFormatsThatAreOnlyRead(t *testing.T) {
	const help = "Supported formats: file qcow2 raw\nSupported formats (read-only): file qcow2 raw vmdk\n"
	c := Config{Disks: []Disk{{Format: "qcow2"}, {Format: "vmdk", ReadOnly: true}, {Path: "a.vmdk", Format: "vmdk"}}}
	if errs := c.CheckFormats(help); len(errs) != 1 || !strings.Contains(errs[0].Error(), "a.vmdk") {
		t.Error(errs)
	}
}
