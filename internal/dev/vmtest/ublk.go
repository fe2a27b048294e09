//go:build linux

package main

var ublkMachine = machine{
	name: "ublk", pkg: "./cmd/holdfast", run: "^TestUblk$", recent: true, alone: true,
	modules:  []string{"ublk_drv", "nbd", "virtio_blk", "ext4"},
	programs: []string{"mkfs.ext4", "fio"},
	disk:     "discard=ignore", diskMiB: 256,
}

func ublkOrphansMachine() machine {
	m := ublkMachine
	m.name, m.run, m.programs, m.alone = "ublk-orphans", "^TestVMOrphanedUblk$", nil, false
	return m
}

func ublkUdevMachine() machine {
	m := udevMachine
	m.name, m.run, m.recent = "ublk-udev", "^TestUblkNames$", true
	m.modules, m.arguments = []string{"ublk_drv", "loop", "dm_mod", "virtio_blk"}, nil
	return m
}

// deviceSpeedMachine compares the kinds of block devices with the kernel's RAID 1, on disks in memory.
var deviceSpeedMachine = machine{
	name: "device-speed", pkg: "./cmd/holdfast", run: "^TestDeviceSpeed$", benchmark: true, recent: true, alone: true,
	modules:   []string{"ublk_drv", "nbd", "loop", "raid1", "null_blk"},
	arguments: map[string]string{"null_blk": "nr_devices=4 gb=1 memory_backed=1"},
	packages:  []string{"mdadm"}, files: []string{"sbin/mdadm"},
	programs: []string{"fio"},
}
