package agents

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	specs "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/guest/oci"
)

// insideAttribute is that of all types that run programs.
var insideAttribute = &v1.Attribute{Name: "Inside", Kind: text,
	Description: "A Container resource that it requires. Its programs, paths and users are those of that container."}

// placeOf a resource of a type with that attribute.
func (h *Host) placeOf(c agent.Call) place {
	return place{h: h, group: c.Group, resource: c.Resource, inside: c.Attributes["Inside"]}
}

// host is the first process of the container in which the service runs.
func (p place) host() process { return p.hostRecord().Init }

// hostRecord does not fill the cache of records: a call of the container may be saving a newer one.
func (p place) hostRecord() record {
	box := place{h: p.h, group: p.group, resource: p.inside}
	if r, known := p.h.records.get(box.key()); known {
		return r
	}
	return box.readRecord()
}

func (p place) hostRoot() string { return fmt.Sprintf("/proc/%d/root", p.host().Pid) }

// mayRunInside answers for an agent while the container of its resource does not run: the service has ended with it,
// and none of its programs can be asked.
func mayRunInside(run func(context.Context, *Host, agent.Call) agent.Result) func(
	context.Context, *Host, agent.Call,
) agent.Result {
	return func(ctx context.Context, h *Host, c agent.Call) agent.Result {
		p := h.placeOf(c)
		if p.inside != "" && c.Entry == agent.Online {
			p.awaitHost(ctx)
		}
		if p.inside == "" || c.Entry != agent.Monitor && c.Entry != agent.Offline && c.Entry != agent.Clean {
			return run(ctx, h, c)
		}
		// The control group of the service goes with the container, so a new container has none.
		if p.host().running() && !missing(p.serviceDir()) {
			if r := run(ctx, h, c); p.host().running() {
				return r
			}
		}
		if err := p.end(ctx, nil); err != nil {
			return failed(err)
		}
		if c.Entry != agent.Monitor {
			return agent.Result{}
		}
		if p.host().running() {
			return leftovers(found(false, false, "it was not started in container "+p.inside), 0)
		}
		return leftovers(found(false, false, "container "+p.inside+" does not run"), 0)
	}
}

// awaitHost waits for a container that is being restarted. A service ends before its container does, so its own restart
// may come first.
func (p place) awaitHost(ctx context.Context) {
	for end := time.Now().Add(killTime); ; {
		r := p.hostRecord()
		if !r.Starting && (r.Init.running() || time.Now().After(end)) || !rest(ctx, 10*time.Millisecond) {
			return
		}
	}
}

// asGuest has c start in the container, with the container's environment and, unless l names one, its user.
func (p place) asGuest(l launch, c *invocation) error {
	first := p.host()
	text, err := os.ReadFile(filepath.Join(p.h.bundle(p.inside), "config.json"))
	if err != nil || !first.running() {
		return fmt.Errorf("container %s does not run", p.inside)
	}
	var spec specs.Spec
	if err := json.Unmarshal(text, &spec); err != nil {
		return err
	}
	own := spec.Process
	c.env = environment(own.Env, p.identity())
	c.sys.Credential = &syscall.Credential{Uid: own.User.UID, Gid: own.User.GID, Groups: own.User.AdditionalGids}
	if l.user != "" {
		u, err := oci.LookupUser(p.hostRoot(), l.user)
		if err != nil {
			return err
		}
		c.sys.Credential = &syscall.Credential{Uid: u.UID, Gid: u.GID, Groups: u.Groups}
		c.env = environment(c.env, []string{"HOME=" + u.Home, "USER=" + u.Name, "LOGNAME=" + u.Name})
	}
	c.env, c.dir = environment(c.env, l.env), ""
	entrance := oci.Entrance{Capabilities: own.Capabilities.Bounding, Dir: cmp.Or(l.dir, own.Cwd)}
	if l.service { // monitors and stop programs must work in a container that is at its limits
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
func (p place) fromGuestPidFile(name string) (process, string, bool) {
	text, err := oci.ReadFile(p.hostRoot(), name)
	if err != nil {
		return process{}, fmt.Sprintf("container %s: %v", p.inside, err), false
	}
	members, err := p.members()
	if err != nil {
		return process{}, err.Error(), false
	}
	number, _, _ := strings.Cut(strings.TrimSpace(string(text)), "\n")
	for _, m := range members {
		status, _ := readKernel("/proc/" + strconv.Itoa(m.Pid) + "/status") // it may have ended
		_, rest, _ := strings.Cut(string(status), "\nNSpid:")
		line, _, _ := strings.Cut(rest, "\n")
		if f := strings.Fields(line); len(f) > 1 && f[1] == strings.TrimSpace(number) {
			return m.process, "", true
		}
	}
	return process{}, fmt.Sprintf("%s in container %s names no process of the service", name, p.inside), false
}
