package virt

import (
	"encoding/xml"
	"fmt"
	"path/filepath"
	"slices"
)

// QEMU runs as a user of libvirt's choice. libvirt gives it the domain's files, but not the directories above them.

// outputs are the files that QEMU makes at a start.
type outputs struct {
	Serials  []charDevice `xml:"devices>serial"`
	Consoles []charDevice `xml:"devices>console"`
	Channels []charDevice `xml:"devices>channel"`
}

type charDevice struct {
	Type   string `xml:"type,attr"`
	Source struct {
		Path string `xml:"path,attr"`
	} `xml:"source"`
	Log struct {
		File string `xml:"file,attr"`
	} `xml:"log"`
}

// checkOutputs returns the directories that this node lacks for them.
func (o outputs) checkOutputs() (errs []error) {
	var paths []string
	for _, device := range slices.Concat(o.Serials, o.Consoles, o.Channels) {
		paths = append(paths, device.Log.File)
		if device.Type == "file" {
			paths = append(paths, device.Source.Path)
		}
	}
	for _, path := range paths {
		if filepath.IsAbs(path) {
			errs = append(errs, checkFile(filepath.Dir(path)))
		}
	}
	return errs
}

// Opened returns the files that QEMU opens itself, and the number of its user. There are none if that is not known.
func (d *Domain) Opened() (paths []string, uid int) {
	def, err := d.definition()
	text, capabilitiesErr := d.l.ConnectGetCapabilities()
	var node struct {
		Models []struct {
			Name   string   `xml:"model"`
			Labels []string `xml:"baselabel"`
		} `xml:"host>secmodel"`
	}
	if err != nil || capabilitiesErr != nil || xml.Unmarshal([]byte(text), &node) != nil || len(def.Labels) > 0 {
		return nil, 0
	}
	for _, model := range node.Models {
		if model.Name != "dac" || len(model.Labels) == 0 {
			continue
		}
		if _, err := fmt.Sscanf(model.Labels[0], "+%d:", &uid); err != nil {
			return nil, 0
		}
		paths = []string{def.System.Kernel, def.System.Initrd, def.System.Loader.Path, def.variablesPath()}
		for _, disk := range def.Disks {
			paths = append(paths, disk.Source.File)
		}
	}
	return paths, uid
}
