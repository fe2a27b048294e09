package lab

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/posixtest"
	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
)

// on returns the path by which this process reaches a file through a node's mount.
func (s fsSite) on(node, name string) string {
	return s.fs.through(node, filepath.Join(s.fs.point(), name))
}

// bash runs a script on a node. The test ends if its time is over, since that tells nothing about the script.
func (s fsSite) bash(node, script string) ([]byte, error) {
	s.t.Helper()
	out, err := s.Output(s.ctx, node, "bash", "-ec", script)
	if errors.Is(err, context.DeadlineExceeded) {
		s.must(err)
	}
	return out, err
}

// sh runs a script in a node's mount, and returns what it has printed.
func (s fsSite) sh(node, script string) string {
	s.t.Helper()
	out, err := s.bash(node, "cd "+s.fs.point()+"\n"+script)
	if err != nil {
		s.t.Errorf("%s on %s: %v\n%s", script, node, err, out)
	}
	return string(out)
}

// refused runs a command on a node that has to fail with these words.
func (s fsSite) refused(node, words, script string) {
	s.t.Helper()
	out, err := s.bash(node, script)
	if err == nil || !strings.Contains(string(out)+err.Error(), words) {
		s.t.Errorf("%s on %s does not fail with %q: %v\n%s", script, node, words, err, out)
	}
}

func (s fsSite) holdfast(node, args string) string {
	s.t.Helper()
	out, err := s.bash(node, s.rec.Binary+" "+args)
	if err != nil {
		s.t.Fatalf("holdfast %s on %s: %v\n%s", args, node, err, out)
	}
	return string(out)
}

func (s *site) eventually(what string, holds func() bool) {
	s.t.Helper()
	for began := time.Now(); !holds(); began = time.Now() {
		if err := retry.Sleep(s.ctx, pauseAfter(began)); err != nil {
			s.must(fmt.Errorf("%s: %w", what, err))
		}
	}
}

// leftOut of go-fuse's tests, and why.
var leftOut = map[string]string{
	"FcntlFlockLocksFile": "it wants a process to block itself, which XFS does not do either",
	"OpenSymlinkRace":     "it is slow, and about servers that open files by their paths",
}

func TestClusterFSIsPOSIX(t *testing.T) {
	s := newFSSite(t)
	// A move of the server repeats writes, which changes their times. FstatDeleted compares those.
	s.holdfast("n1", "dg master data --to n1")
	s.eventually("the server follows the master", func() bool { return s.whole() == "n1" })
	for _, name := range slices.Sorted(maps.Keys(posixtest.All)) {
		if leftOut[name] != "" {
			continue
		}
		s.must(os.Mkdir(s.on("n2", name), 0o755))
		t.Run(name, func(t *testing.T) { posixtest.All[name](t, s.on("n2", name)) })
	}
	for _, check := range []func(){
		s.rights, s.manyFiles, s.oddNames, s.hotNames, s.locks, s.openFiles, s.longReads, s.outsideJudges,
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		s.ctx = ctx
		check()
		cancel()
	}
}

// rights that one node sets hold on the others at once.
func (s fsSite) rights() {
	const nobody = "setpriv --reuid 65534 --regid 65534 --clear-groups "
	s.sh("n1", "chmod 1777 .; echo secret > private; cp /bin/echo run; chmod 4777 run")
	s.sh("n2", "exec 3< private; "+nobody+"cat private; ./run")
	s.sh("n1", "chmod 600 private")
	s.refused("n2", "Permission denied", "cd "+s.fs.point()+"; "+nobody+"cat private")
	s.sh("n3", "setfacl -m u:65534:r private; mkdir -m 777 acl; setfacl -d -m u:7:rwx acl")
	s.sh("n2", nobody+"sh -c 'cat private; echo >> run; umask 77; touch acl/f'")
	got := s.sh("n1", "stat -c '%a %u' run acl/f; getfacl -n acl/f")
	if !strings.HasPrefix(got, "777 0\n666 65534\n") || !strings.Contains(got, "user:7:rwx") {
		s.t.Errorf("setuid after a write, and the owner and ACL of a new file:\n%s", got)
	}
}

// longReads bypass the server's cache. They must see what only that has, up to an odd end.
func (s fsSite) longReads() {
	// An append leaves nothing in its node's cache.
	got := s.sh("n2", "seq 1500000 >>long; seq 1500000 | cmp - long; wc -c <long")
	if got != "10888896\n" {
		s.t.Errorf("the file has %s bytes", got)
	}
	s.sh("n3", "seq 1500000 | cmp - long; rm long")
}

// manyFiles are made from spares, and must look like any others.
func (s fsSite) manyFiles() {
	s.sh("n1", "mkdir -m 777 plain; mkdir -m 2777 team; chgrp 7 team; mkdir -m 777 open; setfacl -d -m u:7:r open")
	got := s.sh("n2", `setpriv --reuid 65534 --regid 65534 --clear-groups sh -c '
		umask 27; for d in plain team open; do for i in $(seq 40); do : > $d/$i; done; done'
		for d in plain team open; do stat -c '%a %u:%g %h' $d/* | uniq; done`)
	if want := "640 65534:65534 1\n640 65534:7 1\n666 65534:65534 1\n"; got != want {
		s.t.Errorf("new files have these modes, owners and links:\n%s", got)
	}
}

func (s fsSite) oddNames() {
	s.must(os.Mkdir(s.on("n1", "odd"), 0o755))
	names := []string{"\n", "\xff\xfe", " ", strings.Repeat("n", 255), ".holdfast"}
	for i := range 600 { // more than one answer lists
		names = append(names, fmt.Sprint("file-", i))
	}
	var writers sync.WaitGroup
	for _, name := range names[:5] {
		s.must(os.WriteFile(s.on("n1", "odd")+"/"+name, nil, 0o644))
	}
	for part := range slices.Chunk(names[5:], 200) {
		writers.Go(func() {
			for _, name := range part {
				if err := os.Symlink("x", s.on("n1", "odd/"+name)); err != nil {
					s.t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	entries, err := os.ReadDir(s.on("n3", "odd"))
	s.must(err)
	var got []string
	for _, e := range entries {
		got = append(got, e.Name())
	}
	if slices.Sort(names); !slices.Equal(got, names) {
		s.t.Errorf("another node lists %d of %d names", len(got), len(names))
	}
	if err := os.Mkdir(s.on("n1", strings.Repeat("n", 256)), 0o755); !errors.Is(err, unix.ENAMETOOLONG) {
		s.t.Errorf("a name that is too long: %v", err)
	}
	if top := s.sh("n1", "ls -A"); strings.Contains(top, ".holdfast") {
		s.t.Errorf("the hidden directory shows:\n%s", top)
	}
	s.refused("n1", "not permitted", "mkdir "+s.fs.point()+"/.holdfast")
}

// hotNames stay in the kernel, which then needs no client for them, and still show another node's rename at once.
func (s fsSite) hotNames() {
	s.sh("n1", "mkdir -p hot/a")
	hot, err := os.Open(s.on("n2", "hot"))
	s.must(err)
	defer hot.Close()
	find := func(resolve uint64) error {
		fd, err := unix.Openat2(int(hot.Fd()), "a", &unix.OpenHow{Flags: unix.O_PATH, Resolve: resolve})
		unix.Close(fd)
		return err
	}
	const onlyCached = 0x20 // RESOLVE_CACHED
	for find(onlyCached) != nil {
		s.must(errors.Join(find(0), s.ctx.Err()))
	}
	s.must(os.Rename(s.on("n1", "hot/a"), s.on("n1", "hot/b")))
	if err := find(0); !errors.Is(err, unix.ENOENT) {
		s.t.Errorf("a name that another node has changed gives: %v", err)
	}
}

func (s fsSite) locks() {
	s.sh("n1", "touch lock")
	holder, err := os.OpenFile(s.on("n1", "lock"), os.O_RDWR, 0)
	s.must(err)
	other, err := os.OpenFile(s.on("n2", "lock"), os.O_RDWR, 0)
	s.must(err)
	defer other.Close()
	bytes := unix.Flock_t{Type: unix.F_WRLCK, Start: 5, Len: 10}
	s.must(unix.FcntlFlock(holder.Fd(), unix.F_OFD_SETLK, &bytes))
	s.must(unix.Flock(int(holder.Fd()), unix.LOCK_EX))
	found := unix.Flock_t{Type: unix.F_RDLCK}
	if s.must(unix.FcntlFlock(other.Fd(), unix.F_GETLK, &found)); found.Type != unix.F_WRLCK || found.Len != 10 {
		s.t.Errorf("another node finds the lock %+v", found)
	}
	s.refused("n3", "exit status 124", "timeout 0.2 flock "+s.fs.point()+"/lock true") // a signal ends the wait
	got := make(chan string)
	go func() { got <- s.sh("n3", "flock lock echo locked") }()
	s.eventually("fs show names the waiter", func() bool {
		shown := s.holdfast("n2", "fs show "+fsVolume)
		return strings.Contains(shown, "bytes 5 to 14") && strings.Contains(shown, "on n1")
	})
	holder.Close()
	<-got
	s.must(unix.FcntlFlock(other.Fd(), unix.F_SETLKW, &bytes))
}

// openFiles outlive their names and the server, and free their space at the last close.
func (s fsSite) openFiles() {
	content := bytes.Repeat([]byte("12345678"), 4<<20)
	s.must(os.WriteFile(s.on("n1", "large"), content, 0o644))
	f, err := os.Open(s.on("n2", "large"))
	s.must(err)
	s.sh("n3", "sync large; rm large")
	s.must(s.fs.killDaemons(s.whole(), mountdir.Server))
	got := make([]byte, len(content))
	if _, err := f.ReadAt(got, 0); err != nil || !bytes.Equal(got, content) {
		s.t.Errorf("a deleted file is not whole: %v", err)
	}
	before := s.freeMiB()
	f.Close()
	s.eventually("the deleted file is freed", func() bool { return s.freeMiB() >= before+int64(len(content)>>20)/2 })
}

func (s fsSite) outsideJudges() {
	const fio = "fio --name=f --size=8M --rw=randwrite --bsrange=512-64k --verify=crc32c --verify_state_save=0"
	s.sh("n2", fio+" --do_verify=0")
	s.sh("n3", fio+" --verify_only")
	s.sh("n2", "mkdir bench; dbench -D bench -t 2 2 | tail -1 | grep Throughput")
	s.sh("n3", "stress-ng --temp-path . --verify --rename 1 --rename-ops 50 --lockofd 1 --lockofd-ops 100 "+
		"--hdd 1 --hdd-bytes 4M --hdd-ops 100 --mmap 1 --mmap-file --mmap-bytes 1M --mmap-ops 3")
	// Each ping_pong sees the counter rise by the number of nodes that take part, if locks and data are coherent.
	var said *bufio.Scanner
	for _, node := range s.Nodes() {
		cmd := s.Command(s.ctx, "stdbuf", "-oL", "ping_pong", "-rw", s.fs.point()+"/pingpong", "4")
		out, err := cmd.StdoutPipe()
		s.must(err)
		s.must(s.StartOn(node, cmd))
		defer cmd.Wait()
		defer cmd.Process.Kill()
		said = bufio.NewScanner(out)
	}
	for !strings.Contains(said.Text(), "data increment = 3") {
		if !said.Scan() {
			s.t.Fatal("ping_pong has never counted three nodes")
		}
	}
}

func TestClusterFSCommands(t *testing.T) {
	s := newFSSite(t)
	point, fs := s.fs.point(), s.rec.Binary+" fs "

	t.Log("bad input changes nothing")
	for args, words := range map[string]string{
		"create data/home --size 300M --mount /srv/x":                 "a cluster file system already",
		"create data/x --size 1M --mount /srv/x":                      "smallest XFS",
		"create none/x --size 300M --mount /srv/x":                    "no shared disk group",
		"create data/x --size 300M --mount " + point:                  "mounts something else",
		"create data/x --size 300M --mount /srv/x --nodes n9":         "n9",
		"create data/x --size 300M --mount /srv/x --options relatime": "has an option",
		"create data/x --size 300M --mount /etc":                      "n3: /etc is not empty",
		"create data/x --size 300M --mount /etc --dry-run":            "n3: /etc is not empty",
		"check data/home":     "is mounted on",
		"delete data/home":    "is mounted on",
		"grow data/home 400M": "never shrinks",
		"show data/none":      "data/none",
	} {
		s.refused("n2", words, fs+args)
	}
	if list := s.holdfast("n1", "volume list"); strings.Contains(list, "data/x") {
		t.Errorf("a refused command has left a volume:\n%s", list)
	}
	s.refused("n1", "without the cluster", s.rec.Binary+" node stop n1 --detach")

	t.Log("commands wait for a server that moves")
	next := s.others(s.whole())[0]
	s.holdfast("n1", "dg master data --to "+next)
	s.eventually("the server moves", func() bool { server, _ := s.server("n2"); return server == next })
	s.holdfast("n2", "fs grow data/home +0")

	t.Log("a full file system says so, lets an open file be deleted, and grows")
	s.sh("n2", "echo kept > kept; echo x > open; fallocate -l 380M large")
	s.refused("n2", "No space left", "cat /dev/zero > "+point+"/full")
	s.sh("n3", "exec 3< open; rm open; grep x <&3")
	s.holdfast("n2", "fs grow data/home +128M")
	s.sh("n3", "head -c 64M /dev/zero > more; rm more large full")

	t.Log("a quota holds on all nodes")
	if out, err := s.Output(s.ctx, "n1", "bash", "-c", fs+"quota data/home --user 65534 --space 1M"); err == nil {
		s.sh("n1", "chmod 1777 .")
		s.refused("n3", "quota exceeded", "cd "+point+"; setpriv --reuid 65534 sh -c 'head -c 2M /dev/zero > mine'")
	} else if !strings.Contains(string(out)+err.Error(), "has no quotas for XFS") {
		t.Errorf("fs quota: %v\n%s", err, out)
	}

	t.Log("each node has its own options; an unmount ends users, and the others go on")
	server := s.whole()
	user := s.Command(s.ctx, "sh", "-c", "cd "+point+" && echo last > last && echo ready && exec cat")
	_, err := user.StdinPipe()
	s.must(err)
	out, err := user.StdoutPipe()
	s.must(err)
	s.must(s.StartOn(server, user))
	bufio.NewScanner(out).Scan()
	s.holdfast("n2", "fs unmount data/home --nodes "+server)
	if user.Wait() == nil {
		t.Error("a user of the mount has outlived it")
	}
	s.holdfast("n2", "fs mount data/home --options ro --nodes "+server)
	s.sh(server, "grep last last")
	s.refused(server, "Read-only", "touch "+point+"/x")

	t.Log("a node whose keeper and client die at once mounts again")
	session := func() uint64 {
		client, err := s.Client("n2")
		s.must(err)
		fs, err := client.ClusterFS(s.ctx, fsVolume)
		s.must(err)
		return fs.GetMounts()[2].GetSession()
	}
	before := session()
	daemons, err := s.find("n3", func(argv []string) bool { return len(argv) > 1 && strings.HasPrefix(argv[1], "fs-") })
	s.must(err)
	for _, signal := range []unix.Signal{unix.SIGSTOP, unix.SIGKILL} {
		for _, pid := range daemons {
			s.must(unix.Kill(pid, signal))
		}
	}
	s.eventually("a new session", func() bool { return session() > before })
	s.whole()
	s.sh("n3", "grep kept kept")

	t.Log("a second file system comes and goes, and the first keeps its sessions")
	before = session()
	s.refused("n1", "choose a directory outside", fs+"create data/two --size 300M --mount "+point+"/two")
	s.holdfast("n1", "fs create data/two --size 300M --mount "+point+"-two")
	s.holdfast("n1", "fs unmount data/two")
	s.holdfast("n1", "fs delete data/two")
	if s.whole(); session() != before {
		t.Error("the unmount of another file system has ended this one")
	}

	t.Log("a forced restore ends all mounts, since their caches are of a later state")
	writer := s.others(server)[0] // the former server mounts it read-only
	s.sh(writer, "echo before > restored; sync restored")
	s.holdfast("n1", "snapshot create data/home --name before")
	s.sh(writer, "echo after > restored; sync restored")
	s.sh("n3", "grep after restored")
	s.holdfast("n1", "snapshot restore data/home.before --wait --force --yes")
	s.eventually("n3 mounts again, although nobody uses the file system", func() bool { return session() > before })
	s.whole()
	s.sh("n3", "grep before restored")
	s.holdfast("n1", "snapshot delete data/home.before")

	t.Log("the volume is given back, checked and adopted")
	s.holdfast("n1", "fs unmount "+point)
	s.holdfast("n2", "fs check data/home")
	s.holdfast("n2", "fs delete data/home --keep-volume")
	s.holdfast("n2", "volume attach data/home --here")
	plain := s.sh("n2", "cd /; mount -o nouuid /dev/holdfast/data/home "+point+"; ls -A "+point+"; umount "+point)
	if !strings.Contains(plain, "kept") || strings.Contains(plain, ".holdfast") {
		t.Errorf("the plain XFS has:\n%s", plain)
	}
	s.refused("n1", "n2 has attached", fs+"create data/home --adopt --mount "+point)
	s.holdfast("n2", "volume detach data/home --here")
	s.must(os.WriteFile(point+"/in-the-way", nil, 0o600))
	s.refused("n1", "is not empty", fs+"create data/home --adopt --mount "+point)
	s.must(os.Remove(point + "/in-the-way"))
	s.holdfast("n1", "fs create data/home --adopt --mount "+point)
	s.holdfast("n1", "fs unmount data/home")
	s.must(os.WriteFile(point+"/in-the-way", nil, 0o600))
	s.refused("n1", "is not empty", fs+"mount data/home --dry-run")
	s.refused("n1", "is not empty", fs+"mount data/home")
	s.must(os.Remove(point + "/in-the-way"))
	s.holdfast("n1", "fs mount data/home")
	s.sh("n3", "grep kept kept")

	t.Log("a damaged XFS is refused with a way out")
	s.holdfast("n1", "fs unmount data/home")
	s.holdfast("n2", "volume attach data/home --here")
	s.sh("n2", "dd if=/dev/zero of=/dev/holdfast/data/home bs=512 count=1 conv=fsync")
	s.holdfast("n2", "volume detach data/home --here")
	s.refused("n1", "holdfast fs check data/home", fs+"mount data/home")
	s.eventually("all sessions end", func() bool { _, mounting := s.server("n1"); return len(mounting) == 0 })
	s.refused("n1", "is damaged", fs+"check data/home")
	s.holdfast("n1", "fs check data/home --repair --discard-log")
	s.holdfast("n1", "fs mount data/home")
	s.sh("n3", "grep kept kept")
	s.holdfast("n1", "fs unmount data/home")
	s.refused("n1", "snapshot delete data/home.undo", fs+"delete data/home")
	undo := regexp.MustCompile(`home\.undo\S+`).FindString(s.holdfast("n1", "snapshot list"))
	s.holdfast("n1", "snapshot delete data/"+undo)
	s.holdfast("n1", "fs delete data/home")
	if list := s.holdfast("n1", "volume list"); strings.Contains(list, "home") {
		t.Errorf("the volume is left:\n%s", list)
	}
}

func TestFSDemo(t *testing.T) {
	binary, err := holdfast()
	if err != nil {
		t.Fatal(err)
	}
	o := Options{Name: testName(t), Dir: filepath.Join(t.TempDir(), "lab"), Attached: true, Binary: binary}
	var said bytes.Buffer
	err = FSDemo(t.Context(), &said, o)
	if l, openErr := Open(o.Name, o.Dir); openErr == nil {
		err = errors.Join(err, l.Down())
	}
	if err != nil || strings.Count(said.String(), "No error") != 3 {
		t.Errorf("%v\n%s", err, &said)
	}
}
