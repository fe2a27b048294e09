// Package servicemap works out what services stand on, from groups down to disks and nodes, and whom the loss of each
// part would hit. It draws the result as text and as SVG. Its caller gathers the facts; it asks nobody.
package servicemap

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

const (
	healthy  = v1.MapPart_HEALTHY
	degraded = v1.MapPart_DEGRADED
	failed   = v1.MapPart_FAILED
	offline  = v1.MapPart_OFFLINE
	unknown  = v1.MapPart_UNKNOWN
)

// Facts about a cluster.
type Facts struct {
	Nodes   []*v1.NodeInfo
	Groups  []Group
	Storage Storage
	// ClusterFileSystems are those that the groups mount.
	ClusterFileSystems []*v1.ClusterFS
	// Mounts are file systems that no group manages.
	Mounts []Mount
	// Stranded returns the groups that would be online nowhere without a node, for lack of quorum or of a place.
	Stranded func(node string) []string
	// MovedByFault returns the groups that would run elsewhere after the fault of a resource.
	MovedByFault func(group, resource string) []string
}

// A Mount is a file system on a volume, GROUP/VOLUME.
type Mount struct{ Point, Type, Volume string }

// A Group as it is configured, and as it runs.
type Group struct {
	Config    *v1.Group
	Info      *v1.GroupInfo
	Resources []*v1.ResourceInfo
	// Immobile: the planner would start it on no other node after the fault of a resource.
	Immobile bool
}

// Storage is what a node's volume manager knows.
type Storage struct {
	Groups    []*v1.ShowDiskGroupResponse
	Snapshots []*v1.SnapshotInfo
	Multipath []*v1.MultipathDisk
	// Gaps say what it could not tell.
	Gaps []string
}

type part struct {
	*v1.MapPart
	aliases []string
	users   []*part
	// mountPoint of a file system.
	mountPoint string
	// clusterFS is set for a cluster file system.
	clusterFS *v1.ClusterFS
	// auxiliary: a snapshot, or a volume that holds data of snapshots.
	auxiliary bool
	// active are the nodes that run a group, and immobile says that it can't leave them after a fault.
	active   []string
	immobile bool
	// group of a resource.
	group *part
}

func (p *part) works() bool { return p.State != failed && p.State != offline }

type graph struct {
	Facts
	parts []*part
	byID  map[string]*part
	// followers has, by group, those that move when it faults.
	followers map[*part][]string
	// clusterMounts are the parts that are cluster file systems.
	clusterMounts []*part
}

// part returns the part of this name, which is new and unknown at first.
func (g *graph) part(kind, name string) *part {
	id := kind + ":" + name
	if g.byID[id] == nil {
		g.byID[id] = &part{MapPart: &v1.MapPart{Id: id, Kind: kind, Name: name, State: unknown}}
		g.parts = append(g.parts, g.byID[id])
	}
	return g.byID[id]
}

// needs count of some parts.
func (p *part) needs(count int, of ...*part) *v1.MapNeed {
	need := &v1.MapNeed{Count: uint32(count)}
	for _, x := range of {
		if !slices.Contains(x.users, p) {
			need.Of, x.users = append(need.Of, x.Id), append(x.users, p)
		}
	}
	if len(need.Of) > 0 {
		p.Needs = append(p.Needs, need)
	}
	return need
}

// NotFound is the error for a target that names nothing.
type NotFound struct{ Target, Hint string }

func (e *NotFound) Error() string {
	return fmt.Sprintf("no group, resource, file system, volume, disk or node is called %q", e.Target)
}

// Build the map around a target; empty: of everything.
func Build(f Facts, target string) (*v1.ShowMapResponse, *NotFound) {
	g := &graph{Facts: f, byID: map[string]*part{}, followers: map[*part][]string{}}
	g.addNodes()
	g.addStorage()
	g.addMounts()
	g.addClusterFileSystems()
	g.addGroups()
	m := &v1.ShowMapResponse{Gaps: f.Storage.Gaps}
	above, below := map[*part]bool{}, map[*part]bool{}
	for _, p := range g.find(target) {
		m.Targets = append(m.Targets, p.Id)
		reach(p, above, func(p *part) []*part { return p.users })
		reach(p, below, g.needed)
	}
	var names []string
	for _, p := range g.parts {
		if names = append(names, p.Name); target == "" || above[p] || below[p] {
			p.Loss = g.loss(p)
			m.Parts = append(m.Parts, p.MapPart)
		}
	}
	if target != "" && len(m.Targets) == 0 {
		hints := append([]string{protoyaml.DidYouMean(target, names, "parts")}, m.Gaps...)
		return nil, &NotFound{target, strings.Join(hints, "; ")}
	}
	return m, nil
}

func (g *graph) needed(p *part) (all []*part) {
	for _, need := range p.Needs {
		for _, id := range need.Of {
			all = append(all, g.byID[id])
		}
	}
	return all
}

func reach(p *part, seen map[*part]bool, next func(*part) []*part) {
	if !seen[p] {
		seen[p] = true
		for _, x := range next(p) {
			reach(x, seen, next)
		}
	}
}

// find the parts of this name, else those with this alias, else the file systems that hold this path.
func (g *graph) find(target string) []*part {
	var named, aliased []*part
	for _, p := range g.parts {
		switch {
		case target == p.Id || target == p.Name:
			named = append(named, p)
		case target != "" && slices.Contains(p.aliases, target):
			aliased = append(aliased, p)
		}
	}
	switch {
	case len(named) > 0:
		return named
	case len(aliased) > 0:
		return aliased
	}
	return holders(g.parts, target)
}

// holders are the innermost of some file systems that contain a path.
func holders(parts []*part, path string) (best []*part) {
	for _, p := range parts {
		switch {
		case p.mountPoint == "" || !strings.HasPrefix(path+"/", p.mountPoint+"/"):
		case len(best) == 0 || len(p.mountPoint) > len(best[0].mountPoint):
			best = []*part{p}
		case p.mountPoint == best[0].mountPoint:
			best = append(best, p)
		}
	}
	return best
}

// An effect of a loss on another part; the higher, the worse.
type effect int

const (
	degrades effect = iota + 1
	moves
	stops
)

// loss follows the loss of one part upwards. What has failed already counts, so the last copy stops its volume.
func (g *graph) loss(lost *part) *v1.MapLoss {
	hit := map[string]effect{}
	g.spread(lost, stops, lost, hit)
	if lost.Kind == "node" && lost.works() {
		for _, name := range g.Stranded(lost.Name) {
			g.spread(g.byID["group:"+name], stops, lost, hit)
		}
	}
	if lost.group != nil && hit[lost.group.Id] >= moves {
		g.stopDependents(lost, hit)
	}
	loss := &v1.MapLoss{}
	lists := map[effect]*[]string{stops: &loss.Stops, moves: &loss.Moves, degrades: &loss.Degrades}
	for _, id := range slices.Sorted(maps.Keys(hit)) {
		if p := g.byID[id]; p != lost && (p.Kind == "group" || p.Kind == "volume") {
			*lists[hit[id]] = append(*lists[hit[id]], id)
		}
	}
	return loss
}

// stopDependents corrects the groups that need the group of a lost resource. Only the planner knows which can follow.
func (g *graph) stopDependents(lost *part, hit map[string]effect) {
	for id, e := range hit {
		p := g.byID[id]
		if e != moves || p.Kind != "group" || p == lost.group {
			continue
		}
		if _, asked := g.followers[lost.group]; !asked {
			g.followers[lost.group] = g.MovedByFault(lost.group.Name, lost.Name)
		}
		if !slices.Contains(g.followers[lost.group], p.Name) {
			hit[id] = stops
		}
	}
}

// spread notes an effect on a part in hit, and what follows for its users.
func (g *graph) spread(p *part, e effect, lost *part, hit map[string]effect) {
	if p.works() && e > hit[p.Id] {
		hit[p.Id] = e
		for _, user := range p.users {
			g.spread(user, g.effectOn(user, lost, hit), lost, hit)
		}
	}
}

func (g *graph) effectOn(p, lost *part, hit map[string]effect) (worst effect) {
	places := 0
	for _, need := range p.Needs {
		left, gravest := 0, effect(0)
		for _, id := range need.Of {
			if gravest = max(gravest, hit[id]); g.byID[id].works() && hit[id] < moves {
				left++
			}
		}
		if left >= int(need.Count) {
			gravest = min(gravest, degrades)
		}
		if worst = max(worst, gravest); need.Placement {
			places = left
		}
	}
	switch lost.Kind {
	case "node":
		if slices.Equal(p.active, []string{lost.Name}) {
			return max(worst, moves)
		}
	case "resource", "guest", "filesystem", "diskgroup": // unlike data, these can be started anew
		if places > len(p.active) && !p.immobile && lost.clusterFS == nil { // that one is the same on all nodes
			return min(worst, moves)
		}
	}
	return worst
}
