package lab

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// sharedDisk is an ext4 that all nodes reach, and a look at who has it mounted.
type sharedDisk struct {
	s      *site
	dev    string
	number string // as mountinfo has it

	stop, ended chan struct{}
	twice       []string
}

func (s *site) sharedDisk() *sharedDisk {
	s.t.Helper()
	image := filepath.Join(s.t.TempDir(), "image")
	s.must(os.WriteFile(image, nil, 0o600))
	s.must(os.Truncate(image, 32<<20))
	run := func(argv ...string) string {
		out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
		if err != nil {
			s.t.Fatalf("%v: %v\n%s", argv, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	run("/sbin/mkfs.ext4", "-q", "-F", "-b", "1024", image)
	d := &sharedDisk{s: s, dev: run("/sbin/losetup", "--find", "--show", image), stop: make(chan struct{}), ended: make(chan struct{})}
	var st unix.Stat_t
	s.must(unix.Stat(d.dev, &st))
	d.number = fmt.Sprintf("%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev))
	go d.watch()
	s.t.Cleanup(func() {
		close(d.stop)
		<-d.ended
		for _, m := range d.twice[:min(len(d.twice), 5)] {
			s.t.Error(m)
		}
		_ = exec.Command("/sbin/losetup", "--detach", d.dev).Run() // once the nodes are gone, at the latest
	})
	return d
}

func (d *sharedDisk) watch() {
	defer close(d.ended)
	for {
		select {
		case <-d.stop:
			return
		case <-time.After(3 * time.Millisecond):
		}
		if on := d.mounted(); len(on) > 1 {
			if again := d.mounted(); len(again) > 1 { // it did not just move
				d.twice = append(d.twice, fmt.Sprintf("%v: the disk was mounted on %v at once", monotonic(), again))
			}
		}
	}
}

// mounted returns the nodes that have it mounted.
func (d *sharedDisk) mounted() (on []string) {
	for i := range d.s.rec.Plan.Nodes {
		p := &d.s.rec.Plan.Nodes[i]
		if slices.ContainsFunc(cgroup(p.Cgroup).processes(), func(pid int) bool {
			b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/mountinfo", pid))
			return strings.Contains(string(b), " "+d.number+" ")
		}) {
			on = append(on, p.Name)
		}
	}
	return on
}

// data applies a group that writes to the disk all the time, and returns where it is online.
func (d *sharedDisk) data() string {
	d.s.t.Helper()
	file := filepath.Join(d.s.t.TempDir(), "data.yaml")
	writer := filepath.Join(filepath.Dir(file), "writer")
	d.s.must(os.WriteFile(writer, []byte("#!/bin/sh\nwhile :; do date >>/run/data/log; sync /run/data/log; sleep 0.01; done\n"), 0o755))
	d.s.must(os.WriteFile(file, fmt.Appendf(nil, `kind: Group
name: data
systemList: [n1, n2, n3]
autoStartList: [n1]
resources:
- name: disk
  type: Mount
  attributes: {MountPoint: /run/data, BlockDevice: %s, FSType: ext4, CreateMountPoint: "true", Fsck: never}
- name: writer
  type: Process
  attributes: {PathName: %s}
  requires: [disk]
`, d.dev, writer), 0o600))
	d.s.cli("n1", "apply", "-f", file)
	d.s.awaitProbed("n1", "data")
	d.s.cli("n1", "group", "online", "data")
	return d.s.await("data", "")
}

// A node that was cut off from the others, and evicted, still has a shared file system mounted: the end of its processes does not
// unmount it. Nobody else mounts it before that node has done so.
func TestSharedMountAfterACut(t *testing.T) {
	s := newSite(t, Options{})
	d := s.sharedDisk()
	active := d.data()
	other := s.others(active)[0]
	_, err := s.Cut(active)
	s.must(err)
	s.awaitCLI(other, active+" was evicted", "events")
	if on := d.mounted(); len(on) > 1 || len(on) == 1 && on[0] != active {
		t.Fatalf("mounted on %v without a proof about %s", on, active)
	}
	s.must(s.Heal(active))
	s.t.Logf("after the cut data is online on %s", s.await("data", active))
}

// A machine that shuts down leaves the cluster in order: its groups are taken offline, unmounted, and brought online elsewhere.
func TestShutdownMovesGroups(t *testing.T) {
	s := newSite(t, Options{})
	d := s.sharedDisk()
	active := d.data()
	_, r, err := s.rec.machine(active)
	s.must(err)
	s.must(unix.Kill(r.Init.PID, unix.SIGTERM))
	other := s.await("data", active)
	out := s.awaitCLI(other, active+" has left the cluster", "events")
	if strings.Contains(out, "was evicted") || !strings.Contains(out, "disk is offline on "+active) {
		s.t.Errorf("%s did not leave in order:\n%s", active, out)
	}
}
