package servicemap

import "slices"

// addClusterFileSystems comes before the groups, because a guest of any group may have its files on one.
func (g *graph) addClusterFileSystems() {
	for _, fs := range g.ClusterFileSystems {
		for _, m := range fs.GetMounts() {
			if p := g.part("filesystem", m.GetResource()); p.clusterFS == nil {
				p.clusterFS, p.mountPoint = fs, m.GetMountPoint()
				g.clusterMounts = append(g.clusterMounts, p)
			}
		}
	}
}

// describeClusterFS says who serves it. Its mounts stay online while their programs wait, so their state is not enough.
func (g *graph) describeClusterFS(p *part) {
	fs := p.clusterFS
	p.Detail = "cluster file system at " + p.mountPoint
	if fs.GetServer() != "" {
		p.Detail += ", served by " + fs.GetServer()
	}
	switch {
	case !p.works():
	case g.volume(fs.GetVolume()).State == failed:
		p.State, p.Condition = degraded, "programs wait: its volume has failed"
	case fs.GetTrouble() != "":
		p.State, p.Condition = degraded, "programs wait: "+fs.GetTrouble()
	}
}

// VolumesLostWith returns the volumes that work now, and have no complete copy without all of some nodes, and without
// the disks of some sites.
func VolumesLostWith(f Facts, nodes []string, sites ...string) (volumes []string) {
	g := &graph{Facts: f, byID: map[string]*part{}, followers: map[*part][]string{}}
	g.addNodes()
	g.addStorage()
	hit := map[string]effect{}
	for _, node := range nodes {
		lost := g.part("node", node)
		g.spread(lost, stops, lost, hit)
	}
	for _, dg := range f.Storage.Groups {
		for _, d := range dg.Disks {
			if slices.ContainsFunc(sites, func(site string) bool { return slices.Contains(d.Domains, "site="+site) }) {
				lost := g.part("disk", d.Group+"/"+d.Name)
				g.spread(lost, stops, lost, hit)
			}
		}
	}
	for _, p := range g.parts {
		if p.Kind == "volume" && hit[p.Id] == stops {
			volumes = append(volumes, p.Name)
		}
	}
	slices.Sort(volumes)
	return volumes
}
