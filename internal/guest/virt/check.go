package virt

import (
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/digitalocean/go-libvirt"

	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
)

// definition is what Check reads of a domain's XML.
type definition struct {
	Type string `xml:"type,attr"`
	// Memory is in KiB, whatever its author wrote.
	Memory   int64  `xml:"currentMemory"`
	Emulator string `xml:"devices>emulator"`
	Disks    []disk `xml:"devices>disk"`
	Cards    []card `xml:"devices>interface>source"`
	// Labels are set if the domain has a user of its own.
	Labels []string `xml:"seclabel>label"`
	hostDevices
	outputs
	firmware
}

type disk struct {
	Device string `xml:"device,attr"`
	Driver struct {
		Type string `xml:"type,attr"`
	} `xml:"driver"`
	Source struct {
		File   string `xml:"file,attr"`
		Dev    string `xml:"dev,attr"`
		Pool   string `xml:"pool,attr"`
		Volume string `xml:"volume,attr"`
		// Name is that of a disk on a server.
		Name   string `xml:"name,attr"`
		Policy string `xml:"startupPolicy,attr"`
	} `xml:"source"`
	ReadOnly *struct{} `xml:"readonly"`
	Mirror   *struct{} `xml:"mirror"`
}

type card struct {
	Bridge  string `xml:"bridge,attr"`
	Network string `xml:"network,attr"`
	Dev     string `xml:"dev,attr"`
}

// definition of the next start.
func (d *Domain) definition() (definition, error) { return d.describe(libvirt.DomainXMLInactive) }

func (d *Domain) describe(flags libvirt.DomainXMLFlags) (def definition, _ error) {
	text, err := d.l.DomainGetXMLDesc(d.id, flags)
	if err != nil {
		return def, err
	}
	if err := xml.Unmarshal([]byte(text), &def); err != nil {
		return def, err
	}
	for i, disk := range def.Disks {
		if s := disk.Source; s.Pool != "" && s.File+s.Dev == "" {
			def.Disks[i].Source.File = d.volumePath(s.Pool, s.Volume)
		}
	}
	return def, nil
}

// volumePath returns the file or device of a pool's volume; empty if it has none, as on a server.
func (d *Domain) volumePath(poolName, name string) string {
	pool, err := d.l.StoragePoolLookupByName(poolName)
	if err != nil {
		return ""
	}
	var path string
	if volume, err := d.l.StorageVolLookupByName(pool, name); err == nil {
		path, _ = d.l.StorageVolGetPath(volume) // else it counts as having none
	} else if text, err := d.l.StoragePoolGetXMLDesc(pool, 0); err == nil { // the pool may not be active yet
		var p struct {
			Type string `xml:"type,attr"`
			Path string `xml:"target>path"`
		}
		if xml.Unmarshal([]byte(text), &p) == nil && p.Type == "dir" {
			path = filepath.Join(p.Path, name)
		}
	}
	if !filepath.IsAbs(path) {
		return ""
	}
	return path
}

// Written are the files, devices and directories that the domain's definition lets the guest write.
func (d *Domain) Written() (paths []string, _ error) {
	def, err := d.definition()
	for _, disk := range def.Disks {
		if path := disk.Source.File + disk.Source.Dev; path != "" && disk.ReadOnly == nil {
			paths = append(paths, path)
		}
	}
	for _, share := range def.Shares {
		if share.Source.Dir != "" && share.ReadOnly == nil {
			paths = append(paths, share.Source.Dir)
		}
	}
	return paths, err
}

// Layered returns the disks that may have backing files: as the guest runs, or else as it would start.
func (d *Domain) Layered() (paths []string) {
	def, _ := d.describe(0) // Check reports that
	for _, disk := range def.Disks {
		if path := disk.Source.File + disk.Source.Dev; path != "" && disk.Driver.Type == "qcow2" {
			paths = append(paths, path)
		}
	}
	return paths
}

// WrittenNow names all disks that the guest writes: as it runs, or else as it would start. An external snapshot changes
// them.
func (d *Domain) WrittenNow() (names []string, _ error) {
	def, err := d.describe(0)
	for _, disk := range def.Disks {
		s := disk.Source
		if name := cmp.Or(s.Volume, s.File, s.Dev, s.Name); name != "" && disk.ReadOnly == nil {
			names = append(names, name)
		}
	}
	return names, err
}

// Media are the files that the domain's definition only reads, such as CDs.
func (d *Domain) Media() (paths []string, _ error) {
	def, err := d.definition()
	for _, disk := range def.Disks {
		if disk.Source.File != "" && disk.ReadOnly != nil && disk.Source.Policy != "optional" {
			paths = append(paths, disk.Source.File)
		}
	}
	return paths, err
}

// AttachedLive are the files that the running domain has, and its definition does not, such as an inserted CD.
func (d *Domain) AttachedLive() (paths []string, _ error) {
	defined, err := d.definition()
	if err != nil {
		return nil, err
	}
	running, err := d.describe(0)
	for _, has := range running.Disks {
		same := func(other disk) bool { return other.Source.File == has.Source.File }
		if has.Source.File != "" && !slices.ContainsFunc(defined.Disks, same) {
			paths = append(paths, has.Source.File)
		}
	}
	return paths, err
}

// Check returns what this node lacks to start the domain. It changes nothing.
func (d *Domain) Check(ctx context.Context) []error {
	def, err := d.definition()
	if err != nil {
		return []error{err}
	}
	boot := def.System
	_, err = d.l.ConnectGetDomainCapabilities(libvirt.OptString{def.Emulator}, libvirt.OptString{boot.Type.Arch},
		libvirt.OptString{boot.Type.Machine}, libvirt.OptString{def.Type}, 0)
	errs := []error{qemu.CheckRoom(def.Memory << 10), err,
		checkBootFile(boot.Kernel), checkBootFile(boot.Initrd), checkBootFile(boot.Loader.Path)}
	for _, disk := range def.Disks {
		errs = append(errs, d.checkDisk(ctx, disk))
	}
	for _, card := range def.Cards {
		errs = append(errs, d.checkCard(card))
	}
	errs = slices.Concat(errs, def.hostDevices.check(), def.checkOutputs(), def.checkFirmware())
	return slices.DeleteFunc(errs, func(err error) bool { return err == nil })
}

func checkBootFile(path string) error {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return fmt.Errorf("%s is a directory on this node, and the domain needs a file", path)
	}
	return checkFile(path)
}

func checkFile(path string) error {
	if _, err := os.Stat(path); path != "" && err != nil {
		return fmt.Errorf("this node has no %s", path)
	}
	return nil
}

func (d *Domain) checkDisk(ctx context.Context, disk disk) error {
	source, format := disk.Source, disk.Driver.Type
	switch path := source.File + source.Dev; {
	case source.Policy == "optional":
		return nil
	case source.Pool != "":
		if _, err := d.l.StoragePoolLookupByName(source.Pool); err != nil {
			return fmt.Errorf("libvirt on this node has no pool %s", source.Pool)
		}
		return checkFile(path)
	case path != "" && disk.Device == "disk" && (format == "raw" || format == "qcow2"):
		return qemu.Disk{Path: path, Format: format}.Check(ctx)
	default:
		return checkFile(path)
	}
}

func (d *Domain) checkCard(c card) error {
	if c.Network != "" {
		network, err := d.l.NetworkLookupByName(c.Network)
		if err != nil {
			return fmt.Errorf("libvirt on this node has no network %s", c.Network)
		}
		if active, err := d.l.NetworkIsActive(network); err == nil && active == 0 {
			return fmt.Errorf("the network %s of libvirt is not active: run virsh net-start %[1]s", c.Network)
		}
		return nil
	}
	if _, err := net.InterfaceByName(c.Dev); c.Dev != "" && !filepath.IsAbs(c.Dev) && err != nil {
		return fmt.Errorf("this node has no network card %s", c.Dev)
	}
	// It may be a bridge of Open vSwitch.
	if _, err := net.InterfaceByName(c.Bridge); c.Bridge != "" && err != nil {
		return fmt.Errorf("this node has no bridge %s", c.Bridge)
	}
	return nil
}
