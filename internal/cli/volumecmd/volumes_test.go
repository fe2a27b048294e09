package volumecmd

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// TestBlockDevice: a device that nodes of the cluster have of a volume is shown with them, whoever serves it.
func TestBlockDevice(t *testing.T) {
	v := &v1.VolumeInfo{Group: "data", Name: "web", Exports: []*v1.ExportInfo{{Kind: "nbd", Address: "/run/holdfast/nbd/data/web"}, {Kind: "cluster", Address: "cluster", Clients: 2}}}
	if got := BlockDevice(v); got != "" {
		t.Errorf("nobody has it: %q", got)
	}
	v.Users = []*v1.VolumeUser{{Node: "n1", Shared: true}, {Node: "n3", Shared: true, ReadOnly: true}}
	if got := BlockDevice(v); got != "/dev/holdfast/data/web on n1, n3" {
		t.Errorf("two have it: %q", got)
	}
	var out strings.Builder
	if writeVolume(&out, v); !strings.Contains(out.String(), "n1 (shared-write), n3 (shared-read)") {
		t.Errorf("%s", out.String())
	}
}
