package disks

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
)

// TestIdentifySparesTheOnlyInstance: two ways to one medium look like two disks if one of them has no fingerprint.
func TestIdentifySparesTheOnlyInstance(t *testing.T) {
	needRoot(t)
	path := files(t, 1)[0]
	g := create(t, host(t, 'a', path), path)
	if err := g.Deport(t.Context(), session.DeportOptions{Cause: cause("deport")}); err != nil {
		t.Fatal(err)
	}
	link := path + ".link"
	if err := os.Link(path, link); err != nil {
		t.Fatal(err)
	}
	device := loop(t, link, 512)
	if err := os.Remove(link); err != nil {
		t.Fatal(err)
	}
	if err := host(t, 'b', path, device).Scan(t.Context()).Copied(device); err != nil {
		t.Fatal("a scan sees one disk: the test has no point:", err)
	}
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, candidates := range [][]string{{path, device}, {device}} {
		if _, err := Identify(device, candidates, nil); !errors.Is(err, session.ErrNoCopy) {
			t.Errorf("among %q: %v", candidates, err)
		}
	}
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(before, after) {
		t.Error("the disk has changed:", err)
	}
}
