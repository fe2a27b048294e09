//go:build machines

package installtest

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
)

// Options of the kernel that choose its security module.
const (
	withAppArmor = "security=apparmor"
	// Debian's policy lets neither of these daemons start.
	withSELinux = "security=selinux systemd.mask=firewalld.service systemd.mask=multipathd.service"
)

// slowClocks make time pass five times slower in QEMU. Emulation is about 15 times slower, and the machines share the
// host's processors. At the real pace, their daemons would spend all their time on heartbeats and on repeated calls.
var slowClocks = []string{"LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1", "FAKETIME=+0 x0.2"}

// emulated is a machine in QEMU, with the kernel of its system. It takes commands by ssh.
type emulated struct {
	m *machine
	// made is the directory with what testdata/whole/make-disk has made.
	made     string
	dir      string
	security string
	// ended is closed when QEMU has ended.
	ended chan struct{}
	qemu  *exec.Cmd
}

//go:embed testdata/whole/make-disk
var makeDisk string

// oneDiskAtATime keeps parallel tests from making the same disk twice.
var oneDiskAtATime sync.Mutex

// bootDisk returns a directory with a system's root disk, kernel, initrd and key for ssh. It stays in the cache.
func bootDisk(t *testing.T, system *system) string {
	image, err := system.image()
	check(t, err)
	oneDiskAtATime.Lock()
	defer oneDiskAtATime.Unlock()
	dir := fmt.Sprintf("%s-disk-%.4x", image, sha256.Sum256([]byte(makeDisk)))
	onHost(t, `[ -d "$2" ] || unshare --mount internal/dev/installtest/testdata/whole/make-disk "$1" "$2"`, image, dir)
	return dir
}

// newWholeSite boots one to three fresh machines in QEMU. They have the package in root's home.
func newWholeSite(t *testing.T, system *system, security string, count int) *site {
	dist, err := packages()
	check(t, err)
	deb := onHost(t, `ls "$1"/*.deb`, dist)
	made := bootDisk(t, system)
	s := newEmptySite(t, system)
	s.patience, s.peerinact = 10*time.Minute, "10s"
	s.firewalld = security != withSELinux
	onHost(t, `nsenter -t "$1" -n ip address add 10.0.1.254/24 dev switch0`, s.switches)
	var booting []*emulated
	for i, place := range []**machine{&s.n1, &s.n2, &s.n3}[:count] {
		m := &machine{site: s, name: "n" + strconv.Itoa(i+1)}
		e := newEmulated(m, made, security)
		m.hardware, *place = e, m
		e.start()
		booting = append(booting, e)
	}
	t.Cleanup(s.report)
	for _, e := range booting {
		e.logIn()
		for _, file := range []string{deb, "testdata/whole/writer", "testdata/whole/cut-sockets"} {
			e.m.upload(file, filepath.Base(file))
		}
	}
	return s
}

func newEmulated(m *machine, made, security string) *emulated {
	// The path of ssh's socket must be short.
	dir, err := os.MkdirTemp(work, m.name)
	check(m.t, err)
	e := &emulated{m: m, made: made, dir: dir, security: security}
	onHost(m.t, `qemu-img create -q -f qcow2 -F raw -b "$1/root" "$2/root"; truncate -s 1G "$2/lun0" "$2/lun1"
		for i in 0 1; do
			nsenter -t "$3" -n ip tuntap add "$4-$i" mode tap
			nsenter -t "$3" -n ip link set "$4-$i" up master switch$i
		done`, made, dir, m.switches, m.name)
	m.t.Cleanup(func() {
		if e.isOn() {
			_ = e.qemu.Process.Kill()
			e.awaitOff()
		}
		if m.t.Failed() {
			m.t.Logf("console of %s:\n%s", m.name, onHost(m.t, `tail -60 "$1/console"`, dir))
		}
		check(m.t, os.RemoveAll(dir))
	})
	return e
}

func (e *emulated) isOn() bool {
	select {
	case <-e.ended:
		return false
	default:
		return e.qemu != nil
	}
}

func (e *emulated) powerOn() {
	e.start()
	e.logIn()
}

func (e *emulated) start() {
	m, number := e.m, e.m.name[1:]
	// The second line spares the emulator work.
	options := "root=/dev/vda rw console=ttyS0 quiet net.ifnames=0 panic=-1 no_timer_check " +
		"mitigations=off cryptomgr.notests norandmaps init_on_alloc=0 " +
		e.security + " systemd.hostname=" + m.name + " sysctl.kernel.domainname=" + m.domain
	args := []string{
		"-accel", "tcg", "-cpu", "Westmere", "-m", "3G", "-nodefaults", "-display", "none", "-no-reboot",
		"-smp", "1,maxcpus=2", // or QEMU leaves out the guest's memory barriers, and a virtio queue can stand still
		"-serial", "file:console", "-kernel", e.made + "/kernel", "-initrd", e.made + "/initrd", "-append", options,
		"-drive", "file=root,format=qcow2,if=virtio,cache=unsafe", "-device", "virtio-rng", "-device", "virtio-scsi",
	}
	for _, i := range []string{"0", "1"} {
		args = append(args,
			"-netdev", "tap,id=net"+i+",ifname="+m.name+"-"+i+",script=no,downscript=no",
			"-device", "virtio-net,romfile=,netdev=net"+i+",mac=02:00:00:00:0"+i+":0"+number,
			// sda and sdb are LUNs that can't discard.
			"-drive", "file=lun"+i+",id=lun"+i+",format=raw,if=none,cache=unsafe",
			"-device", "scsi-hd,drive=lun"+i+",discard_granularity=0,wwn=0x50000000000000"+number+i)
	}
	e.qemu = e.atSwitches("env", slices.Concat(slowClocks, []string{"qemu-system-x86_64"}, args)...)
	e.qemu.Stderr = os.Stderr
	check(m.t, e.qemu.Start())
	qemu, ended := e.qemu, make(chan struct{})
	e.ended = ended
	go func() {
		_ = qemu.Wait()
		close(ended)
	}()
}

// atSwitches prepares a program of the host in the site's network.
func (e *emulated) atSwitches(program string, args ...string) *exec.Cmd {
	cmd := exec.Command("nsenter", append([]string{"-t", e.m.switches, "-n", program}, args...)...)
	cmd.Dir, cmd.SysProcAttr = e.dir, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// logIn keeps one connection open for all commands: a login takes seconds under emulation.
func (e *emulated) logIn() {
	_ = os.Remove(filepath.Join(e.dir, "ssh")) // that of the last boot
	login := e.atSwitches("sh", "-c", `until ssh "$@" true 2>/dev/null; do sleep 1; done; exec ssh -MNS ssh "$@"`, "sh",
		"-F", "none", "-i", e.made+"/key", "-o", "BatchMode=yes", "-o", "ConnectTimeout=30", "-o", "LogLevel=error",
		"-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "root@10.0.1."+e.m.name[1:])
	check(e.m.t, login.Start())
	go func(ended chan struct{}) {
		<-ended
		_ = login.Process.Kill()
		_ = login.Wait()
	}(e.ended)
	e.m.eventually(func() error {
		if !e.isOn() {
			e.m.t.Fatalf("%s has ended during its boot", e.m.name)
		}
		_, err := e.m.try("systemctl is-system-running --wait || systemctl is-active multi-user.target")
		return err
	})
	e.m.step(e.m.name + " has booted")
}

func (e *emulated) awaitOff() {
	select {
	case <-e.ended:
	case <-time.After(e.m.patience):
		e.m.t.Fatalf("%s does not power off", e.m.name)
	}
}

func (e *emulated) bash(ctx context.Context, script string) *exec.Cmd {
	// The later value counts: a database answers slowly too.
	words := slices.Concat([]string{"exec", "env", "-i"}, rootsEnvironment,
		[]string{"PGCONNECT_TIMEOUT=20", "bash", "-ec", script})
	// ProxyCommand keeps ssh from opening a connection of its own, from the host's network.
	return exec.CommandContext(ctx, "ssh", "-F", "none", "-S", filepath.Join(e.dir, "ssh"), "-o", "ProxyCommand=false",
		e.m.name, shellwords.Join(words...))
}
