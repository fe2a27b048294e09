package vcs

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

func (im *importer) group(in *cf.Group) {
	g, at := &v1.Group{Name: in.Name}, protoyaml.Object("group", in.Name)
	im.Config.Groups = append(im.Config.Groups, g)
	im.From(at, in.At)
	im.once(&in.Object)
	before := len(im.Errors)
	list, _ := in.Find("SystemList")
	g.SystemList = im.systemList(list)
	for _, a := range in.Attrs {
		if f := fieldOf(g, a.Name); f != nil {
			im.From(at.Field(f.JSONName()), a.At)
		}
		im.groupAttribute(g, a)
	}
	if in.Broken || len(im.Errors) > before {
		im.brokenGroup(g, at)
	}
	if a, _ := in.Find("AutoFailOver"); g.GetAutoFailOver() == 2 {
		im.Optional(at.Field("autoFailOver"), func(string) {
			g.AutoFailOver = nil
			im.Report.Add(a.At, "group "+g.Name, shown(a), noZones)
		})
	}
	im.fitClusterPolicy(in, g)
	im.triggers(in, g)
	im.capacities(g)
	var gone []string
	for _, o := range in.Resources {
		r, keep := im.resource(g, o)
		g.Resources = append(g.Resources, r)
		if !keep {
			gone = append(gone, r.Name)
			im.reportHeldBack(o)
		}
	}
	im.links(in, g)
	im.requireVolumeGroups(g)
	for _, name := range gone {
		foreign.Remove(g, name)
	}
	for _, n := range in.Needs {
		im.need(g, n)
	}
}

// brokenGroup keeps the check from the group's own keys. Its resources are still judged, if they have a system.
func (im *importer) brokenGroup(g *v1.Group, at protoyaml.Path) {
	if len(g.SystemList) == 0 {
		im.Broken(at)
	}
	for i, fields := 0, g.ProtoReflect().Descriptor().Fields(); i < fields.Len(); i++ {
		im.Broken(at.Field(fields.Get(i).JSONName()))
	}
}

func (im *importer) systemList(a cf.Attr) []string {
	return im.byPriority(a, func(name string) bool { return im.system(a.At, name) })
}

// byPriority orders the wanted names of a list by their numbers. One without a number follows the one before it.
func (im *importer) byPriority(a cf.Attr, wanted func(string) bool) (names []string) {
	numbers, next := map[string]int64{}, int64(0)
	for _, item := range a.Items {
		if item.Pair {
			next, _ = im.number(a, item.To)
		}
		if wanted(item.Word) {
			names, numbers[item.Word] = append(names, item.Word), next
		}
		next++
	}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(numbers[a], numbers[b]) })
	return names
}

func (im *importer) groupAttribute(g *v1.Group, a cf.Attr) {
	object := "group " + g.Name
	if a.System != "" && !im.system(a.At, a.System) {
		return
	}
	switch a.Name {
	case "SystemList":
	case "Enabled":
		if on, ok := im.boolean(a, a.Word()); ok && !on {
			g.DisabledNodes = slices.DeleteFunc(slices.Clone(g.SystemList), func(n string) bool {
				return a.System != "" && n != a.System && !slices.Contains(g.DisabledNodes, n)
			})
		}
	case "Parallel":
		if g.Hybrid = a.Word() == "2"; !g.Hybrid {
			g.Parallel, _ = im.boolean(a, a.Word())
		}
	case "PreOnline", "PreOffline", "PreSwitch":
		if on, _ := im.boolean(a, a.Word()); on {
			g.TriggersEnabled = append(g.TriggersEnabled, strings.ToLower(a.Name))
			im.everywhere(object, a)
		}
	case "TriggerResFault", "TriggerResRestart", "TriggerResStateChange":
		if on, _ := im.boolean(a, a.Word()); on {
			g.TriggersEnabled = append(g.TriggersEnabled, strings.ToLower(strings.TrimPrefix(a.Name, "Trigger")))
		}
	case "PreonlineTimeout": // as some versions spell it
		a.Name = "PreOnlineTimeout"
		im.set(g, object, a)
	case "Priority":
		im.priority(g, a)
		im.everywhere(object, a)
	case "ClusterList":
		im.clusterList(g, a)
	case "ClusterFailOverPolicy":
		im.clusterPolicy(g, a)
	case "ExternalStateChange":
		if len(a.Items) > 1 {
			a.Value = cf.Scalar("Both")
		}
		im.set(g, object, a)
	default:
		if im.set(g, object, a) {
			im.everywhere(object, a)
		} else {
			im.unknown(g, object, a, groupTopics)
		}
	}
}

// everywhere reports a value for one system where Holdfast has one for all.
func (im *importer) everywhere(object string, a cf.Attr) {
	if a.System != "" {
		im.Report.Add(a.At, object, a.String(), notLocal)
	}
}

func triggerPath(dir string) string {
	if path.IsAbs(dir) {
		return path.Clean(dir)
	}
	return path.Join(home, cmp.Or(dir, "bin/triggers"))
}

// triggers lets the group's scripts stay where they are, and get the arguments that they expect.
func (im *importer) triggers(in *cf.Group, g *v1.Group) {
	present, _ := im.Names(triggerPath(g.TriggerPath))
	for _, name := range []string{"nofailover", "resadminwait", "resfault", "resnotoff"} {
		if slices.Contains(present, name) {
			g.TriggersEnabled = append(g.TriggersEnabled, name)
		}
	}
	slices.Sort(g.TriggersEnabled)
	g.TriggersEnabled = slices.Compact(g.TriggersEnabled)
	ofResources := slices.ContainsFunc(in.Resources, func(r *cf.Object) bool {
		return slices.ContainsFunc(r.Attrs, func(a cf.Attr) bool {
			return strings.HasPrefix(a.Name, "TriggerRes") && a.Word() == "1" || a.Name == "TriggersEnabled"
		})
	})
	if len(g.TriggersEnabled) == 0 && !ofResources {
		g.TriggerPath = ""
		return
	}
	g.TriggerPath, g.TriggerArguments = triggerPath(g.TriggerPath), new("vcs")
	im.Report.Add(in.At, "group "+g.Name, strings.Join(g.TriggersEnabled, ", "), triggers.With(g.TriggerPath))
	if slices.Contains(g.TriggersEnabled, "preonline") {
		g.PreOnlineVeto = new(true)
		im.Report.Add(in.At, "group "+g.Name, "PreOnline = 1", preOnline)
	}
}

// capacities gives systems the 100 units that they have unless main.cf says otherwise.
func (im *importer) capacities(g *v1.Group) {
	if _, counted := g.Load[units]; !counted {
		return
	}
	for _, name := range g.SystemList {
		if n := im.Node(name); len(n.Capacity) == 0 {
			n.Capacity = map[string]int64{units: 100}
		}
	}
	im.Report.Add(im.groups[g.Name].At, "group "+g.Name, fmt.Sprint("Load = ", g.Load[units]), hardCapacity)
}

func (im *importer) links(in *cf.Group, g *v1.Group) {
	own := map[string]*v1.Resource{}
	for _, r := range g.Resources {
		own[r.Name] = r
	}
	for _, l := range in.Links {
		good := true
		for _, name := range append([]string{l.Parent}, l.Children...) {
			switch other := im.groupOf[name]; {
			case own[name] != nil:
				continue
			case im.Lost:
			case other != "":
				im.Errors.Add(l.At, fmt.Sprintf("resource %s is in group %s, not in %s", name, other, g.Name),
					"link the groups instead, or use a Proxy resource")
			default:
				im.Errors.Add(l.At, fmt.Sprintf("group %s has no resource %s", g.Name, name),
					protoyaml.DidYouMean(name, foreign.Keys(own), "resources"))
			}
			good = false
		}
		if !good {
			continue
		}
		r := own[l.Parent]
		at := protoyaml.Object("group", g.Name).Object("resource", r.Name)
		switch {
		case slices.Contains(l.Children, l.Parent):
			im.Errors.Add(l.At, l.Parent+" requires itself", "remove the line")
		case l.AtLeast > 0:
			im.From(at.Object("requiresAtLeast", protoyaml.ElementName("", len(r.RequiresAtLeast))), l.At)
			r.RequiresAtLeast = append(r.RequiresAtLeast, &v1.AtLeast{Of: l.Children, Count: uint32(l.AtLeast)})
		default:
			im.From(at.Field("requires"), l.At)
			foreign.Require(r, l.Children...)
		}
	}
}

func (im *importer) need(g *v1.Group, n cf.Need) {
	if im.groups[n.Child] == nil {
		if !im.Lost {
			im.Errors.Add(n.At, "there is no group "+n.Child,
				protoyaml.DidYouMean(n.Child, foreign.Keys(im.groups), "groups"))
		}
		return
	}
	d := &v1.GroupDependency{Group: n.Child,
		Category: v1.GroupDependency_Category(v1.GroupDependency_Category_value[strings.ToUpper(n.Category)]),
		Location: v1.GroupDependency_Location(v1.GroupDependency_Location_value[strings.ToUpper(n.Location)])}
	if n.Category == "online" {
		rigidity := strings.ToUpper(cmp.Or(n.Rigidity, "firm"))
		d.Rigidity = v1.GroupDependency_Rigidity(v1.GroupDependency_Rigidity_value[rigidity])
	}
	g.DependsOn = append(g.DependsOn, d)
	im.From(protoyaml.Object("group", g.Name).Object("dependsOn", n.Child), n.At)
}
