package qemu

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

func parse(more map[string]string) (Config, []error) {
	a := map[string]string{"Memory": "1g", "CPUs": "1", "Machine": "q35", "CPUModel": "qemu64", "Volumes": "data/web"}
	maps.Copy(a, more)
	return Parse("web", a, func(s string) ([]string, error) { return strings.Fields(s), nil })
}

func TestRefusals(t *testing.T) {
	for _, c := range [][3]string{
		{"Memory", "512", "a size of at least"},
		{"Memory", "1M", "a size of at least"},
		{"CPUs", "256", "1 to 255"},
		{"Machine", "q35,accel=xen", "a version of them"},
		{"Volumes", "", "nothing to boot from"},
		{"Volumes", "web", "GROUP/VOLUME"},
		{"Volumes", "a/b a/b", "named twice"},
		{"Disks", "/a/b /a//b,readonly", "named twice"},
		{"Disks", "web.img", "not an absolute path"},
		{"Disks", "http://host/web.img", "not an absolute path"},
		{"Disks", "/web,format=floppy", "none of raw"},
		{"Networks", "br0", "none of bridge=NAME"},
		{"Networks", "queues=2", "either bridge"},
		{"Networks", "bridge=a,tap=b", "either bridge"},
		{"Networks", "bridge=a,mac=01:00:00:00:00:01", "UNICAST"},
		{"Networks", "bridge=a,script=/bin/sh", "none of"},
		{"Networks", "bridge=a,model=e1000,queues=2", "several queues"},
		{"Networks", strings.Repeat("bridge=a ", 9), "at most 8"},
		{"TPM", "true", "TPM needs StateVolume"},
		{"SecureBoot", "true", "SecureBoot needs Firmware: uefi"},
		{"StateVolume", "web.nvram", "GROUP/VOLUME"},
		{"StateVolume", "data/web", "named twice"},
		{"Initrd", "/initrd", "need Kernel"},
		{"Arguments", "--daemonize", "cluster's control"},
	} {
		if _, errs := parse(map[string]string{c[0]: c[1]}); !strings.Contains(fmt.Sprint(errs), c[2]) {
			t.Errorf("%s=%s: want %q, got %v", c[0], c[1], c[2], errs)
		}
	}
}

func TestDisks(t *testing.T) {
	for text, want := range map[string]Disk{
		"/a,b.QCOW2":                     {Path: "/a,b.QCOW2", Format: "qcow2"},
		"/a.qcow2,readonly,format=raw":   {Path: "/a.qcow2", Format: "raw", ReadOnly: true},
		"nbd://[fd00::1]/web,format=raw": {"nbd://[fd00::1]/web", "raw", false, false, "tcp", "[fd00::1]:10809", "web"},
		"nbd+unix:///d/v?socket=/run/s": {"nbd+unix:///d/v?socket=/run/s", "raw", true, false, "unix", "/run/s",
			"d/v"},
	} {
		if got, err := parseDisk(text); got != want || err != nil {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
}

// M1: guests that exist know their machine and their cards by these.
func TestIdentityStays(t *testing.T) {
	c, _ := parse(map[string]string{"Networks": "bridge=br0"})
	arguments := c.Arguments(Site{})
	got := fmt.Sprint(c.Cards[0].MAC, " ", arguments[slices.Index(arguments, "-uuid")+1])
	if got != "52:ff:86:c8:cf:02 ad4be976-084d-2799-efe9-019f2987b7dd" {
		t.Error(got)
	}
}

// M2.
func FuzzAttributesAddNoOptions(f *testing.F) {
	f.Add(`/a,"driver":"x",file=y.qcow2`, "bridge=br0,mac=02-00-00-00-00-01")
	f.Add("nbd://host:1/x,readonly", "tap=t0,queues=4")
	f.Fuzz(func(t *testing.T, disks, networks string) {
		c, errs := parse(map[string]string{"Disks": disks, "Networks": networks})
		if len(errs) > 0 {
			return
		}
		arguments, nodes := c.Arguments(Site{}), 0
		for i, word := range arguments {
			switch word {
			case "-blockdev":
				var node struct{ Driver string }
				if json.Unmarshal([]byte(arguments[i+1]), &node) != nil || node.Driver != c.Disks[nodes].Format {
					t.Errorf("%q has become %s", disks, arguments[i+1])
				}
				nodes++
			case "-netdev":
				if n := strings.Count(strings.Split(arguments[i+1], ",queues=")[0], ","); n != 4 {
					t.Errorf("%q has become %s", networks, arguments[i+1])
				}
			}
		}
	})
}
