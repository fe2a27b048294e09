// Package pacemaker translates the configuration of Pacemaker: a CIB, or the text of `pcs config` or of crmsh.
//
// Pacemaker places single resources by scores, and Holdfast places groups. So [Import] turns groups and constraints
// into links between parts (links.go), works out each part's nodes from scores and rules once (eligible.go), puts parts
// that share their fate into one group (units.go), and joins the groups by dependencies (dependencies.go). The caller
// may add corosync.conf to the files, for the nodes' addresses.
//
//	P1  the three forms of one configuration give the same result
//	P2  a mandatory constraint is kept, or its group is frozen
//	P3  an OCF agent gets the parameters that it got before
//	P4  a resource runs where Pacemaker would let it, and whenever Pacemaker would run it; else a finding says so
package pacemaker

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

type importer struct {
	*foreign.Draft
	// document is all that was read, and cfg its configuration.
	document, cfg *element
	// ids are all elements that have one, for id-ref.
	ids map[string]*element
	// properties of the cluster, defaults of resources and of operations.
	properties, defaults, opDefaults values
	// attributes of each node, and the names of those that have had an effect.
	attributes map[string]values
	asked      map[string]bool
	resources  map[string]*resource
	// top are the resources outside of groups and clones, and parts all that can run, in the order of the text.
	top, primitives, parts []*resource
	// tags and templates stand for several resources in constraints.
	tags  map[string][]string
	types map[string]*v1.ResourceType
	// ownAgent has the resources that a bundled type can't run.
	ownAgent map[string]bool
	// taken are the names in the result, each after its kind.
	taken map[string]bool

	mirrors []*mirror
	// movedVolumeGroups of LVM become disk groups.
	movedVolumeGroups map[string]bool

	linked      map[link]bool
	advice      []advice
	ticketNeeds []ticketNeed
	units       []*unit
	// relations between groups: in the order in which they were found, by both groups, and by the parent.
	relations []*relation
	related   map[[2]*unit]*relation
	children  map[*unit][]*relation
	// pairs of resources that constraints have been expanded to.
	pairs int
	// spread counts the groups without a preference.
	spread int
}

// Import translates one configuration.
func Import(files []source.File, o foreign.Options) *foreign.Result {
	ownAgent := map[string]bool{}
	for {
		before := len(ownAgent)
		if r := translate(files, o, ownAgent); len(ownAgent) == before {
			return r
		}
	}
}

func translate(files []source.File, o foreign.Options, ownAgent map[string]bool) *foreign.Result {
	im := &importer{Draft: foreign.NewDraft(files, o), ownAgent: ownAgent, ids: map[string]*element{},
		attributes: map[string]values{}, asked: map[string]bool{"standby": true, "maintenance": true},
		resources: map[string]*resource{}, tags: map[string][]string{}, types: map[string]*v1.ResourceType{},
		taken: map[string]bool{}, movedVolumeGroups: map[string]bool{}, linked: map[link]bool{},
		related: map[[2]*unit]*relation{}, children: map[*unit][]*relation{}}
	r := im.read(files)
	if im.cfg == nil {
		return &foreign.Result{Errors: im.Errors}
	}
	im.cfg.walk(func(e *element) {
		if e.id() != "" && e.name != "resource_ref" && e.name != "obj_ref" && im.ids[e.id()] == nil {
			im.ids[e.id()] = e
		}
	})
	im.reportRest(cmp.Or(im.document, im.cfg))
	im.cluster(r)
	im.nodes(r)
	im.index()
	im.fencing()
	im.colocations()
	im.orders()
	im.singles()
	im.agents()
	im.locations()
	im.otherConstraints()
	im.reportNodeAttributes()
	im.freeClonesOfAddresses()
	im.imply()
	im.eligible()
	im.checkAllPromoted()
	im.makeUnits()
	im.globalGroups()
	im.groups()
	im.reportAdvice()
	return im.Finish()
}

// printsCIB matches the command above a CIB in a guide. XML has no such comments.
var printsCIB = regexp.MustCompile(`(?m)^# *(cibadmin|pcs +cluster +cib|cat)( .*)?$`)

// read tells the files apart by their content.
func (im *importer) read(files []source.File) *ring {
	r, seen := &ring{}, false
	for _, f := range files {
		text, ok := f.Text(&im.Errors)
		text = printsCIB.ReplaceAllString(source.WithoutColours(text), "")
		text = source.Pasted(f.Name, text, &im.Errors, isCommand)
		switch start := strings.TrimSpace(text); {
		case !ok:
			seen = true
		case corosyncHeading.MatchString(text):
			r = im.readCorosync(f.Name, text)
		case seen:
			im.Errors.Add(source.Pos{File: f.Name}, "is a second configuration", "name one, and corosync.conf")
		case strings.HasPrefix(start, "<"):
			seen = true
			if im.document = readXML(f.Name, text, &im.Errors); im.document != nil {
				im.cfg = configuration(im.document, &im.Errors)
			}
		case pcsHeading.MatchString(text):
			seen = true
			im.cfg, im.Lost = readPCS(f.Name, text, &im.Errors)
			if !strings.Contains(text, "Cluster Properties:") { // pcs prints them after the constraints
				im.Report.Add(im.cfg.at, "cluster", "", cutShort)
			}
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
	// Version 3 has renamed these.
	for _, name := range []string{"enabled", "timeout"} {
		if v, ok := im.properties["fencing-"+name]; ok {
			im.properties["stonith-"+name] = v
			delete(im.properties, "fencing-"+name)
		}
	}
	im.Config.Cluster.Name = cmp.Or(r.name, im.properties["cluster-name"].text)
	im.From(protoyaml.Object("cluster", ""), im.cfg.at)
	im.settings("property", im.properties, propertyTopics, unknownProperty)
	im.settings("resource defaults", im.defaults, metaTopics, unknownMeta)
	im.settings("operation defaults", im.opDefaults, opDefaultTopics, lostOperationSetting)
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
	nodes := im.cfg.section("nodes").all("node")
	if len(nodes) == 0 { // a script for crmsh has none
		names := slices.Concat(r.nodes, foreign.Keys(im.Addresses))
		for _, n := range im.Base.GetNodes() {
			names = append(names, n.GetName())
		}
		for i, name := range names {
			if slices.Index(names, name) == i {
				nodes = append(nodes, newElement(im.cfg.at, "node", "uname", name))
			}
		}
	}
	for _, e := range nodes {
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
	own["#cluster-name"] = value{text: im.Config.Cluster.Name}
	own["#site-name"] = value{text: cmp.Or(own["site-name"].text, im.Config.Cluster.Name)}
	for _, name := range []string{"standby", "maintenance"} {
		if v := own[name]; im.truth(v, false) {
			n.Frozen, n.FrozenReason = true, "imported: it was in "+name
			im.Report.Add(v.at, object, name+"="+v.text, standby)
		}
	}
	n.Capacity = im.utilization(object, e.all("utilization"), nil)
}

// similar is the fix for a name that nothing has.
func similar(name string, known []string) string {
	if s := protoyaml.Suggest(name, known); s != "" {
		return fmt.Sprintf("did you mean %s?", s)
	}
	return ""
}
