package recipe

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

// Kind of a recipe's document.
const Kind = "Recipe"

// The kinds of storage.
const (
	None   = v1.RecipeStorage_RECIPE_STORAGE_UNSPECIFIED
	Files  = v1.RecipeStorage_RECIPE_STORAGE_FILES
	Volume = v1.RecipeStorage_RECIPE_STORAGE_VOLUME
	Local  = v1.RecipeStorage_RECIPE_STORAGE_LOCAL
)

// OnMirror says whether a kind of storage needs disks.
func OnMirror(s v1.RecipeStorage) bool { return s == Files || s == Volume }

// builtIn are the values that every recipe has.
var builtIn = []string{
	"name", "hosts", "storage", "dir", "data", "device", "address", "ip", "host", "network", "from", SocketName,
}

// Password is the secret that holdfast service new-password renews.
const Password = "password"

var (
	namePattern  = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,31}$`)
	valuePattern = regexp.MustCompile(`^[a-z][a-z0-9_]{0,31}$`)
)

// Parse reads one recipe. Its error has a line for each fault.
func Parse(file string, text []byte) (*v1.Recipe, error) {
	var d protoyaml.Decoder
	r := &v1.Recipe{}
	switch docs := d.Split(file, text); {
	case len(d.Faults()) > 0:
	case len(docs) != 1 || docs[0].Field("kind") != Kind:
		d.Add(protoyaml.Fault{Problem: "is not one recipe", Fix: "write one document that begins with kind: Recipe"})
	default:
		d.Decode(docs[0], r, protoyaml.Path{}, "kind")
	}
	if len(d.Faults()) == 0 {
		d.Add(check(r)...)
	}
	var all []error
	for _, f := range d.Faults() {
		all = append(all, errors.New(f.String()))
	}
	return r, errors.Join(all...)
}

// Export writes a recipe as Parse reads it.
func Export(r *v1.Recipe) []byte {
	// A bundled one is easier to read as it was written.
	if text, err := bundled.ReadFile("bundled/" + r.GetName() + ".yaml"); err == nil {
		if own, err := Parse(r.GetName(), text); err == nil && proto.Equal(own, r) {
			return text
		}
	}
	return protoyaml.Options{First: []protoyaml.Pair{{Key: "kind", Value: Kind}}}.YAML(r)
}

// A checker follows a recipe in the order in which its values become known.
type checker struct {
	known  []string
	faults []protoyaml.Fault
}

func check(r *v1.Recipe) []protoyaml.Fault {
	c := &checker{known: slices.Clone(builtIn)}
	c.must(namePattern.MatchString(r.GetName()), "name", "write small letters, digits, - and _")
	for _, p := range r.GetParameters() {
		c.uses("parameters", p.GetDefault())
		c.define("parameters", p.GetName())
	}
	if OnClusterFS(r) {
		c.must(slices.Contains(c.known, CFSPath), "parameters", "write one with the name "+CFSPath)
		c.define("groups", CFSGroup)
		c.define("groups", CFSVolume)
	}
	c.uses("users", r.GetUsers()...)
	c.uses("ports", r.GetPorts()...)
	c.uses("clientPorts", r.GetClientPorts()...)
	c.uses("peerPorts", r.GetPeerPorts()...)
	c.uses("units", r.GetUnits()...)
	for _, k := range r.GetChecks() {
		c.must(k.GetTitle() != "" && k.GetScript() != "", "checks", "give each a title and a script")
		if k.GetName() != "" {
			c.define("checks", k.GetName())
		}
	}
	for _, g := range r.GetGroups() {
		eachText(proto.CloneOf(g).ProtoReflect(), func(text string) string {
			c.uses("groups", text)
			return text
		})
	}
	for dir, path := range r.GetLabelLike() {
		c.uses("labelLike", dir, path)
		c.must(strings.HasPrefix(dir, "${dir}") || strings.HasPrefix(dir, "${data}"), "labelLike",
			"begin each directory with ${dir} or ${data}")
	}
	c.uses("appArmorPaths", r.GetAppArmorPaths()...)
	c.uses("addressRequires", r.GetAddressRequires()...)
	for resource, value := range r.GetOnlyWith() {
		c.uses("onlyWith", resource, "${"+value+"}")
	}
	for _, name := range r.GetSecrets() { // last: the configuration must not get them
		c.define("secrets", name)
	}
	c.uses("client", r.GetClient(), r.GetAdoptedClient())
	c.shape(r)
	return c.faults
}

func (c *checker) shape(r *v1.Recipe) {
	isMain := func(g *v1.Group) bool { return g.GetName() == "${name}" && !g.GetParallel() && !g.GetHybrid() }
	hasDir := r.GetStorage() == Files || r.GetStorage() == Local
	c.must(slices.ContainsFunc(r.GetGroups(), isMain), "groups", "write a failover group with the name ${name}")
	c.must(len(r.GetSecrets()) == 0 || hasDir && !r.GetDisksOptional(), "secrets",
		"they are kept with the data: write storage: files or local, without disksOptional")
	c.must(r.GetFrom() == "" || r.GetStorage() != None, "from", "write storage too")
	c.must(r.GetFrom() == "" || r.GetStorage() != Volume || r.GetAdopt() != "", "from",
		"write a script adopt that copies $from to $device")
	c.must(r.GetSetPassword() == "" || r.GetStorage() == Files && slices.Contains(r.GetSecrets(), Password),
		"setPassword", "write storage: files and secrets: [password]")
	c.must(r.GetReconfigure() == "" || r.GetStorage() == Files, "reconfigure", "write storage: files")
	up := r.GetUpgrade()
	c.must(up == nil || r.GetStorage() == Files && up.GetRunning() != "" && up.GetInstalled() != "", "upgrade",
		"write storage: files, and the scripts running and installed")
	c.must(!r.GetDisksOptional() || OnMirror(r.GetStorage()), "disksOptional", "write storage: files or volume")
}

func (c *checker) must(holds bool, key, fix string) {
	if !holds {
		c.faults = append(c.faults, protoyaml.Fault{Path: key, Problem: "can't be used", Fix: fix})
	}
}

func (c *checker) define(key, name string) {
	c.must(valuePattern.MatchString(name), key, fmt.Sprintf("write small letters, digits and _ in place of %q", name))
	c.must(!slices.Contains(c.known, name) && name != "new", key, fmt.Sprintf("the name %q is taken", name))
	c.known = append(c.known, name)
}

func (c *checker) uses(key string, texts ...string) {
	for _, name := range named(strings.Join(texts, " ")) {
		if !slices.Contains(c.known, name) {
			c.faults = append(c.faults, protoyaml.Fault{Path: key, Problem: fmt.Sprintf("has no value %q here", name),
				Fix: protoyaml.DidYouMean(name, c.known, "values")})
		}
	}
}
