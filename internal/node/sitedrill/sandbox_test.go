package sitedrill_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
	"github.com/holdfast-ha/holdfast/internal/node/sitedrill"
)

// D1.
func TestSandboxWritesOnlySnapshots(t *testing.T) {
	r := newRig(t)
	r.write("settings", "node")
	r.probe(`grep -q node settings; echo copy >settings; echo copy | dd conv=fsync of=` + volume)
	r.passes()
	written := r.shell("for f in settings live snapshot; do head -c4 $f | grep -qv copy || echo $f; done")
	if written != "snapshot" {
		t.Errorf("UNSAFE: the copy has written %q", written)
	}
}

// D2. The probe connects only to this test, and only looks at all else.
func TestSandboxReachesNothing(t *testing.T) {
	r := newRig(t)
	server, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	r.must(err)
	defer server.Close()
	socket, err := net.Listen("unix", r.dir+"/socket")
	r.must(err)
	defer socket.Close()
	r.probe(fmt.Sprintf(`
		(: <>/dev/tcp/127.0.0.1/%d) 2>/dev/null && unsafe it reaches a port of the node
		perl -MIO::Socket::UNIX -e 'exit !!IO::Socket::UNIX->new("socket")' || unsafe it reaches a socket of the node
		[ "$(find /dev -type b)" = %s -a ! -e /dev/net/tun ] || unsafe it sees other devices
		mknod /dev/null2 c 1 3 2>/dev/null && unsafe it makes devices
		[ -w /proc/sys/kernel/hostname -o -w /proc/sysrq-trigger ] && unsafe it could change the kernel
		[ -z "$(ls /sys/fs/cgroup)" ] || unsafe it sees control groups
		grep -q %s /proc/1/cmdline || unsafe it sees processes of the node
		ip address | grep -q 192.0.2.9`, server.Addr().(*net.TCPAddr).Port, volume, sitedrill.Command))
	r.passes()
}

// D3.
func TestSandboxReportsAFailure(t *testing.T) {
	r := newRig(t)
	r.probe("echo no data; exit 1")
	r.ends(state.DrillFailed, "probe has not come online", "no data")
}

// D4. Each transfer takes half a second at its limit, less the kernel's first burst. Load only makes it take longer.
func TestSandboxGivesWay(t *testing.T) {
	r := newRig(t)
	r.probe(`
		slow() {
			local began=${EPOCHREALTIME/./}
			dd status=none "$@"
			(( ${EPOCHREALTIME/./} - began > 250000 )) || unsafe no limit slows dd "$@"
		}
		disk=` + volume + `
		slow if=/dev/zero of=$disk oflag=direct bs=1M count=8
		slow if=/dev/zero of=$disk oflag=direct bs=4k count=250
		slow of=/dev/null if=$disk iflag=direct bs=1M count=32
		slow of=/dev/null if=$disk iflag=direct bs=4k count=1000
		(( $(nice) >= ` + r.shell("nice -n 10 nice") + ` )) || unsafe its nice value is $(nice)
		grep -qx 1000 /proc/self/oom_score_adj || unsafe it is not the first to die`)
	r.passes("writes 16 MiB/s")
}

func TestSandboxReportsAMissingLimit(t *testing.T) {
	r := newRig(t)
	r.must(unix.Mount("tmpfs", "/sys/fs/cgroup", "tmpfs", unix.MS_RDONLY, ""))
	defer func() { r.must(unix.Unmount("/sys/fs/cgroup", 0)) }()
	r.probe("")
	r.passes("not set", "its I/O had no limit")
}

// A lifeline is a pipe that the sandbox inherits. So a test learns when the copy runs, and when it has ended.
type lifeline struct {
	*rig
	read *os.File
	fd   int
}

func (r *rig) lifeline() lifeline {
	read, write, err := os.Pipe()
	r.must(err)
	defer write.Close()
	r.Cleanup(func() { read.Close() })
	fd, err := unix.FcntlInt(write.Fd(), unix.F_DUPFD, 100)
	r.must(err)
	return lifeline{r, read, fd}
}

// hang is a probe that never ends.
func (l lifeline) hang() string {
	return fmt.Sprintf("exec >/proc/1/fd/%d; echo; exec sleep infinity", l.fd)
}

func (l lifeline) awaitStart() {
	l.must(l.read.SetDeadline(time.Now().Add(3 * time.Minute)))
	_, err := l.read.Read(make([]byte, 1))
	l.must(unix.Close(l.fd))
	l.must(err)
}

func (l lifeline) awaitEnd() {
	l.must(l.read.SetDeadline(time.Now().Add(30 * time.Second)))
	if _, err := io.ReadAll(l.read); err != nil {
		l.Fatalf("UNSAFE: the copy goes on: %v", err)
	}
}

// D4.
func TestSandboxEndsAtATakeover(t *testing.T) {
	r := newRig(t)
	line := r.lifeline()
	r.probe(line.hang())
	ctx, cancel := context.WithCancelCause(t.Context())
	ended := make(chan *v1.SiteDrill, 1)
	go func() { ended <- r.run(ctx) }()
	line.awaitStart()
	s := standby(t)
	apifake.Global(s, "db", "north")
	cancel(sitedrill.WhyCancelled(s, &v1.SiteDrill{Group: "db"}))
	line.awaitEnd()
	if d := <-ended; d.GetState() != state.DrillCancelled {
		t.Errorf("UNSAFE: the takeover has not cancelled the drill: %v", d)
	}
	r.nothingLeft()
}

// D5.
func TestSandboxEndsWithClusterd(t *testing.T) {
	const probeVariable = "HOLDFAST_TEST_DRILL_PROBE"
	r := newRig(t)
	if lines := os.Getenv(probeVariable); lines != "" {
		r.probe(lines)
		t.Fatal(r.run(t.Context()))
	}
	line := r.lifeline()
	clusterd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run", t.Name())
	clusterd.Env, clusterd.Stdout = append(os.Environ(), probeVariable+"="+line.hang()), os.Stdout
	r.must(clusterd.Start())
	line.awaitStart()
	r.must(clusterd.Process.Kill())
	_ = clusterd.Wait() // it was killed
	line.awaitEnd()

	r.vold.volumes = append(r.vold.volumes, &v1.VolumeInfo{Name: "db.drill-1", Comment: "taken by a site drill of db"})
	r.probe("")
	r.passes()
}

// D5. A file system that stays frozen keeps its device.
func TestDrillThawsItsSnapshots(t *testing.T) {
	r := newRig(t)
	r.shell("mkfs.ext4 -q " + r.vold.snapshot + "; mkdir data")
	r.probe("mount " + volume + " data; fsfreeze -f data")
	r.passes()
	if r.shell("mount "+r.vold.snapshot+" data; fsfreeze -u data 2>/dev/null && echo frozen; umount data") != "" {
		t.Error("UNSAFE: the snapshot stays frozen")
	}
}
