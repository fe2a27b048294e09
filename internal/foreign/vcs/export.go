package vcs

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

type exporter struct {
	cfg    *v1.Configuration
	out    *cf.Config
	report *foreign.Report
	types  map[string]*v1.ResourceType
	// theirs are the product's names of bundled types; defined are the types that the file defines.
	theirs  map[string]string
	defined map[string]bool
	// fences: the cluster's UseFence stands for the takeover of its groups.
	fences bool
}

// Export returns a configuration as main.cf, for cf.Write, and a report of what that cannot say.
func Export(cfg *v1.Configuration) (*cf.Config, *foreign.Report) {
	e := &exporter{cfg: cfg, out: &cf.Config{Includes: []cf.Include{{Name: "types.cf"}}}, report: &foreign.Report{},
		types: map[string]*v1.ResourceType{}, theirs: map[string]string{}, defined: map[string]bool{}}
	for _, t := range cfg.GetTypes() {
		e.types[t.GetName()] = t
	}
	for name, m := range mappings {
		if m.out != nil {
			e.theirs[m.to] = name
		}
	}
	e.cluster()
	for _, g := range cfg.GetGroups() {
		e.group(g)
	}
	e.report.Sort()
	return e.out, e.report
}

// attrs writes the fields that a message has set, but for those named. One without an attribute is a finding.
func (e *exporter) attrs(m proto.Message, object string, except ...string) (attrs []cf.Attr) {
	r := m.ProtoReflect()
	imf := cf.Attr{Name: "IMF", Value: cf.Value{Braces: true}}
	for i, fields := 0, r.Descriptor().Fields(); i < fields.Len(); i++ {
		f := fields.Get(i)
		switch key, isIMF := strings.CutPrefix(attributeOf(f), "IMF "); {
		case !r.Has(f) || f.Name() == "name" || slices.Contains(except, f.JSONName()):
		case key == "":
			e.report.Add(source.Pos{}, object, f.JSONName(), notExported)
		case isIMF:
			imf.Items = append(imf.Items, cf.Item{Word: key, To: r.Get(f).String(), Pair: true})
		default:
			if f.Kind() == protoreflect.MessageKind && !f.IsMap() &&
				r.Get(f).Message().Interface().(*durationpb.Duration).GetNanos() != 0 {
				e.report.Add(source.Pos{}, object, f.JSONName(), rounded)
			}
			attrs = append(attrs, attrOf(f, r.Get(f)))
		}
	}
	if len(imf.Items) > 0 {
		attrs = append(attrs, imf)
	}
	return attrs
}

func scalar(name, word string) cf.Attr { return cf.Attr{Name: name, Value: cf.Scalar(word)} }

// numbered gives each name its place as its priority.
func numbered(attribute string, names []string) cf.Attr {
	list := cf.Attr{Name: attribute, Value: cf.Value{Braces: true}}
	for i, name := range names {
		list.Items = append(list.Items, cf.Item{Word: name, To: strconv.Itoa(i), Pair: true})
	}
	return list
}

func (e *exporter) cluster() {
	cl := e.cfg.GetCluster()
	// Timers and links belong to LLT, which has files of its own.
	o := &cf.Object{Kind: "cluster", Name: cl.GetName(), Attrs: e.attrs(cl, "cluster", "uuid", "timers", "measureLoad",
		"preferredSite", "restrictGroupAdministrators", "triggerArguments", "triggersEnabled", "triggerPath")}
	if cl.GetMeasureLoad() {
		o.Attrs = append(o.Attrs, scalar("Statistics", "Enabled"))
	}
	if e.fences = usesFence(e.cfg); e.fences {
		o.Attrs = append(o.Attrs, scalar("UseFence", "SCSI3"))
	}
	if len(cl.GetTriggersEnabled()) > 0 {
		e.report.Add(source.Pos{}, "cluster", "triggersEnabled", notExported)
	}
	e.out.Objects = append(e.out.Objects, o)
	sites := map[string][]string{}
	for _, n := range e.cfg.GetNodes() {
		o := &cf.Object{Kind: "system", Name: n.GetName(),
			Attrs: e.attrs(n, "node "+n.GetName(), "links", "site", "frozen", "frozenReason", "evacuateOnShutdown")}
		if n.Weight == nil && cl.GetPreferredFencing() == v1.PreferredFencing_PREFERRED_FENCING_NODE_WEIGHT {
			o.Attrs = append(o.Attrs, scalar("FencingWeight", "1")) // its default is 0
		}
		if n.GetFrozen() {
			o.Attrs = append(o.Attrs, scalar("Frozen", "1"))
		}
		if n.EvacuateOnShutdown != nil {
			action := cf.Attr{Name: "SystemRebootAction", Value: cf.List()}
			if n.GetEvacuateOnShutdown() {
				action.Value = cf.List("Failover")
			}
			o.Attrs = append(o.Attrs, action)
		}
		e.out.Objects = append(e.out.Objects, o)
		if n.GetSite() != "" {
			sites[n.GetSite()] = append(sites[n.GetSite()], n.GetName())
		}
	}
	for _, site := range foreign.Keys(sites) {
		o := &cf.Object{Kind: "site", Name: site,
			Attrs: []cf.Attr{{Name: "SystemList", Value: cf.List(sites[site]...)}}}
		if site == cl.GetPreferredSite() {
			o.Attrs = append(o.Attrs, scalar("Preference", "1"))
		}
		e.out.Objects = append(e.out.Objects, o)
	}
}

func (e *exporter) group(g *v1.Group) {
	object := "group " + g.GetName()
	out := &cf.Group{Object: cf.Object{Kind: "group", Name: g.GetName()}}
	list := numbered("SystemList", g.GetSystemList())
	out.Attrs = append([]cf.Attr{list}, e.attrs(g, object, "systemList", "resources", "dependsOn", "hybrid",
		"disabledNodes", "frozenReason", "preOnlineVeto", "triggerArguments", "triggerPath", "externalStateChange",
		"sysDownPolicy", "clusterList", "clusterFailOverPolicy", "takeover", "priority")...)
	out.Attrs = append(out.Attrs, e.rank(g)...)
	if g.GetTakeover() != v1.Takeover_TAKEOVER_UNSPECIFIED && !e.fences {
		e.report.Add(source.Pos{}, object, "takeover", notExported)
	}
	out.Attrs = append(out.Attrs, e.globalAttrs(g)...)
	out.Attrs = append(out.Attrs, e.groupExtras(g)...)
	for _, d := range g.GetDependsOn() {
		n := cf.Need{Child: d.GetGroup(),
			Category: protoyaml.EnumName(cmp.Or(d.GetCategory(), v1.GroupDependency_ONLINE)),
			Location: protoyaml.EnumName(cmp.Or(d.GetLocation(), v1.GroupDependency_LOCAL))}
		if n.Category == "online" {
			n.Rigidity = protoyaml.EnumName(cmp.Or(d.GetRigidity(), v1.GroupDependency_FIRM))
		} else if n.Location != "local" || g.GetPackage() != nil {
			// Packages exclude each other, which is a cycle there.
			e.report.Add(source.Pos{}, object, "dependsOn "+d.GetGroup(), notExported)
			continue
		}
		out.Needs = append(out.Needs, n)
	}
	for _, r := range g.GetResources() {
		out.Resources = append(out.Resources, e.resource(g, r))
		for _, child := range r.GetRequires() {
			out.Links = append(out.Links, cf.Link{Parent: r.GetName(), Children: []string{child}})
		}
		for _, some := range r.GetRequiresAtLeast() {
			out.Links = append(out.Links, cf.Link{Parent: r.GetName(), Children: some.GetOf(),
				AtLeast: int(some.GetCount())})
		}
	}
	e.out.Groups = append(e.out.Groups, out)
}

// groupExtras are the attributes whose values have another form than their fields.
func (e *exporter) groupExtras(g *v1.Group) (attrs []cf.Attr) {
	if g.GetHybrid() {
		attrs = append(attrs, scalar("Parallel", "2"))
	}
	for _, n := range g.GetDisabledNodes() {
		attrs = append(attrs, cf.Attr{Name: "Enabled", System: n, Value: cf.Scalar("0")})
	}
	if slices.Contains(g.GetTriggersEnabled(), "preonline") {
		attrs = append(attrs, scalar("PreOnline", "1"))
	}
	if dir := g.GetTriggerPath(); dir != "" {
		attrs = append(attrs, scalar("TriggerPath", strings.TrimPrefix(dir, home+"/")))
	}
	if len(g.GetTriggersEnabled()) > 0 &&
		cmp.Or(g.GetTriggerArguments(), e.cfg.GetCluster().GetTriggerArguments()) != "vcs" {
		e.report.Add(source.Pos{}, "group "+g.GetName(), "triggerArguments", notExported)
	}
	if protoyaml.EnumName(g.GetSysDownPolicy()) == "autoDisableNoOffline" {
		attrs = append(attrs, cf.Attr{Name: "SysDownPolicy", Value: cf.List("AutoDisableNoOffline")})
	}
	if words := map[string][]string{"onlineGroup": {"OnlineGroup"}, "offlineGroup": {"OfflineGroup"},
		"both": {"OnlineGroup", "OfflineGroup"}}[protoyaml.EnumName(g.GetExternalStateChange())]; words != nil {
		attrs = append(attrs, cf.Attr{Name: "ExternalStateChange", Value: cf.List(words...)})
	}
	return attrs
}

// A reversal makes the attributes that a resource has on one system.
type reversal struct {
	cfg *v1.Configuration
	// left are the attributes that nothing has taken yet.
	left map[string]string
	out  map[string]cf.Value
}

func (r *reversal) take(name string) string {
	defer delete(r.left, name)
	return r.left[name]
}

func (r *reversal) put(name, word string) {
	if word != "" {
		r.out[name] = cf.Scalar(word)
	}
}

// asList splits an attribute that is a text here and a list there.
func (r *reversal) asList(name string) {
	words, _, _ := foreign.Split(r.out[name].Word())
	r.out[name] = cf.List(words...)
}

func (e *exporter) resource(g *v1.Group, r *v1.Resource) *cf.Object {
	object, t := "resource "+r.GetName(), e.types[r.GetType()]
	o := &cf.Object{Kind: e.theirs[r.GetType()], Name: r.GetName()}
	m := mappings[o.Kind]
	if o.Kind == "" {
		o.Kind, m = r.GetType(), mapping{all: true, out: nothing}
		e.define(t)
	}
	if file := vendorFileOf[o.Kind]; file != "" && !e.defined[file] {
		e.defined[file] = true
		e.out.Includes = append(e.out.Includes, cf.Include{Name: file})
	}
	o.Attrs = e.attrs(r, object, "type", "attributes", "nodeAttributes", "requires", "requiresAtLeast", "limits")
	values, names := map[string]map[string]cf.Value{}, map[string]bool{}
	for _, node := range g.GetSystemList() {
		values[node] = e.reverse(r, m, t, node)
		for name := range values[node] {
			names[name] = true
		}
	}
	for _, name := range foreign.Keys(names) {
		nodes := g.GetSystemList()
		same := !slices.ContainsFunc(nodes, func(n string) bool {
			return !slices.Equal(values[n][name].Items, values[nodes[0]][name].Items)
		})
		for i, node := range nodes {
			if v := values[node][name]; same && i == 0 {
				o.Attrs = append(o.Attrs, cf.Attr{Name: name, Value: v})
			} else if !same && len(v.Items) > 0 {
				o.Attrs = append(o.Attrs, cf.Attr{Name: name, System: node, Value: v})
			}
		}
	}
	limits := &v1.Limits{}
	proto.Merge(limits, r.GetLimits())
	if m.noRestart {
		if limits.RestartLimit = config.EffectiveLimits(t, r).RestartLimit; limits.GetRestartLimit() == 0 {
			limits.RestartLimit = nil
		}
	}
	o.Attrs = append(o.Attrs, e.attrs(limits, object)...)
	return o
}

var vendorFileOf = map[string]string{"CVMCluster": "CVMTypes.cf", "CVMVolDg": "CVMTypes.cf",
	"CVMVxconfigd": "CVMTypes.cf", "CFSMount": "CFSTypes.cf"}

func (e *exporter) reverse(r *v1.Resource, m mapping, t *v1.ResourceType, node string) map[string]cf.Value {
	back := &reversal{cfg: e.cfg, left: map[string]string{}, out: map[string]cf.Value{}}
	maps.Copy(back.left, r.GetAttributes())
	maps.Copy(back.left, r.GetNodeAttributes()[node].GetValues())
	for name, value := range back.left {
		if strings.ContainsAny(value, "\r\n") { // a value ends with its line
			delete(back.left, name)
			e.report.Add(source.Pos{}, "resource "+r.GetName(), name, notExported)
		}
	}
	for _, pair := range m.pairs(t) {
		back.out[pair[0]] = valueOf(attribute(t, pair[1]), back.take(pair[1]))
	}
	m.out(back)
	for _, name := range foreign.Keys(back.left) {
		if value := back.left[name]; value != "" && value != attribute(t, name).GetDefault() {
			e.report.Add(source.Pos{}, "resource "+r.GetName(), name, notExported)
		}
	}
	maps.DeleteFunc(back.out, func(_ string, v cf.Value) bool { return len(v.Items) == 0 })
	return back.out
}

// valueOf is the way back of conversion.value.
func valueOf(a *v1.Attribute, value string) cf.Value {
	if value == "" {
		return cf.Value{}
	}
	words, _, _ := foreign.Split(value)
	switch a.GetKind() {
	case v1.AttributeKind_ATTRIBUTE_KIND_BOOLEAN:
		return cf.Scalar(bit(value == "true"))
	case v1.AttributeKind_ATTRIBUTE_KIND_DURATION:
		if d, err := time.ParseDuration(value); err == nil && d%time.Second == 0 {
			return cf.Scalar(seconds(d))
		}
	case v1.AttributeKind_ATTRIBUTE_KIND_LIST:
		return cf.List(words...)
	case v1.AttributeKind_ATTRIBUTE_KIND_MAP:
		v := cf.Value{Braces: true}
		for _, word := range words {
			key, to, _ := strings.Cut(word, "=")
			v.Items = append(v.Items, cf.Item{Word: key, To: to, Pair: true})
		}
		return v
	}
	return cf.Scalar(value)
}

// define writes the definition of a type that the product does not have.
func (e *exporter) define(t *v1.ResourceType) {
	if t == nil || e.defined[t.GetName()] {
		return
	}
	e.defined[t.GetName()] = true
	def, object := &cf.Type{Name: t.GetName()}, "type "+t.GetName()
	var all, registered []string
	var own []cf.Decl
	for _, a := range t.GetAttributes() {
		if all = append(all, a.GetName()); a.GetRegistered() {
			registered = append(registered, a.GetName())
		}
		d := cf.Decl{Kind: "str", Attr: cf.Attr{Name: a.GetName(), Value: valueOf(a, a.GetDefault())}}
		switch a.GetKind() {
		case v1.AttributeKind_ATTRIBUTE_KIND_INTEGER:
			d.Kind = "int"
		case v1.AttributeKind_ATTRIBUTE_KIND_BOOLEAN:
			d.Kind = "boolean"
		case v1.AttributeKind_ATTRIBUTE_KIND_LIST:
			d.Dimension = '['
		case v1.AttributeKind_ATTRIBUTE_KIND_MAP:
			d.Dimension = '{'
		}
		own = append(own, d)
	}
	static := func(kind string, dimension byte, a cf.Attr) {
		if len(a.Items) > 0 {
			def.Decls = append(def.Decls, cf.Decl{Static: true, Kind: kind, Dimension: dimension, Attr: a})
		}
	}
	if script := t.GetScript(); script != nil {
		static("str", 0, scalar("AgentDirectory", script.GetDirectory()))
		if script.GetBareValues() {
			static("str", 0, scalar("AgentFile", home+"/bin/ScriptAgent"))
		} else {
			static("str", 0, scalar("AgentFile", home+"/bin/Script51Agent"))
		}
		attrs := e.attrs(t, object, "attributes", "limits", "description", "script", "argList", "operations", "migrate",
			"supportedActions")
		for _, a := range append(attrs, e.attrs(t.GetLimits(), object)...) {
			if a.Braces {
				static("int", '{', a)
			} else {
				static("int", 0, a)
			}
		}
		static("keylist", '[', cf.Attr{Name: "SupportedActions", Value: cf.List(t.GetSupportedActions()...)})
		static("keylist", '[', cf.Attr{Name: "RegList", Value: cf.List(registered...)})
		if t.GetMigrate() {
			static("keylist", '[', cf.Attr{Name: "SupportedOperations", Value: cf.List("migrate")})
		}
	} else {
		e.report.Add(source.Pos{}, object, "", noAgentThere)
	}
	if word := map[v1.Operations]string{v1.Operations_OPERATIONS_ON_ONLY: "OnOnly",
		v1.Operations_OPERATIONS_NONE: "None"}[t.GetOperations()]; word != "" {
		static("str", 0, scalar("Operations", word))
	}
	if len(t.GetArgList()) > 0 {
		all = t.GetArgList()
	}
	static("str", '[', cf.Attr{Name: "ArgList", Value: cf.List(all...)})
	def.Decls = append(def.Decls, own...)
	e.out.Types = append(e.out.Types, def)
}
