package virt

import (
	"encoding/xml"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestHostDevices(t *testing.T) {
	const pci = `<hostdev type="pci"><source><address domain="0x00ff" bus="0x7f" slot="0x1e" function="0x7"/>` +
		`</source></hostdev>`
	for _, c := range []struct{ outside, devices, lacks, tie string }{
		{devices: `<graphics><listen address="127.0.0.1"/><listen address="0.0.0.0"/><listen/></graphics>`},
		{devices: `<graphics><listen address="192.0.2.77"/></graphics>`, lacks: "listens on 192.0.2.77"},
		{devices: pci, lacks: "no PCI device 00ff:7f:1e.7", tie: "a pci device"},
		{devices: `<hostdev type="usb"/><shmem role="master"/>`},
		{devices: `<shmem name="x"/>`, tie: "shared memory"},
		{devices: `<filesystem><source dir="/no/such"/></filesystem>`, lacks: "no /no/such", tie: "9p"},
		{devices: `<filesystem><driver type="virtiofs"/><source dir="/"/></filesystem>`},
		{outside: `<cpu><feature policy="require" name="invtsc"/></cpu>`, tie: "invtsc"},
		{outside: `<cpu><feature policy="require" name="invtsc"/></cpu><clock><timer frequency="1000"/></clock>`},
	} {
		var def definition
		text := fmt.Sprintf("<domain>%s<devices>%s</devices></domain>", c.outside, c.devices)
		if err := xml.Unmarshal([]byte(text), &def); err != nil {
			t.Fatal(err)
		}
		err := errors.Join(def.check()...)
		if (err == nil) != (c.lacks == "") || !strings.Contains(fmt.Sprint(err), c.lacks) {
			t.Errorf("%s lacks: %v", text, err)
		}
		if tie := def.tie(); (tie == "") != (c.tie == "") || !strings.Contains(tie, c.tie) {
			t.Errorf("%s is tied by %q", text, tie)
		}
	}
}

func TestMemoryURI(t *testing.T) {
	conf := filepath.Join(t.TempDir(), "qemu.conf")
	for _, c := range []struct{ uri, conf, want string }{
		{"qemu+ssh://root@n2:2222/system", `#migration_host = "x"`, "tcp://n2"},
		{"qemu+tls://[fd00::2]/system", "", "tcp://[fd00::2]"},
		{"qemu+ssh://n2/system", `migration_host = "fast-n1"`, ""},
		{"qemu+unix:///system?socket=/x", "", ""},
	} {
		if err := os.WriteFile(conf, []byte(c.conf), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := memoryURI(c.uri, conf); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
