package foreign

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
)

// A Draft is a configuration in the making.
type Draft struct {
	Options
	Result
	// Bundled types by name.
	Bundled map[string]*v1.ResourceType
	// Lost says that an error may have hidden whole objects. What refers to them is then not reported.
	Lost bool

	first    source.Pos
	origins  map[string]source.Pos
	broken   map[string]bool
	optional map[string]func(problem string)
	held     map[string]string
	// placeholders says that the nodes have addresses only for the check.
	placeholders bool
}

// NewDraft begins the translation of files.
func NewDraft(files []source.File, o Options) *Draft {
	d := &Draft{Options: o, Bundled: map[string]*v1.ResourceType{}, origins: map[string]source.Pos{},
		broken: map[string]bool{}, optional: map[string]func(string){}, held: map[string]string{}}
	d.Config = &v1.Configuration{Cluster: &v1.Cluster{}}
	if len(files) > 0 {
		d.first.File = files[0].Name
	}
	for _, t := range catalog.Types() {
		d.Bundled[t.GetName()] = t
	}
	return d
}

// From says where a path of the configuration came from, for what the check finds at or below it.
func (d *Draft) From(path protoyaml.Path, at source.Pos) { d.origins[path.String()] = at }

// Broken says that an error in an object has been reported. What the check finds in it follows from that.
func (d *Draft) Broken(path protoyaml.Path) { d.broken[path.String()] = true }

// Optional names a part that the old product allows and Holdfast may not. If the check refuses it, retract must take
// it out and report that.
func (d *Draft) Optional(path protoyaml.Path, retract func(problem string)) {
	d.optional[path.String()] = retract
}

// Hold freezes a group (I3). The first reason stays.
func (d *Draft) Hold(group, reason string) {
	if d.held[group] == "" {
		d.held[group] = printable.Line(reason)
	}
}

// Node returns a node of the draft, nil if there is none of that name.
func (d *Draft) Node(name string) *v1.Node { return find(d.Config.Nodes, name) }

// NodeNames are the draft's nodes, in order.
func (d *Draft) NodeNames() (names []string) {
	for _, n := range d.Config.Nodes {
		names = append(names, n.Name)
	}
	return names
}

func find[T interface{ GetName() string }](list []T, name string) (found T) {
	if i := slices.IndexFunc(list, func(o T) bool { return o.GetName() == name }); i >= 0 {
		return list[i]
	}
	return found
}

// Links makes the links of a node of its addresses.
func Links(addresses []string) (links []*v1.Link) {
	for i, a := range addresses {
		links = append(links, &v1.Link{Name: fmt.Sprintf("net%d", i+1), Address: a})
	}
	return links
}

// Finish checks the draft as apply would, and returns the result (I1).
func (d *Draft) Finish() *Result {
	d.join()
	d.freeze()
	types := catalog.Types()
	merged, faults := d.check(types)
	for d.retract(faults) {
		d.freeze()
		merged, faults = d.check(types)
	}
	for _, f := range faults {
		// After an error the check misses what was not read: only what it says of values counts then.
		if _, follows := within(d.broken, f.Path); !follows && (!d.Lost || strings.Contains(f.Path, "ttributes.")) {
			d.Errors.Add(d.origin(f.Path), strings.TrimPrefix(f.Path+": ", ": ")+f.Problem, f.Fix)
		}
	}
	if len(d.Errors) > 0 {
		d.Errors.Sort()
		return &Result{Errors: d.Errors}
	}
	d.lint(merged, types)
	d.reportWeakLevels()
	d.reportRefusedMounts()
	d.reportExclusiveStorage()
	d.freeze()
	d.reportOldDevices()
	if d.placeholders {
		d.withoutNodes()
	}
	d.Report.Sort()
	return &d.Result
}

func (d *Draft) check(types []*v1.ResourceType) (*v1.Configuration, []config.Fault) {
	if faults := config.TooLarge(d.Config); faults != nil {
		return nil, faults
	}
	merged, faults := config.Merge(d.Base, d.Config, false)
	return merged, append(faults, config.Check(merged, types, catalog.Check)...)
}

func (d *Draft) retract(faults []config.Fault) (again bool) {
	for _, f := range faults {
		if path, ok := within(d.optional, f.Path); ok {
			d.optional[path](f.Problem)
			delete(d.optional, path)
			again = true
		}
	}
	return again
}

// within finds the longest part of a path that m has.
func within[V any](m map[string]V, path string) (string, bool) {
	for ; path != ""; path = protoyaml.ParentOf(path) {
		if _, ok := m[path]; ok {
			return path, true
		}
	}
	return "", false
}

func (d *Draft) origin(path string) source.Pos {
	if part, ok := within(d.origins, path); ok {
		return d.origins[part]
	}
	return d.first
}

func (d *Draft) freeze() {
	for _, g := range d.Config.Groups {
		reason := d.held[g.Name]
		if reason == "" && d.Frozen {
			reason = "the old cluster still runs it"
		}
		if reason == "" {
			continue
		}
		g.Frozen, g.FrozenReason = true, "imported: "+reason
		if p := g.Package; p != nil {
			p.Frozen, p.FrozenReason = g.Frozen, g.FrozenReason
		}
	}
}

// join gives cluster and nodes what the options say.
func (d *Draft) join() {
	cfg, oldName := d.Config, d.Config.Cluster.Name
	if base := d.Base.GetCluster(); base != nil {
		cfg.Cluster.Name = base.GetName()
		d.keepDevices(base)
		cfg.Cluster = overlay(base, cfg.Cluster)
		d.reportReplaced(protoyaml.Object("cluster", ""), base, cfg.Cluster)
		cfg.Cluster.Uuid = ""
	}
	if cfg.Cluster.Name = Name(cfg.Cluster.Name); cfg.Cluster.Name == "" {
		cfg.Cluster.Name = "imported"
	}
	d.renameInClusterLists(oldName)
	for _, name := range Keys(d.Addresses) {
		if d.Node(name) == nil && !d.Lost {
			d.Errors.Add(source.Pos{File: "--node"}, "the files have no node "+name,
				protoyaml.DidYouMean(name, d.NodeNames(), "nodes"))
		}
	}
	var without []*v1.Node
	for i, n := range cfg.Nodes {
		if base := find(d.Base.GetNodes(), n.Name); base != nil {
			n.Links = nil
			d.keepLevels(base, n)
			n = overlay(base, n)
			d.reportReplaced(protoyaml.Object("node", n.Name), base, n)
			cfg.Nodes[i] = n
		}
		if addresses := d.Addresses[n.Name]; len(addresses) > 0 {
			n.Links = Links(addresses)
		}
		if len(n.Links) == 0 {
			without = append(without, n)
		}
	}
	d.placeholders = len(without) > 0 && len(d.Base.GetNodes()) == 0 && len(d.Addresses) == 0
	for i, n := range cfg.Nodes {
		path := protoyaml.Object("node", n.Name)
		switch {
		case d.placeholders:
			n.Links = Links([]string{fmt.Sprintf("2001:db8:1::%x", i+1), fmt.Sprintf("2001:db8:2::%x", i+1)})
		case slices.Contains(without, n):
			d.Broken(path)
			d.Errors.Add(d.origin(path.String()), "no address is known for node "+n.Name,
				"give it with --node "+n.Name+"=ADDRESS,ADDRESS, or add the node to the Holdfast cluster first")
		}
	}
}

// overlay returns base with what top sets. Entries with a name replace their like, so a second import adds nothing.
func overlay[T proto.Message](base, top T) T {
	out := proto.CloneOf(base)
	m := out.ProtoReflect()
	top.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if f.IsList() && f.Message() != nil && f.Message().Fields().ByName("name") != nil {
			name := func(e protoreflect.Value) string {
				return e.Message().Get(f.Message().Fields().ByName("name")).String()
			}
			replaced := map[string]bool{}
			for i := range v.List().Len() {
				replaced[name(v.List().Get(i))] = true
			}
			for i, old := 0, m.Get(f).List(); i < old.Len(); i++ {
				if !replaced[name(old.Get(i))] {
					v.List().Append(old.Get(i))
				}
			}
		}
		m.Set(f, v)
		return true
	})
	return out
}

var (
	noNodes = Topic{Note, "The result has no documents for the cluster and its nodes: the files do not give " +
		"their addresses", "The old cluster kept the addresses of its heartbeat links elsewhere",
		"Apply it to a cluster whose nodes have the same names. For a new cluster, import again with " +
			"--node NAME=ADDRESS,ADDRESS for each node"}
	lostSettings = Topic{Warning, "Settings of the cluster and its nodes are left out, because the files do not give " +
		"the nodes' addresses",
		"Fence devices, capacities, sites and notifications belong to the cluster or to its nodes",
		"Import again with --base FILE, where FILE is what holdfast export prints on the new cluster, or with " +
			"--node NAME=ADDRESS,ADDRESS for each node"}
	unfenced = Topic{Warning, "After the loss of its node this group waits for an administrator: it may write to " +
		"shared storage, and no fence device can switch the node off",
		"The old cluster kept a lost node off the disks by fencing, reservations or a watchdog, or it took the risk",
		"Add fence devices (docs/tasks/fencing.md). Set takeover: time if the group writes only to its own node, " +
			"or to a Holdfast disk group, which fences itself"}
	twoNodes = Topic{Warning, "Two nodes need a coordination point: without one, the loss of either stops both",
		"The old cluster broke the tie by a quorum server, a disk or fencing",
		"Run holdfast quorum add with an arbiter or a lock disk (docs/tasks/quorum.md)"}
)

// withoutNodes takes out cluster and nodes, which would replace those of the cluster that they are applied to.
func (d *Draft) withoutNodes() {
	var lost []string
	name := func(f protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
		if key := f.JSONName(); key != "name" && key != "links" && !slices.Contains(lost, key) {
			lost = append(lost, key)
		}
		return true
	}
	d.Config.Cluster.ProtoReflect().Range(name)
	for _, n := range d.Config.Nodes {
		n.ProtoReflect().Range(name)
	}
	d.Config.Cluster, d.Config.Nodes = nil, nil
	if len(lost) == 0 {
		d.Report.Add(d.first, "", "", noNodes)
		return
	}
	slices.Sort(lost)
	t := lostSettings
	if slices.Contains(lost, "limits") || slices.Contains(lost, "capacity") || slices.Contains(lost, "site") {
		t.Severity, t.Effect = Severe, t.Effect+". Apply refuses groups that need them"
	}
	d.Report.Add(d.first, "", strings.Join(lost, ", "), t)
}
