// Package firmware recognizes a cloud by what the machine's firmware says. It never asks the network.
package firmware

import (
	"os"
	"path/filepath"
	"strings"
)

// A Cloud is the name of one, for people.
type Cloud string

// The clouds that Holdfast knows.
const (
	AWS     Cloud = "AWS"
	Azure   Cloud = "Azure"
	Google  Cloud = "Google Cloud"
	Hetzner Cloud = "Hetzner Cloud"
)

// azureTag tells Azure from other machines of Hyper-V.
const azureTag = "7783-7084-3265-9085-8269-3286-77"

// Data are fields of SMBIOS. Those that the machine lacks, or that only root may read, are empty.
type Data struct {
	Vendor, Product, Serial, AssetTag, BIOSVersion string
}

// Read those of this machine.
func Read() Data {
	field := func(name string) string {
		text, _ := os.ReadFile(filepath.Join("/sys/class/dmi/id", name))
		return strings.TrimSpace(string(text))
	}
	return Data{
		Vendor: field("sys_vendor"), Product: field("product_name"), Serial: field("product_serial"),
		AssetTag: field("chassis_asset_tag"), BIOSVersion: field("bios_version"),
	}
}

// Cloud is empty if the data name none.
func (d Data) Cloud() Cloud {
	switch {
	case d.Vendor == "Amazon EC2", strings.HasSuffix(d.BIOSVersion, ".amazon"): // the second is an instance on Xen
		return AWS
	case d.AssetTag == azureTag:
		return Azure
	case d.Product == "Google Compute Engine":
		return Google
	case d.Vendor == "Hetzner" && d.Product == "vServer": // its dedicated servers have ARP
		return Hetzner
	}
	return ""
}

// HetznerServer returns the number of this server at Hetzner Cloud, or "".
func (d Data) HetznerServer() string {
	if d.Cloud() != Hetzner {
		return ""
	}
	return d.Serial
}
