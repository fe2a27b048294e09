package pacemaker

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// A cibWriter describes the cluster as a CIB, for programs that read one. Much of the configuration has no place there.
type cibWriter struct {
	v          *tool.View
	attributes []*v1.NodeAttribute
	taken      map[string]bool
	// The ids of resources and groups, by name.
	resources, groups map[string]string
}

const cibFeatureSet = "3.10.2"

// newCIBWriter gives resources and groups their ids.
func newCIBWriter(v *tool.View, attributes []*v1.NodeAttribute) *cibWriter {
	w := &cibWriter{v: v, attributes: attributes,
		taken: map[string]bool{}, resources: map[string]string{}, groups: map[string]string{}}
	// These come first, so that they keep their names.
	for _, r := range v.Resources {
		w.resources[r.GetResource().GetName()] = w.id(r.GetResource().GetName())
	}
	for _, g := range v.GetGroups() {
		if name := g.GetName(); len(v.ResourcesOf(name)) > 0 { // the schema allows no empty group
			w.groups[name] = w.id(name + kit.Either(w.taken[name], "-group", ""))
		}
	}
	return w
}

func newCIB(v *tool.View, attributes []*v1.NodeAttribute) *element {
	w := newCIBWriter(v, attributes)
	cib := newElement("cib", "crm_feature_set", cibFeatureSet, "validate-with", "pacemaker-3.5",
		"epoch", fmt.Sprint(v.GetConfigRevision()), "num_updates", "0", "admin_epoch", "0",
		"have-quorum", kit.Either(v.GetSource().GetQuorum(), "1", "0"))
	if leader := v.GetSource().GetLeader(); leader != "" {
		cib.set("dc-uuid", nodeID(v, leader))
	}
	configuration := cib.add("configuration")
	w.values(configuration.add("crm_config"), "cluster_property_set", "cib-bootstrap-options",
		allProperties(v, attributes))
	nodes, resources := configuration.add("nodes"), configuration.add("resources")
	constraints, status := configuration.add("constraints"), cib.add("status")
	for _, n := range v.GetNodes() {
		id := nodeID(v, n.GetName())
		node := nodes.add("node", "id", id, "uname", n.GetName())
		w.values(node, "instance_attributes", "nodes-"+id, lastingAttributes(attributes, n))
		w.nodeState(status, n)
	}
	for _, g := range v.GetGroups() {
		if w.groups[g.GetName()] != "" {
			w.group(resources, g)
			w.locations(constraints, g)
			w.dependencies(constraints, g)
		}
	}
	return cib
}

var (
	notInID     = regexp.MustCompile(`[^\w.-]`)
	beginningID = regexp.MustCompile(`^[A-Za-z_]`)
)

// id makes a valid id of XML that no other element has.
func (w *cibWriter) id(wish string) string {
	wish = kit.Either(beginningID.MatchString(wish), "", "_") + notInID.ReplaceAllString(wish, ".")
	id := wish
	for n := 1; w.taken[id]; n++ {
		id = wish + "-" + strconv.Itoa(n)
	}
	w.taken[id] = true
	return id
}

// values adds a set of names and values, unless it is empty.
func (w *cibWriter) values(parent *element, kind, id string, values map[string]string) {
	if len(values) > 0 {
		w.pairs(parent.add(kind, "id", w.id(id)), values)
	}
}

func (w *cibWriter) pairs(set *element, values map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		set.add("nvpair", "id", w.id(set.get("id")+"-"+name), "name", name, "value", values[name])
	}
}

func (w *cibWriter) group(resources *element, g *v1.GroupInfo) {
	id, members := w.groups[g.GetName()], w.v.ResourcesOf(g.GetName())
	meta := map[string]string{}
	if tool.Unmanaged(g) {
		meta["is-managed"] = "false"
	}
	if g.GetHeldOffline() {
		meta["target-role"] = "Stopped"
	}
	if kit.Several(g) {
		meta["clone-max"] = strconv.Itoa(len(g.GetNodes()))
	}
	if crmPromotable(w.v, g.GetName()) != nil {
		meta["promotable"] = "true"
	}
	parent := resources.add(kit.Either(kit.Several(g), "clone", "group"), "id", id)
	w.values(parent, "meta_attributes", id+"-meta_attributes", meta)
	if kit.Several(g) && len(members) > 1 {
		parent = parent.add("group", "id", w.id(id+"-members"))
	}
	for _, info := range members {
		w.primitive(parent, g, info)
	}
}

func (w *cibWriter) primitive(parent *element, g *v1.GroupInfo, info *v1.ResourceInfo) {
	r, id := configured(w.v, info), w.resources[info.GetResource().GetName()]
	primitive := parent.add("primitive", "id", id)
	primitive.set(w.agent(info)...)
	for _, node := range slices.Sorted(maps.Keys(r.GetNodeAttributes())) {
		set := primitive.add("instance_attributes", "id", w.id(id+"-on-"+node), "score", "1")
		rule := set.add("rule", "id", w.id(id+"-on-"+node+"-rule"), "score", "INFINITY")
		rule.add("expression", "id", w.id(id+"-on-"+node+"-expr"), "attribute", "#uname", "operation", "eq",
			"value", node)
		w.pairs(set, r.GetNodeAttributes()[node].GetValues())
	}
	w.values(primitive, "instance_attributes", id+"-instance_attributes", r.GetAttributes())
	meta := map[string]string{"migration-threshold": strconv.Itoa(migrationThreshold(w.v, info))}
	if !g.GetHeldOffline() && isHeldOffline(g, info) {
		meta["target-role"] = "Stopped"
	}
	w.values(primitive, "meta_attributes", id+"-meta_attributes", meta)
}

// agent has the attributes that name it. The schema has no class for bundled agents, so they get a provider.
func (w *cibWriter) agent(info *v1.ResourceInfo) []string {
	if ocf := kit.ByName(w.v.Cfg.GetTypes(), info.GetResource().GetType()).GetOcf(); ocf != nil {
		return []string{"class", "ocf", "provider", ocf.GetProvider(), "type", ocf.GetAgent()}
	}
	return []string{"class", "ocf", "provider", "holdfast", "type", info.GetResource().GetType()}
}

// locations are the system list, and the nodes where the group is disabled. Alerts know a ban by its id.
func (w *cibWriter) locations(constraints *element, g *v1.GroupInfo) {
	id := w.groups[g.GetName()]
	for i, on := range g.GetNodes() {
		node := on.GetNode()
		constraints.add("rsc_location", "id", w.id("location-"+id+"-"+node), "rsc", id, "node", node,
			"score", strconv.Itoa(len(g.GetNodes())-i))
		if tool.Hold(g.GetHolds(), v1.HoldKind_HOLD_KIND_DISABLED, node) != nil {
			constraints.add("rsc_location", "id", w.id("cli-ban-"+id+"-on-"+node), "rsc", id, "role", "Started",
				"node", node, "score", "-INFINITY")
		}
	}
}

func (w *cibWriter) dependencies(constraints *element, g *v1.GroupInfo) {
	parent := w.groups[g.GetName()]
	for _, d := range kit.ByName(w.v.Cfg.GetGroups(), g.GetName()).GetDependsOn() {
		child, online := w.groups[d.GetGroup()], d.GetCategory() != v1.GroupDependency_OFFLINE
		if child == "" {
			continue
		}
		if online {
			constraints.add("rsc_order", "id", w.id("order-"+child+"-"+parent), "first", child, "then", parent,
				"kind", kit.Either(d.GetRigidity() == v1.GroupDependency_SOFT, "Optional", "Mandatory"))
		}
		if d.GetLocation() == v1.GroupDependency_GLOBAL {
			continue
		}
		together := online && d.GetLocation() != v1.GroupDependency_REMOTE
		colocation := constraints.add("rsc_colocation", "id", w.id("colocation-"+parent+"-"+child), "rsc", parent,
			"with-rsc", child, "score", kit.Either(together, "INFINITY", "-INFINITY"))
		if d.GetLocation() == v1.GroupDependency_SITE {
			colocation.set("node-attribute", "site")
		}
	}
}

func (w *cibWriter) nodeState(status *element, n *v1.NodeInfo) {
	node, id := crmNodeOf(w.v, n, nil), nodeID(w.v, n.GetName())
	state := status.add("node_state", "id", id, "uname", n.GetName(),
		"in_ccm", strconv.FormatBool(node.Online || node.Pending), "crmd", kit.Either(node.Online, "online", "offline"),
		"join", kit.Either(node.Online, "member", "down"), "expected", kit.Either(node.Expected, "member", "down"))
	values := attributesOf(w.attributes, n.GetName(), true)
	history := state.add("lrm", "id", id).add("lrm_resources")
	for _, info := range w.v.Resources {
		if count := failCount(w.v.See(info, n.GetName())); count > 0 {
			values["fail-count-"+w.resources[info.GetResource().GetName()]+"#monitor_0"] = strconv.Itoa(count)
		}
		w.lastOperation(history, info, n.GetName())
	}
	w.values(state.add("transient_attributes", "id", id), "instance_attributes", "status-"+id, values)
}

// lastOperation is the one from which Pacemaker's tools infer the role that a resource has on a node.
func (w *cibWriter) lastOperation(history *element, info *v1.ResourceInfo, node string) {
	g := kit.ByName(w.v.GetGroups(), info.GetGroup())
	s := w.v.See(info, node)
	operation, code := "start", "0"
	switch {
	case s.Status.GetUnableToOffline() || tool.GroupOn(g, node).GetDetached():
		operation, code = "stop", strconv.Itoa(ocfError)
	case !listedOn(g, info, node):
		return
	case s.Online && (s.Failed || s.Unsure):
		operation, code = "monitor", strconv.Itoa(ocfError)
	case crmRole(s, promotedOn(info, node)) == "Promoted":
		operation = "promote"
	case !s.Online:
		return
	}
	const key = "1:1:0:00000000-0000-0000-0000-000000000000" // its third field is the code that was expected
	id := w.resources[info.GetResource().GetName()]
	resource := history.add("lrm_resource", "id", id)
	resource.set(w.agent(info)...)
	resource.add("lrm_rsc_op", "id", id+"_last_0", "operation_key", id+"_"+operation+"_0", "operation", operation,
		"crm_feature_set", cibFeatureSet, "transition-key", key, "transition-magic", "0:"+code+";"+key,
		"on_node", node, "call-id", "1", "rc-code", code, "op-status", "0", "interval", "0")
}
