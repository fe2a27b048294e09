package pacemaker

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/foreign"
	"github.com/holdfast-ha/holdfast/internal/group/agents/external"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
)

// An equal is a bundled type that does the work of an agent, if a resource has no other parameters than these.
type equal struct {
	to, parameters string
	// attributes returns nil if these values need the agent.
	attributes func(p map[string]string) map[string]string
}

var equals = map[string]equal{
	"ocf:heartbeat:IPaddr2":    {"IP", "ip cidr_netmask nic", address},
	"ocf:heartbeat:IPaddr":     {"IP", "ip cidr_netmask nic", address},
	"ocf:heartbeat:Filesystem": {"Mount", "device directory fstype options", mount},
}

func mount(p map[string]string) map[string]string {
	guessed := slices.Contains([]string{"", "none", "auto"}, p["fstype"])
	subvolume := strings.Contains(p["options"], "subvol") // Mount takes a device only once
	if guessed || subvolume || strings.HasPrefix(p["device"], "-") {
		return nil
	}
	return map[string]string{"BlockDevice": p["device"], "MountPoint": path.Clean(p["directory"]),
		"FSType": p["fstype"], "MountOpt": p["options"], "CreateMountPoint": "true"}
}

func address(p map[string]string) map[string]string {
	prefix, err := netip.ParsePrefix(p["ip"] + "/" + p["cidr_netmask"])
	// Without a card, a single address has no network by which IP could find one.
	if err != nil || p["nic"] == "" && prefix.IsSingleIP() || strings.Contains(p["nic"], ":") {
		return nil
	}
	return map[string]string{"Address": prefix.String(), "Device": p["nic"]}
}

// accepts says whether a bundled type takes these attributes.
func accepts(to string, attributes map[string]string) bool {
	set := maps.Clone(attributes)
	maps.DeleteFunc(set, func(_, value string) bool { return value == "" })
	return len(catalog.Check(&v1.Resource{Type: to, Attributes: set})) == 0
}

// agents decides what runs each primitive.
func (im *importer) agents() {
	im.findMirrors()
	for _, r := range im.primitives {
		im.primitive(r)
	}
	for _, m := range im.mirrors {
		im.finishMirror(m)
	}
	im.finishLocks()
	for _, top := range im.top {
		im.checkPromotion(top)
	}
}

// primitive decides what runs a resource, and with which attributes.
func (im *importer) primitive(r *resource) {
	agent := r.agent()
	class, name, _ := strings.Cut(agent, ":")
	switch lack, lacking := withoutEqual[agent]; {
	case r.box != nil:
		im.runInside(r)
		return
	case r.attrs["broken"] != "" || class == "stonith" || r.outermost().name == "bundle":
		return
	case class == "" || name == "" || strings.HasSuffix(name, ":"):
		im.Errors.Add(r.at, r.object()+" has no class or no type", "")
		return
	case isDRBD(r) && r.leader != nil, isLockManager(r), locksLVM(r), im.isSharedLVM(r): // see storage.go
		return
	case lack == ping && im.values(r.object(), "", r.sets("instance_attributes"))["failure_score"].text != "":
		im.report(r, value{}, agent, failingPing)
		return
	case lacking:
		im.report(r, value{}, agent, lack)
		return
	}
	params := im.parameters(r)
	t := im.typeOf(r, params)
	if t == nil {
		return
	}
	r.keep, r.out.Type = true, t.Name
	foreign.SetAttributes(r.out, im.NodeNames(), params)
	im.limits(r, t)
	if leader := r.leader; leader != nil && t.Promotable {
		leader.keep, leader.out.Type = true, state.LeaderType
		leader.out.Attributes = map[string]string{"Resource": r.out.Name}
		im.report(r.outermost(), value{}, "", leaderGroup)
	}
}

// checkPromotion reports a promotable clone whose promoted role is not what it was.
func (im *importer) checkPromotion(clone *resource) {
	leaves := clone.leaves()
	elsewhere := func(r *resource) bool { return isDRBD(r) || r.held != "" }
	if len(leaves) == 0 || leaves[0].leader == nil || slices.ContainsFunc(leaves, elsewhere) {
		return
	}
	if !slices.ContainsFunc(clone.parts(), (*resource).isLeader) {
		im.report(clone, value{}, "", nothingPromoted)
	}
	if most, v := im.promotedMax(clone); most > 1 {
		im.report(clone, v, "promoted-max="+v.text, manyPromoted)
	}
}

// parameters of a resource on each node. Those of its group or clone count where it has none.
func (im *importer) parameters(r *resource) map[string]map[string]string {
	all := map[string]map[string]string{}
	for _, node := range im.NodeNames() {
		all[node] = map[string]string{}
		for in := r; in != nil; in = in.parent {
			for name, v := range im.values(r.object(), node, in.sets("instance_attributes")) {
				switch _, has := all[node][name]; {
				case v.text == inStore || v.text == masked:
					if !r.isFenceDevice() || !secret.Name(name) {
						im.report(r, v, name, hiddenValue)
					}
					all[node][name] = "unknown"
				case !has:
					all[node][name] = im.onMirrors(r, v.text)
				}
			}
		}
	}
	return all
}

// typeOf finds or makes the type of a resource, and turns params into its attributes. nil: it has been reported.
func (im *importer) typeOf(r *resource, params map[string]map[string]string) *v1.ResourceType {
	agent := r.agent()
	class, name, _ := strings.Cut(agent, ":")
	become := func(to string, attributes func(map[string]string) map[string]string) *v1.ResourceType {
		converted := map[string]map[string]string{}
		for node, p := range params {
			if converted[node] = attributes(p); converted[node] == nil {
				return nil
			}
		}
		for node := range params {
			params[node] = converted[node]
		}
		return im.Bundled[to]
	}
	promotable := r.leader != nil
	switch {
	case class == "systemd" || class == "service":
		im.report(r, value{}, agent, systemdUnit)
		return become("SystemdUnit", func(p map[string]string) map[string]string {
			im.unusedParameters(r, p)
			return map[string]string{"Unit": name}
		})
	case class == "lsb":
		return become("Application", func(p map[string]string) map[string]string {
			im.unusedParameters(r, p)
			return initScript(name)
		})
	case class != "ocf":
		im.report(r, value{}, agent, otherClass)
		return nil
	case r.many && equals[agent].to == "IP":
		im.report(r, value{}, agent, clonedAddress)
		return nil
	case im.isClusterMount(r) && !r.many:
		im.report(r, value{}, agent, singleClusterMount)
		return nil
	case im.isClusterMount(r):
		to := "CFSMount"
		become(to, func(p map[string]string) (attributes map[string]string) {
			to, attributes = im.clusterMount(r, p)
			return attributes
		})
		return im.Bundled[to]
	case promotable && (name == "heartbeat:pgsqlms" || name == "heartbeat:pgsql") && !im.KeepAgents:
		im.report(r, value{}, agent, postgres)
		if slices.ContainsFunc(im.NodeNames(), func(node string) bool { return params[node]["rep_mode"] == "sync" }) {
			im.report(r, value{}, "rep_mode=sync", lostSynchrony)
		}
		return become("PostgreSQL", im.postgres)
	case external.WhyUnsupported(r.program()) != "":
		im.report(r, value{}, agent, needsPacemaker.With(external.WhyUnsupported(r.program())))
		return nil
	case external.ServesOnlyPromoted(r.program()) && !r.allPromoted:
		im.report(r, value{}, agent, neverPromoted)
		return nil
	case promotable && (im.truth(im.meta(r, "notify"), false) || name == "heartbeat:pgsql"):
		im.report(r, value{}, agent, agentNotes)
	}
	if e, ok := equals[agent]; ok && !im.KeepAgents && !im.ownAgent[r.id()] {
		other := func(name string) bool { return !slices.Contains(strings.Fields(e.parameters), name) }
		if t := become(e.to, func(p map[string]string) map[string]string {
			if slices.ContainsFunc(foreign.Keys(p), other) || im.HasLink(p["directory"]) {
				return nil
			}
			return e.attributes(p)
		}); t != nil {
			im.report(r, value{}, agent, bundledEqual.With(e.to))
			return t
		}
	}
	return im.ocfType(r, params, promotable)
}

// initScript runs one that follows LSB: status exits with 0 if it runs, and with 1 to 3 if not.
func initScript(name string) map[string]string {
	if !path.IsAbs(name) {
		name = "/etc/init.d/" + name
	}
	script := foreign.Quote(name)
	return map[string]string{"StartProgram": script + " start", "StopProgram": script + " stop",
		"MonitorProgram": foreign.Command(script + " status; case $? in 0) exit 110;; [123]) exit 100;; esac; exit 99")}
}

func (im *importer) postgres(p map[string]string) map[string]string {
	out := map[string]string{"DataDir": cmp.Or(p["datadir"], p["pgdata"], "/var/lib/pgsql/data"),
		"BinDir": p["bindir"], "ConfigFile": p["config"], "User": cmp.Or(p["pgdba"], p["system_user"]),
		"Port": p["pgport"], "SocketDir": p["socketdir"], "ReplicationUser": p["repuser"],
		"LeaderHosts": cmp.Or(p["master_ip"], p["node_list"], strings.Join(im.NodeNames(), " "))}
	if p["pgctl"] != "" {
		out["BinDir"] = path.Dir(p["pgctl"])
	}
	if p["datadir"] != "" && p["pgdata"] != "" {
		out["ConfigFile"] = path.Join(p["pgdata"], "postgresql.conf")
	}
	return out
}

// parameterName matches what can be the name of an attribute.
var parameterName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.-]{0,62}$`)

// ocfType returns the type of an agent, with an attribute for each parameter that is used (P3).
func (im *importer) ocfType(r *resource, params map[string]map[string]string, promotable bool) *v1.ResourceType {
	provider, program, _ := strings.Cut(strings.TrimPrefix(r.agent(), "ocf:"), ":")
	if base := path.Base(program); base != program {
		im.report(r, value{}, r.agent(), agentPath)
		program = base
	}
	name := strings.Replace("ocf-"+provider+"-"+program, "-heartbeat-", "-", 1)
	if r.allPromoted && !external.ServesOnlyPromoted(program) { // other resources may use the agent in another way
		name += "-promoted"
	}
	t := im.types[name]
	if t == nil {
		if t = im.describe(r, provider, program); r.allPromoted && !t.GetOcf().GetPromoteAll() {
			external.PromoteAll(t)
		}
		t.Name, im.types[name] = im.unique("type", name), t
		im.From(protoyaml.Object("type", t.Name), r.at)
		im.Config.Types = append(im.Config.Types, t)
	}
	for _, node := range im.NodeNames() {
		for _, name := range foreign.Keys(params[node]) {
			if parameterName.MatchString(name) {
				declare(t, name)
				continue
			}
			im.report(r, value{}, foreign.Setting(name, "=", params[node][name]), oddParameter)
			delete(params[node], name)
		}
	}
	t.Promotable = t.Promotable || promotable
	t.Migrate = t.Migrate || im.truth(im.meta(r, "allow-migrate"), false)
	return t
}

// describe asks the agent, if this machine has it. Pacemaker enforces nothing of what it says about parameters.
func (im *importer) describe(r *resource, provider, program string) *v1.ResourceType {
	if im.OCF != nil {
		if t, err := im.OCF(provider, program); err == nil {
			t = proto.CloneOf(t)
			for _, a := range t.Attributes {
				if a.Name != checkLevel {
					a.Required, a.Unique, a.Words, a.Kind = false, false, nil, 0
				}
			}
			t.Promotable = false
			t.Migrate = false
			return t
		}
	}
	im.report(r, value{}, r.agent(), agentNotHere)
	t := &v1.ResourceType{Agent: &v1.ResourceType_Ocf{Ocf: &v1.OcfAgent{Provider: provider, Agent: program}},
		Description: fmt.Sprintf("By the OCF agent %s:%s.", provider, program)}
	t.SharedData = attr.OCFWritesDisks(program)
	return t
}

func declare(t *v1.ResourceType, name string) *v1.Attribute {
	for _, a := range t.Attributes {
		if a.Name == name {
			return a
		}
	}
	t.Attributes = append(t.Attributes, &v1.Attribute{Name: name})
	return t.Attributes[len(t.Attributes)-1]
}
