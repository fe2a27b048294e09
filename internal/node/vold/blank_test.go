package vold

import (
	"bytes"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// TestNewVolumeIsBlank: where a volume was that is deleted, the next one reads as zeroes. So does what it
// grows by.
func TestNewVolumeIsBlank(t *testing.T) {
	h := newHost(t)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: h.files("a", "b")})
	open := func(name string) *remote.Conn {
		c, err := remote.DialURI(t.Context(), "nbd+unix:///?socket="+h.socket("data/"+name), iodPatience)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	const part = 1 << 20
	blank := func(c *remote.Conn, at int64) {
		t.Helper()
		b := make([]byte, part)
		if _, err := c.ReadAt(b, at); err != nil {
			t.Fatal(err)
		}
		if len(bytes.Trim(b, "\x00")) > 0 {
			t.Errorf("the new volume of %d bytes shows the old one's data at %d", c.Size(), at)
		}
	}
	for _, rules := range []*v1.VolumeRules{{}, {Mirrors: 2}, {Columns: 2, Layout: "stripe"}} {
		do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "old", Size: 40 << 20, Rules: rules})
		old := open("old")
		for at := int64(0); at < old.Size(); at += part {
			if _, err := old.WriteAt(bytes.Repeat([]byte("old file system."), part/16), at); err != nil {
				t.Fatal(err)
			}
		}
		old.Close()
		h.unused("data/old")
		do(h, h.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "data/old", Purge: true})
		do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "new", Size: 20 << 20, Rules: rules})
		c := open("new")
		for at := int64(0); at < c.Size(); at += part {
			blank(c, at)
		}
		if _, err := c.WriteAt([]byte("kept"+string(make([]byte, 508))), 0); err != nil {
			t.Fatal(err)
		}
		c.Close()
		do(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "data/new", Size: 36 << 20})
		c = open("new")
		for at := int64(part); at < c.Size(); at += part {
			blank(c, at)
		}
		b := make([]byte, 512)
		if _, err := c.ReadAt(b, 0); err != nil || string(b[:4]) != "kept" {
			t.Errorf("after growing it begins with %q: %v", b[:4], err)
		}
		c.Close()
		h.unused("data/new")
		do(h, h.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "data/new", Purge: true})
	}
	do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "data"})
}
