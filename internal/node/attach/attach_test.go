//go:build linux

package attach

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/keeper/keeperpb"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// The test binary plays these roles in other processes, below the directory in the variable.
const (
	roleVariable    = "HOLDFAST_TEST_ATTACH"
	dirVariable     = "HOLDFAST_TEST_ATTACH_DIR"
	journalVariable = "HOLDFAST_TEST_ATTACH_JOURNAL"
)

func TestMain(m *testing.M) {
	dir := os.Getenv(dirVariable)
	var err error
	switch role := os.Getenv(roleVariable); {
	case role == "" && os.Geteuid() == 0:
		os.Exit(apart())
	case role == "" || role == "tests":
		_ = keeper.BecomeFlusher() // as the daemons, if it is permitted
		os.Unsetenv(roleVariable)
		os.Exit(m.Run())
	case len(os.Args) > 1 && os.Args[1] == HelperCommand:
		os.Exit(Helper(os.Args[2:], os.Stdout, os.Stderr))
	case role == "recorder":
		err = record(dir)
	case role == "neighbour":
		Sweep(quietLog())
	case len(os.Args) > 1 && os.Args[1] == "iod":
		err = iod(dir)
	case len(os.Args) > 1 && os.Args[1] == "vold":
		if _, err = supervise.Lock(filepath.Join(dir, keeper.VoldLockName)); err == nil {
			time.Sleep(time.Hour)
		}
	default:
		ctx, stop := supervise.Signals(context.Background())
		defer stop()
		if err := keeper.BecomeFlusher(); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		err = keeper.Run(ctx, keeper.Options{
			RunDir: dir, Iod: []string{"/proc/self/exe", "iod"}, Vold: []string{"/proc/self/exe", "vold"},
			Log: slog.New(slog.NewTextHandler(os.Stderr, nil)),
		})
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func quietLog() *slog.Logger { return slog.New(slog.NewTextHandler(io.Discard, nil)) }

// apart runs the tests in a mount namespace of their own: other tests that copy
// the machine's mounts can't keep ours in use, and however the tests end, their mounts go with them.
func apart() int {
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), roleVariable+"=tests")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &unix.SysProcAttr{Unshareflags: unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL} // Go makes its mounts private
	if err := cmd.Run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// iod is the smallest data path there can be: one volume, which is the file DIR/disk.
// It says in DIR/pipe what it serves.
func iod(dir string) error {
	lock, err := supervise.Lock(filepath.Join(dir, keeper.IodLockName))
	if err != nil {
		return err
	}
	defer lock.Close()
	k, items, err := keeper.Connect(dir, slog.Default())
	if err != nil {
		return err
	}
	loop, err := ring.Start(ring.Options{Memory: 4 << 20})
	if err != nil {
		return err
	}
	disk, err := loop.Open(context.Background(), filepath.Join(dir, "disk"), ring.DiskOptions{})
	if err != nil {
		return err
	}
	m, err := New(Options{RunDir: dir, Keeper: k, Driver: keeperpb.Driver_DRIVER_FUSE,
		Helper:  []string{"/proc/self/exe", HelperCommand},
		Journal: os.Getenv(journalVariable) != ""})
	if err != nil {
		return err
	}
	var d *Device
	if len(items) == 0 {
		d, err = m.Attach(context.Background(), Volume{ID: make([]byte, 16), Group: "data", Name: "vol",
			Link: filepath.Join(dir, "links", "data", "vol")}, loop, disk)
	} else {
		d, err = m.Resume(context.Background(), items[0], loop, disk)
	}
	if err != nil {
		return err
	}
	pipe, err := os.OpenFile(filepath.Join(dir, "pipe"), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, unix.SIGHUP, unix.SIGINT)
	for {
		fmt.Fprintln(pipe, os.Getpid(), d.Path())
		if <-signals == unix.SIGINT {
			return m.Close(context.Background())
		}
		// The disk has grown.
		closed := make(chan struct{})
		if err := loop.Call(func() { disk.Close(func() { close(closed) }) }); err != nil {
			return err
		}
		<-closed
		if disk, err = loop.Open(context.Background(), filepath.Join(dir, "disk"), ring.DiskOptions{}); err != nil {
			return err
		}
		if err := d.Resize(context.Background(), disk); err != nil {
			return err
		}
	}
}

// node is a keeper with such an iod.
type node struct {
	t      *testing.T
	dir    string
	keeper *exec.Cmd
	pipe   *os.File
	iod    int
	device string
	group  string
}

// startNode with a disk of so many MiB, in a control group unless that is empty.
func startNode(t *testing.T, mib int64, group string) *node {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
	n := &node{t: t, dir: t.TempDir(), group: group}
	f, err := os.Create(filepath.Join(n.dir, "disk"))
	if err == nil {
		err = errors.Join(f.Truncate(mib<<20), f.Close(), unix.Mkfifo(filepath.Join(n.dir, "pipe"), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	if n.pipe, err = os.OpenFile(filepath.Join(n.dir, "pipe"), os.O_RDWR, 0); err != nil {
		t.Fatal(err)
	}
	t.Setenv(roleVariable, "keeper")
	t.Setenv(dirVariable, n.dir)
	n.startKeeper()
	t.Cleanup(n.stop)
	n.hear()
	return n
}

func (n *node) startKeeper() {
	self, err := os.Executable()
	if err != nil {
		n.t.Fatal(err)
	}
	n.keeper = grouped(n.group, self)
	n.keeper.Stderr = os.Stderr
	n.keeper.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGINT} // it ends the others in order
	if err := n.keeper.Start(); err != nil {
		n.t.Fatal(err)
	}
}

// hear which iod serves.
func (n *node) hear() {
	n.t.Helper()
	_ = n.pipe.SetReadDeadline(time.Now().Add(60 * time.Second))
	if _, err := fmt.Fscanln(n.pipe, &n.iod, &n.device); err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) loop() blockdev.Loop {
	return blockdev.Loop{Device: n.device, Backing: filepath.Join(n.dir, directory, "data", "vol")}
}

// killIOD and wait for its successor.
func (n *node) killIOD() {
	n.t.Helper()
	if err := unix.Kill(n.iod, unix.SIGKILL); err != nil {
		n.t.Fatal(err)
	}
	n.hear()
}

// stop everything as a killed host would, and clean up.
func (n *node) stop() {
	_ = n.keeper.Process.Kill()
	_ = n.keeper.Wait()
	for _, name := range []string{keeper.IodLockName, keeper.VoldLockName} {
		for begin := time.Now(); ; time.Sleep(time.Millisecond) {
			pidfd, runs := supervise.Running(filepath.Join(n.dir, name))
			if !runs {
				break
			}
			if pidfd >= 0 {
				_ = unix.PidfdSendSignal(pidfd, unix.SIGKILL, nil, 0)
				_ = unix.Close(pidfd)
			}
			if time.Since(begin) > 10*time.Second {
				n.t.Errorf("%s can't be killed: it waits for itself", name)
				device, err := n.loop().FileSystem()
				if err := errors.Join(err, fuse.Abort(device)); err != nil {
					n.t.Fatal(err)
				}
				begin = time.Now()
			}
		}
	}
	// The sweep covers the whole machine, where an interrupted run of other tests may have left a mount.
	for _, used := range Sweep(quietLog()) {
		if strings.Contains(used, n.dir+"/") {
			n.t.Errorf("still in use: %s", used)
		}
	}
}

// TestNeighbours have a kernel and a host name in common, as the nodes of two labs do: none gives another's device back.
func TestNeighbours(t *testing.T) {
	leftover := func(domain string) blockdev.Loop {
		t.Helper()
		host, _ := os.Hostname()
		path := filepath.Join(t.TempDir(), Directory+host+domain, "data", "vol")
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		file, err := os.Create(path)
		if err == nil {
			err = file.Truncate(1 << 20)
		}
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		device, err := blockdev.AddLoop(file, blockdev.LoopOptions{BlockSize: 512})
		if err != nil {
			t.Fatal(err)
		}
		l := blockdev.Loop{Device: device, Backing: path}
		t.Cleanup(func() { _ = l.Remove(true) })
		return l
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	one, two := leftover(".one"), leftover(".two")
	t.Setenv(roleVariable, "neighbour")
	run(t, "unshare", "--uts", "sh", "-ec", `echo two > /proc/sys/kernel/domainname; exec "$0"`, self)
	if !one.Exists() || two.Exists() {
		t.Errorf("a host in domain two has left the device of one: %v, and its own: %v", one.Exists(), two.Exists())
	}
	SweepDomain(quietLog(), "two")
	if !one.Exists() {
		t.Error("with domain two the device of domain one has gone")
	}
	if SweepDomain(quietLog(), "one"); one.Exists() {
		t.Error("the device of a domain that is no more is still there")
	}
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// grouped is a command that runs in a control group, with all that it starts.
func grouped(group string, command ...string) *exec.Cmd {
	if group == "" {
		return exec.Command(command[0], command[1:]...)
	}
	return exec.Command("sh", append([]string{"-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, group}, command...)...)
}

// mount a new file system on the device.
func (n *node) mount() string {
	n.t.Helper()
	run(n.t, "mkfs.ext4", "-q", n.device)
	dir := n.t.TempDir()
	run(n.t, "mount", n.device, dir)
	n.t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	return dir
}

// TestKills is R 14.10: a file system on the device, verified under load while iod, and once the keeper, is killed.
func TestKills(t *testing.T) {
	const kills = 10
	n := startNode(t, 128, "")
	device := n.device
	if to, err := os.Readlink(filepath.Join(n.dir, "links", "data", "vol")); to != device {
		t.Errorf("the link leads to %q, not %s: %v", to, device, err)
	}
	dir := n.mount()
	var out bytes.Buffer
	fio := exec.Command("fio", "--name=verify", "--directory="+dir, "--size=32M", "--rw=randwrite", "--bsrange=4k-128k", "--ioengine=libaio", "--direct=1", "--iodepth=16",
		"--verify=crc32c", "--verify_state_save=0", "--verify_backlog=64", "--verify_fatal=1", "--fsync=32", "--time_based", "--runtime=600", "--output-format=json")
	fio.Stdout, fio.Stderr = &out, &out
	if err := fio.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- fio.Wait() }()
	t.Cleanup(func() { _ = fio.Process.Kill() })
	for i := range kills {
		n.works()
		if i == kills/2 {
			_ = n.keeper.Process.Kill()
			_ = n.keeper.Wait()
			n.startKeeper()
			// Until iod has found it, both are needed.
			n.awaitKept()
		}
		n.killIOD()
		if n.device != device {
			t.Fatalf("the device is %s, after it was %s", n.device, device)
		}
	}
	n.works()
	if err := fio.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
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
		t.Fatalf("fio after %d kills: %v\n%s", kills, err, out.String())
	}
	t.Logf("%d kills, the longest write took %v", kills, time.Duration(report.Jobs[0].Write.Latency.Max).Round(time.Millisecond))
	run(t, "umount", dir)
	run(t, "fsck.ext4", "-fn", device)
}

// The same as a kernel before 6.9 needs it.
func TestKillsWithJournal(t *testing.T) {
	t.Setenv(journalVariable, "1")
	TestKills(t)
}

// TestDatabase: what SQLite has committed is there, whatever dies below it; then the volume grows under it.
func TestDatabase(t *testing.T) {
	n := startNode(t, 64, "")
	dir := n.mount()
	database := filepath.Join(dir, "db")
	run(t, "sqlite3", database, "CREATE TABLE t (n INTEGER PRIMARY KEY, text TEXT)")
	db := exec.Command("sqlite3", "-bail", database)
	input, err := db.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := db.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	db.Stderr = os.Stderr
	if err := db.Start(); err != nil {
		t.Fatal(err)
	}
	const commits, kills = 150, 3
	committed := bufio.NewScanner(output)
	for i := 1; i <= commits; i++ {
		fmt.Fprintf(input, "INSERT INTO t VALUES (%d, '%s'); SELECT max(n) FROM t;\n", i, strings.Repeat("x", 1000))
		if i%(commits/kills) == 1 {
			n.killIOD() // while it commits
		}
		if !committed.Scan() || committed.Text() != strconv.Itoa(i) {
			t.Fatalf("commit %d: %q, %v", i, committed.Text(), committed.Err())
		}
	}
	input.Close()
	if err := db.Wait(); err != nil {
		t.Fatal(err)
	}
	run(t, "umount", dir)
	run(t, "fsck.ext4", "-fp", n.device)

	n.grow(96 << 20)
	run(t, "resize2fs", n.device)
	run(t, "mount", n.device, dir)
	if got := strings.TrimSpace(run(t, "sqlite3", database, "PRAGMA integrity_check; SELECT count(*) FROM t")); got != fmt.Sprintf("ok\n%d", commits) {
		t.Errorf("the database says %q", got)
	}
	var space unix.Statfs_t
	if err := unix.Statfs(dir, &space); err != nil || int64(space.Blocks)*space.Bsize < 80<<20 {
		t.Errorf("the file system has %d bytes: %v", int64(space.Blocks)*space.Bsize, err)
	}

	// An orderly end while the volume is in use: its I/O fails, nobody hangs, and the device goes with the mount.
	if err := n.keeper.Process.Signal(unix.SIGINT); err != nil {
		t.Fatal(err)
	}
	_ = n.keeper.Wait()
	if err := os.WriteFile(filepath.Join(dir, "late"), make([]byte, 1<<20), 0o600); err == nil {
		if f, err := os.Open(dir); err == nil {
			if f.Sync() == nil {
				t.Error("a volume without server takes writes")
			}
			f.Close()
		}
	}
	run(t, "umount", dir)
	awaitGone(t, n.loop())
}

// awaitGone waits for a device that goes with its last user. That may be any daemon or test of this machine: they open
// it for a moment when they look for leftovers.
func awaitGone(t *testing.T, l blockdev.Loop) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); l.Exists(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			testkit.TimedOut(t, "%s is left after its last user", l.Device)
		}
	}
}

// TestBothDie: without iod and keeper I/O fails and nobody hangs; with new ones the volume is attached again, beside what is left of the old device.
func TestBothDie(t *testing.T) {
	n := startNode(t, 64, "")
	dir := n.mount()
	old := n.loop()
	_ = n.keeper.Process.Kill()
	_ = n.keeper.Wait()
	if err := unix.Kill(n.iod, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("sh", "-c", "echo late > "+dir+"/late && sync -f "+dir).CombinedOutput(); err == nil {
		t.Errorf("a volume without server takes writes: %s", out)
	}
	n.startKeeper()
	n.hear()
	if n.device == old.Device || !old.Exists() {
		t.Errorf("the new device is %s, after %s that is still mounted", n.device, old.Device)
	}
	run(t, "umount", dir)
	awaitGone(t, old)
	run(t, "fsck.ext4", "-fp", n.device)
	run(t, "mount", n.device, dir)
	run(t, "umount", dir)
}

// TestLittleMemory is R 14.11: server and writer share 48 MiB, far less than is written. Writing
// out the cache needs the server, and the server must not need memory for it.
func TestLittleMemory(t *testing.T) {
	group := limited(t, 48<<20)
	n := startNode(t, 256, group)
	dir := n.mount()
	const text = "head -c 150M /dev/zero | tr '\\0' x"
	writer := grouped(group, "sh", "-c", text+" > "+dir+"/file && sync -f "+dir+" && "+text+" | cmp - "+dir+"/file")
	var out bytes.Buffer
	writer.Stdout, writer.Stderr = &out, &out
	if err := writer.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- writer.Wait() }()
	n.works()
	if is, err := unix.PrctlRetInt(unix.PR_GET_IO_FLUSHER, 0, 0, 0, 0); err == nil && is == 1 {
		// Who is started when memory is short needs some, and gets it only with this privilege.
		n.killIOD()
	}
	select {
	case err := <-ended:
		if err != nil {
			t.Errorf("%v: %s", err, out.String())
		}
	case <-time.After(2 * time.Minute):
		t.Error("it hangs")
	}
	run(t, "umount", dir)
}

// limited is a control group with little memory, which goes with the test.
func limited(t *testing.T, bytes int) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("control groups need root")
	}
	name := fmt.Sprintf("holdfast-test-%d", os.Getpid())
	dir, file := filepath.Join("/sys/fs/cgroup/memory", name), "memory.limit_in_bytes"
	if _, root := supervise.CgroupMount(); root != "" {
		if _, err := os.Stat("/sys/fs/cgroup/memory/" + file); err != nil {
			dir, file = filepath.Join(root, name), "memory.max"
			if err := os.WriteFile(filepath.Join(root, "cgroup.subtree_control"), []byte("+memory"), 0); err != nil {
				t.Fatal(err)
			}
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

// works waits until the device has written more than now.
func (n *node) works() {
	n.t.Helper()
	written := func() int {
		stat, err := os.ReadFile("/sys/block/" + filepath.Base(n.device) + "/stat")
		if err != nil {
			n.t.Fatal(err)
		}
		count, _ := strconv.Atoi(strings.Fields(string(stat))[4])
		return count
	}
	for before, deadline := written(), time.Now().Add(30*time.Second); written() < before+100; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			n.t.Fatal("the device does not write any more")
		}
	}
}

// awaitKept until the keeper has what the next iod needs.
func (n *node) awaitKept() {
	n.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		k, items, err := keeper.Connect(n.dir, slog.New(slog.NewTextHandler(io.Discard, nil)))
		if err != nil {
			n.t.Fatal(err)
		}
		k.Close()
		for _, i := range items {
			_ = i.Close()
		}
		if len(items) > 0 {
			return
		}
	}
	n.t.Fatal("a new keeper gets nothing")
}
