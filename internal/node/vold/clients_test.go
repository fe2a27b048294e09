//go:build linux

package vold

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// TestReconnect: a client that connects again by itself sees no error when the data path is killed under its requests.
func TestReconnect(t *testing.T) {
	h := newHost(t)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: h.files("a", "b")})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 64 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	client := exec.CommandContext(t.Context(), "qemu-io", "--image-opts", "driver=nbd,server.type=unix,server.path="+h.socket("g/v")+",reconnect-delay=60")
	in, err := client.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	client.Stdout, client.Stderr = &out, &out
	if err := client.Start(); err != nil {
		t.Fatal(err)
	}
	say := func(s string) {
		if _, err := in.Write([]byte(s + "\n")); err != nil {
			t.Fatal(err)
		}
	}
	writes := func() int64 {
		state, err := dialIod(nil, h.dir+"/run/"+iodSocket).state(t.Context())
		if err != nil || len(state.Volumes) == 0 {
			return 0
		}
		return state.Volumes[0].Counters.GetWrites()
	}
	for range 3 {
		before := writes()
		for range 4 {
			say("aio_write -P 5 0 32M")
			say("aio_write -P 6 32M 32M")
		}
		h.until("it writes", func() bool { return writes() > before })
		if err := h.iod.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		_ = h.iod.Wait()
		h.startIod()
		h.until("the volume is served", func() bool { return len(h.volume("v").Exports) > 0 })
	}
	say("aio_flush")
	say("read -P 5 0 32M")
	say("read -P 6 32M 32M")
	in.Close()
	if err := client.Wait(); err != nil || strings.Contains(out.String(), "failed") || strings.Contains(out.String(), "rror") {
		t.Errorf("%v\n%s", err, out.String())
	}
}

// TestDiscard gives space back to what is below the disks, from all copies.
func TestDiscard(t *testing.T) {
	h := newHost(t)
	paths := h.files("a", "b")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: paths})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 32 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	used := func(path string) int64 {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return info.Sys().(*syscall.Stat_t).Blocks * 512
	}
	h.io("v", "write -P 1 0 32M", "flush")
	before := used(paths[0]) + used(paths[1])
	h.io("v", "discard 0 16M", "flush")
	if now := used(paths[0]) + used(paths[1]); now > before-30<<20 {
		t.Errorf("two copies of 16 MiB were discarded, and of %d bytes %d are still used", before, now)
	}
	h.io("v", "read -P 1 16M 16M")
}
