package storage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// A file system on a disk that others can reach, and what stands on it: the next engine takes them down in the right
// order and by what was configured when they were protected; while something keeps the disk it says so.
func TestTakeDown(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	r := newRig(t, "sessions")
	dev, top := agenttest.Disk(t), t.TempDir()
	data, second := filepath.Join(top, "data"), filepath.Join(top, "second")
	group := &v1.Group{Name: "db", Resources: []*v1.Resource{
		{Name: "disk", Type: "Mount", Attributes: map[string]string{"MountPoint": data, "BlockDevice": dev,
			"FSType": "ext4", "CreateMountPoint": "true"}},
		{Name: "view", Type: "Mount", Attributes: map[string]string{"MountPoint": second, "BlockDevice": data,
			"FSType": "bind", "CreateMountPoint": "true"}, Requires: []string{"disk"}},
	}}
	types := map[string]*v1.ResourceType{"Mount": mountKind.Type}
	p, err := r.Host.Protect(group, types)
	if err != nil || !p.GetRemains() {
		t.Fatalf("protect: %v, %v", p, err)
	}
	up := func(of *v1.Resource) {
		t.Helper()
		c := agent.Call{Group: "db", Resource: of.Name, Type: "Mount", Entry: agent.Online,
			Attributes: map[string]string{"UmountRetries": "1", "TermWait": "1s", "KillUsers": "true", "Fsck": "never"}}
		for k, v := range of.Attributes {
			c.Attributes[k] = v
		}
		if res := r.Call(c); res.Err != "" {
			t.Fatal(res.Err)
		}
	}
	up(group.Resources[0])
	up(group.Resources[1])
	r.Host.Close()
	r.Open()

	inTheWay := filepath.Join(data, "more")
	if err := os.Mkdir(inTheWay, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("x", inTheWay, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	open := agenttest.Must(os.Open(inTheWay))
	if err := r.Host.TakeDown(t.Context(), "db"); err == nil || !strings.Contains(err.Error(), "may not be freed") {
		t.Fatalf("with something below it that can't be unmounted: %v", err)
	}
	if err := open.Close(); err != nil {
		t.Fatal(err)
	}
	if err := r.Host.TakeDown(t.Context(), "db"); err != nil {
		t.Fatal(err)
	}
	fd, err := unix.Open(dev, unix.O_RDONLY|unix.O_EXCL|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatalf("somebody still has the disk: %v", err)
	}
	_ = unix.Close(fd)
	if err := r.Host.TakeDown(t.Context(), "other"); err == nil ||
		!strings.Contains(err.Error(), "restart this machine") {
		t.Errorf("of a group that nobody has protected: %v", err)
	}
}
