//go:build linux

package main

var udevMachine = machine{
	name: "udev", pkg: "./internal/dev/vmtest/udevtest", run: "^TestVM",
	modules: []string{
		"crc32c_generic", "loop", "nbd", "raid1", "dm_round_robin", "sd_mod", "scsi_debug", "virtio_pci", "virtio_blk",
	},
	arguments: map[string]string{"scsi_debug": "dev_size_mb=32"},
	packages:  []string{"udev", "lvm2", "dmsetup", "mdadm", "kpartx"},
	files: []string{
		"bin/udevadm", "sbin/lvm", "sbin/dmsetup", "sbin/mdadm", "sbin/kpartx", "lib/udev/scsi_id",
		"lib/udev/rules.d/55-dm.rules", "lib/udev/rules.d/56-lvm.rules", "lib/udev/rules.d/60-persistent-storage.rules",
		"lib/udev/rules.d/64-md-raid-assembly.rules", "lib/udev/rules.d/69-lvm.rules",
		"lib/udev/rules.d/95-dm-notify.rules",
	},
	own: map[string]string{
		"lib/udev/rules.d/59-holdfast.rules":        "packaging/udev/59-holdfast.rules",
		"lib/udev/rules.d/61-holdfast-guests.rules": "packaging/udev/61-holdfast-guests.rules",
	},
	programs: []string{"mkfs.ext4", "sfdisk"},
	disk:     "discard=unmap",
}
