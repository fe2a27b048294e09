package config

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

// Agents run as root, so nearly every attribute is a way to become root: a program, a file that is removed, a mount.
// These lists name what is no such way. A new type or attribute is refused until it is added here.
var (
	// observers only look.
	observers = []string{"NIC", "Phantom", "Proxy"}
	// programsOf are the types that run their programs as User, with the attributes that name these.
	programsOf = map[string][]string{
		"Process":        {"PathName"},
		"Application":    {"StartProgram", "StopProgram", "MonitorProgram", "CleanProgram"},
		"PackageService": {"Command"},
	}
	// ofTheUser are attributes that act with the rights of User. Pid files are missing: root kills what they name.
	ofTheUser = []string{"User", "Arguments", "WorkDir", "Environment", "StopSignal", "StopWait", "HaltTimeout"}
)

func (c *checker) grants(p protoyaml.Path, cl *v1.Cluster) {
	for i, g := range cl.GetGroupGrants() {
		at := p.Object("groupGrant", protoyaml.ElementName("", i))
		if !cl.GetRestrictGroupAdministrators() {
			c.fault(at, "has no effect: administrators of groups may configure anything",
				"write restrictGroupAdministrators: true, or remove it")
		}
		if (len(g.GetUsers()) == 0) != (len(g.GetPrograms()) == 0) {
			c.fault(at, "needs both users and programs", "write users: [www-data] and programs: [/usr/sbin/nginx]")
		}
		for j, program := range g.GetPrograms() {
			c.path(at.Field("programs").Index(j), strings.TrimSuffix(program, "/"))
		}
		for j, name := range g.GetTypes() {
			if c.types[name] == nil {
				c.fault(at.Field("types").Index(j), fmt.Sprintf("there is no type %q", name),
					protoyaml.DidYouMean(name, c.typeNames(), "types"))
			}
		}
	}
}

// Forbidden returns what an administrator of single groups may not change between two complete configurations.
func Forbidden(old, new *v1.Configuration) (faults []Fault) {
	if !old.GetCluster().GetRestrictGroupAdministrators() {
		return nil
	}
	refuse := func(at protoyaml.Path, problem string) {
		faults = append(faults, Fault{Path: at.String(), Problem: problem})
	}
	groups := byName(old.GetGroups())
	for i, g := range new.GetGroups() {
		was, at := groups[g.GetName()], groupPath(new.Groups, i)
		if proto.Equal(was, g) {
			continue
		}
		if g.GetTriggerPath() != was.GetTriggerPath() {
			refuse(at.Field("triggerPath"), "names programs that run as root")
		}
		if g.GetPackage().GetNodeFailFastEnabled() && !was.GetPackage().GetNodeFailFastEnabled() {
			refuse(at.Field("nodeFailFastEnabled"), "lets the package reset a node")
		}
		grants := slices.DeleteFunc(slices.Clone(old.GetCluster().GetGroupGrants()), func(one *v1.GroupGrant) bool {
			return len(one.GetGroups()) > 0 && !slices.Contains(one.GetGroups(), g.GetName())
		})
		resources := byName(was.GetResources())
		for _, r := range g.GetResources() {
			if slices.ContainsFunc(r.GetChecks(), func(k *v1.Check) bool {
				return !slices.ContainsFunc(resources[r.GetName()].GetChecks(),
					func(o *v1.Check) bool { return proto.Equal(k, o) })
			}) {
				refuse(at.Object("resource", r.GetName()).Field("checks"),
					"connect to servers and run their clients as root")
			}
			// On all nodes: the system list may grow later.
			for _, n := range new.GetNodes() {
				if problem := ungranted(grants, resources[r.GetName()], r, n.GetName()); problem != "" {
					refuse(at.Object("resource", r.GetName()), problem)
					break
				}
			}
		}
	}
	return inPackages(new, faults)
}

// ungranted says why grants do not cover the change of a resource on a node; "": they do.
func ungranted(grants []*v1.GroupGrant, was, r *v1.Resource, node string) string {
	kind := r.GetType()
	if was.GetType() != kind {
		was = nil
	}
	before, after := attributesOn(was, node), attributesOn(r, node)
	if was != nil && maps.Equal(before, after) || slices.Contains(observers, kind) ||
		slices.ContainsFunc(grants, func(g *v1.GroupGrant) bool { return slices.Contains(g.GetTypes(), kind) }) {
		return ""
	}
	if programsOf[kind] == nil {
		return fmt.Sprintf("the agent of type %s runs as root, and no grant names that type", kind)
	}
	user := cmp.Or(after["User"], "root")
	for _, name := range unionKeys(before, after) {
		program := after[name]
		if !slices.Contains(programsOf[kind], name) {
			if before[name] != after[name] && !slices.Contains(ofTheUser, name) {
				return fmt.Sprintf("the agent uses %s as root, and no grant names type %s", name, kind)
			}
			continue
		}
		if words, _ := splitCommand(program); name != "PathName" && len(words) > 0 {
			program = words[0]
		}
		if program != "" &&
			!slices.ContainsFunc(grants, func(g *v1.GroupGrant) bool { return runs(g, program, user) }) {
			return fmt.Sprintf("no grant lets %s run as user %s", program, user)
		}
	}
	return ""
}

func runs(g *v1.GroupGrant, program, user string) bool {
	return slices.Contains(g.GetUsers(), user) && path.Clean(program) == program &&
		slices.ContainsFunc(g.GetPrograms(), func(p string) bool {
			return p == program || strings.HasSuffix(p, "/") && strings.HasPrefix(program, p)
		})
}

func attributesOn(r *v1.Resource, node string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, r.GetAttributes())
	maps.Copy(all, r.GetNodeAttributes()[node].GetValues())
	return all
}
