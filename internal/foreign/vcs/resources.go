package vcs

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/foreign"
	"github.com/holdfast-ha/holdfast/internal/group/agents/external"
)

// resource translates a resource. One that is not kept stands in its group until the dependencies are known.
func (im *importer) resource(g *v1.Group, o *cf.Object) (r *v1.Resource, keep bool) {
	r = &v1.Resource{Name: o.Name, Limits: &v1.Limits{}}
	at, object := protoyaml.Object("group", g.Name).Object("resource", o.Name), o.Kind+" "+o.Name
	im.From(at, o.At)
	im.once(o)
	before := len(im.Errors)
	m, t := im.typeOf(g, o)
	if t == nil {
		return r, false
	}
	r.Type = t.Name
	for _, a := range o.Attrs {
		if a.System != "" && !slices.Contains(g.SystemList, a.System) && len(g.SystemList) > 0 {
			im.Report.Add(a.At, object, shown(a), otherSystem)
		}
	}
	if t.Bundled {
		im.typeLimits(r, m, im.types[o.Kind])
	}
	var own []cf.Attr
	for _, a := range o.Attrs {
		switch {
		case a.System != "" && !im.system(a.At, a.System):
		case im.declares(o.Kind, t, a.Name) || !im.common(r, object, a):
			own = append(own, a)
		default:
			im.everywhere(object, a)
		}
	}
	values := map[string]map[string]string{}
	for _, node := range g.SystemList {
		values[node] = im.convert(g, o, m, t, own, node)
	}
	foreign.SetAttributes(r, g.SystemList, values)
	if !m.all {
		im.stopWait(o, r, t)
	}
	foreign.TrimLimits(r, t)
	for _, a := range own {
		im.From(at.Field("attributes").Field(a.Name), a.At)
		im.From(at.Field("nodeAttributes").Field(a.System).Field(a.Name), a.At)
	}
	if o.Broken || len(im.Errors) > before {
		im.Broken(at)
	}
	return r, !m.dissolves
}

// declares says whether an own type has an attribute of that name, though all resources may have one too.
func (im *importer) declares(kind string, t *v1.ResourceType, name string) bool {
	d, ok := im.types[kind].Find(name)
	return ok && !d.Static && !t.Bundled
}

// common takes an attribute that resources of all types have, or a static one that is overridden.
func (im *importer) common(r *v1.Resource, object string, a cf.Attr) bool {
	switch a.Name {
	case "TriggerResRestart", "TriggerResStateChange":
		if on, _ := im.boolean(a, a.Word()); on {
			r.TriggersEnabled = append(r.TriggersEnabled, strings.ToLower(strings.TrimPrefix(a.Name, "Trigger")))
		}
		return true
	case "IMF":
		for _, item := range a.Items {
			key := cf.Attr{At: a.At, Name: "IMF " + item.Word, Value: cf.Scalar(item.To)}
			if !im.set(r.Limits, object, key) {
				im.Report.Add(a.At, object, shown(key), unknownAttribute)
			}
		}
		return true
	}
	if _, known := resourceTopics[a.Name]; known {
		im.unknown(r, object, a, resourceTopics)
		return true
	}
	return im.set(r, object, a) || im.set(r.Limits, object, a)
}

// typeLimits keeps what types.cf says of a type whose agent Holdfast replaces.
func (im *importer) typeLimits(r *v1.Resource, m mapping, def *cf.Type) {
	if m.noRestart {
		r.Limits.RestartLimit = new(uint32(0))
	}
	if def == nil {
		return
	}
	for _, d := range def.Decls {
		if !d.Static || len(d.Items) == 0 || im.set(r.Limits, "type "+def.Name, d.Attr) {
			continue
		}
		if !slices.Contains(agentSettings, d.Name) && !isOff(d.Attr) {
			im.Report.Add(d.At, "type "+def.Name, shown(d.Attr), lostTypeSetting)
		}
	}
}

// agentSettings are static attributes that describe the product's own agent, which Holdfast replaces.
var agentSettings = strings.Fields(`ArgList Operations SupportedActions SupportedOperations RegList IMF IMFRegList
	AgentFile AgentDirectory AgentClass AgentPriority AgentReplyTimeout AgentStartTimeout AgentFailedOn ScriptClass
	ScriptPriority EPClass EPPriority OnlineClass OnlinePriority NumThreads AEPTimeout LogDbg LogFileSize LogViaHalog
	MonitorStatsParam FireDrill ContainerOpts AdvDbg SourceFile TypeOwner`)

// typeOf decides what runs a resource. Without a type it is left out, and that has been said.
func (im *importer) typeOf(g *v1.Group, o *cf.Object) (mapping, *v1.ResourceType) {
	object, def := o.Kind+" "+o.Name, im.types[o.Kind]
	m, known := mappings[o.Kind]
	lack, lacking := withoutEqual[o.Kind]
	switch {
	case o.Kind == "NFSRestart" && !recoversLocks(o):
		lack = noLocks
	case o.Kind == "NFSRestart" && im.addressOf(g.Name) == "":
		lack = noLockAddress
	case o.Kind == "LVMLogicalVolume" && im.volumeGroupOf(o) == "":
		lack = loneLogicalVolume
	case isConnector(o):
		lack = connector
	case isAttachDaemon(o):
		lack = attachDaemon
	case (o.Kind == "CFSMount" || mountsVxFS(o)) && mountsThePast(o):
		lack = cfsCheckpoint
	case known && m.to == "":
		return m, &v1.ResourceType{Bundled: true}
	case known && im.Bundled[m.to] != nil:
		return m, im.Bundled[m.to]
	case known:
		lack = compiledAgent.With(o.Kind)
	case lacking:
	case im.Bundled[o.Kind] != nil && def != nil && im.agentDirectory(def) == "":
		return mapping{all: true}, im.Bundled[o.Kind] // as Export writes the types that only Holdfast has
	case def != nil:
		if t := im.ownType(def); t != nil {
			return mapping{all: true}, t
		}
		lack = compiledAgent.With(o.Kind)
	default:
		if !im.typesLost && !im.Lost {
			fix := `include the file that defines it, as in include "` + o.Kind + `Types.cf"`
			all := slices.Concat(foreign.Keys(im.types), foreign.Keys(mappings), foreign.Keys(withoutEqual))
			if s := protoyaml.Suggest(o.Kind, all); s != "" {
				fix = "did you mean " + s + "?"
			}
			im.Errors.Add(o.At, "there is no type "+o.Kind, fix)
		}
		return m, nil
	}
	im.Report.Add(o.At, object, "", lack)
	if lack.Severity == foreign.Severe {
		im.Hold(g.Name, "resource "+o.Name+" is missing")
	}
	return m, nil
}

// isAttachDaemon recognises VxVM's vxattachd, which runs as a process of the group cvm.
func isAttachDaemon(o *cf.Object) bool {
	program, _ := o.Find("PathName")
	arguments, _ := o.Find("Arguments")
	words := strings.Fields(program.Word() + " " + arguments.Word())
	return strings.HasPrefix(o.Kind, "Process") &&
		slices.ContainsFunc(words, func(word string) bool { return path.Base(word) == "vxattachd" })
}

// agentDirectory is where a type says that its agent is, or where one is found; else empty.
func (im *importer) agentDirectory(def *cf.Type) string {
	if d, ok := def.Find("AgentDirectory"); ok && d.Word() != "" {
		return path.Join("/", d.Word())
	}
	for _, dir := range []string{path.Join(home, "bin", def.Name), path.Join("/opt/VRTSagents/ha/bin", def.Name)} {
		if _, there := im.Names(dir); there {
			return dir
		}
	}
	if _, ok := def.Find("AgentFile"); ok {
		return path.Join(home, "bin", def.Name)
	}
	return ""
}

// ownType makes a type of a definition whose agent is a directory of scripts. nil: the agent is a compiled one.
func (im *importer) ownType(def *cf.Type) *v1.ResourceType {
	if t, done := im.agents[def.Name]; done {
		return t
	}
	im.agents[def.Name] = nil
	object, dir := "type "+def.Name, cmp.Or(im.agentDirectory(def), path.Join(home, "bin", def.Name))
	names, there := im.Names(dir)
	if there && !slices.Contains(names, "monitor") {
		return nil
	}
	own := *def
	own.Decls = slices.DeleteFunc(slices.Clone(def.Decls), func(d cf.Decl) bool { return d.Name == "AgentDirectory" })
	t, notes, err := external.ScriptType(&own, dir)
	if err != nil {
		im.Errors.Add(def.At, fmt.Sprintf("type %s: %v", def.Name, err), "")
		return nil
	}
	if im.Bundled[t.Name] != nil {
		t.Name = "vcs-" + t.Name
		im.Report.Add(def.At, object, "", renamedType.With(t.Name))
	}
	if proto.Size(t.Limits) == 0 {
		t.Limits = nil
	}
	for _, n := range notes {
		if strings.Contains(n, "ArgList") {
			im.Report.Add(def.At, object, "", argumentLost.With(n))
		} else if name, _, _ := strings.Cut(n, " "); strings.Contains(n, "is left out") &&
			!slices.Contains(agentSettings, name) {
			im.Report.Add(def.At, object, "", typeSettingLost.With(n))
		} else {
			im.Report.Add(def.At, object, "", typeRemark.With(n))
		}
	}
	if there {
		im.Report.Add(def.At, object, dir, scriptAgent)
	} else {
		im.Report.Add(def.At, object, dir, agentNotHere)
	}
	im.From(protoyaml.Object("type", t.Name), def.At)
	im.Config.Types = append(im.Config.Types, t)
	im.agents[def.Name] = t
	return t
}

// A conversion makes the attributes that a resource has on one node.
type conversion struct {
	*importer
	group *v1.Group
	res   *cf.Object
	// left are the attributes that nothing has taken yet.
	left map[string]cf.Attr
	// defaults count for attributes that are not given; nil where the type is imported with its defaults.
	defaults *cf.Type
	out      map[string]string
}

func (im *importer) convert(g *v1.Group, o *cf.Object, m mapping, t *v1.ResourceType, attrs []cf.Attr,
	node string) map[string]string {
	c := &conversion{importer: im, group: g, res: o, left: map[string]cf.Attr{}, out: map[string]string{}}
	if t.Bundled && !m.all {
		c.defaults = im.types[o.Kind]
	}
	for _, a := range attrs {
		if a.System == node || a.System == "" && c.left[a.Name].System == "" {
			c.left[a.Name] = a
		}
	}
	for _, pair := range m.pairs(t) {
		if a, to := c.take(pair[0]), attribute(t, pair[1]); len(a.Items) > 0 && to != nil {
			c.out[to.Name] = c.value(a, to)
		}
	}
	if m.in != nil {
		m.in(c)
	}
	for name, value := range c.out {
		if t.Bundled && attribute(t, name).GetDefault() == value {
			delete(c.out, name)
		}
	}
	for _, name := range foreign.Keys(c.left) {
		c.leftOver(m, c.left[name])
	}
	return c.out
}

func attribute(t *v1.ResourceType, name string) *v1.Attribute {
	if i := slices.IndexFunc(t.GetAttributes(), func(a *v1.Attribute) bool { return a.Name == name }); i >= 0 {
		return t.Attributes[i]
	}
	return nil
}

// take returns an attribute, else its default, else one without a value.
func (c *conversion) take(name string) cf.Attr {
	if a, ok := c.left[name]; ok {
		delete(c.left, name)
		return a
	}
	if d, ok := c.defaults.Find(name); ok {
		return d.Attr
	}
	return cf.Attr{At: c.res.At, Name: name}
}

func (c *conversion) word(name string) string { return c.take(name).Word() }

func (c *conversion) report(a cf.Attr, t foreign.Topic) {
	what := ""
	if len(a.Items) > 0 {
		what = shown(a)
	}
	c.Report.Add(a.At, c.res.Kind+" "+c.res.Name, what, t)
	if t.Severity == foreign.Severe {
		c.Hold(c.group.Name, "resource "+c.res.Name+" is not complete")
	}
}

// value writes a scalar, a vector or an association as the kind of attribute that it becomes.
func (c *conversion) value(a cf.Attr, to *v1.Attribute) string {
	switch {
	case a.Braces:
		var words []string
		for _, item := range a.Items {
			if item.Pair || to.Kind == v1.AttributeKind_ATTRIBUTE_KIND_MAP {
				item.Word += "=" + item.To
			}
			words = append(words, item.Word)
		}
		return foreign.Join(words)
	case a.Word() == "":
	case to.Kind == v1.AttributeKind_ATTRIBUTE_KIND_BOOLEAN:
		b, _ := c.boolean(a, a.Word())
		return fmt.Sprint(b)
	case to.Kind == v1.AttributeKind_ATTRIBUTE_KIND_DURATION && strings.Trim(a.Word(), "0123456789") == "":
		return a.Word() + "s"
	case to.Kind == v1.AttributeKind_ATTRIBUTE_KIND_LIST:
		return foreign.Quote(a.Word())
	}
	return a.Word()
}

// leftOver reports an attribute that nothing has taken.
func (c *conversion) leftOver(m mapping, a cf.Attr) {
	def := c.types[c.res.Kind]
	d, declared := def.Find(a.Name)
	known := strings.Fields(m.idle + " " + strings.ReplaceAll(m.same, "=", " "))
	switch {
	case def != nil && def.Broken:
	case def != nil && !declared:
		names := slices.Concat(attributesOf(&v1.Resource{}), attributesOf(&v1.Limits{}))
		for _, d := range def.Decls {
			names = append(names, d.Name)
		}
		fix := "declare it in the type, or remove it"
		if s := protoyaml.Suggest(a.Name, names); s != "" {
			fix = "did you mean " + s + "?"
		}
		c.Errors.Add(a.At, fmt.Sprintf("type %s has no attribute %s", def.Name, a.Name), fix)
	case a.Word() == "" && len(a.Items) < 2 || declared && (d.Temp || slices.Equal(d.Items, a.Items)):
	case slices.Contains(known, a.Name) || slices.Contains(known, a.Name+"="+a.Word()):
		c.report(a, idleAttribute)
	default:
		c.report(a, lostAttribute.With(c.res.Kind, cmp.Or(m.to, c.res.Kind)))
	}
}
