// Package vcs translates the configuration of Veritas Cluster Server, in both directions.
//
// [Import] takes main.cf with its types files, and [Export] writes a main.cf. Both follow one table of resource types,
// and the names that the schema gives as "also known as". The caller owes Export a configuration with its bundled
// types, as the API exports it.
//
//	V1  what hacf -verify refuses is an error; what it takes is imported or is a finding
//	V2  importing what Export wrote without findings gives the configuration that it was written from
package vcs

import (
	"fmt"
	"path"
	"regexp"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// home is where the product is installed. Its relative paths begin there.
const home = "/opt/VRTSvcs"

// vendorFile matches the types files that come with the product. The table of types stands in for them.
var vendorFile = regexp.MustCompile(`(?i)^((CFS|CVM|VVR|Oracle|OracleASM|Db2udb|Sybase|SybaseCE|CSSD|SFCache|` +
	`PrivNIC|MultiPrivNIC|CRSResource|vcsApache)?(types)?)\.cf$`)

type importer struct {
	*foreign.Draft
	in *cf.Config
	// types, groups and resources of the files by name; groupOf is the group of a resource.
	types     map[string]*cf.Type
	groups    map[string]*cf.Group
	resources map[string]*cf.Object
	groupOf   map[string]string
	// agents are the types of own agents that have been looked at; nil for one that cannot be used.
	agents map[string]*v1.ResourceType
	// typesLost says that a types file is missing, so unknown types are not reported.
	typesLost bool
}

// Import translates main.cf. Further files are its includes, wherever they were copied to.
func Import(files []source.File, o foreign.Options) *foreign.Result {
	im := &importer{Draft: foreign.NewDraft(files, o), types: map[string]*cf.Type{}, groups: map[string]*cf.Group{},
		resources: map[string]*cf.Object{}, groupOf: map[string]string{}, agents: map[string]*v1.ResourceType{}}
	im.in, im.Errors = cf.Parse(files, o.File)
	im.Lost = im.in.Lost
	im.includes()
	im.index()
	im.objects(files)
	for _, g := range im.in.Groups {
		if im.groups[g.Name] == g {
			im.group(g)
		}
	}
	im.clusterFileSystems()
	im.checkProxies()
	im.fencing()
	im.defaultWeights()
	im.tolerateValues()
	return im.Finish()
}

// tolerateValues lets a value that Holdfast refuses cost its resource, and not the whole import (V1). Where the files
// have errors anyway, it stays one of them.
func (im *importer) tolerateValues() {
	if len(im.Errors) > 0 {
		return
	}
	for _, g := range im.Config.Groups {
		for _, r := range g.Resources {
			o, at := im.resources[r.Name], protoyaml.Object("group", g.Name).Object("resource", r.Name)
			if o == nil {
				continue
			}
			refuse := func(problem string) {
				foreign.Remove(g, r.Name)
				im.Report.Add(o.At, o.Kind+" "+o.Name, "", refusedValue.With(problem))
				im.Hold(g.Name, "resource "+o.Name+" is missing")
			}
			for name := range r.Attributes {
				im.Optional(at.Field("attributes").Field(name), refuse)
			}
			im.Optional(at.Field("nodeAttributes"), refuse)
		}
	}
}

func (im *importer) includes() {
	for _, i := range im.in.Includes {
		switch {
		case !i.Missing:
		case vendorFile.MatchString(path.Base(i.Name)):
			im.Report.Add(i.At, "", "include "+cf.Word(i.Name), vendorTypesMissing)
		default:
			im.typesLost = true
			im.Errors.Add(i.At, fmt.Sprintf("the included file %s is not there", i.Name),
				"copy it beside this file, or name it on the command line")
		}
	}
}

// index finds everything by name, and what is defined twice.
func (im *importer) index() {
	seen := map[string]source.Pos{}
	first := func(kind, name string, at source.Pos) bool {
		if before, twice := seen[kind+" "+name]; twice {
			im.Errors.Add(at, fmt.Sprintf("%s %s is defined twice, first at %s", kind, name, before),
				"remove or rename one")
			return false
		}
		seen[kind+" "+name] = at
		return true
	}
	for _, t := range im.in.Types {
		if first("type", t.Name, t.At) {
			im.types[t.Name] = t
		}
	}
	im.in.Objects = slices.DeleteFunc(im.in.Objects, func(o *cf.Object) bool { return !first(o.Kind, o.Name, o.At) })
	for _, g := range im.in.Groups {
		if first("group", g.Name, g.At) {
			im.groups[g.Name] = g
		}
		g.Resources = slices.DeleteFunc(g.Resources, func(r *cf.Object) bool {
			return !first("resource", r.Name, r.At)
		})
		for _, r := range g.Resources {
			im.resources[r.Name], im.groupOf[r.Name] = r, g.Name
		}
	}
}

// once reports attributes that an object sets twice.
func (im *importer) once(o *cf.Object) {
	seen := map[[2]string]int{}
	for _, a := range o.Attrs {
		key := [2]string{a.Name, a.System}
		if line, twice := seen[key]; twice {
			im.Errors.Add(a.At, fmt.Sprintf("%s is set twice, first in line %d", a.Name, line), "remove one")
		}
		seen[key] = a.At.Line
	}
}

// system says whether a name is that of a system, and reports it if not.
func (im *importer) system(at source.Pos, name string) bool {
	if im.Node(name) == nil && !im.Lost {
		im.Errors.Add(at, "there is no system "+name, protoyaml.DidYouMean(name, im.NodeNames(), "systems"))
	}
	return im.Node(name) != nil
}

// shown is an attribute in a finding.
func shown(a cf.Attr) string {
	if a.Name == "UserNames" { // it has passwords
		return a.Name + " = " + cf.List(a.Words()...).String()
	}
	return foreign.Setting(a.Name, " = ", a.Value.String())
}
