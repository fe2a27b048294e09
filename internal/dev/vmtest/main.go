//go:build linux

// Command vmtest runs tests that need a kernel of their own in virtual machines:
// those that talk to disks by persistent reservations, and those that end with a reset of
// the machine. It needs qemu-system-x86_64 (software emulation is enough), apt-get and
// dpkg-deb, and installs nothing: kernel and busybox come from Debian packages that are
// unpacked into a cache, ${XDG_CACHE_HOME:-$HOME/.cache}/holdfast/vm.
//
// A machine is a kernel with an initramfs: internal/dev/vmtest/vminit as its first process, a
// package's test binary built with the tag vm, and kernel modules. Results come over the
// serial console, in lines that begin with "vmtest:".
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/lab/bootimage"
)

// A machine to boot, and what has to come of it.
type machine struct {
	name string
	// Package and pattern of the tests to run.
	pkg, run string
	// Kernel modules, without what they depend on, and arguments for some of them.
	modules   []string
	arguments map[string]string
	// Debian packages, and the programs and other files of them that it has.
	packages, files []string
	// Files of this repository, by their names in the machine.
	own map[string]string
	// Programs of this machine that it has in /bin.
	programs []string
	// It measures, and is no test.
	benchmark bool
	// It needs a kernel that is newer than that of Debian's release.
	recent bool
	// The clocks of its pair are so many times slower. At the real pace, emulation can't keep the timers of its
	// daemons.
	slowdown int
	// Its daemons keep their real timers. Beside another machine, the mere start of a process can outlast them.
	alone bool
	// Further arguments of qemu.
	qemu []string
	// Not empty: it has a disk of 16 MiB, /dev/vda, with these options of qemu.
	disk string
	// Another size of that disk.
	diskMiB int64
	// Not empty: it has the program of this commit, as /bin/release.
	release string
	// The machine must end by a reset that the test has announced.
	reset bool
	// Not empty: tests for a second machine on the same wire, where the rest of the cluster in cluster.yaml runs. They
	// take over what ran on the first one, which must have been reset before.
	survivors string
	// Files of the two ends of that wire, below the working directory: the own one first.
	wire [2]string
	// What the console must show, besides the results.
	console string
	// Not nil: this runs the test from outside, and boots what it needs.
	direct func(ctx context.Context, m *machine, k *bootimage.Kernel, work string, verbose bool) error
}

// machines in the order in which they begin: the longer ones first.
var machines = []machine{
	agentsMachine,
	gfs2Machine,
	cfsNFSMachine,
	nfsMachine,
	drbdMachine,
	devicesMachine("devices", "^TestVMDevices$", "", "nbd"),
	devicesMachine("devices-upgrade", "^TestVMUpgradeUnderLoad$", "d610eb83"),
	devicesMachine("nbd-orphans", "^TestVMOrphanedNBD$", "", "nbd"),
	udevMachine,
	ublkMachine,
	ublkOrphansMachine(),
	ublkUdevMachine(),
	deviceSpeedMachine,
	{
		name: "shared-disk", pkg: "./internal/node/vold", run: "^TestVM", alone: true,
		modules: []string{
			"iscsi_target_mod", "iscsi_tcp", "crc32c_generic", "sd_mod", "nbd", "scsi_dh_alua", "dm_round_robin",
		},
	},
	{
		name: "dm-crypt", pkg: "./internal/node/vold", run: "^TestDMCrypt$", alone: true,
		modules:  []string{"dm_crypt", "loop", "xts", "ecb", "aes_generic", "crc32c_generic", "ext4"},
		programs: []string{"cryptsetup", "perl", "mkfs.ext4"},
		own:      map[string]string{"encryption.md": "docs/reference/encryption.md"},
	},
	{
		name: "softdog", pkg: "./internal/node/guardd", run: "^TestVMWatchdogOfAKilledGuard$",
		modules: []string{"softdog"}, reset: true, console: "softdog: Initiating system reboot",
	},
	{
		name: "reservations", pkg: "./internal/cluster/fence", run: "^TestVM",
		modules: []string{"iscsi_target_mod", "target_core_iblock", "iscsi_tcp", "crc32c_generic", "sd_mod",
			"virtio_pci", "virtio_blk", "dm_multipath", "dm_round_robin"},
		disk: "throttling.iops-write=4",
	},
	{
		name: "nvme", pkg: "./internal/cluster/fence", run: "^TestNVMe",
		modules: []string{"nvme_core", "nvme_loop"}, arguments: map[string]string{"nvme_core": "multipath=N"},
		recent: true,
	},
	{
		name: "nbd", pkg: "./internal/volume/blockdev", run: "^TestVM",
		modules: []string{"nbd"},
	},
	{
		name: "quotas", pkg: "./internal/clusterfs/xfs", run: "^TestVM",
		modules: []string{"crc32c_generic", "loop", "xfs"}, programs: []string{"mkfs.xfs"},
	},
	{
		name: "hardware", pkg: "./internal/node/guardd", run: "^TestVMWatchdogAfterAStopThatFails$",
		modules: []string{"i6300esb"}, qemu: []string{"-device", "i6300esb", "-action", "watchdog=reset"}, reset: true,
	},
	{
		name: "no-guard", pkg: "./cmd/holdfast", run: "^TestVMNodeWithoutGuard$", survivors: "^TestVMSurvivors$",
		modules: []string{"softdog", "virtio_pci", "virtio_net"}, reset: true, console: "softdog: Initiating system reboot",
	},
	{
		name: "no-stop", pkg: "./cmd/holdfast", run: "^TestVMNodeThatCannotStop$", survivors: "^TestVMSurvivors$",
		modules: []string{"softdog", "virtio_pci", "virtio_net", "virtio_blk"}, reset: true, console: "softdog: Initiating system reboot",
		disk: "throttling.bps-read=1,throttling.bps-read-max=10485760",
	},
}

func main() {
	only := flag.String("only", "", "the machines to run (comma-separated)")
	list := flag.Bool("list", false, "print the machines and their tests as JSON")
	limit := flag.Duration("limit", 15*time.Minute, "for everything together")
	verbose := flag.Bool("v", false, "show the consoles")
	fetchOnly := flag.Bool("fetch", false, "only put the kernels into the cache")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	ctx, cancel := context.WithTimeoutCause(ctx, *limit, fmt.Errorf("not done within %v", *limit))
	var err error
	switch {
	case *list:
		err = printMachines()
	case *fetchOnly:
		err = fetch(ctx)
	default:
		err = runAll(ctx, *only, *verbose)
	}
	cancel()
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "vmtest:", err)
		os.Exit(1)
	}
}

// printMachines lets internal/dev/testrun prove that its suites run them all.
func printMachines() error {
	var all []map[string]any
	for _, m := range machines {
		tests := slices.DeleteFunc([]string{m.run, m.survivors}, func(pattern string) bool { return pattern == "" })
		all = append(all, map[string]any{"name": m.name, "package": m.pkg, "tests": tests, "benchmark": m.benchmark})
	}
	return json.NewEncoder(os.Stdout).Encode(all)
}

func fetch(ctx context.Context) error {
	cache, err := bootimage.Cache()
	if err != nil {
		return err
	}
	k, err := bootimage.Fetch(ctx, cache, bootimage.FullKernel)
	if err != nil {
		return err
	}
	_, err = bootimage.Recent(ctx, cache, k.Busybox)
	return err
}

func runAll(ctx context.Context, only string, verbose bool) error {
	names := strings.Split(only, ",")
	chosen := slices.DeleteFunc(slices.Clone(machines), func(m machine) bool { return !slices.Contains(names, m.name) })
	if len(chosen) != len(names) {
		var all []string
		for _, m := range machines {
			all = append(all, m.name)
		}
		return fmt.Errorf("-only %q: name some of %s", only, strings.Join(all, ", "))
	}
	if _, err := exec.LookPath(qemu); err != nil {
		return fmt.Errorf("%w: apt-get install qemu-system-x86", err)
	}
	cache, err := bootimage.Cache()
	if err != nil {
		return err
	}
	start := time.Now()
	k, err := bootimage.Fetch(ctx, cache, bootimage.FullKernel)
	if err != nil {
		return err
	}
	work, err := os.MkdirTemp(cache, "run-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	const vminit = "./internal/dev/vmtest/vminit"
	if err := command(ctx, "go", "build", "-o", filepath.Join(work, "init"), vminit); err != nil {
		return err
	}
	fmt.Printf("kernel %s, %v\n", k.Release, time.Since(start).Round(time.Second))
	// Two at a time, but clusters have real timers, and get both processors.
	var clusters []machine
	singles := make(chan machine, len(chosen))
	for _, m := range chosen {
		if m.alone || m.survivors != "" || m.direct != nil {
			clusters = append(clusters, m)
		} else {
			singles <- m
		}
	}
	close(singles)
	var failed [2]error
	var lanes sync.WaitGroup
	for lane := range failed {
		lanes.Go(func() {
			for m := range singles {
				failed[lane] = errors.Join(failed[lane], runEach(ctx, []machine{m}, k, cache, work, verbose))
			}
		})
	}
	lanes.Wait()
	return errors.Join(failed[0], failed[1], runEach(ctx, clusters, k, cache, work, verbose))
}

// runEach of some machines, one after the other.
func runEach(ctx context.Context, all []machine, k *bootimage.Kernel, cache, work string, verbose bool) error {
	var failed []error
	for _, m := range all {
		start := time.Now()
		on, err := k, error(nil)
		if m.recent {
			if on, err = bootimage.Recent(ctx, cache, k.Busybox); err == nil {
				fmt.Printf("kernel %s\n", on.Release)
			}
		}
		if err == nil {
			err = m.test(ctx, on, work, verbose)
		}
		took := time.Since(start).Round(100 * time.Millisecond)
		if err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", m.name, err))
			fmt.Printf("FAIL %-12s %8s\n", m.name, took)
			continue
		}
		fmt.Printf("ok   %-12s %8s\n", m.name, took)
	}
	return errors.Join(failed...)
}

// building keeps a machine from booting a test binary that is half written.
var building sync.Mutex

// tests builds the test binary of a package, once. It has the flags of every other build, so little is compiled anew.
func tests(ctx context.Context, work, pkg string) (string, error) {
	building.Lock()
	defer building.Unlock()
	test := filepath.Join(work, filepath.Base(pkg)+".test")
	if _, err := os.Stat(test); err == nil {
		return test, nil
	}
	return test, command(ctx, "go", "test", "-c", "-vet=off", "-tags=vm", "-ldflags=-s -w", "-o", test, pkg)
}

func command(ctx context.Context, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), cause(ctx, err), out)
	}
	return nil
}

// cause of an error: that the time was over says more than that something was killed.
func cause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// image builds the initramfs of a machine.
func (m *machine) image(ctx context.Context, k *bootimage.Kernel, work string) (string, error) {
	test, err := tests(ctx, work, m.pkg)
	if err != nil {
		return "", err
	}
	path := filepath.Join(work, m.name+".cpio.gz")
	a, err := m.archive(ctx, k, work, path, test)
	if err != nil {
		return "", err
	}
	if m.release != "" {
		program, err := buildRelease(ctx, m.release, work)
		if err != nil {
			return "", err
		}
		a.Program(ctx, "bin/release", program)
	}
	if m.survivors != "" {
		state := filepath.Join(work, m.name+".state")
		err := command(ctx, test, "cluster", "init", "-f", "internal/dev/vmtest/cluster.yaml", "--out", state)
		if err != nil {
			return "", err
		}
		if err := a.Tree("state", state); err != nil {
			return "", err
		}
	}
	return path, a.Close()
}

// archive begins an initramfs with what every machine has.
func (m *machine) archive(
	ctx context.Context, k *bootimage.Kernel, work, path, test string,
) (*bootimage.Archive, error) {
	load, err := k.Order(m.modules)
	if err != nil {
		return nil, err
	}
	a, err := bootimage.NewArchive(path)
	if err != nil {
		return nil, err
	}
	a.Program(ctx, "init", filepath.Join(work, "init"))
	a.Program(ctx, "test", test)
	a.File("bin/busybox", k.Busybox, 0o755)
	a.Link("usr/bin/env", "/bin/busybox")
	a.Link("bin/sh", "/bin/busybox")
	for _, name := range m.programs {
		path, err := exec.LookPath(name)
		if err != nil {
			return nil, fmt.Errorf("%w: make test-system installs it", err)
		}
		a.Program(ctx, "bin/"+name, path)
	}
	for name, from := range m.own {
		a.File(name, from, 0o644)
	}
	if err := m.addPackages(ctx, a); err != nil {
		return nil, err
	}
	for i, path := range load {
		content, err := bootimage.ReadModule(ctx, path)
		if err != nil {
			return nil, err
		}
		name := fmt.Sprintf("modules/%03d-%s", i, bootimage.ModuleName(path))
		a.Bytes(name+".ko", content, 0o644)
		a.Bytes(name+".arguments", []byte(m.arguments[bootimage.ModuleName(path)]), 0o644)
	}
	return a, nil
}
