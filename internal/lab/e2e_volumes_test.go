package lab

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	sharedDevice = "/dev/holdfast/data/shared"
	// Each node has a block of its own on the device.
	countedBlock = 4096
)

// openDirect opens a device past the page cache, with memory for one block.
func openDirect(path string) (*os.File, []byte, error) {
	f, err := os.OpenFile(path, os.O_RDWR|unix.O_DIRECT, 0)
	b := make([]byte, 2*countedBlock)
	shift := -int(uintptr(unsafe.Pointer(&b[0]))) & (countedBlock - 1)
	return f, b[shift:][:countedBlock], err
}

// readCount prints the number in a block.
func readCount(path string, at int64) error {
	f, b, err := openDirect(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.ReadAt(b, at*countedBlock)
	fmt.Println(binary.LittleEndian.Uint64(b))
	return err
}

// count from what is in a block, and print each number once it is written.
func count(path string, at int64) error {
	f, b, err := openDirect(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.ReadAt(b, at*countedBlock); err != nil {
		return err
	}
	for n := binary.LittleEndian.Uint64(b) + 1; ; n++ {
		binary.LittleEndian.PutUint64(b, n)
		if _, err := f.WriteAt(b, at*countedBlock); err != nil {
			return err
		}
		fmt.Println(n)
	}
}

// A counter writes to the shared device of its node all the time.
type counter struct {
	s       *site
	node    string
	written atomic.Uint64
	ended   chan string // what it said in the end
}

func (s *site) count(node string) *counter {
	s.t.Helper()
	me, err := os.Executable()
	s.must(err)
	c := &counter{s: s, node: node, ended: make(chan string, 1)}
	cmd := s.Command(s.ctx, me, "lab", "count", sharedDevice, s.block(node))
	out, err := cmd.StdoutPipe()
	s.must(err)
	s.must(s.StartOn(node, cmd))
	go func() {
		last := ""
		for lines := bufio.NewScanner(out); lines.Scan(); {
			last = lines.Text()
			if n, err := strconv.ParseUint(last, 10, 64); err == nil {
				c.written.Store(n)
			}
		}
		_ = cmd.Wait() // it ends by being killed, or has said why
		c.ended <- last
	}()
	return c
}

// block of a node on the device.
func (s *site) block(node string) string { return strings.TrimPrefix(node, "n") }

// more waits until it has written some more.
func (c *counter) more() {
	c.s.t.Helper()
	for want := c.written.Load() + 20; c.written.Load() < want; {
		select {
		case said := <-c.ended:
			c.s.t.Fatalf("%s does not write any more: %s", c.node, said)
		case <-c.s.ctx.Done():
			c.s.t.Fatalf("the writes of %s hang", c.node)
		case <-time.After(time.Millisecond):
		}
	}
}

// seenOn another node is all that was written before.
func (c *counter) seenOn(node string) {
	c.s.t.Helper()
	me, err := os.Executable()
	c.s.must(err)
	written := c.written.Load()
	out, err := c.s.Output(c.s.ctx, node, me, "lab", "read-count", sharedDevice, c.s.block(c.node))
	c.s.must(err)
	if n, err := strconv.ParseUint(strings.TrimSpace(string(out)), 10, 64); err != nil || n < written || written == 0 {
		c.s.t.Errorf("UNSAFE: %s has written %d, and %s reads %s", c.node, written, node, out)
	}
}

// All nodes write to a shared volume at once, each through a device of its own, while the volume's master is moved and then lost.
func TestSharedVolume(t *testing.T) {
	s := newSite(t, Options{Sample: "volumes"})
	disk := func(node string) string { return filepath.Join(s.Dir(), "disk-"+node) }
	for _, node := range []string{"n1", "n2"} {
		s.cli(node, "disk", "init", "--create", "128M", disk(node))
		s.cli(node, "disk", "share", disk(node))
	}
	s.cli("n1", "dg", "create", "data", "--shared", disk("n1"), "n2:"+disk("n2"))
	s.cli("n1", "volume", "create", "data/shared", "--size", "64M", "--mirrors", "2")
	s.cli("n1", "dg", "deport", "data")
	if t.Failed() {
		t.FailNow()
	}
	file := filepath.Join(s.Dir(), "shared.yaml")
	s.must(os.WriteFile(file, []byte(`kind: Group
name: shared
parallel: true
systemList: [n1, n2, n3]
autoStartList: [n1, n2, n3]
dependsOn: [{group: cvm, location: local, rigidity: firm}]
resources:
- name: volume
  type: CVMVolDg
  attributes: {CVMDiskGroup: data, CVMVolume: shared, CVMActivation: sw}
`), 0o600))
	s.cli("n1", "apply", "-f", file)
	s.awaitSettledOn("n1")

	counters := map[string]*counter{}
	for _, node := range s.Nodes() {
		counters[node] = s.count(node)
	}
	allWrite := func(nodes []string) {
		t.Helper()
		for _, node := range nodes {
			counters[node].more()
			for _, other := range nodes {
				counters[node].seenOn(other)
			}
		}
	}
	allWrite(s.Nodes())
	for _, to := range []string{"n3", "n2"} {
		s.cli("n1", "dg", "master", "data", "--to", to)
		allWrite(s.Nodes())
	}

	lost := counters["n2"]
	_, err := s.Kill("n2")
	s.must(err)
	allWrite([]string{"n1", "n3"})
	<-lost.ended
	lost.seenOn("n3")
	s.must(s.Start("n2"))
	_, err = s.AwaitSettled(s.ctx)
	s.must(err)
	lost.seenOn("n2")
	counters["n2"] = s.count("n2")
	allWrite(s.Nodes())
	s.awaitCLI("n2", "healthy", "volume", "show", "data/shared")
}

// When all nodes lose their power, no master sees the user of a volume leave.
func TestVolumeIsFreeAfterATotalPowerCut(t *testing.T) {
	s := newSite(t, Options{Sample: "volumes"})
	disk := filepath.Join(s.Dir(), "disk-n1")
	s.cli("n1", "disk", "init", "--create", "128M", disk)
	s.cli("n1", "disk", "share", disk)
	s.cli("n1", "dg", "create", "dark", "--shared", disk)
	s.cli("n1", "volume", "create", "dark/v", "--size", "16M")
	file := filepath.Join(s.Dir(), "dark.yaml")
	s.must(os.WriteFile(file, []byte(`kind: Group
name: dark
systemList: [n1, n2]
autoStartList: [n1, n2]
dependsOn: [{group: cvm, location: local, rigidity: firm}]
resources:
- name: volume
  type: CVMVolDg
  attributes: {CVMDiskGroup: dark, CVMVolume: v, CVMActivation: ew}
`), 0o600))
	s.cli("n1", "apply", "-f", file)
	s.awaitSettledOn("n1")
	s.cli("n1", "group", "switch", "dark", "--to", "n2")
	s.cli("n1", "group", "disable", "dark", "--node", "n2")
	for _, node := range s.Nodes() {
		_, err := s.Kill(node)
		s.must(err)
	}
	for _, node := range s.Nodes() {
		s.must(s.Start(node))
	}
	_, err := s.AwaitSettled(s.ctx)
	s.must(err)
	if events := s.cli("n1", "events"); strings.Contains(events, "no room for") {
		t.Errorf("the volume was refused:\n%s", events)
	}
	if _, err := s.Output(s.ctx, "n1", "test", "-b", "/dev/holdfast/dark/v"); err != nil {
		t.Errorf("n1 does not have the volume: %v", err)
	}
	log, err := os.ReadFile(s.rec.Plan.Nodes[1].LogFile())
	s.must(err)
	if strings.Contains(string(log), "still has a volume") {
		t.Error("the detach has waited for the new master until its time ran out")
	}
}

// The kernel flushes a device as it comes and goes. When a copy has just been lost, that flush waits for vold, which
// must not wait for the device until its call of iod runs out of time.
func TestDevicesComeAndGoWhileACopyIsLost(t *testing.T) {
	s := newSite(t, Options{Sample: "volumes"})
	for _, node := range []string{"n1", "n2"} {
		s.cli(node, "disk", "init", "--create", "128M", filepath.Join(s.Dir(), "disk-"+node))
	}
	s.cli("n2", "disk", "share", filepath.Join(s.Dir(), "disk-n2"))
	s.cli("n1", "dg", "create", "flushed", "--shared", filepath.Join(s.Dir(), "disk-n1"),
		"n2:"+filepath.Join(s.Dir(), "disk-n2"))
	for _, name := range []string{"flushed/comes", "flushed/goes"} {
		s.cli("n1", "volume", "create", name, "--size", "16M", "--mirrors", "2")
	}
	s.cli("n1", "volume", "attach", "flushed/goes")
	_, err := s.Output(s.ctx, "n1", "dd", "if=/dev/zero", "of=/dev/holdfast/flushed/goes", "bs=4k", "count=1",
		"oflag=direct")
	s.must(err)
	_, err = s.Kill("n2")
	s.must(err)
	ctx, cancel := context.WithTimeout(s.ctx, 14*time.Second) // less than vold's patience with iod
	defer cancel()
	hurried := &site{t: t, Lab: s.Lab, ctx: ctx}
	hurried.cli("n1", "volume", "attach", "flushed/comes")
	hurried.cli("n1", "volume", "detach", "flushed/goes")
}

// A rolling reboot must not take the only complete copy away from the one that is catching up.
func TestStopWaitsForAMirror(t *testing.T) {
	s := newSite(t, Options{Sample: "volumes"})
	disk := func(node string) string { return filepath.Join(s.Dir(), "disk-"+node) }
	for _, node := range []string{"n1", "n2"} {
		s.cli(node, "disk", "init", "--create", "128M", disk(node))
		s.cli(node, "disk", "share", disk(node))
	}
	s.cli("n1", "dg", "create", "rolling", "--shared", disk("n1"), "n2:"+disk("n2"))
	s.cli("n1", "volume", "create", "rolling/v", "--size", "16M", "--mirrors", "2")
	s.cli("n1", "volume", "set", "rolling/v", "--copy-rate", "1K")
	s.cli("n1", "dg", "master", "rolling", "--to", "n3")
	s.cli("n3", "volume", "attach", "rolling/v", "--here")
	_, err := s.Kill("n2")
	s.must(err)
	_, err = s.Output(s.ctx, "n3", "dd", "if=/dev/urandom", "of=/dev/holdfast/rolling/v", "bs=1M", "count=16",
		"oflag=direct")
	s.must(err)
	s.must(s.Start("n2"))
	s.awaitCLI("n3", "n1 must stay up: it has the only complete copy of rolling/v", "status")
	s.awaitCLI("n3", "the stop waits", "node", "stop", "n1", "--dry-run")

	s.cli("n3", "node", "stop", "n1", "--no-wait")
	s.awaitCLI("n3", "another one is catching up", "operation", "list")
	s.cli("n3", "volume", "set", "rolling/v", "--copy-rate", "0")
	s.awaitCLI("n3", "node n1 is stopped", "status")
	if _, err := s.Output(s.ctx, "n3", "dd", "if=/dev/holdfast/rolling/v", "of=/dev/null", "bs=1M",
		"iflag=direct"); err != nil {
		t.Errorf("UNSAFE: the volume has failed with n1: %v", err)
	}
}

func TestMirrorKeepsItsCopiesWhenOneLinkFails(t *testing.T) {
	s := newSite(t, Options{Sample: "volumes"})
	disk := func(node string) string { return filepath.Join(s.Dir(), "disk-"+node) }
	for _, node := range []string{"n1", "n2"} {
		s.cli(node, "disk", "init", "--create", "128M", disk(node))
		s.cli(node, "disk", "share", disk(node))
	}
	s.cli("n1", "dg", "create", "linked", "--shared", disk("n1"), "n2:"+disk("n2"))
	s.cli("n1", "volume", "create", "linked/v", "--size", "16M", "--mirrors", "2")
	s.cli("n2", "volume", "attach", "linked/v", "--here")
	s.awaitCLI("n2", "healthy", "volume", "list")
	s.cli("n2", "volume", "set", "linked/v", "--copy-rate", "1K") // a copy that is dropped stays behind
	_, err := s.Cut("n1", 0)
	s.must(err)
	_, err = s.Output(s.ctx, "n2", "dd", "if=/dev/urandom", "of=/dev/holdfast/linked/v", "bs=1M", "count=4",
		"oflag=direct")
	s.must(err)
	if shown := s.cli("n2", "volume", "show", "linked/v"); strings.Count(shown, " active ") != 2 {
		t.Errorf("the mirror has lost a copy:\n%s", shown)
	}
}
