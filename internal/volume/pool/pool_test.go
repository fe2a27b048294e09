package pool

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mayErase() error      { return nil }
func release(string) error { return nil }

// attach makes a loop device, and the only place in which a renamed disk is looked for.
func attach(t *testing.T, file string) string {
	out, err := exec.Command("losetup", "--find", "--show", "--partscan", file).Output()
	check(t, err)
	device := strings.TrimSpace(string(out))
	candidates = func() []string { return []string{device} }
	t.Cleanup(func() { check(t, exec.Command("losetup", "--detach", device).Run()) })
	return device
}

// onDisk returns a pool whose one disk was full of old data.
func onDisk(t *testing.T) (p Pool, device string) {
	if os.Geteuid() != 0 {
		t.Skip("loop devices need root")
	}
	p = Pool{StateDir: t.TempDir(), Node: "n1"}
	file := filepath.Join(p.StateDir, "image")
	check(t, os.WriteFile(file, bytes.Repeat([]byte{0xa5}, 70*mib), 0o600))
	device = attach(t, file)
	check(t, p.Add(t.Context(), device, false, mayErase))
	return p, device
}

func take(t *testing.T, p Pool, service string, total int64, count int) []string {
	t.Helper()
	paths, err := p.Take(t.Context(), service, total)
	if err != nil || len(paths) != count {
		t.Fatalf("%s has %q, not %d slices: %v", service, paths, count, err)
	}
	return paths
}

func TestRivalsGetSpaceOfTheirOwn(t *testing.T) {
	p, _ := onDisk(t)
	var rivals sync.WaitGroup
	got := make([][]string, 6)
	for i := range got {
		rivals.Go(func() { got[i], _ = p.Take(t.Context(), fmt.Sprint("s", i), mib) })
	}
	rivals.Wait()
	all := slices.Sorted(slices.Values(slices.Concat(got...)))
	if len(all) != 4 || len(slices.Compact(all)) != 4 {
		t.Fatalf("there is room for four, and they have %q", got)
	}
}

func TestFreedSpaceComesBackWithoutItsHeader(t *testing.T) {
	p, device := onDisk(t)
	_, err := disks.Init(take(t, p, "old", mib, 1)[0], disks.InitOptions{})
	check(t, err)
	busy, err := os.Open(take(t, p, "busy", mib, 1)[0])
	check(t, err)
	defer busy.Close()
	check(t, p.Free(t.Context(), "old", release))
	list, err := p.List(t.Context())
	check(t, err)
	if _, err := p.Take(t.Context(), "new", list[0].Free+1); err == nil {
		t.Fatal("more than is free was taken")
	}
	take(t, p, "new", 0, 0)
	for _, path := range take(t, p, "new", list[0].Free, 2) {
		if found, _, err := disks.Inspect(t.Context(), path); err != nil || found.Err == nil {
			t.Fatalf("%s has a header: %v", path, err)
		}
	}
	take(t, p, "new", list[0].Free, 2)
	brief, cancel := context.WithTimeout(t.Context(), 25*pollEvery)
	defer cancel()
	_ = p.Free(brief, "busy", release) // the next line judges it
	take(t, p, "busy", 0, 1)
	if p.Remove(t.Context(), device, false) == nil {
		t.Fatal("a disk with slices was removed")
	}
	if (Pool{StateDir: t.TempDir(), Node: "n2"}).Add(t.Context(), device, false, mayErase) == nil {
		t.Fatal("another node has taken the disk")
	}
}

func TestBootWithAnotherNameAndATornTable(t *testing.T) {
	p, device := onDisk(t)
	shared := take(t, p, "shop", mib, 1)
	_, err := disks.Init(shared[0], disks.InitOptions{})
	check(t, err)
	image, err := os.ReadFile(filepath.Join(p.StateDir, "image"))
	check(t, err)
	clear(image[1024:1536])
	file := filepath.Join(p.StateDir, "moved")
	check(t, os.WriteFile(file, image, 0o600))
	check(t, (&disk{Device: device}).unmark())
	want := []string{partitionPath(attach(t, file), 2), "/other"}
	check(t, p.Activate(t.Context(), append(shared, "/other"), func(next []string) error {
		shared = next
		return nil
	}))
	if !slices.Equal(shared, want) {
		t.Fatalf("%q are shared, not %q", shared, want)
	}
	take(t, p, "shop", 20*mib, 2)
}

func TestGoldenBytes(t *testing.T) {
	p, device := onDisk(t)
	take(t, p, "shop", mib, 1)
	image, err := os.ReadFile(device)
	check(t, err)
	page, err := os.ReadFile("../../../docs/formats/pool.md")
	check(t, err)
	for entry := range slices.Chunk(image[1024:1280], 128) {
		line := hex.EncodeToString(entry[:16]) + " GUID " + hex.EncodeToString(entry[32:64])
		if !bytes.Contains(page, []byte(line)) {
			t.Errorf("the page lacks %s", line)
		}
	}
}

func TestDirectoryDropsWhatACrashHasLeft(t *testing.T) {
	p, dir := Pool{StateDir: t.TempDir(), Node: "n1"}, t.TempDir()
	check(t, p.Add(t.Context(), dir, false, nil))
	check(t, p.Add(t.Context(), dir, false, nil))
	if p.Add(t.Context(), t.TempDir(), false, nil) == nil {
		t.Fatal("one file system counts twice")
	}
	check(t, os.WriteFile(filepath.Join(dir, "shop.torn.slice"), nil, 0o600))
	take(t, p, "shop", mib, 1)
	take(t, p, "shop", 20*mib, 2)
	check(t, p.Free(t.Context(), "shop", release))
	check(t, p.Remove(t.Context(), dir, false))
	check(t, os.Remove(dir))
}
