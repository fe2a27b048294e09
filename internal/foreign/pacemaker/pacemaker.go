// Package pacemaker translates the configuration of Pacemaker: a CIB, or the text of `pcs config` or of crmsh.
//
// Pacemaker places single resources by scores, and Holdfast places groups. So [Import] puts what must run together
// into one group, orders its resources, and works out each group's nodes from scores and rules once. The caller may
// add corosync.conf to the files, for the nodes' addresses.
//
//	P1  the three forms of one configuration give the same result
//	P2  a mandatory constraint is kept, or its group is frozen
//	P3  an OCF agent gets the parameters that it got before
package pacemaker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

type importer struct {
	*foreign.Draft
	cfg *element
	// ids are all elements that have one, for id-ref.
	ids map[string]*element
	// properties of the cluster, defaults of resources and of operations.
	properties, defaults, opDefaults values
	// attributes of each node, for rules.
	attributes map[string]values
	resources  map[string]*resource
	// top are the resources outside of groups and clones, and primitives all primitives, in the order of the text.
	top, primitives []*resource
	// tags and templates stand for several resources in constraints.
	tags  map[string][]string
	types map[string]*v1.ResourceType
	// relations between groups, in the order in which they were found.
	relations []*relation
	related   map[[2]*unit]*relation
	// pairs of resources that constraints have been expanded to.
	pairs int
}

// Import translates one configuration.
func Import(files []source.File, o foreign.Options) *foreign.Result {
	im := &importer{Draft: foreign.NewDraft(files, o), ids: map[string]*element{}, attributes: map[string]values{},
		resources: map[string]*resource{}, tags: map[string][]string{}, types: map[string]*v1.ResourceType{},
		related: map[[2]*unit]*relation{}}
	r := im.read(files)
	if im.cfg == nil {
		return &foreign.Result{Errors: im.Errors}
	}
	im.cfg.walk(func(e *element) {
		if e.id() != "" && e.name != "resource_ref" && e.name != "obj_ref" && im.ids[e.id()] == nil {
			im.ids[e.id()] = e
		}
	})
	im.cluster(r)
	im.nodes(r)
	im.index()
	im.fencing()
	im.colocations()
	for _, p := range im.primitives {
		im.primitive(p)
	}
	im.orders()
	im.locations()
	im.tickets()
	im.groups()
	return im.Finish()
}

// read tells the files apart by their content.
func (im *importer) read(files []source.File) *ring {
	r, seen := &ring{}, false
	for _, f := range files {
		text, ok := f.Text(&im.Errors)
		switch start := strings.TrimSpace(text); {
		case !ok:
			seen = true
		case corosyncHeading.MatchString(text):
			r = readCorosync(f.Name, text, &im.Errors)
		case seen:
			im.Errors.Add(source.Pos{File: f.Name}, "is a second configuration", "name one, and corosync.conf")
		case strings.HasPrefix(start, "<"):
			seen, im.cfg = true, readXML(f.Name, text, &im.Errors)
		case pcsHeading.MatchString(text):
			seen = true
			im.cfg, im.Lost = readPCS(f.Name, text, &im.Errors)
		case start != "":
			seen = true
			im.cfg, im.Lost = readCrmsh(f.Name, text, &im.Errors)
		}
	}
	if !seen && len(files) > 0 {
		im.Errors.Add(source.Pos{File: files[0].Name}, "has no configuration of Pacemaker",
			"name what cibadmin --query, pcs config or crm configure show prints")
	}
	return r
}

func (im *importer) cluster(r *ring) {
	im.properties = im.values("cluster", "", im.cfg.section("crm_config").all("cluster_property_set"))
	im.defaults = im.values("resource defaults", "", im.cfg.section("rsc_defaults").all("meta_attributes"))
	im.opDefaults = im.values("operation defaults", "", im.cfg.section("op_defaults").all("meta_attributes"))
	// Before version 2, these properties were the defaults.
	im.defaults.fallback("resource-stickiness", im.properties["default-resource-stickiness"])
	im.defaults.fallback("is-managed", im.properties["is-managed-default"])
	im.opDefaults.fallback("timeout", im.properties["default-action-timeout"])
	im.Config.Cluster.Name = cmp.Or(r.name, im.properties["cluster-name"].text)
	im.From(protoyaml.Object("cluster", ""), im.cfg.at)
	for _, name := range foreign.Keys(im.properties) {
		v := im.properties[name]
		t, known := propertyTopics[name+"="+strings.ToLower(v.text)]
		if !known {
			t, known = propertyTopics[name]
		}
		if !known {
			t = idleProperty
		}
		if t.Severity > 0 {
			im.Report.Add(v.at, "property", foreign.Setting(name, "=", v.text), t)
		}
	}
	for _, e := range im.cfg.section("alerts").all("alert") {
		im.Report.Add(e.at, "alert "+e.id(), "", alert)
	}
	for _, e := range im.cfg.section("acls").all("acl_target", "acl_group", "acl_user") {
		im.Report.Add(e.at, "user "+e.id(), "", acl)
	}
	for _, e := range im.cfg.all("quorum_device") {
		r.device = e.at
	}
	if r.device.Line > 0 {
		im.Report.Add(r.device, "quorum device", "", quorumDevice)
	}
}

func (im *importer) nodes(r *ring) {
	listed := im.cfg.section("nodes").all("node")
	if len(listed) == 0 { // a script for crmsh has none
		names := slices.Concat(r.nodes, foreign.Keys(im.Addresses))
		for _, n := range im.Base.GetNodes() {
			names = append(names, n.GetName())
		}
		for i, name := range names {
			if slices.Index(names, name) == i {
				listed = append(listed, newElement(im.cfg.at, "node", "uname", name))
			}
		}
	}
	for _, e := range listed {
		name := cmp.Or(e.attrs["uname"], e.id())
		switch {
		case e.attrs["type"] == "remote" || e.attrs["type"] == "ping":
			im.Report.Add(e.at, "node "+name, "", remoteNode)
		case im.Node(name) != nil:
			im.Errors.Add(e.at, "node "+name+" is listed twice", "remove one")
		case len(im.Config.Nodes) > maxNodes:
		default:
			im.node(e, &v1.Node{Name: name, Links: foreign.Links(r.addresses[name])})
		}
	}
	if len(im.Config.Nodes) == 0 {
		if !im.Lost {
			im.Errors.Add(source.Pos{File: im.cfg.at.File}, "has no nodes", "name them with --node or --base")
		}
		im.Lost = true
	}
}

// maxNodes is where reading stops. The check says that there are too many.
const maxNodes = 64

func (im *importer) node(e *element, n *v1.Node) {
	object := "node " + n.Name
	im.Config.Nodes = append(im.Config.Nodes, n)
	im.From(protoyaml.Object("node", n.Name), e.at)
	own := im.values(object, "", e.all("instance_attributes"))
	im.attributes[n.Name] = own
	own["#uname"], own["#id"], own["#kind"] = value{text: n.Name}, value{text: e.id()}, value{text: "cluster"}
	for _, name := range []string{"standby", "maintenance"} {
		if v := own[name]; im.truth(v, false) {
			n.Frozen, n.FrozenReason = true, "imported: it was in "+name
			im.Report.Add(v.at, object, name+"="+v.text, standby)
		}
	}
	n.Capacity = im.utilization(object, e, nil)
}

// utilization adds that of a node or a resource to sum, if the cluster places by it.
func (im *importer) utilization(object string, e *element, sum map[string]int64) map[string]int64 {
	if cmp.Or(im.properties["placement-strategy"].text, "default") == "default" {
		return nil
	}
	for name, v := range im.values(object, "", e.all("utilization")) {
		if sum == nil {
			sum = map[string]int64{}
		}
		sum[foreign.Name(name)] += im.number(v)
	}
	return sum
}

// similar is the fix for a name that nothing has.
func similar(name string, known []string) string {
	if s := protoyaml.Suggest(name, known); s != "" {
		return fmt.Sprintf("did you mean %s?", s)
	}
	return ""
}
