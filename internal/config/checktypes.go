package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

// MaxAttributes of a type.
const MaxAttributes = 256

var (
	// ocfName is a directory or a program below that of the OCF agents.
	ocfName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]*$`)
	// attributeName becomes part of the name of an environment variable.
	attributeName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.-]*$`)
)

// ownTypes are those that administrators define, each with its agent.
func (c *checker) ownTypes() {
	names := map[string]bool{}
	for i, t := range c.cfg.GetTypes() {
		p := objectPath(KindType, t.GetName(), nameless(c.cfg.Types[:i]))
		if c.given[t.GetName()] {
			if !t.GetBundled() { // from an earlier Complete
				c.fault(p, "is part of Holdfast and can't be changed", "remove the document; limits can be set on resources")
			}
			continue
		}
		c.name(p, t.GetName())
		if t.GetName() != "" && names[t.GetName()] {
			c.fault(p.Field("name"), "is the name of two types", "rename one")
		}
		names[t.GetName()] = true
		if t.GetBundled() {
			c.fault(p.Field("bundled"), "is only for types that are part of Holdfast", "remove the line")
		}
		if t.GetHandOver() {
			c.fault(p.Field("handOver"), "is only for types that are part of Holdfast", "remove the line")
		}
		c.rules(p, t.ProtoReflect())
		c.agent(p, t)
		c.declarations(p, t)
		c.sharedData(p, t)
		c.promotable(p, t)
		if ops := t.GetOperations(); t.GetMigrate() && (ops == v1.Operations_OPERATIONS_NONE || ops == v1.Operations_OPERATIONS_ON_ONLY || t.GetScript() == nil && t.GetOcf() == nil) {
			c.fault(p.Field("migrate"), "has no effect: only what script or OCF agents bring online and offline can be moved while it runs", "remove the line")
		}
		c.types[t.GetName()] = t // also with faults, so that none of its resources is reported for want of it
	}
	if len(names) > MaxTypes {
		c.fault(protoyaml.Path{}, fmt.Sprintf("the configuration has %d resource types of its own", len(names)), fmt.Sprintf("write at most %d", MaxTypes))
	}
}

// sharedData: whoever loses a rule of privateIf to a typing error waits for a proof that is not needed, and the other way round.
func (c *checker) sharedData(p protoyaml.Path, t *v1.ResourceType) {
	at := p.Field("privateIf")
	if len(t.GetPrivateIf()) > 0 && !t.GetSharedData() {
		c.fault(at, "has no effect: resources of the type share no data", "write sharedData: true, or remove the line")
	}
	var names []string
	for _, a := range t.GetAttributes() {
		names = append(names, a.GetName())
	}
	for i, rule := range t.GetPrivateIf() {
		name, word, _ := strings.Cut(rule, "=")
		switch {
		case word == "" || strings.Contains(word, ","):
			c.fault(at.Index(i), fmt.Sprintf("%q is not ATTRIBUTE=WORD", rule), "write an attribute and one word of it, such as FSType=tmpfs")
		case !slices.Contains(names, name):
			c.fault(at.Index(i), fmt.Sprintf("the type has no attribute %q", name), protoyaml.DidYouMean(name, names, "attributes"))
		}
	}
}

func (c *checker) agent(p protoyaml.Path, t *v1.ResourceType) {
	safe := func(at protoyaml.Path, what, name string) {
		switch {
		case name == "":
			c.fault(at, "is missing", "write "+what)
		case !ocfName.MatchString(name):
			c.fault(at, fmt.Sprintf("%q is not a plain name", name),
				"use letters, digits, '_', '-' and '.': it stands for a file below /usr/lib/ocf/resource.d")
		}
	}
	switch a := t.GetAgent().(type) {
	case *v1.ResourceType_Script:
		at := p.Field("script").Field("directory")
		if a.Script.GetDirectory() == "" {
			c.fault(at, "is missing", "write the directory with the programs online, offline, monitor and clean, the same on every node")
		}
		c.path(at, a.Script.GetDirectory())
	case *v1.ResourceType_Ocf:
		safe(p.Field("ocf").Field("provider"), "the provider, a directory below /usr/lib/ocf/resource.d such as heartbeat", a.Ocf.GetProvider())
		safe(p.Field("ocf").Field("agent"), "the agent, a program in the provider's directory such as IPaddr2", a.Ocf.GetAgent())
	case *v1.ResourceType_Systemd:
		if !slices.ContainsFunc(t.GetAttributes(), func(a *v1.Attribute) bool { return a.GetName() == "Unit" }) {
			c.fault(p.Field("attributes"), "has no attribute Unit, by which resources name their unit", "write attributes: [{name: Unit, required: true}], with a default if it is always the same one")
		}
	default:
		fix := "write script: {directory: /opt/agents/" + t.GetName() + "}, ocf: {provider: heartbeat, agent: " + t.GetName() + "} or systemd: {}"
		if s := protoyaml.Suggest(t.GetName(), c.typeNames()); s != "" {
			fix += ", or use type " + s
		}
		c.fault(p, "has no agent", fix)
	}
}

// declarations of attributes, and what else refers to them.
func (c *checker) declarations(p protoyaml.Path, t *v1.ResourceType) {
	if n := len(t.GetAttributes()); n > MaxAttributes {
		c.fault(p.Field("attributes"), fmt.Sprintf("has %d attributes", n), fmt.Sprintf("write at most %d", MaxAttributes))
	}
	var names []string
	for i, a := range t.GetAttributes() {
		at := p.Object("attribute", protoyaml.ElementName(a.GetName(), i))
		switch {
		case a.GetName() == "":
			c.fault(at.Field("name"), "is missing", "give it a name")
		case !attributeName.MatchString(a.GetName()) || len(a.GetName()) > maxName:
			c.fault(at.Field("name"), fmt.Sprintf("%q is not a valid attribute name", a.GetName()),
				"use letters, digits, '_', '-' and '.', beginning with a letter, at most 63 of them")
		case slices.Contains(names, a.GetName()):
			c.fault(at.Field("name"), "is the name of two attributes", "rename one")
		}
		names = append(names, a.GetName())
		for j, w := range a.GetWords() {
			if problem, fix := checkValue(a.GetKind(), w); problem != "" {
				c.fault(at.Field("words").Index(j), problem, fix)
			}
		}
		if a.GetDefault() == "" {
			continue
		}
		if problem, fix := checkAttribute(a, a.GetDefault()); problem != "" {
			c.fault(at.Field("default"), problem, fix)
		}
	}
	at := p.Field("argList")
	if len(t.GetArgList()) > 0 && t.GetScript() == nil {
		c.fault(at, "is for script agents", "remove it: other agents get attributes by name")
		return
	}
	for i, a := range t.GetArgList() {
		switch {
		case !slices.Contains(names, a):
			c.fault(at.Index(i), fmt.Sprintf("the type has no attribute %s", a), protoyaml.DidYouMean(a, names, "attributes"))
		case slices.Index(t.GetArgList(), a) < i:
			c.fault(at.Index(i), fmt.Sprintf("%s is listed twice", a), "remove one")
		}
	}
	for i, a := range t.GetSupportedActions() {
		if !ocfName.MatchString(a) {
			c.fault(p.Field("supportedActions").Index(i), fmt.Sprintf("%q is not a valid action name", a),
				"use letters, digits, '_', '-' and '.'")
		}
	}
}

// checkAttribute says what is wrong with a value of an attribute.
func checkAttribute(a *v1.Attribute, value string) (problem, fix string) {
	if problem, fix = checkValue(a.GetKind(), value); problem != "" {
		return problem, fix
	}
	if words := a.GetWords(); len(words) > 0 && !slices.Contains(words, value) {
		return fmt.Sprintf("%q is not an allowed value", value), protoyaml.DidYouMean(value, words, "values")
	}
	return "", ""
}

// plainName of a host: letters, digits and hyphens, in parts.
func plainName(s string) bool {
	for _, part := range strings.Split(strings.TrimSuffix(s, "."), ".") {
		if part == "" || len(part) > 63 || strings.Trim(part, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_") != "" || part[0] == '-' {
			return false
		}
	}
	return len(s) <= 253
}

// commonNames are those of bundled types that clusters may have given to types of their own, before these were bundled.
var commonNames = []string{
	"Apache", "CoordPoint", "DNS", "FirewallMark", "HAProxy", "ISCSISession", "ISCSITarget", "LVMVolumeGroup", "Leader",
	"MDArray", "MySQL", "NFS", "NFSRestart", "Named", "Nginx", "NotifierMngr", "PostgreSQL", "RemoteGroup", "Route",
	"SambaServer", "Share", "SourceAddress",
}

// unshadowed leaves out the bundled types for which a configuration has its own, so that an upgrade changes no agent.
func unshadowed(cfg *v1.Configuration, bundled []*v1.ResourceType) []*v1.ResourceType {
	own := byName(cfg.GetTypes())
	return slices.DeleteFunc(slices.Clone(bundled), func(t *v1.ResourceType) bool {
		other := own[t.GetName()]
		return other.GetAgent() != nil && !other.GetBundled() && slices.Contains(commonNames, t.GetName())
	})
}
