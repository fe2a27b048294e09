package lab

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

// volumeTest has the daemons of volumes, disks that are files, and a mirrored volume with ext4 on it.
type volumeTest struct {
	*volumeDemo
	t      *testing.T
	volume string
	device string
	mount  string
}

func testVolume(t *testing.T, start func(*volumeDemo) error) *volumeTest {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
	self, err := holdfast()
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "holdfast-volumes-") // short, for sockets
	if err != nil {
		t.Fatal(err)
	}
	v := &volumeTest{volumeDemo: &volumeDemo{ctx: t.Context(), w: t.Output(), self: self, dir: dir}, t: t, volume: testName(t) + "/web"}
	v.device, v.mount = "/dev/holdfast/"+v.volume, v.path("mounted")
	t.Cleanup(func() {
		v.ctx = t.Context() // commands at the end
		if err := v.close(); err != nil {
			t.Error(err)
		}
	})
	group := strings.Split(v.volume, "/")[0]
	v.must(start(v.volumeDemo))
	v.must(v.holdfast("disk", "init", "--create", "400M", v.path("disk1"), v.path("disk2")))
	v.must(v.holdfast("dg", "create", group, v.path("disk1"), v.path("disk2")))
	v.must(v.holdfast("volume", "create", v.volume, "--size", "250M", "--mirrors", "2"))
	v.must(v.holdfast("volume", "attach", v.volume))
	v.must(errors.Join(os.Mkdir(v.mount, 0o700), v.command("mkfs.ext4", "-q", v.device), v.command("mount", v.device, v.mount)))
	v.atEnd(func() error {
		_ = unix.Unmount(v.mount, unix.MNT_DETACH) // if the test has not come so far
		return nil
	})
	return v
}

func (v *volumeTest) must(err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
}

// works waits until the device has written more than now.
func (v *volumeTest) works() {
	v.t.Helper()
	device, err := filepath.EvalSymlinks(v.device)
	v.must(err)
	written := func() int {
		stat, err := os.ReadFile("/sys/block/" + filepath.Base(device) + "/stat")
		v.must(err)
		count, _ := strconv.Atoi(strings.Fields(string(stat))[4])
		return count
	}
	for before, end := written(), time.Now().Add(time.Minute); written() < before+200; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			v.t.Fatal("the device does not write any more")
		}
	}
}

// looksInto the data path, which answers without vold.
func (v *volumeTest) looksInto() {
	v.t.Helper()
	w := v.w
	defer func() { v.w = w }()
	for command, want := range map[string][]string{
		"table": {v.volume + "  250 MiB, blocks of 512 bytes", "mirror, 250 MiB in regions of", "plex 0", "of " + v.path("disk1") + " from byte"},
		"stats": {"WRITES", v.volume, v.path("disk2")},
		"trace": {"REQUEST", v.volume},
	} {
		var out bytes.Buffer
		v.w = &out
		v.must(v.holdfast("iod", command))
		for _, s := range want {
			if !strings.Contains(out.String(), s) {
				v.t.Errorf("iod %s does not say %q:\n%s", command, s, out.String())
			}
		}
	}
}

// TestVolumeKills: a file system on a mirror, verified under load while a copy, vold and iod are taken away in turn; then the disk of a
// copy fails. That is R 9.01, too.
func TestVolumeKills(t *testing.T) {
	v := testVolume(t, (*volumeDemo).start)
	group := testName(t)
	failing, err := v.failingDisk()
	v.must(err)
	v.must(v.holdfast("disk", "init", "--create", "400M", failing, v.path("disk4")))
	v.must(v.holdfast("dg", "add-disk", group, "failing="+failing))
	var out bytes.Buffer
	fio := exec.Command("fio", "--name=verify", "--directory="+v.mount, "--size=64M", "--rw=randwrite", "--bsrange=4k-128k", "--ioengine=libaio", "--direct=1", "--iodepth=16",
		"--verify=crc32c", "--verify_state_save=0", "--verify_backlog=64", "--verify_fatal=1", "--fsync=32", "--time_based", "--runtime=600", "--output-format=json")
	fio.Stdout, fio.Stderr = &out, &out
	v.must(fio.Start())
	ended := make(chan error, 1)
	go func() { ended <- fio.Wait() }()
	t.Cleanup(func() { _ = fio.Process.Kill() })
	for round := range 2 {
		v.works()
		plex := fmt.Sprint(round)
		v.must(v.holdfast("plex", "detach", v.volume, plex))
		v.works()
		v.must(v.kill("vold"))
		v.looksInto()
		v.works()
		v.must(v.kill("iod"))
		v.works()
		v.must(v.holdfast("plex", "attach", v.volume, plex))
		if round == 1 { // in the middle of the copy
			v.must(v.kill("iod"))
		}
		v.works()
		v.must(v.holdfast("task", "watch"))
	}
	v.must(v.holdfast("plex", "add", v.volume, "--disk", "failing"))
	v.must(v.holdfast("task", "watch"))
	v.must(v.kill("vold")) // who would take the copy out of service
	v.must(shutdownFileSystem(filepath.Dir(failing)))
	v.works()
	v.must(v.kill("iod"))
	v.works()
	v.must(v.holdfast("dg", "replace-disk", group, "failing", v.path("disk4")))
	v.must(v.kill("iod")) // in the middle of the copy
	v.works()
	v.must(v.holdfast("task", "watch"))
	v.must(fio.Process.Signal(os.Interrupt))
	<-ended // being interrupted is an error of its own
	var report struct {
		Jobs []struct {
			Error int
			Write struct {
				Latency struct{ Max float64 } `json:"clat_ns"`
			}
		}
	}
	if err := json.Unmarshal(out.Bytes()[max(0, bytes.IndexByte(out.Bytes(), '{')):], &report); err != nil || len(report.Jobs) != 1 || report.Jobs[0].Error != 0 {
		t.Fatalf("fio: %v\n%s", err, out.String())
	}
	t.Logf("the longest write took %v", time.Duration(report.Jobs[0].Write.Latency.Max).Round(time.Millisecond))
	v.must(v.command("umount", v.mount))
	v.must(v.command("e2fsck", "-fn", v.device))
	v.must(v.holdfast("volume", "scrub", v.volume))
	v.must(v.holdfast("task", "watch"))
	var shown bytes.Buffer
	v.w = &shown
	v.must(v.holdfast("volume", "show", v.volume))
	for _, want := range []string{"healthy", "0 blocks mended, 0 beyond repair"} {
		if !strings.Contains(shown.String(), want) {
			t.Errorf("after a scrub the volume is not %q:\n%s", want, shown.String())
		}
	}
}

// TestVolumeLittleMemory is R 14.11: iod and who writes to its volume share 48 MiB, far less than is written. Writing out the cache needs
// iod, and iod must not need memory for it.
func TestVolumeLittleMemory(t *testing.T) {
	group := limited(t, 48<<20)
	confined := func(command ...string) *exec.Cmd {
		return exec.Command("sh", append([]string{"-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, group}, command...)...)
	}
	var iod *exec.Cmd
	v := testVolume(t, func(d *volumeDemo) error {
		// The keeper finds it, and starts no other.
		iod = confined(d.self, "iod", "--run-dir", d.path("run"))
		iod.Stderr = t.Output()
		if err := iod.Start(); err != nil {
			return err
		}
		go func() { _ = iod.Wait() }()
		for end := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
			if _, err := os.Stat(d.path("run/iod.sock")); err == nil {
				return d.start()
			}
			if time.Now().After(end) {
				return errors.New("iod does not start")
			}
		}
	})
	const text = "head -c 150M /dev/zero | tr '\\0' x"
	writer := confined("sh", "-c", text+" > "+v.mount+"/file && sync -f "+v.mount+" && "+text+" | cmp - "+v.mount+"/file")
	writer.Stdout, writer.Stderr = t.Output(), t.Output()
	v.must(writer.Start())
	ended := make(chan error, 1)
	go func() { ended <- writer.Wait() }()
	select {
	case err := <-ended:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(3 * time.Minute):
		t.Error("it hangs")
	}
	if err := iod.Process.Signal(unix.Signal(0)); err != nil {
		t.Errorf("iod has not survived: %v", err)
	}
	for _, name := range []string{"memory.max_usage_in_bytes", "memory.peak"} {
		if used, err := os.ReadFile(filepath.Join(group, name)); err == nil {
			t.Logf("at most %s bytes were used", strings.TrimSpace(string(used)))
		}
	}
	v.must(v.command("umount", v.mount))
}

// limited is a control group with little memory, which goes with the test.
func limited(t *testing.T, bytes int) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("control groups need root")
	}
	dir, file := filepath.Join("/sys/fs/cgroup/memory", testName(t)), "memory.limit_in_bytes"
	if _, err := os.Stat("/sys/fs/cgroup/memory/" + file); err != nil {
		_, root := supervise.CgroupMount()
		dir, file = filepath.Join(root, testName(t)), "memory.max"
		if err := os.WriteFile(filepath.Join(root, "cgroup.subtree_control"), []byte("+memory"), 0); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for end := time.Now().Add(10 * time.Second); os.Remove(dir) != nil && time.Now().Before(end); {
			time.Sleep(10 * time.Millisecond)
		}
	})
	if err := os.WriteFile(filepath.Join(dir, file), []byte(strconv.Itoa(bytes)), 0); err != nil {
		t.Fatal(err)
	}
	return dir
}
