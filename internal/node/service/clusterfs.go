package service

import (
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// clusterFS is the cluster file system that has a directory.
type clusterFS struct {
	group, volume, point string
	// nodes mount it there, and may write.
	nodes []string
}

// clusterFSOf returns one without a volume if there is none.
func clusterFSOf(cfg *v1.Configuration, dir string) clusterFS {
	for _, g := range cfg.GetGroups() {
		for _, r := range g.GetResources() {
			if fs := mountedBy(g, r, path.Clean(dir)); fs.volume != "" {
				return fs
			}
		}
	}
	return clusterFS{}
}

func mountedBy(g *v1.Group, r *v1.Resource, dir string) (fs clusterFS) {
	for _, node := range g.GetSystemList() {
		a := state.Attributes(r, nil, node)
		if r.GetType() != clusterfs.MountType || !strings.HasPrefix(dir+"/", a["MountPoint"]+"/") {
			continue
		}
		fs.group, fs.point = g.GetName(), a["MountPoint"]
		fs.volume, _ = clusterfs.VolumeOf(a["BlockDevice"])
		if !slices.Contains(strings.Split(a["MountOpt"], ","), "ro") {
			fs.nodes = append(fs.nodes, node)
		}
	}
	return fs
}

// withMountingNodes lets a service in a cluster file system run where that is mounted, unless the request names nodes.
func withMountingNodes(cfg *v1.Configuration, r *v1.Recipe, q *v1.CreateServiceRequest) *v1.CreateServiceRequest {
	if !recipe.OnClusterFS(r) || len(q.GetNodes()) > 0 {
		return q
	}
	q = proto.CloneOf(q)
	q.Nodes = clusterFSOf(cfg, q.GetParameters()[recipe.CFSPath]).nodes
	return q
}

// checkClusterFS finds the file system of a service that is in one. Its problems are those of the order, since the
// groups can't be made without it.
func (c *creation) checkClusterFS() {
	dir := c.Values[recipe.CFSPath]
	if !recipe.OnClusterFS(c.Recipe) || dir == "" {
		return
	}
	fs := clusterFSOf(c.cfg, dir)
	c.Values[recipe.CFSPath] = path.Clean(dir)
	c.Values[recipe.CFSGroup], c.Values[recipe.CFSVolume] = fs.group, fs.volume
	if fs.volume == "" {
		c.Refuse("%s is in no cluster file system of the served form; holdfast fs list shows them", dir)
		return
	}
	for _, node := range c.Nodes {
		if !slices.Contains(fs.nodes, node) {
			c.Refuse("%s does not mount %s for writing: leave that node out, or run holdfast fs mount", node, fs.point)
		}
	}
	if c.Dir != "" && recipe.Overlap(c.Dir, fs.point) {
		c.Refuse("each node keeps its settings in %s, which overlaps %s: choose another --dir", c.Dir, fs.point)
	}
	exports := func(g *v1.Group) bool { return hasType(g, clusterfs.ShareType) }
	if other := c.otherExport(fs); other != "" && slices.ContainsFunc(c.Recipe.GetGroups(), exports) {
		c.Refuse("group %s exports %s by NFS already: let it export a directory above both", other, fs.volume)
	}
}

// otherExport names another group that exports a file system by NFS.
func (c *creation) otherExport(fs clusterFS) string {
	exports := func(r *v1.Resource) bool {
		return r.GetType() == clusterfs.ShareType && recipe.Overlap(r.GetAttributes()["PathName"], fs.point)
	}
	for _, g := range c.cfg.GetGroups() {
		if g.GetName() != c.Name && slices.ContainsFunc(g.GetResources(), exports) {
			return g.GetName()
		}
	}
	return ""
}
