package host

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/guest/oci"
)

// InsideAttribute is that of all types that run programs.
var InsideAttribute = &v1.Attribute{Name: "Inside", Kind: attr.Text,
	Description: "A Container resource that it requires. Its programs, paths and users are those of that container."}

// PlaceOf a resource of a type with that attribute.
func (h *Host) PlaceOf(c agent.Call) Place {
	return Place{Host: h, Group: c.Group, Resource: c.Resource, Inside: c.Attributes["Inside"]}
}

// container is the first process of the container in which the service runs.
func (p Place) container() Process { return p.containerRecord().Init }

// containerRecord does not fill the cache of records: a call of the container may be saving a newer one.
func (p Place) containerRecord() Record {
	box := Place{Host: p.Host, Group: p.Group, Resource: p.Inside}
	if r, known := p.Host.records.get(box.Key()); known {
		return r
	}
	return box.readRecord()
}

func (p Place) containerRoot() string { return fmt.Sprintf("/proc/%d/root", p.container().Pid) }

// MayRunInside answers for an agent while the container of its resource does not run: the service has ended with it,
// and none of its programs can be asked.
func MayRunInside(run func(context.Context, *Host, agent.Call) agent.Result) func(
	context.Context, *Host, agent.Call,
) agent.Result {
	return func(ctx context.Context, h *Host, c agent.Call) agent.Result {
		p := h.PlaceOf(c)
		if p.Inside != "" && c.Entry == agent.Online {
			p.awaitContainer(ctx)
		}
		if p.Inside == "" || c.Entry != agent.Monitor && c.Entry != agent.Offline && c.Entry != agent.Clean {
			return run(ctx, h, c)
		}
		// The control group of the service goes with the container, so a new container has none.
		if p.container().Running() && !Missing(p.ServiceDir()) {
			if r := run(ctx, h, c); p.container().Running() {
				return r
			}
		}
		if err := p.End(ctx, nil); err != nil {
			return Failed(err)
		}
		if c.Entry != agent.Monitor {
			return agent.Result{}
		}
		if p.container().Running() {
			return Leftovers(Found(false, false, "it was not started in container "+p.Inside), 0)
		}
		return Leftovers(Found(false, false, "container "+p.Inside+" does not run"), 0)
	}
}

// awaitContainer waits for a container that is being restarted. A service ends before its container does, so its own
// restart may come first.
func (p Place) awaitContainer(ctx context.Context) {
	for end := time.Now().Add(KillTime); ; {
		r := p.containerRecord()
		if !r.Starting && (r.Init.Running() || time.Now().After(end)) || !Rest(ctx, 10*time.Millisecond) {
			return
		}
	}
}

// asGuest has c start in the container, with the container's environment and, unless l names one, its user.
func (p Place) asGuest(l Launch, c *invocation) error {
	first := p.container()
	text, err := os.ReadFile(filepath.Join(p.Host.Bundle(p.Inside), "config.json"))
	if err != nil || !first.Running() {
		return fmt.Errorf("container %s does not run", p.Inside)
	}
	var spec specs.Spec
	if err := json.Unmarshal(text, &spec); err != nil {
		return err
	}
	own := spec.Process
	c.env = Environment(own.Env, p.Identity())
	c.sys.Credential = &syscall.Credential{Uid: own.User.UID, Gid: own.User.GID, Groups: own.User.AdditionalGids}
	if l.User != "" {
		u, err := oci.LookupUser(p.containerRoot(), l.User)
		if err != nil {
			return err
		}
		c.sys.Credential = &syscall.Credential{Uid: u.UID, Gid: u.GID, Groups: u.Groups}
		c.env = Environment(c.env, []string{"HOME=" + u.Home, "USER=" + u.Name, "LOGNAME=" + u.Name})
	}
	c.env, c.dir = Environment(c.env, l.Env), ""
	entrance := oci.Entrance{Capabilities: own.Capabilities.Bounding, Dir: cmp.Or(l.Dir, own.Cwd)}
	if l.Service { // monitors and stop programs must work in a container that is at its limits
		entrance.Cgroup = spec.Linux.CgroupsPath
	}
	c.within = func(start func() error) (err error) {
		if entrance.Pidfd, err = first.open(); err != nil {
			return err
		}
		defer unix.Close(entrance.Pidfd)
		return entrance.Do(start)
	}
	return nil
}

// fromGuestPidFile is fromPidFile for a file, and a number, of the container.
func (p Place) fromGuestPidFile(name string) (Process, string, bool) {
	text, err := oci.ReadFile(p.containerRoot(), name)
	if err != nil {
		return Process{}, fmt.Sprintf("container %s: %v", p.Inside, err), false
	}
	members, err := p.Members()
	if err != nil {
		return Process{}, err.Error(), false
	}
	number, _, _ := strings.Cut(strings.TrimSpace(string(text)), "\n")
	for _, m := range members {
		status, _ := ReadKernel("/proc/" + strconv.Itoa(m.Pid) + "/status") // it may have ended
		_, rest, _ := strings.Cut(string(status), "\nNSpid:")
		line, _, _ := strings.Cut(rest, "\n")
		if f := strings.Fields(line); len(f) > 1 && f[1] == strings.TrimSpace(number) {
			return m.Process, "", true
		}
	}
	return Process{}, fmt.Sprintf("%s in container %s names no process of the service", name, p.Inside), false
}

// ContainerCgroup is the control group of a container, from the root of the hierarchy. It can't lie below that of its
// group: the daemons run above that, and the kernel limits nothing below a control group that has processes.
func (h *Host) ContainerCgroup(name string) string {
	node := sha256.Sum256([]byte(h.RunDir)) // tells the nodes of one machine apart
	return fmt.Sprintf("/holdfast-containers/%s-%x", FileName(name), node[:4])
}

// ContainerDir is its directory in the hierarchy of version 2.
func (h *Host) ContainerDir(name string) string {
	return filepath.Join(h.CgroupTop, h.ContainerCgroup(name))
}

// findCgroupTop looks for that hierarchy where runtimes do. The mount table may also list mounts that are hidden.
func findCgroupTop() string {
	for _, dir := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		if !Missing(filepath.Join(dir, "cgroup.controllers")) {
			return dir
		}
	}
	return ""
}

// Bundle is the directory with the files that the runtime reads. It exists while anything of a container may be left.
func (h *Host) Bundle(name string) string { return filepath.Join(h.RunDir, "bundles", FileName(name)) }

func (p Place) LegacyFreezer() string {
	return filepath.Join("/sys/fs/cgroup/freezer", p.Host.ContainerCgroup(p.Resource), "freezer.state")
}

// KillContainer ends the processes in the container that this resource is, if it is one.
func (p Place) KillContainer(ctx context.Context) error {
	if p.Host.CgroupTop == "" {
		return nil
	}
	// What version 1 has frozen takes no signal. Most machines lack the file.
	_ = os.WriteFile(p.LegacyFreezer(), []byte("THAWED"), 0)
	return p.Host.killDir(ctx, p.Host.ContainerDir(p.Resource))
}
