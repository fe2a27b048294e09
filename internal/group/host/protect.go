package host

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

// Protect returns what guard has to stop of a group with this configuration, and makes its control group. types: what
// writes data that other nodes can reach may be up without a process; then TakeDown can end that from now on, in which
// the types are needed.
func (h *Host) Protect(group *v1.Group, types map[string]*v1.ResourceType) (*guardpb.Protect, error) {
	out := &guardpb.Protect{Group: group.GetName(), Cgroup: h.GroupDir(group.GetName())}
	if len(types) > 0 {
		out.Remains = true
		if err := h.remember(group, types); err != nil {
			return nil, fmt.Errorf("agents: how %s is taken down: %w", group.GetName(), err)
		}
	}
	if out.Cgroup != "" {
		if err := os.MkdirAll(out.Cgroup, 0o755); err != nil {
			return nil, fmt.Errorf("agents: control group of %s: %w", group.GetName(), err)
		}
	}
	for _, r := range group.GetResources() {
		a := maps.Clone(r.GetAttributes())
		if a == nil {
			a = map[string]string{}
		}
		maps.Copy(a, r.GetNodeAttributes()[h.Node].GetValues())
		p := h.Place(Key{group.GetName(), r.GetName()})
		if err := p.protect(r.GetType(), a, out); err != nil {
			return nil, fmt.Errorf("agents: what %s of %s runs: %w", r.GetName(), group.GetName(), err)
		}
	}
	return out, nil
}

// Idle says that guard would find nothing of a group that it could stop.
func (h *Host) Idle(p *guardpb.Protect) bool {
	return !p.GetRemains() && len(p.GetAddresses())+len(p.GetOtherCgroups())+len(p.GetProcessGroups()) == 0 &&
		(p.GetCgroup() == "" || !Populated(p.GetCgroup()))
}

// protect adds what guard must stop of one resource.
func (p Place) protect(typ string, a map[string]string, out *guardpb.Protect) error {
	for _, f := range p.Host.Families {
		if f.Protect == nil {
			continue
		}
		if whole, err := f.Protect(p, typ, a, out); whole || err != nil {
			return err
		}
	}
	if out.Cgroup != "" {
		return nil
	}
	return p.Host.protectSessions(out, p)
}

func (h *Host) protectSessions(out *guardpb.Protect, p Place) error {
	members, err := p.Members()
	if err != nil {
		return err
	}
	seen := map[int]bool{}
	for _, m := range members {
		if !seen[m.Session] {
			seen[m.Session] = true
			out.ProcessGroups = append(out.ProcessGroups, int32(m.Session))
		}
	}
	return nil
}

// CgroupDir is the directory of a control group of version 2 that is named by its place in the whole tree.
func CgroupDir(where string) (string, error) {
	all, err := mounts.Read(mounts.Own)
	if err != nil {
		return "", err
	}
	for _, m := range all {
		if m.FSType != "cgroup2" {
			continue
		}
		if below, err := filepath.Rel(m.Root, where); err == nil && below != ".." && !strings.HasPrefix(below, "../") {
			return filepath.Join(m.Point, below), nil
		}
	}
	return "", errors.New("no control group file system of version 2 is mounted")
}
