package p2v

import (
	"fmt"
	"regexp"
	"strings"
)

type entry struct{ device, point, options string }

func entries(fstab string) (all []entry) {
	for line := range strings.Lines(fstab) {
		if f := append(strings.Fields(line), "", ""); len(f) >= 4 && !strings.HasPrefix(f[0], "#") {
			all = append(all, entry{strings.ReplaceAll(f[0], `"`, ""), f[1], f[3]})
		}
	}
	return all
}

var (
	// hardwareName is a name that changes with the hardware.
	hardwareName = regexp.MustCompile(`^/dev/((s|h|v|xv)d[a-z]|nvme|mmcblk|cciss/|disk/by-(id|path)/)`)
	// deviceUse finds a device at the start of a line of fstab, or in an argument of the kernel.
	deviceUse = regexp.MustCompile(`(?m)(^[ \t]*|\b(?i:root|resume)=)(/dev/[^\s"']+)`)
)

// deviceNames are the names by which the system may know its partitions. It guesses none: a wrong guess would mount
// the wrong data. The name of a disk is known from the source's kernel, or from the entry of the root file system.
func (s *system) deviceNames(fstab string) map[string]partition {
	names := map[string]partition{}
	for _, p := range s.partitions {
		names["UUID="+p.uuid], names["/dev/disk/by-uuid/"+p.uuid] = p, p
		names["LABEL="+p.label], names["PARTUUID="+p.partUUID] = p, p
		switch device := p.disk.device; {
		case p.disk.Machine.Host == "":
		case p.number == 0:
			names[device] = p
		case strings.TrimRight(device, "0123456789") != device:
			names[fmt.Sprint(device, "p", p.number)] = p
		default:
			names[fmt.Sprint(device, p.number)] = p
		}
	}
	for _, e := range entries(fstab) {
		if e.point != "/" || !hardwareName.MatchString(e.device) {
			continue
		}
		names[e.device] = s.root
		disk, numbered := strings.CutSuffix(e.device, fmt.Sprint(s.root.number))
		for _, p := range s.partitions {
			if numbered && p.disk == s.root.disk {
				names[fmt.Sprint(disk, p.number)] = p
			}
		}
	}
	return names
}

// byUUID replaces the names of known devices in a file, and says which.
func byUUID(text string, names map[string]partition) (_ string, replaced []string) {
	seen := map[string]bool{}
	text = deviceUse.ReplaceAllStringFunc(text, func(use string) string {
		at := strings.IndexByte(use, '/')
		device := use[at:]
		if names[device].uuid == "" || !hardwareName.MatchString(device) {
			return use
		}
		if !seen[device] {
			seen[device], replaced = true, append(replaced, device)
		}
		return use[:at] + "UUID=" + names[device].uuid
	})
	return text, replaced
}

func (s *system) nameByUUID(fstab string, names map[string]partition) error {
	for _, e := range entries(fstab) {
		onDisk := hardwareName.MatchString(e.device) || strings.Contains(e.device, "=")
		if onDisk && names[e.device].uuid == "" && !strings.Contains(e.options, "noauto") {
			s.warn("/etc/fstab needs %q for %q, which was not found on the imported disks", e.device, e.point)
		}
	}
	files := []string{"etc/fstab"}
	if len(s.glob("boot/initr*")) > 0 { // a kernel alone does not understand root=UUID=
		files = append(files, s.glob("boot/grub*/grub.cfg", "boot/loader/entries/*.conf", "boot/*linux/*linux.c*",
			"etc/default/grub", "etc/kernel/cmdline", "etc/initramfs-tools/conf.d/resume")...)
	} else {
		s.warn("/boot has no initramfs: the boot loader must name the root by PARTUUID, or as /dev/vda and its number")
	}
	for _, name := range files {
		if text, replaced := byUUID(s.read(name), names); len(replaced) > 0 {
			if err := s.write(name, text); err != nil {
				return err
			}
			s.changed("/%s names %s by UUID", name, strings.Join(replaced, ", "))
		}
	}
	return nil
}
