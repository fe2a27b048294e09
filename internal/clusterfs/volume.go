package clusterfs

import "strings"

const (
	// MountType is the type of the resources that mount a cluster file system.
	MountType = "CFSMount"
	// ShareType is that of the resources that export one by NFS.
	ShareType = "CFSShare"
	// DeviceDir has the block devices of volumes.
	DeviceDir = "/dev/holdfast/"
)

// VolumeOf returns GROUP/VOLUME for the BlockDevice of such a resource.
func VolumeOf(device string) (volume string, ok bool) {
	volume, below := strings.CutPrefix(device, DeviceDir)
	group, name, _ := strings.Cut(volume, "/")
	plain := func(s string) bool { return s != "" && s[0] != '.' && !strings.ContainsAny(s, "/ \t\n\x00") }
	return volume, below && plain(group) && plain(name)
}
