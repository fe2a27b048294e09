package corpus

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/foreign"
	"github.com/holdfast-ha/holdfast/internal/foreign/pacemaker"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// This file holds an import to P4. After a start, the loss of a node or the fault of a resource, it is a difference if
//
//   - Holdfast runs a resource where Pacemaker would not leave it, however sticky it is;
//   - Pacemaker runs a resource, and Holdfast runs it nowhere.
//
// So is a mandatory order that no path of requires and dependsOn keeps.

// A comparison is that of one CIB with its import.
type comparison struct {
	text   []byte
	conf   *tag
	result *foreign.Result
	// judged are the primitives that Holdfast is to start.
	judged      map[string]*v1.Resource
	differences []difference
	// meanings are the resources that each id stands for.
	meanings map[string][]string
}

// A difference is about one primitive. Pacemaker has put it on these nodes.
type difference struct {
	resource, text string
	theirs         []string
}

func importCIB(text []byte) (*comparison, error) {
	cib, err := parseXML(text)
	if err != nil {
		return nil, err
	}
	c := &comparison{text: text, conf: cib.section("configuration"), judged: map[string]*v1.Resource{}}
	var nodes []string
	for _, n := range members(c.conf) {
		nodes = append(nodes, n.get("uname"))
	}
	c.result = pacemaker.Import([]source.File{{Name: "cib.xml", Bytes: text}},
		foreign.Options{Addresses: addresses(nodes...)})
	primitives := map[string]bool{}
	for _, p := range c.conf.all("primitive") {
		primitives[p.get("id")] = true
	}
	for _, bundle := range c.conf.all("bundle") { // crm_simulate puts its agent on nodes of the bundle's own
		for _, p := range bundle.all("primitive") {
			delete(primitives, p.get("id"))
		}
	}
	for _, g := range c.result.Config.GetGroups() {
		for _, r := range g.Resources {
			if primitives[r.Name] && !r.MonitorOnly && !g.Frozen {
				c.judged[r.Name] = r
			}
		}
	}
	return c, nil
}

// few is how many nodes are lost and how many resources fail, one at a time.
const few = 3

// large is the number of primitives above which only the start is compared: crm_simulate then takes many seconds.
const large = 50

func (c *comparison) compare(ctx context.Context) error {
	if len(c.judged) == 0 {
		return nil
	}
	nodes := c.result.Config.Nodes
	start, _, err := c.simulate(scene{node: nodes[0].Name})
	if err != nil {
		return err
	}
	if err := c.judge(ctx, scene{}, nil, start); err != nil {
		return err
	}
	if c.compareOrders(); len(c.judged) > large {
		return nil
	}
	var scenes []scene
	for _, n := range nodes[:min(few, len(nodes))] {
		scenes = append(scenes, scene{node: n.Name})
	}
	running := slices.DeleteFunc(foreign.Keys(start), func(name string) bool {
		return c.judged[name] == nil || c.judged[name].ManageFaults != 0
	})
	for i, n := 0, min(few, len(running)); i < n; i++ {
		name := running[i*(len(running)-1)/max(n-1, 1)]
		scenes = append(scenes, scene{start[name][0], name})
	}
	for _, s := range scenes {
		_, after, err := c.simulate(s)
		if err != nil {
			return err
		}
		if err := c.judge(ctx, s, start, after); err != nil {
			return err
		}
	}
	return nil
}

// simulate returns Holdfast's places before and after a scene.
func (c *comparison) simulate(s scene) (before, after places, err error) {
	cfg := proto.CloneOf(c.result.Config)
	for i := range 2 { // they keep the quorum, and no group lists them
		cfg.Nodes = append(cfg.Nodes, &v1.Node{Name: fmt.Sprint("spare-", i),
			Links: foreign.Links([]string{fmt.Sprint("10.77.1.20", i), fmt.Sprint("10.77.2.20", i)})})
	}
	for _, g := range cfg.Groups { // Pacemaker is asked without fencing too
		g.Takeover = v1.Takeover_TAKEOVER_TIME
	}
	started, err := api.Started(cfg)
	if err != nil {
		return nil, nil, err
	}
	step := &v1.SimulateStep{Step: &v1.SimulateStep_FailNodes{FailNodes: &v1.NodeNames{Nodes: []string{s.node}}}}
	if s.resource != "" {
		step.Step = &v1.SimulateStep_Fault{Fault: &v1.ResourceOnNodeName{Resource: s.resource, Node: s.node}}
	}
	out, err := api.Simulate(started, time.Time{}, &v1.SimulateRequest{Steps: []*v1.SimulateStep{step}})
	if err != nil {
		return nil, nil, err
	}
	before, after = places{}, places{}
	for _, simulated := range out.Groups {
		g := cfg.Groups[slices.IndexFunc(cfg.Groups, func(g *v1.Group) bool { return g.Name == simulated.Group })]
		before.add(g, simulated.Before, scene{})
		after.add(g, simulated.After, s)
	}
	for _, t := range cfg.Types {
		for name, r := range c.judged {
			if r.Type == t.Name && t.GetOcf().GetPromoteAll() && before[name] != nil {
				before[name+promotedMark], after[name+promotedMark] = before[name], after[name]
			}
		}
	}
	return before, after, nil
}

// add notes what runs of a group on these nodes. A group that has stayed with a fault lacks what requires that.
func (p places) add(g *v1.Group, nodes string, s scene) {
	for node := range strings.FieldsSeq(strings.ReplaceAll(nodes, ",", " ")) {
		for _, r := range g.Resources {
			if r.AutoStart != nil && !*r.AutoStart || node == s.node && needsResource(g, r, s.resource) {
				continue
			}
			switch r.Type {
			case state.LeaderType:
				p[r.Attributes["Resource"]+promotedMark] = []string{node}
			case "DiskGroup": // it stands for the Primary of DRBD
				p[r.Name], p[r.Name+promotedMark] = []string{node}, []string{node}
			default:
				p[r.Name] = append(p[r.Name], node)
			}
		}
	}
}

func needsResource(g *v1.Group, r *v1.Resource, name string) bool {
	return r.Name == name || slices.ContainsFunc(g.Resources, func(child *v1.Resource) bool {
		return slices.Contains(r.Requires, child.Name) && needsResource(g, child, name)
	})
}

func (c *comparison) judge(ctx context.Context, s scene, before, ours places) error {
	isJudged := func(name string) bool { return c.judged[strings.TrimSuffix(name, promotedMark)] != nil }
	kept, err := schedule(ctx, c.text, s, ours, true)
	if err != nil {
		return err
	}
	for _, name := range foreign.Keys(ours) {
		for _, node := range ours[name] {
			if isJudged(name) && !slices.Contains(kept[name], node) {
				c.differ(name, kept[name], "%v: %s runs on %s, and Pacemaker takes it to %v", s, name, node, kept[name])
			}
		}
	}
	if !c.lacksAny(ours) {
		return nil
	}
	theirs, err := schedule(ctx, c.text, s, before, false)
	for _, name := range foreign.Keys(theirs) {
		if isJudged(name) && ours[name] == nil {
			c.differ(name, theirs[name], "%v: %s runs nowhere, and Pacemaker runs it on %v", s, name, theirs[name])
		}
	}
	return err
}

// lacksAny says whether a resource is down, or may lack its promoted role.
func (c *comparison) lacksAny(ours places) bool {
	promotable := map[string]bool{}
	for _, t := range c.result.Config.Types {
		promotable[t.Name] = t.Promotable
	}
	for name, r := range c.judged {
		if ours[name] == nil || (promotable[r.Type] || r.Type == "PostgreSQL") && ours[name+promotedMark] == nil {
			return true
		}
	}
	return false
}

func (c *comparison) differ(name string, theirs []string, format string, args ...any) {
	c.differences = append(c.differences,
		difference{strings.TrimSuffix(name, promotedMark), fmt.Sprintf(format, args...), theirs})
}

func (c *comparison) compareOrders() {
	inside := map[string][]*tag{}
	for _, r := range c.conf.all("primitive", "group", "clone", "master") {
		inside[r.get("id")] = r.all("primitive")
	}
	for _, o := range c.conf.all("rsc_order") {
		for _, pair := range orderedPairs(o) {
			for _, then := range inside[pair[1]] {
				earlier := c.earlier(then.get("id"))
				for _, first := range inside[pair[0]] {
					if id := first.get("id"); c.judged[id] != nil && c.judged[then.get("id")] != nil && !earlier[id] {
						c.differ(then.get("id"), nil, "%s does not wait for %s", then.get("id"), id)
					}
				}
			}
		}
	}
}

// orderedPairs are those of a mandatory order of starts, each with the first one first.
func orderedPairs(o *tag) (pairs [][2]string) {
	usual := func(t *tag, name, value string) bool { return t.get(name) == "" || t.get(name) == value }
	if !usual(o, "kind", "Mandatory") || o.get("kind") == "" && o.get("score") == "0" ||
		!usual(o, "first-action", "start") || !usual(o, "then-action", "start") {
		return nil
	}
	pairs = [][2]string{{o.get("first"), o.get("then")}}
	var earlier []*tag
	for _, set := range o.all("resource_set") {
		if !usual(set, "action", "start") {
			return nil
		}
		for i, ref := range set.Children {
			if i > 0 && usual(set, "sequential", "true") {
				pairs = append(pairs, [2]string{set.Children[i-1].get("id"), ref.get("id")})
			}
			for _, first := range earlier {
				pairs = append(pairs, [2]string{first.get("id"), ref.get("id")})
			}
		}
		earlier = set.Children
	}
	return pairs
}

// earlier are a resource and all that start before it.
func (c *comparison) earlier(name string) map[string]bool {
	edges := map[string][]string{}
	for _, g := range c.result.Config.Groups {
		for _, r := range g.Resources {
			edges["group "+g.Name] = append(edges["group "+g.Name], r.Name)
			edges[r.Name] = slices.Clone(r.Requires)
			for _, some := range r.RequiresAtLeast {
				edges[r.Name] = append(edges[r.Name], some.Of...)
			}
			for _, d := range g.DependsOn {
				if d.Category != v1.GroupDependency_OFFLINE {
					edges[r.Name] = append(edges[r.Name], "group "+d.Group)
				}
			}
		}
	}
	seen := map[string]bool{name: true}
	for todo := []string{name}; len(todo) > 0; todo = todo[1:] {
		for _, next := range edges[todo[0]] {
			if !seen[next] {
				seen[next], todo = true, append(todo, next)
			}
		}
	}
	return seen
}
