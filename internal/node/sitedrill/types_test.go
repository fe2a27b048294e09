package sitedrill_test

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
	"github.com/holdfast-ha/holdfast/internal/lab/busybox"
)

func TestOwnAgentsAndStubs(t *testing.T) {
	r := newRig(t)
	r.write("agent/online", "#!/bin/sh\n: >/run/own\n")
	r.write("agent/monitor", "#!/bin/sh\n[ -e /run/own ] && exit 110\nexit 100\n")
	r.state.Types["Own"] = &v1.ResourceType{
		Name: "Own", Agent: &v1.ResourceType_Script{Script: &v1.ScriptAgent{Directory: r.dir + "/agent"}},
	}
	for _, name := range []string{"Dummy", "IPaddr2"} {
		r.state.Types[name] = &v1.ResourceType{
			Name: name, Agent: &v1.ResourceType_Ocf{Ocf: &v1.OcfAgent{Provider: "heartbeat", Agent: name}},
			Attributes: []*v1.Attribute{{Name: "state"}, {Name: "ip"}},
		}
	}
	r.add("script", "Own", nil).InSiteDrill = new("run")
	r.add("ocf", "Dummy", map[string]string{"state": "/run/dummy"}).InSiteDrill = new("run")
	r.add("vip", "IPaddr2", map[string]string{"ip": "192.0.2.77"}).InSiteDrill = new("stub")
	r.add("unit", "SystemdUnit", nil).InSiteDrill = new("stub")
	r.probe("ls /run/own /run/dummy; ip address | grep -q 192.0.2.77", "script", "ocf", "unit")
	r.passes("has left out 2 resources", "not tried")
}

// serveFromContainer adds a web server, whose check reads a file of the snapshot.
func (r *rig) serveFromContainer(attributes map[string]string) {
	r.shell("mkdir root pages data; echo replicated >pages/index.html; mkfs.ext4 -q -d pages " + r.vold.snapshot)
	r.must(busybox.Install(r.dir + "/root"))
	r.add("data", "Mount", map[string]string{"MountPoint": r.dir + "/data", "BlockDevice": volume, "FSType": "ext4"})
	attributes["Mounts"] = r.dir + "/data:/data"
	attributes["Command"] = "/bin/sh -c ': >/written; exec /bin/busybox httpd -f -p 8080 -h /data'"
	r.add("box", "Container", attributes, "data").Checks = []*v1.Check{
		{Http: "http://127.0.0.1:8080/", Expect: "replicated"},
	}
}

func TestContainer(t *testing.T) {
	r := newRig(t)
	r.serveFromContainer(map[string]string{
		"RootFS": r.dir + "/root", "HealthCommand": "/bin/ls /written", "CPUs": "1", "Memory": "64M",
		"Capabilities": "CHOWN MKNOD", "Runtime": "/usr/bin/crun",
	})
	r.add("inner", "Process", map[string]string{"Inside": "box", "PathName": "/bin/sleep", "Arguments": "1000"}, "box")
	// A process of another namespace is listed as 0.
	r.probe(`grep -rqx 0 --include=cgroup.procs /sys/fs/cgroup && unsafe it sees control groups of the node`, "inner")
	r.passes("has passed 1 check", "without the capability MKNOD, the limit CPUs", "on runc")
	if _, err := os.Stat(r.dir + "/root/written"); err == nil {
		t.Error("UNSAFE: the container has written its root on the node")
	}
}

func TestContainerFromImage(t *testing.T) {
	r := newRig(t)
	const conf = "[storage]\ndriver = 'overlay'\ngraphroot = '%s/store'\nrunroot = '%[1]s/run'\n"
	t.Setenv("CONTAINERS_STORAGE_CONF", r.write("storage.conf", fmt.Sprintf(conf, r.dir)))
	t.Setenv("CONTAINERS_CONF", r.write("containers.conf",
		fmt.Sprintf("[engine]\ntmp_dir = '%s/tmp'\nlock_type = 'file'\nevents_logger = 'none'\n", r.dir)))
	r.serveFromContainer(map[string]string{"Image": "localhost/drilled"})
	r.shell("tar -C root -cf image.tar .; podman import -q image.tar localhost/drilled")
	r.probe(`[ -w /run/holdfast-drill-images/overlay ] && unsafe it could write the images`)
	r.passes("has passed 1 check")
	if left := r.shell("find store -name written"); left != "" {
		t.Errorf("UNSAFE: the container has written %s", left)
	}
}

func TestGuest(t *testing.T) {
	r := newRig(t)
	// This boot sector copies itself to the next sector, and prints a line on the second serial port.
	sector := make([]byte, 512)
	copy(sector, "\x31\xc0\x8e\xc0"+ // xor ax, ax; mov es, ax
		"\xb8\x01\x03\xbb\x00\x7c\xb9\x02\x00\xb6\x00\xcd\x13"+ // ax=0x301, bx=0x7c00, cx=2, dh=0; int 0x13
		"\xba\xf8\x02\xb0\x0a\xee"+ // dx=0x2f8, al='\n'; out dx, al
		"\xf4\xeb\xfd") // hlt, for ever
	copy(sector[510:], "\x55\xaa")
	r.write("sector", string(sector))
	r.shell("mkfifo serial.in serial.out; dd if=sector conv=fsync of=" + r.vold.snapshot)
	r.add("vm", "VirtualMachine", map[string]string{
		"Memory": "32M", "Volumes": "data/db", "Networks": "bridge=br0 tap=tap0 tap=tap1,queues=2",
		"Arguments": "-serial pipe:" + r.dir + "/serial",
	})
	r.ends(state.DrillFailed, "this node has no bridge br0")

	r.shell(`ip link add br0 type bridge; ip address add 198.51.100.1/24 dev br0
		ip tuntap add tap0 mode tap; ip tuntap add tap1 mode tap multi_queue`)
	defer r.shell("for link in br0 tap0 tap1; do ip link delete $link; done")
	r.probe("read <serial.out; ls /sys/class/net/br0/brif/hf*; ip route get 198.51.100.2 | grep -q br0", "vm")
	r.passes("nothing shows that the guest boots")
	r.shell("cmp -n 512 -i 0:512 sector snapshot")
}

func TestGuestHasACopyOfItsState(t *testing.T) {
	r := newRig(t)
	r.add("vm", "VirtualMachine", map[string]string{
		"Memory": "128M", "Firmware": "uefi", "StateVolume": "data/db", "TPM": "true", "Arguments": "-no-reboot",
	})
	r.must(nvram.Format(r.vold.live, nvram.State{}))
	r.ends(state.DrillFailed, "it is empty")

	r.must(nvram.Format(r.vold.snapshot, nvram.State{}))
	r.shell("cp live before")
	r.passes()
	r.shell("cmp live before; if cmp -s snapshot before; then exit 1; fi")
}

// unit adds a resource whose unit only the tests' node has. An overlay keeps its file off the machine.
func (r *rig) unit(settings string) *v1.Resource {
	r.write("etc/systemd/system/drilled.service",
		"[Unit]\nWants=network-online.target\nAfter=network-online.target\n[Service]\n"+settings+"\n")
	r.must(unix.Mount("overlay", "/etc", "overlay", unix.MS_RDONLY, "lowerdir="+r.dir+"/etc:/etc"))
	r.Cleanup(func() { r.must(unix.Unmount("/etc", unix.MNT_DETACH)) })
	unit := r.add("unit", "SystemdUnit", map[string]string{"Unit": "drilled"})
	unit.InSiteDrill = new("run")
	return unit
}

func TestUnit(t *testing.T) {
	r := newRig(t)
	r.serveFromContainer(map[string]string{"RootFS": r.dir + "/root"})
	unit := r.unit("User=nobody\nProtectSystem=strict\nPrivateDevices=yes\nPrivateTmp=yes\nRuntimeDirectory=pages\n" +
		"BindPaths=" + r.dir + "/data:/mnt\nExecStart=busybox httpd -f -p 8081 -h /mnt")
	unit.Requires, unit.Checks = []string{"data"}, []*v1.Check{{Http: "http://192.0.2.9:8081/", Expect: "replicated"}}
	r.probe(`
		systemctl list-units --plain --no-legend --type=service,timer | grep -vE 'dbus|journald|drill' &&
			unsafe it starts other units
		[ -w /proc/sys/kernel/hostname -o -w /proc/sysrq-trigger ] && unsafe it could change the kernel
		pid=$(systemctl show -P MainPID drilled)
		(( $(ps -o ni= $pid) >= 10 && $(</proc/$pid/oom_score_adj) == 1000 )) || unsafe it does not give way`, "unit")
	r.passes("has passed 2 checks", "without the node's other services")
}

func TestUnitFails(t *testing.T) {
	r := newRig(t)
	// The journal tells a line's unit by its process, so that must live until the line is read.
	r.unit("Type=notify\nExecStart=sh -c 'echo no licence; journalctl --sync; exit 3'")
	r.ends(state.DrillFailed, "exited with status 3", "no licence")
}
