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

// A pair is the cluster of pair.yaml: two directed machines, each with its own kernel.

// A pairStep is one part of a test on a pair. It builds on those before it.
type pairStep struct {
	name string
	run  func(n1, n2 *directed)
}

// The disks of each machine, in their order. Both have the last two.
const (
	stateDisk = "/dev/vda"
	ownDisk   = "/dev/vdb"
	lockDisk  = "/dev/vdc"
	sanDisk   = "/dev/vdd"
)

// runOnPair makes the machines, and takes the steps.
func (m *machine) runOnPair(
	ctx context.Context, steps []pairStep, kernels [2]*bootimage.Kernel, work string, verbose bool,
) error {
	if err := m.preparePair(ctx, work); err != nil {
		return err
	}
	var nodes []*directed
	for i, k := range kernels {
		d, err := m.pairNode(ctx, i+1, k, work)
		if err != nil {
			return err
		}
		d.verbose = verbose
		defer d.powerOff()
		nodes = append(nodes, d)
		fmt.Printf("     %s runs %s\n", d.name, k.Release)
	}
	for _, step := range steps {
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

// preparePair makes the programs, the nodes' identities and the shared disks.
func (m *machine) preparePair(ctx context.Context, work string) error {
	err := command(ctx, "go", "build", "-ldflags=-s -w", "-o", work, "./cmd/holdfast", "./internal/dev/vmtest/vmshell")
	if err != nil {
		return err
	}
	return errors.Join(
		command(ctx, filepath.Join(work, "holdfast"), "cluster", "init", "-f", "internal/dev/vmtest/pair.yaml",
			"--out", filepath.Join(work, m.name+".state")),
		emptyDisk(filepath.Join(work, "lock.disk"), 16<<20),
		emptyDisk(filepath.Join(work, "san.disk"), 200<<20),
	)
}

func emptyDisk(path string, size int64) error {
	return errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size))
}

func (m *machine) pairNode(ctx context.Context, number int, k *bootimage.Kernel, work string) (*directed, error) {
	name := fmt.Sprint("n", number)
	file := func(what string) string { return filepath.Join(work, name+"."+what) }
	a, err := m.archive(ctx, k, work, file("cpio.gz"), filepath.Join(work, "vmshell"))
	if err != nil {
		return nil, err
	}
	a.Program(ctx, "usr/bin/holdfast", filepath.Join(work, "holdfast"))
	err = errors.Join(
		a.Close(), emptyDisk(file("state"), 256<<20), emptyDisk(file("disk"), 512<<20),
		command(ctx, "/sbin/mkfs.ext4", "-q", "-d", filepath.Join(work, m.name+".state", name), file("state")),
	)
	args := append(wiredMachine(number, k, work), "-cpu", "qemu64", "-m", "1024")
	shared := []string{filepath.Join(work, "lock.disk"), filepath.Join(work, "san.disk")}
	for i, disk := range append([]string{file("state"), file("disk")}, shared...) {
		args = append(args,
			"-drive", fmt.Sprintf("if=none,id=d%d,format=raw,cache=unsafe,file.locking=off,file=%s", i, disk),
			"-device", fmt.Sprintf("virtio-blk-pci,drive=d%d,share-rw=on", i))
	}
	return &directed{ctx: ctx, name: name, args: args, socket: file("shell"), slowdown: m.slowdown}, err
}

// wiredMachine returns QEMU's arguments for the first or the second of two machines on one wire.
func wiredMachine(number int, k *bootimage.Kernel, work string) []string {
	file := func(number int, what string) string { return filepath.Join(work, fmt.Sprintf("n%d.%s", number, what)) }
	return []string{
		// Without room for a second processor, older versions of QEMU leave out the guest's memory barriers. A virtio
		// queue can then miss its wake-up, and stand still for good.
		"-machine", "q35,accel=tcg", "-smp", "1,maxcpus=2", "-nodefaults",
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

// bootPair forms the cluster, with its lock disk.
func bootPair(n1, n2 *directed) {
	boot(n1, n2)
	n1.await("holdfast group list | grep -c 'cvm .*online'", "2")
	n1.run("holdfast lockdisk format " + lockDisk + "; holdfast quorum add lock --lock-disk " + lockDisk)
	n2.await("holdfast volume cluster show")
}
