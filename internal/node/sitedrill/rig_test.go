package sitedrill_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/sitedrill"
)

const volume = "/dev/holdfast/data/db"

// A rig drills the group db in the real sandbox, on loop devices.
type rig struct {
	*testing.T
	dir   string
	state *statepb.State
	vold  *fakeVold
}

func newRig(t *testing.T) *rig {
	if os.Geteuid() != 0 {
		t.Skip("a sandbox needs root")
	}
	dir, err := os.MkdirTemp(nodeFiles, "")
	r := &rig{T: t, dir: dir, state: standby(t)}
	r.must(err)
	r.vold = &fakeVold{live: r.disk("live"), snapshot: r.disk("snapshot"), volumes: []*v1.VolumeInfo{{Name: "db"}}}
	r.state.Groups["db"].Resources[1].Enabled = new(false) // the disks have no file system
	return r
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// shell runs lines on the node, in the rig's directory.
func (r *rig) shell(lines string) string {
	r.Helper()
	cmd := exec.Command("sh", "-ec", lines)
	cmd.Dir = r.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.Fatalf("%s: %v: %s", lines, err, out)
	}
	return strings.TrimSpace(string(out))
}

// disk makes a device that vanishes with its last user, even if the test is killed.
func (r *rig) disk(name string) string {
	device := r.shell("truncate -s 64M " + name + "; losetup --find --show " + name)
	f, err := os.Open(device)
	r.must(err)
	r.Cleanup(func() { f.Close() })
	r.must(unix.IoctlLoopSetStatus64(int(f.Fd()), &unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}))
	return device
}

func (r *rig) write(name, text string) string {
	path := filepath.Join(r.dir, name)
	r.must(os.MkdirAll(filepath.Dir(path), 0o755))
	r.must(os.WriteFile(path, []byte(text), 0o755))
	return path
}

func (r *rig) add(name, kind string, attributes map[string]string, requires ...string) *v1.Resource {
	resource := &v1.Resource{Name: name, Type: kind, Attributes: attributes, Requires: requires}
	resource.Limits = &v1.Limits{OnlineWaitLimit: new(uint32(0))}
	r.state.Groups["db"].Resources = append(r.state.Groups["db"].Resources, resource)
	return resource
}

// probe adds a resource that runs lines of bash in the sandbox, in the rig's directory.
func (r *rig) probe(lines string, requires ...string) {
	const frame = "#!/bin/bash -e\nunsafe() { echo \"UNSAFE: $*\"; exit 1; }\ncd %s\n%s\n: >/run/probed\n"
	r.add("probe", "Application", map[string]string{
		"StartProgram":   r.write("probe", fmt.Sprintf(frame, r.dir, lines)),
		"MonitorProgram": r.write("probed", "#!/bin/sh\n[ -e /run/probed ] && exit 110\nexit 100\n"),
	}, requires...)
}

func (r *rig) run(ctx context.Context) *v1.SiteDrill {
	p, err := sitedrill.NewPlan(r.state, "db", "n1")
	if err != nil {
		return &v1.SiteDrill{Message: err.Error()}
	}
	return sitedrill.Run(ctx, r.vold.clients(), &v1.SiteDrill{Number: 2, Group: "db"}, p)
}

// ends runs a drill, whose report must have that state and all the texts.
func (r *rig) ends(want string, texts ...string) *v1.SiteDrill {
	r.Helper()
	d := r.run(r.Context())
	if d.GetState() != want {
		r.Fatalf("the drill has not %s: %s\n%v", want, d.GetMessage(), d)
	}
	for _, text := range texts {
		if !strings.Contains(d.String(), text) {
			r.Errorf("the report lacks %q: %v", text, d)
		}
	}
	r.nothingLeft()
	return d
}

func (r *rig) passes(texts ...string) *v1.SiteDrill {
	r.Helper()
	return r.ends(state.DrillPassed, texts...)
}

func (r *rig) nothingLeft() {
	r.Helper()
	cgroups := r.shell(`for dir in /sys/fs/cgroup /sys/fs/cgroup/unified /sys/fs/cgroup/blkio; do
		ls -d $dir/holdfast-drills/n1-$(stat -Lc %i /proc/self/ns/net) 2>/dev/null || :; done`)
	if len(r.vold.volumes) != 1 || cgroups != "" {
		r.Errorf("UNSAFE: the drill leaves the volumes %v and the control groups %q", r.vold.volumes, cgroups)
	}
}
