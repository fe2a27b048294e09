package setup

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter"
	"github.com/holdfast-ha/holdfast/internal/node/setup/setuppb"
)

// Blocked ports need machines: internal/dev/installtest has them.
func TestPreflightReportsEveryFault(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	dir := folder(t, map[string]string{"iod.lock": "", "vold.lock": "", "disk": "no lock disk"})
	lock, err := os.Open(filepath.Join(dir, "iod.lock"))
	if err != nil || unix.Flock(int(lock.Fd()), unix.LOCK_EX) != nil {
		t.Fatal("no lock:", err)
	}
	defer lock.Close()
	links := []*v1.Link{{Address: taken.Addr().String()}}
	p := &Plan{
		Response: &setuppb.Response{Node: "n1", StateDir: filepath.Join(dir, "a/b"), RunDir: dir,
			Nodes: []*v1.Node{{Name: "n1", Links: links}, {Name: "n2", Links: links}}},
		NewPoints: []*v1.PointSpec{
			{Kind: &v1.PointSpec_ArbiterToken{ArbiterToken: arbiter.Token{Address: taken.Addr().String()}.String()}},
			{Kind: &v1.PointSpec_LockDisk{LockDisk: &v1.LockDiskSpec{Path: filepath.Join(dir, "disk")}}},
		},
	}
	var out string
	p.Preflight(t.Context(), func(f Finding) { out += fmt.Sprintln(f.Level, f.Text) })
	for _, want := range []string{"FAILED iod of an earlier", "FAILED listen", "warning with one link",
		"warning two nodes without", "FAILED the arbiter's token has expired", "FAILED lock disk"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	if strings.Contains(out, "vold") || exists(filepath.Join(dir, "a")) {
		t.Errorf("a daemon that has ended was reported, or a directory was made:\n%s", out)
	}
}
