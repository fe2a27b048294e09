package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// need is a program and the Debian package that has it.
type need struct{ program, pkg string }

var forCompiling = []need{{"gcc", "gcc libc6-dev"}} // the program finds users through the C library

var forDrivers = []need{
	{"ip", "iproute2"},
	{"nft", "nftables"},
	{"ps", "procps"},
	{"mkfs.ext4", "e2fsprogs"},
	{"mkfs.xfs", "xfsprogs"},
	{"mkfs.btrfs", "btrfs-progs"},
	{"sfdisk", "fdisk"},
	{"/lib/systemd/systemd", "systemd"},
	{"qemu-io", "qemu-utils"},
	{"nbdcopy", "libnbd-bin"},
	{"nbdsh", "python3-libnbd"},
	{"fio", "fio"},
}

var forTour = []need{
	{"ip", "iproute2"},
	{"nginx", "nginx-light"},
	{"/usr/lib/postgresql", "postgresql"},
	{"mkfs.ext4", "e2fsprogs"},
	{"mkfs.xfs", "xfsprogs"},
	{"qemu-io", "qemu-utils"},
	{"qemu-system-x86_64", "qemu-system-x86"},
	{"runc", "runc"},
	{"busybox", "busybox-static"},
	{"curl", "curl"},
	{"openssl", "openssl"},
	{"sqlite3", "sqlite3"},
	{"fence_dummy", "fence-agents"},
	{"/usr/lib/ocf/resource.d/heartbeat/Dummy", "resource-agents"},
}

var forModels = []need{{"gcc", "gcc libc6-dev"}, {"spin", "spin"}}

// forSystem has the programs of all other tests.
var forSystem = slices.Concat(forCompiling, forDrivers, forTour, []need{
	{"mmdebstrap", "mmdebstrap"},
	{"arping", "iputils-arping"},
	{"ping", "iputils-ping"},
	{"apache2", "apache2-bin"},
	{"haproxy", "haproxy"},
	{"smbd", "samba"},
	{"smbclient", "smbclient"},
	{"mariadb-install-db", "mariadb-server"},
	{"redis-server", "redis-server"},
	{"named", "bind9"},
	{"nsupdate", "bind9-dnsutils"},
	{"dbus-daemon", "dbus-daemon"},
	{"firewall-cmd", "firewalld"},
	{"/lib/systemd/system/dbus.service", "dbus"},
	{"crun", "crun"},
	{"podman", "podman"},
	{"sshd", "openssh-server"},
	{"genisoimage", "genisoimage"},
	{"/usr/lib/ocf/resource.d/heartbeat/pgsqlms", "resource-agents-paf"},
	{"crm_simulate", "pacemaker-cli-utils"}, // judges imports
	{"xmllint", "libxml2-utils"},
	{"ha_cluster_exporter", "prometheus-hacluster-exporter"},
	{"modprobe", "kmod"}, // of the agent Filesystem
	{"snmptrapd", "snmptrapd"},
	{"promtool", "prometheus"},
	{"smilint", "smitools"},
	{"libvirtd", "libvirt-daemon libvirt-daemon-driver-qemu"},
	{"virsh", "libvirt-clients"},
	{"swtpm_setup", "swtpm swtpm-tools"}, // libvirt wants the tools
	{"clevis", "clevis"},
	{"tpm2_flushcontext", "tpm2-tools"},
	{"/usr/libexec/tangd", "tang"},
	{"/usr/share/doc/libtss2-tcti-swtpm0", "libtss2-tcti-swtpm0 libtss2-esys-3.0.2-0 libtss2-rc0"}, // of systemd-creds
	{"/usr/share/OVMF", "ovmf"},
	{"dbench", "dbench"},
	{"stress-ng", "stress-ng"},
	{"ping_pong", "ctdb"},
	{"setfacl", "acl"},
	{"chromium", "chromium fonts-dejavu-core"},
	{"xz", "xz-utils"}, // for the modules of kernels in QEMU
})

// forWholeSystems log in to machines in QEMU, and slow their clocks down.
var forWholeSystems = []need{{"ssh", "openssh-client"}, {"faketime", "faketime"}}

// forSMB has clients that take locks.
var forSMB = slices.Concat(forSystem, []need{
	{"smbtorture", "samba-testsuite"},
	{"/usr/lib/python3/dist-packages/impacket", "python3-impacket"},
})

// forRouting has the daemons for BGP.
var forRouting = slices.Concat(forSystem, []need{{"bird", "bird2"}, {"vtysh", "frr"}})

// forAnsibleLint is all that this machine needs of Ansible. The booted systems have their own.
var forAnsibleLint = []need{{"ansible-playbook", "ansible-core"}, {"ansible-lint", "ansible-lint"}}

// emulator runs programs for arm64.
var emulator = []need{{"qemu-aarch64", "qemu-user"}}

// peers are what benches compare Holdfast with.
var peers = []need{
	{"corosync", "corosync"},
	{"pacemakerd", "pacemaker"},
	{"cibadmin", "pacemaker-cli-utils"},
	{"/usr/lib/ocf/resource.d/heartbeat/Dummy", "resource-agents"},
	{"nginx", "nginx-light"},
	{"patroni", "patroni python3-etcd"},
	{"etcd", "etcd-server"},
	{"nbdkit", "nbdkit"},
	{"restic", "restic"},
	{"nbdfuse", "libnbd-bin"},
	{"glusterd", "glusterfs-server"},
	{"mfsmaster", "moosefs-master"},
	{"mfschunkserver", "moosefs-chunkserver"},
	{"mfsmount", "moosefs-client"},
}

// missing returns the needs that this machine lacks, each once.
func missing(needs []need) (lacking []need) {
	for _, n := range needs {
		if !slices.Contains(lacking, n) && !found(n.program) {
			lacking = append(lacking, n)
		}
	}
	return lacking
}

func debianPackages(needs []need) (packages []string) {
	for _, n := range needs {
		packages = append(packages, strings.Fields(n.pkg)...)
	}
	return packages
}

func installCommand(needs []need) []string {
	return append([]string{"apt-get", "install", "-y", "-q", "--no-install-recommends"}, debianPackages(needs)...)
}

// install makes sure that programs are there. If it can't install them, it says what to type.
func install(ctx context.Context, needs []need) error {
	lacking := missing(needs)
	if len(lacking) == 0 {
		return nil
	}
	command := installCommand(lacking)
	if os.Geteuid() != 0 || !found("apt-get") {
		return fmt.Errorf("the tests need more programs; on Debian, run as root: %s", strings.Join(command, " "))
	}
	fmt.Printf("The tests need these Debian packages, which are installed now. Their services stay off.\n  %s\n",
		strings.Join(debianPackages(lacking), " "))
	if err := apt(ctx, command); err == nil || locked(err) {
		return err
	}
	if err := apt(ctx, []string{"apt-get", "update", "-q"}); err != nil {
		return fmt.Errorf("apt-get update: %w", err)
	}
	return apt(ctx, command)
}

func found(program string) bool {
	if _, err := exec.LookPath(program); err == nil {
		return true
	}
	if !filepath.IsAbs(program) {
		program = "/usr/sbin/" + program
	}
	_, err := os.Stat(program)
	return err == nil
}

func apt(ctx context.Context, args []string) error {
	return whenUnlocked(ctx, func() error { return aptOnce(ctx, args) })
}

// lockWait is how long another package manager may keep its lock, as unattended upgrades do after a boot.
const lockWait = 10 * time.Minute

func locked(err error) bool { return err != nil && strings.Contains(err.Error(), "Could not get lock") }

// whenUnlocked repeats try while it fails for a lock. apt's own DPkg::Lock::Timeout covers only the locks of dpkg.
func whenUnlocked(ctx context.Context, try func() error) error {
	ctx, cancel := context.WithTimeout(ctx, lockWait)
	defer cancel()
	err := try()
	if locked(err) {
		fmt.Printf("another package manager holds the lock; waiting up to %v\n", lockWait)
	}
	for ; locked(err); err = try() {
		select {
		case <-ctx.Done():
			return err
		case <-time.After(5 * time.Second):
		}
	}
	return err
}

func aptOnce(ctx context.Context, args []string) error {
	// Services of packages stay off: the tests start what they need themselves.
	restore := keepServicesOff()
	defer restore()
	undo, err := keepServicesDisabled("/")
	if err != nil {
		return fmt.Errorf("keep new services from starting at boot: %w", err)
	}
	defer undo()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive", "LC_ALL=C")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// keepServicesOff tells Debian's package scripts to start no service, unless
// the machine has said something about that itself. The result undoes it.
func keepServicesOff() func() {
	const policy = "/usr/sbin/policy-rc.d"
	f, err := os.OpenFile(policy, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		return func() {}
	}
	_, err = f.WriteString("#!/bin/sh\nexit 101\n")
	if cerr := f.Close(); err != nil || cerr != nil {
		fmt.Fprintf(os.Stderr, "testrun: %s: %v %v\n", policy, err, cerr)
	}
	return func() {
		if err := os.Remove(policy); err != nil {
			fmt.Fprintln(os.Stderr, "testrun:", err)
		}
	}
}

// keepServicesDisabled keeps the units of new packages from starting at boot, which policy-rc.d does not. Debian
// enables them by systemd's presets, and only at the first installation: older units stay as they are.
func keepServicesDisabled(root string) (undo func(), err error) {
	// Below /run, a preset that a killed run has left behind ends with the next boot.
	preset := filepath.Join(root, "run/systemd/system-preset/00-holdfast-test.preset")
	if err := os.MkdirAll(filepath.Dir(preset), 0o755); err != nil {
		return nil, err
	}
	if err := os.WriteFile(preset, []byte("disable *\n"), 0o644); err != nil {
		return nil, err
	}
	return func() {
		if err := os.Remove(preset); err != nil {
			fmt.Fprintln(os.Stderr, "testrun:", err)
		}
	}, nil
}
