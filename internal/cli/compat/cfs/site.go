package cfs

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
)

// A site is a call with what the cluster has.
type site struct {
	*tool.Call
	view *tool.View
	// cfg is as it was written, without defaults, so that it can be changed and applied.
	cfg         *v1.Configuration
	fileSystems []*v1.ClusterFS
}

func load(x *tool.Call, v *tool.View) (*site, error) {
	exported, err := kit.Call(x.Ctx, x.Client, x.Client.Config.Export, &v1.ExportRequest{HideSecrets: true})
	if err != nil {
		return nil, err
	}
	all, err := kit.Call(x.Ctx, x.Client, x.Client.ClusterFS.List, &v1.ListClusterFSRequest{})
	s := &site{Call: x, view: v, cfg: exported.GetConfiguration(), fileSystems: all.GetFileSystems()}
	s.fileSystems = slices.DeleteFunc(s.fileSystems, func(fs *v1.ClusterFS) bool { return fs.GetType() == gfs2.Type })
	for _, fs := range s.fileSystems {
		for _, m := range fs.GetMounts() {
			if kit.ByName(s.groupOf(m).GetResources(), m.GetResource()) == nil {
				return nil, conflict("the configuration has just changed: repeat the command")
			}
		}
	}
	return s, err
}

func onSite(run func(*site) error) func(*tool.Call, *tool.View) error {
	return func(x *tool.Call, v *tool.View) error {
		s, err := load(x, v)
		if err != nil {
			return err
		}
		return run(s)
	}
}

// changes and shows make the two kinds of forms.
func changes(run func(*site) error) func(*tool.Call) error { return tool.WithView(onSite(run)) }
func shows(run func(*site) error) func(*tool.Call) error   { return tool.Shows(onSite(run)) }

func conflict(format string, args ...any) *kit.Failure {
	return &kit.Failure{Code: errcode.Conflict, Message: fmt.Sprintf(format, args...)}
}

func (s *site) nodes() []string { return kit.NamesOf(s.view.GetNodes()) }

// find a file system by its mount point, or by its device in either product's spelling.
func (s *site) find(name string) (*v1.ClusterFS, error) {
	volume := strings.TrimPrefix(strings.TrimPrefix(name, "/dev/vx/dsk/"), clusterfs.DeviceDir)
	at := func(m *v1.ClusterFSMount) bool { return m.GetMountPoint() == filepath.Clean(name) }
	var found []*v1.ClusterFS
	for _, fs := range s.fileSystems {
		if fs.GetVolume() == volume || slices.ContainsFunc(fs.GetMounts(), at) {
			found = append(found, fs)
		}
	}
	switch len(found) {
	case 0:
		return nil, tool.NotListed("cluster mount", name, "cfsmntadm display")
	case 1:
		return found[0], nil
	}
	return nil, kit.Usage("%s and %s are both mounted at %s: name the device", found[0].Volume, found[1].Volume, name)
}

// mountsOn returns the mounts of a file system on some nodes; all if there are none.
func mountsOn(fs *v1.ClusterFS, nodes []string) (mounts []*v1.ClusterFSMount, _ error) {
	for _, m := range fs.GetMounts() {
		if tool.Chosen(nodes, m.GetNode()) {
			mounts = append(mounts, m)
		}
	}
	for _, node := range nodes {
		if !slices.ContainsFunc(mounts, func(m *v1.ClusterFSMount) bool { return m.GetNode() == node }) {
			point := fs.Mounts[0].GetMountPoint()
			return nil, kit.Usage("%s is not a node of %s", node, point).
				Then(fmt.Sprintf("cfsmntadm modify %s add %s= adds it", point, node))
		}
	}
	return mounts, nil
}

func (s *site) groupOf(m *v1.ClusterFSMount) *v1.Group {
	return kit.ByName(s.cfg.GetGroups(), m.GetGroup())
}

// sharesGroup says whether a mount's group has other resources, which a command for the group would hit too.
func (s *site) sharesGroup(m *v1.ClusterFSMount) bool { return len(s.groupOf(m).GetResources()) > 1 }

// apply groups, unless somebody else has changed the configuration meanwhile.
func (s *site) apply(groups ...*v1.Group) error {
	change := &v1.ApplyRequest{Documents: &v1.Configuration{Groups: groups}, BaseRevision: s.cfg.GetRevision()}
	answer, err := kit.Call(s.Ctx, s.Client, s.Client.Config.Apply, change)
	if err == nil {
		s.cfg.Revision = answer.GetConfigRevision()
	}
	return err
}

// assignments reads NODE=VALUE..., or all=VALUE with the nodes that it is for; without any, it is for all of those.
func (s *site) assignments(words, all []string) (nodes []string, values map[string]string, _ error) {
	values = map[string]string{}
	if value, forAll := strings.CutPrefix(words[0], "all="); forAll {
		if len(words) > 1 {
			all = words[1:]
		}
		words = nil
		for _, node := range all {
			words = append(words, node+"="+value)
		}
	}
	for _, word := range words {
		node, value, assigns := strings.Cut(word, "=")
		if !assigns || slices.Contains(nodes, node) {
			return nil, nil, kit.Usage("%q: write NODE=VALUE once for each node, or all=VALUE", word)
		}
		nodes, values[node] = append(nodes, node), value
	}
	return nodes, values, tool.AllThere("node", s.view.GetNodes(), nodes...)
}

// table prints rows with the indent of the original tools.
func (s *site) table(rows [][]string) {
	for _, row := range rows {
		row[0] = "  " + row[0]
	}
	kit.Table(s.Out, rows...)
}
