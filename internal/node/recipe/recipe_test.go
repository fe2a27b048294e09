package recipe

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
)

const cluster = `{kind: Cluster, name: c}
---
{kind: Node, name: n1, links: [{name: a, address: 10.0.1.1}]}
---
{kind: Node, name: n2, links: [{name: a, address: 10.0.1.2}]}
---
{kind: Group, name: cvm, parallel: true, systemList: [n1, n2], resources: [{name: vold, type: VolumeDaemon}]}
`

func base() *v1.Configuration {
	return config.Parse(config.File{Text: []byte(cluster)}).Configuration()
}

// all are the bundled recipes, and the one in the manual.
func all(t *testing.T) map[string]*v1.Recipe {
	page, err := os.ReadFile("../../../docs/reference/recipes.md")
	if err != nil {
		t.Fatal(err)
	}
	dir, example := t.TempDir(), regexp.MustCompile("(?s)```yml\n(.*?)```").FindSubmatch(page)[1]
	if err := os.WriteFile(filepath.Join(dir, "queue.yaml"), example, 0o600); err != nil {
		t.Fatal(err)
	}
	book := Open(dir)
	if len(book.Faults) > 0 || book.Recipes["queue"] == nil {
		t.Fatal(book.Faults, book.Names())
	}
	return book.Recipes
}

// fitting is a request with all that a recipe takes.
func fitting(r *v1.Recipe) *v1.CreateServiceRequest {
	q := &v1.CreateServiceRequest{Name: "shop", Parameters: map[string]string{}}
	if OnMirror(r.GetStorage()) {
		q.Disks = []string{"n1:/dev/sdb", "n2:/dev/sdb"}
	}
	if r.GetAddress() != v1.RecipeAddress_RECIPE_ADDRESS_UNSPECIFIED {
		q.Address = "10.0.1.100/24"
	}
	for _, p := range r.GetParameters() {
		if p.GetName() == CFSPath {
			q.Parameters[CFSPath] = "/srv/home"
		} else if p.GetRequired() {
			q.Parameters[p.GetName()] = "word"
		} else if p.GetName() == "datadir" {
			q.Parameters[p.GetName()] = "/var/lib/shop"
		}
	}
	return q
}

func TestRecipesMakeValidGroups(t *testing.T) {
	for name, r := range all(t) {
		requests := []*v1.CreateServiceRequest{fitting(r)}
		if r.GetDisksOptional() {
			bare := fitting(r)
			bare.Disks, bare.Address = nil, ""
			delete(bare.Parameters, "datadir")
			requests = append(requests, bare)
		}
		for _, q := range requests {
			cfg := base()
			o := Read(r, q, cfg.GetNodes())
			for _, c := range r.GetChecks() {
				o.Values[c.GetName()] = "/found"
				if c.GetName() == "id" {
					o.Values["id"] = "word.service"
				}
			}
			o.Values[CFSGroup] = "cvm"
			o.Values[GuestCPU], o.Values[GuestState] = "x86-64-v3", "shop/"+StateVolumeName
			cfg.Groups = append(cfg.Groups, o.Groups(map[string]string{"n1": "eth0", "n2": "ens3"}, "cvm")...)
			if faults := config.Check(cfg, catalog.Types(), catalog.Check); len(faults)+len(o.Problems) > 0 {
				t.Errorf("%s: %v %v\n%s", name, o.Problems, faults, config.Export(cfg))
			}
		}
		if again, err := Parse(name, Export(r)); err != nil || !proto.Equal(again, r) {
			t.Errorf("%s is not read back from its export: %v", name, err)
		}
	}
}

func TestValuesStayText(t *testing.T) {
	r := all(t)["container"]
	const text = `A="${name}" B='x: [y]' # $(id)`
	q := fitting(r)
	q.Parameters["environment"] = text
	groups := Read(r, q, base().GetNodes()).Groups(nil, "cvm")
	read := config.Parse(config.File{Text: config.Export(&v1.Configuration{Groups: groups})}).Configuration()
	resources := read.GetGroups()[0].GetResources()
	if got := resources[len(resources)-1].GetAttributes()["Environment"]; got != text {
		t.Errorf("the attribute is %q", got)
	}
}

func TestBadRequestsAreReportedTogether(t *testing.T) {
	o := Read(all(t)["postgresql"], &v1.CreateServiceRequest{
		Name: "a;b\x1b[2J", Disks: []string{"n1:/dev/sdb", "n1:/dev/sdb", "n9:/dev/sdb", "/dev/sdb"},
		Erase: []string{"n2:/dev/sdc"}, Size: "1K", Address: "10.0.1.255/24", Dir: "/srv/..", From: "n2:/old",
		Parameters: map[string]string{"port": "65536", "locale": "-x", "clients": "all", "prot": "1"},
	}, base().GetNodes())
	want := []string{"can't name a service", "--erase", "given twice", `no node "n9"`, "write a node and a path",
		"--size", "--dir", "none of the service's nodes", "can't be that of a machine", "a port from", "a network such",
		"one word", "did you mean port"}
	if !slices.EqualFunc(o.Problems, want, strings.Contains) || strings.Contains(o.Problems[0], "\x1b") {
		t.Errorf("the problems are:\n%s", strings.Join(o.Problems, "\n"))
	}
	for _, name := range []string{"name", "port", "locale", "clients", "dir", "from", "address"} {
		if o.Values[name] != "" {
			t.Errorf("%s has the value %q", name, o.Values[name])
		}
	}
}

func TestFaultyRecipes(t *testing.T) {
	const head, groups = "kind: Recipe\nname: mine\n", "groups: [{name: '${name}'}]\n"
	for text, want := range map[string]string{
		"kind: Group":                     "is not one recipe",
		head:                              "write a failover group",
		head + groups + "storge: files":   "did you mean storage",
		head + groups + "client: ${prot}": `no value "prot"`,
		head + groups + "parameters: [{name: PATH}]":                                          "write small letters",
		head + groups + "parameters: [{name: dir}]":                                           "is taken",
		head + groups + "secrets: [key]":                                                      "kept with the data",
		head + groups + "storage: volume\nfrom: image":                                        "write a script adopt",
		head + "storage: files\nsecrets: [key]\ngroups: [{name: '${name}', owner: '${key}'}]": `no value "key"`,
	} {
		if _, err := Parse("mine.yaml", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngives %v", text, err)
		}
	}
}

func TestAFaultyFileHidesTheBundledRecipe(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "postgresql.yaml"), []byte("kind: ["), 0o600); err != nil {
		t.Fatal(err)
	}
	if book := Open(dir); book.Recipes["postgresql"] != nil || book.Faults["postgresql"] == nil {
		t.Errorf("the faults are %v", book.Faults)
	}
}
