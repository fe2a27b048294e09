package corpus

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"encoding/xml"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// This file asks Pacemaker's scheduler where it would run resources. crm_simulate reads a file and needs no daemon.

var answers = flag.String("answers", "", "directory that keeps the answers of crm_simulate for the next run")

// A tag is an element of XML.
type tag struct {
	XMLName  xml.Name
	Attrs    []xml.Attr `xml:",any,attr"`
	Children []*tag     `xml:",any"`
}

func parseXML(text []byte) (*tag, error) {
	t := new(tag)
	return t, xml.Unmarshal(text, t)
}

func (t *tag) get(name string) string {
	for _, a := range t.Attrs {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}

// set takes names and values in turn. An empty value removes the attribute.
func (t *tag) set(attrs ...string) *tag {
	for pair := range slices.Chunk(attrs, 2) {
		t.Attrs = slices.DeleteFunc(t.Attrs, func(a xml.Attr) bool { return a.Name.Local == pair[0] })
		if pair[1] != "" {
			t.Attrs = append(t.Attrs, xml.Attr{Name: xml.Name{Local: pair[0]}, Value: pair[1]})
		}
	}
	return t
}

func (t *tag) add(name string, attrs ...string) *tag {
	child := (&tag{XMLName: xml.Name{Local: name}}).set(attrs...)
	t.Children = append(t.Children, child)
	return child
}

// all returns the elements at or below t that have one of the names; without names, all.
func (t *tag) all(names ...string) (found []*tag) {
	if len(names) == 0 || slices.Contains(names, t.XMLName.Local) {
		found = append(found, t)
	}
	for _, c := range t.Children {
		found = append(found, c.all(names...)...)
	}
	return found
}

// section returns the child of a name, and adds it if there is none.
func (t *tag) section(name string) *tag {
	if i := slices.IndexFunc(t.Children, func(c *tag) bool { return c.XMLName.Local == name }); i >= 0 {
		return t.Children[i]
	}
	return t.add(name)
}

func (t *tag) text() []byte {
	text, _ := xml.MarshalIndent(t, "", " ")
	return text
}

// replace sets a name in all sets of a kind below t, by taking it out there and putting it into a new set in section.
func (t *tag) replace(section, kind, value string, names ...string) {
	isOld := func(pair *tag) bool { return slices.Contains(names, pair.get("name")) }
	for _, set := range t.all(kind) {
		set.Children = slices.DeleteFunc(set.Children, isOld)
	}
	t.section(section).add(kind, "id", "own-"+section).add("nvpair", "id", "own-"+names[0], "name", names[0],
		"value", value)
}

// places are the nodes of each primitive. Those of its promoted role stand under its name with promotedMark.
type places map[string][]string

const promotedMark = "^"

// A scene is what has happened: nothing, the loss of a node, or the lasting fault of a resource on a node.
type scene struct{ node, resource string }

func (s scene) String() string {
	switch {
	case s.node == "":
		return "start"
	case s.resource == "":
		return "loss of " + s.node
	}
	return "fault of " + s.resource + " on " + s.node
}

// schedule returns where resources end up that run at these places. If they are sticky, they move only if they must.
func schedule(ctx context.Context, text []byte, s scene, running places, sticky bool) (places, error) {
	cib, err := parseXML(text)
	if err != nil {
		return nil, err
	}
	cib.Attrs, cib.Children = nil, []*tag{cib.section("configuration")}
	cib.set("have-quorum", "1", "validate-with", "none", "crm_feature_set", "3.16.1")
	conf := cib.Children[0]
	conf.replace("crm_config", "cluster_property_set", "false", "stonith-enabled", "fencing-enabled")
	if sticky {
		conf.replace("rsc_defaults", "meta_attributes", "INFINITY", "resource-stickiness")
	}
	for _, n := range members(conf) {
		addNodeState(cib.section("status"), conf, n, s, running)
	}
	mayNotStart := func(e *tag) bool { return e.get("symmetrical") == "false" || e.get("name") == "remote-node" }
	if slices.ContainsFunc(conf.all("rsc_order", "nvpair"), mayNotStart) {
		avoidRestarts(cib)
	}
	return remembered(ctx, cib.text())
}

// avoidRestarts says that all resources run with their present parameters. Else Pacemaker restarts them in place,
// which shows only where a resource may go on running but may not start: for an order, or until a guest is probed.
func avoidRestarts(cib *tag) {
	const noParameters = "f2317cad3d54cec5d7d7aa7d0bf35cf8"
	isParameters := func(set *tag) bool { return set.XMLName.Local == "instance_attributes" }
	for _, r := range cib.all("primitive", "template", "group", "clone") {
		r.Children = slices.DeleteFunc(r.Children, isParameters)
	}
	for _, op := range cib.all("lrm_rsc_op") {
		op.set("op-digest", noParameters)
	}
}

func members(conf *tag) []*tag {
	return slices.DeleteFunc(conf.section("nodes").all("node"), func(n *tag) bool {
		return n.get("type") == "remote" || n.get("type") == "ping"
	})
}

func addNodeState(status, conf, node *tag, s scene, running places) {
	name, id := node.get("uname"), node.get("id")
	state := status.add("node_state", "id", id, "uname", name)
	if s == (scene{node: name}) {
		state.set("in_ccm", "false", "crmd", "offline", "join", "down", "expected", "down")
		return
	}
	state.set("in_ccm", "true", "crmd", "online", "join", "member", "expected", "member")
	attributes := state.add("transient_attributes", "id", id).add("instance_attributes", "id", "status-"+id)
	note := func(name, value string) { attributes.add("nvpair", "id", id+name, "name", name, "value", value) }
	if note("pingd", "1000"); s.node == name {
		note("fail-count-"+s.resource+"#start_0", "INFINITY")
	}
	history := state.add("lrm", "id", id).add("lrm_resources")
	for _, p := range conf.all("primitive") {
		r, operation, score := p.get("id"), "start", "10"
		if slices.Contains(running[r+promotedMark], name) {
			operation, score = "promote", "10000"
		}
		if note("master-"+r, score); !slices.Contains(running[r], name) {
			continue
		}
		for _, template := range conf.all("template") {
			if template.get("id") == p.get("template") {
				p = template
			}
		}
		const key = "1:1:0:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"
		history.add("lrm_resource", "id", r, "class", p.get("class"), "provider", p.get("provider"),
			"type", p.get("type")).add("lrm_rsc_op", "id", r+"_last_0", "operation_key", r+"_"+operation+"_0",
			"operation", operation, "call-id", "2", "rc-code", "0", "op-status", "0", "interval", "0",
			"transition-key", key, "transition-magic", "0:0;"+key, "crm_feature_set", "3.16.1", "on_node", name)
	}
}

func remembered(ctx context.Context, cib []byte) (found places, err error) {
	if *answers == "" {
		return crmSimulate(ctx, cib)
	}
	file := filepath.Join(*answers, fmt.Sprintf("%x", sha256.Sum256(cib)))
	if text, err := os.ReadFile(file); err == nil && json.Unmarshal(text, &found) == nil {
		return found, nil
	}
	if found, err = crmSimulate(ctx, cib); err != nil {
		return nil, err
	}
	text, _ := json.Marshal(found)
	return found, os.WriteFile(file, text, 0o600)
}

func crmSimulate(ctx context.Context, cib []byte) (places, error) {
	dir, err := os.MkdirTemp("", "cib")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "cib.xml")
	if err := os.WriteFile(file, cib, 0o600); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	program, _ := exec.LookPath("crm_simulate")
	cmd := exec.CommandContext(ctx, cmp.Or(program, "/usr/sbin/crm_simulate"), "-x", file, "-S", "--output-as=xml")
	// It has no use for the schemas, and loading them takes most of its time.
	cmd.Env = append(os.Environ(), "CIB_shadow_dir="+dir, "PCMK_schema_directory="+dir)
	out, err := cmd.Output() // it fails for warnings about the configuration, and still answers
	start := bytes.Index(out, []byte("<pacemaker-result"))
	if start < 0 || !bytes.Contains(out, []byte("<revised_cluster_status")) {
		return nil, fmt.Errorf("crm_simulate of the package pacemaker-cli-utils gives no answer: %v", err)
	}
	result, err := parseXML(out[start:])
	if err != nil {
		return nil, err
	}
	found := places{}
	for _, r := range result.section("revised_cluster_status").section("resources").all("resource") {
		id, _, _ := strings.Cut(r.get("id"), ":")
		for _, n := range r.all("node") {
			if found[id] = append(found[id], n.get("name")); r.get("role") == "Promoted" || r.get("role") == "Master" {
				found[id+promotedMark] = append(found[id+promotedMark], n.get("name"))
			}
		}
	}
	return found, nil
}

func (p places) String() string {
	var all []string
	for _, name := range foreign.Keys(p) {
		all = append(all, name+"@"+strings.Join(p[name], ","))
	}
	return strings.Join(all, " ")
}
