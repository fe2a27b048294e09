//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/lab/bootimage"
)

// secondKernel is Debian 12's package of Linux 6.12. Its usual kernel is 6.1.
const secondKernel = "linux-image-6.12-amd64"

var gfs2Machine = machine{
	name: "gfs2", onRequest: true, direct: testGFS2,
	modules: []string{
		"crc32c_generic", "virtio_pci", "virtio_blk", "virtio_net", "virtio_console", "ext4", "nbd", "dlm", "gfs2",
	},
	packages: []string{"gfs2-utils"},
	files:    []string{"usr/sbin/mkfs.gfs2", "usr/sbin/fsck.gfs2"},
}

// The disks of each machine, in their order. Both have the last two.
const (
	stateDisk = "/dev/vda"
	ownDisk   = "/dev/vdb"
	lockDisk  = "/dev/vdc"
	sanDisk   = "/dev/vdd"
)

// testGFS2 runs the steps of gfs2.go on two machines, each with its own kernel.
func testGFS2(ctx context.Context, m *machine, first *bootimage.Kernel, work string, verbose bool) error {
	cache, err := bootimage.Cache()
	if err != nil {
		return err
	}
	cache = filepath.Join(cache, "second") // apart, so that it never stands in for the usual kernel
	if err := os.MkdirAll(cache, 0o700); err != nil {
		return err
	}
	second, err := bootimage.Fetch(ctx, cache, secondKernel)
	if err != nil {
		return err
	}
	if err := prepareGFS2(ctx, work); err != nil {
		return err
	}
	var nodes []*directed
	for i, k := range []*bootimage.Kernel{first, second} {
		d, err := m.gfs2Node(ctx, i+1, k, work)
		if err != nil {
			return err
		}
		d.verbose = verbose
		defer d.powerOff()
		nodes = append(nodes, d)
		fmt.Printf("     %s runs %s\n", d.name, k.Release)
	}
	for _, step := range gfs2Steps {
		began := time.Now()
		if err := catch(func() { step.run(nodes[0], nodes[1]) }); err != nil {
			return fmt.Errorf("%s: %w\n%s\n%s", step.name, err, lastWords(nodes[0]), lastWords(nodes[1]))
		}
		fmt.Printf("     --- PASS: %s (%v)\n", step.name, time.Since(began).Round(time.Second))
	}
	return nil
}

func catch(run func()) (err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case failure:
			err = r
		default:
			panic(r)
		}
	}()
	run()
	return nil
}

func lastWords(d *directed) string {
	var logs string
	if !d.isOff() {
		_ = catch(func() { logs = d.start("dmesg | tail -n 40; tail -n 60 /tmp/node.log")().output }) // if it answers
	}
	lines := strings.Split(d.console(), "\n")
	return fmt.Sprintf("--- %s\n%s\n%s", d.name, strings.Join(lines[max(0, len(lines)-40):], "\n"), logs)
}

// prepareGFS2 makes the programs, the nodes' identities and the shared disks.
func prepareGFS2(ctx context.Context, work string) error {
	err := command(ctx, "go", "build", "-ldflags=-s -w", "-o", work, "./cmd/holdfast", "./internal/dev/vmtest/vmshell")
	if err != nil {
		return err
	}
	return errors.Join(
		command(ctx, filepath.Join(work, "holdfast"), "cluster", "init", "-f", "internal/dev/vmtest/gfs2.yaml",
			"--out", filepath.Join(work, "gfs2.state")),
		emptyDisk(filepath.Join(work, "lock.disk"), 16<<20),
		emptyDisk(filepath.Join(work, "san.disk"), 200<<20),
	)
}

func emptyDisk(path string, size int64) error {
	return errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size))
}

func (m *machine) gfs2Node(ctx context.Context, number int, k *bootimage.Kernel, work string) (*directed, error) {
	name := fmt.Sprint("n", number)
	file := func(what string) string { return filepath.Join(work, name+"."+what) }
	a, err := m.archive(ctx, k, work, file("cpio.gz"), filepath.Join(work, "vmshell"))
	if err != nil {
		return nil, err
	}
	a.Program(ctx, "usr/bin/holdfast", filepath.Join(work, "holdfast"))
	err = errors.Join(
		a.Close(), emptyDisk(file("state"), 256<<20), emptyDisk(file("disk"), 512<<20),
		command(ctx, "/sbin/mkfs.ext4", "-q", "-d", filepath.Join(work, "gfs2.state", name), file("state")),
	)
	args := append(wiredMachine(number, k, work), "-cpu", "qemu64", "-m", "1024")
	shared := []string{filepath.Join(work, "lock.disk"), filepath.Join(work, "san.disk")}
	for i, disk := range append([]string{file("state"), file("disk")}, shared...) {
		args = append(args,
			"-drive", fmt.Sprintf("if=none,id=d%d,format=raw,cache=unsafe,file.locking=off,file=%s", i, disk),
			"-device", fmt.Sprintf("virtio-blk-pci,drive=d%d,share-rw=on", i))
	}
	return &directed{ctx: ctx, name: name, args: args, socket: file("shell")}, err
}

// wiredMachine returns QEMU's arguments for the first or the second of two machines on one wire.
func wiredMachine(number int, k *bootimage.Kernel, work string) []string {
	file := func(number int, what string) string { return filepath.Join(work, fmt.Sprintf("n%d.%s", number, what)) }
	return []string{
		"-machine", "q35,accel=tcg", "-smp", "1", "-nodefaults",
		"-display", "none", "-serial", "stdio", "-no-reboot",
		"-kernel", k.Image, "-initrd", file(number, "cpio.gz"), "-append", kernelArguments + " vmtest=none",
		"-device", fmt.Sprintf("virtio-net-pci,netdev=wire,mac=52:54:00:00:00:0%d,romfile=", number),
		"-netdev", fmt.Sprintf("dgram,id=wire,local.type=unix,local.path=%s,remote.type=unix,remote.path=%s",
			file(number, "wire"), file(3-number, "wire")),
	}
}

// boot machines, and start their nodes. The volume's queue is short: an emulated processor can't pass the reads of a
// mount before the data path's timers expire, and those do not follow peerinact.
func boot(nodes ...*directed) {
	for _, d := range nodes {
		d.powerOn()
	}
	for _, d := range nodes {
		d.awaitLine("vmshell: ready")
		d.run(fmt.Sprintf(`hostname n%[1]s
			ip address add 10.9.0.%[1]s/24 dev eth0
			ip address add 10.9.1.%[1]s/24 dev eth0
			ip link set eth0 up
			echo 4 >/sys/block/nbd0/queue/nr_requests
			mkdir -p /var/lib/holdfast
			mount -t ext4 %s /var/lib/holdfast
			chmod 700 /var/lib/holdfast
			setsid holdfast guard --allow-restart >/tmp/node.log 2>&1 &`, d.name[1:], stateDisk))
		if d.verbose {
			d.run("tail -f /tmp/node.log >/dev/console 2>&1 &")
		}
	}
}
