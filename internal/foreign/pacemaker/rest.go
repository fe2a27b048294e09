package pacemaker

import (
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// What the translation does not know is a finding (I2). So this file lists what it knows.

// A form names the attributes and children of an element that are translated, have a finding of their own, or are
// harmless. Any element may have an id and a description.
type form struct{ attributes, children string }

const (
	// anything stands for attributes or children that are judged elsewhere, or by a finding about the whole element.
	anything = "*"
	setNames = "instance_attributes meta_attributes utilization "
	sections = "crm_config nodes resources constraints rsc_defaults op_defaults fencing-topology tags alerts acls"
)

var forms = byNames(map[string]form{
	"": {"", "cib configuration"},
	// The status tells what runs now, and Holdfast probes for itself.
	"cib": {"validate-with crm_feature_set admin_epoch epoch num_updates cib-last-written have-quorum dc-uuid " +
		"update-origin update-client update-user execution-date no-quorum-panic", "configuration status"},
	"configuration":            {"", sections + " quorum_device"},
	"crm_config":               {"", "cluster_property_set"},
	"rsc_defaults op_defaults": {"", "meta_attributes"},
	"nodes":                    {"", "node"},
	"node":                     {"uname type", "instance_attributes utilization"},
	"resources":                {"", "primitive group clone master bundle template"},
	"primitive template":       {"class provider type template broken", setNames + "operations"},
	"group clone master":       {"broken", setNames + "primitive group"},
	"bundle":                   {"", "meta_attributes docker podman rkt network storage primitive"},
	"network":                  {"ip-range-start control-port host-interface host-netmask add-host", "port-mapping"},
	"port-mapping":             {"port internal-port range", ""},
	"storage":                  {"", "storage-mapping"},
	"storage-mapping":          {"source-dir source-dir-root target-dir options", ""},
	"operations":               {"id-ref", "op"},
	"op":                       {anything, "instance_attributes meta_attributes"},

	"docker podman": {"image replicas replicas-per-host promoted-max masters run-command network options", ""},

	setNames + "cluster_property_set": {"id-ref score", "nvpair rule"},

	"nvpair":      {"id-ref name value", ""},
	"rule":        {"id-ref score score-attribute role boolean-op", "rule expression " + openExpressions},
	"expression":  {"attribute operation value type value-source", ""},
	"constraints": {"", "rsc_location rsc_colocation rsc_order rsc_ticket broken"},

	"rsc_location": {"rsc rsc-pattern role node score resource-discovery", "rule resource_set lifetime"},
	"rsc_colocation": {"rsc rsc-role with-rsc with-rsc-role score node-attribute influence",
		"resource_set lifetime"},
	"rsc_order":    {"first first-action then then-action kind score symmetrical require-all", "resource_set lifetime"},
	"rsc_ticket":   {"rsc rsc-role ticket loss-policy", "resource_set"},
	"resource_set": {"id-ref sequential require-all ordering role action score kind", "resource_ref"},

	"fencing-topology":     {"", "fencing-level"},
	"fencing-level":        {"index devices target target-pattern target-attribute target-value", ""},
	"tags":                 {"", "tag"},
	"tag":                  {"", "obj_ref"},
	"resource_ref obj_ref": {"", ""},
	"alerts":               {"", "alert"},
	"acls":                 {"", "acl_target acl_group acl_user acl_role"},

	"status broken alert acl_target acl_group acl_user acl_role quorum_device lifetime rkt " + openExpressions: {
		anything, anything},
})

const openExpressions = "date_expression rsc_expression op_expression"

func byNames(rows map[string]form) map[string]form {
	table := map[string]form{}
	for names, f := range rows {
		table[names] = f
		for name := range strings.FieldsSeq(names) {
			table[name] = f
		}
	}
	return table
}

func listed(names, name string) bool {
	return names == anything || slices.Contains(strings.Fields(names), name)
}

// reportRest reports all in an element that its form does not have.
func (im *importer) reportRest(e *element) {
	f, object := forms[e.name], strings.TrimSpace(e.name+" "+e.id())
	for _, name := range foreign.Keys(e.attrs) {
		if e.attrs[name] != "" && name != "id" && name != "description" && !listed(f.attributes, name) {
			im.Report.Add(e.at, object, foreign.Setting(name, "=", e.attrs[name]), unknownPart)
		}
	}
	if f.children == anything {
		return
	}
	seen := map[string]bool{}
	for _, c := range e.children {
		// Of these only the first counts.
		once := listed("cib configuration network storage "+sections, c.name) ||
			c.name == "rule" && listed(f.children, "nvpair")
		if !listed(f.children, c.name) || once && seen[c.name] {
			im.Report.Add(c.at, object, strings.TrimSpace(c.name+" "+c.attrs["text"]), unknownPart)
			continue
		}
		seen[c.name] = true
		im.reportRest(c)
	}
}

// settings reports names and values by a table, whose keys are NAME=VALUE or NAME. Truth is written true or false.
func (im *importer) settings(object string, all values, topics map[string]foreign.Topic, unknown foreign.Topic) {
	for _, name := range foreign.Keys(all) {
		v := all[name]
		text := strings.ToLower(v.text)
		t, known := topics[name+"="+text]
		if !known && isTrue(text) {
			t, known = topics[name+"=true"]
		} else if !known && isFalse(text) {
			t, known = topics[name+"=false"]
		}
		if !known {
			t, known = topics[name]
		}
		if !known {
			t = unknown
		}
		if t.Severity > 0 {
			im.Report.Add(v.at, object, foreign.Setting(name, "=", v.text), t)
		}
	}
}

// reportNodeAttributes tells of those that no rule has asked for.
func (im *importer) reportNodeAttributes() {
	for _, node := range im.NodeNames() {
		for _, name := range foreign.Keys(im.attributes[node]) {
			if v := im.attributes[node][name]; !im.asked[name] && v.at.File != "" {
				im.Report.Add(v.at, "node "+node, foreign.Setting(name, "=", v.text), nodeAttribute)
			}
		}
	}
}

// unusedParameters reports those of a resource that its new type has no use for.
func (im *importer) unusedParameters(r *resource, p map[string]string, used ...string) {
	for _, name := range foreign.Keys(p) {
		if !slices.Contains(used, name) {
			im.report(r, value{}, foreign.Setting(name, "=", p[name]), lostParameter)
		}
	}
}
