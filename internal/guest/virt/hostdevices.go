package virt

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"syscall"
)

// hostDevices are the parts of a domain's XML that belong to one machine.
type hostDevices struct {
	Listens []struct {
		Address string `xml:"address,attr"`
	} `xml:"devices>graphics>listen"`
	Shares []struct {
		Driver struct {
			Type string `xml:"type,attr"`
		} `xml:"driver"`
		Source struct {
			Dir string `xml:"dir,attr"`
		} `xml:"source"`
		ReadOnly *struct{} `xml:"readonly"`
	} `xml:"devices>filesystem"`
	Passed []struct {
		Type    string     `xml:"type,attr"`
		Address pciAddress `xml:"source>address"`
	} `xml:"devices>hostdev"`
	Memories []struct {
		Role string `xml:"role,attr"`
	} `xml:"devices>shmem"`
	Features []struct {
		Name   string `xml:"name,attr"`
		Policy string `xml:"policy,attr"`
	} `xml:"cpu>feature"`
	Timers []timer `xml:"clock>timer"`
}

type timer struct {
	Frequency string `xml:"frequency,attr"`
}

type pciAddress struct {
	Domain   string `xml:"domain,attr"`
	Bus      string `xml:"bus,attr"`
	Slot     string `xml:"slot,attr"`
	Function string `xml:"function,attr"`
}

func (a pciAddress) String() string {
	number := func(s string) uint64 {
		n, _ := strconv.ParseUint(s, 0, 32) // libvirt has written it
		return n
	}
	return fmt.Sprintf("%04x:%02x:%02x.%x", number(a.Domain), number(a.Bus), number(a.Slot), number(a.Function))
}

// check returns what this node lacks of them.
func (h hostDevices) check() (errs []error) {
	for _, listen := range h.Listens {
		errs = append(errs, checkListen(listen.Address))
	}
	for _, share := range h.Shares {
		errs = append(errs, checkFile(share.Source.Dir))
	}
	for _, device := range h.Passed {
		if device.Type == "pci" && checkFile("/sys/bus/pci/devices/"+device.Address.String()) != nil {
			errs = append(errs, fmt.Errorf("this node has no PCI device %s", device.Address))
		}
	}
	return errs
}

func checkListen(address string) error {
	if address == "" {
		return nil
	}
	l, err := net.Listen("tcp", net.JoinHostPort(address, "0"))
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		return fmt.Errorf("its console listens on %s, which is not an address of this node", address)
	}
	if err == nil {
		l.Close()
	}
	return nil
}

// Tie names something with which libvirt or QEMU refuses to migrate the domain; empty: nothing that is known.
func (d *Domain) Tie() string {
	def, _ := d.describe(0) // Check reports a failure
	snapshots, _ := d.l.DomainSnapshotNum(d.id, 0)
	_, checkpoints, _ := d.l.DomainListAllCheckpoints(d.id, 0, 0)
	_, noBackup := d.l.DomainBackupGetXMLDesc(d.id, 0)
	switch {
	case snapshots > 0:
		return "snapshots (virsh snapshot-list)"
	case checkpoints > 0:
		return "checkpoints (virsh checkpoint-list)"
	case noBackup == nil:
		return "a backup under way"
	case slices.ContainsFunc(def.Disks, func(d disk) bool { return d.Mirror != nil }):
		return "a block job under way"
	}
	return def.tie()
}

func (h hostDevices) tie() string {
	for _, device := range h.Passed {
		if device.Type != "usb" && device.Type != "mdev" {
			return "a " + device.Type + " device of the node"
		}
	}
	for _, memory := range h.Memories {
		if memory.Role != "master" {
			return "shared memory (shmem)"
		}
	}
	for _, share := range h.Shares {
		if share.Driver.Type != "virtiofs" {
			return "a directory of the node (9p)"
		}
	}
	fixedRate := slices.ContainsFunc(h.Timers, func(t timer) bool { return t.Frequency != "" })
	for _, feature := range h.Features {
		if feature.Name == "invtsc" && feature.Policy == "require" && !fixedRate {
			return "the processor feature invtsc without a fixed frequency"
		}
	}
	return ""
}
