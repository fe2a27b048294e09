package archtest

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
)

const managerDir = "internal/volume/manager"

// A part is a set of files in the volume manager.
type part struct {
	name     string
	prefixes []string
	// entry is the file whose types and functions the lower parts may use.
	entry string
}

// managerParts lists the lowest part first. That one has all files which no prefix matches.
var managerParts = []part{
	{name: "core"},
	{name: "snapshots", prefixes: []string{"snapshot"}, entry: "snapshot_entry.go"},
	{name: "replicas", prefixes: []string{"replica", "site"}, entry: "replica_entry.go"},
}

// partOf returns the index in managerParts for the name of a file.
func partOf(file string) int {
	for i, p := range managerParts {
		if slices.ContainsFunc(p.prefixes, func(prefix string) bool { return strings.HasPrefix(file, prefix) }) {
			return i
		}
	}
	return 0
}

// TestManagerParts: the parts of the volume manager share one package, so the compiler does not keep them apart. A
// reader of one part must be able to find all calls into it from below in one file.
func TestManagerParts(t *testing.T) {
	files := map[string]string{}
	imported := map[string]token.Pos{}
	for _, s := range sources(t) {
		if s.dir() == managerDir && !s.test {
			files[path.Base(s.path)] = string(s.raw)
			maps.Copy(imported, imports(s))
		}
	}
	for _, p := range managerParts[1:] {
		if files[p.entry] == "" {
			t.Fatalf("%s has no file %s", managerDir, p.entry)
		}
	}
	lookup := exportData(t, slices.Sorted(maps.Keys(imported)))
	for _, fault := range partViolations(t, files, lookup) {
		t.Errorf("%s/%s", managerDir, fault)
	}
}

// TestPartViolations: the finder finds.
func TestPartViolations(t *testing.T) {
	for _, c := range []struct {
		file, body string
		want       int
	}{
		{"core.go", "g.work.run()", 0},
		{"core.go", "g.work.news++", 1},
		{"core.go", "_ = snapshotWork{news: 1}", 1},
		{"core.go", "_ = snapshotWork{1}", 1},
		{"core.go", "g.tidy()", 1},
		{"core.go", "_ = siteLimit", 1},
		{"snapshot_x.go", "g.work.news++", 0},
		{"snapshot_x.go", "_ = siteLimit", 1},
		{"replica_x.go", "g.tidy(); g.work.news = siteLimit", 0},
	} {
		files := map[string]string{
			"group.go":          "package x; type group struct{ work snapshotWork }",
			"snapshot_entry.go": "package x; type snapshotWork struct{ news int }; func (snapshotWork) run() {}",
			"snapshot_tend.go":  "package x; func (*group) tidy() {}",
			"site_limit.go":     "package x; const siteLimit = 1",
			c.file:              "package x; func f(g *group) { " + c.body + " }",
		}
		if got := partViolations(t, files, nil); len(got) != c.want {
			t.Errorf("%s in %s: found %q, want %d", c.body, c.file, got, c.want)
		}
	}
}

// partViolations type-checks a package, given as sources by file name. It returns each use of a higher part that is
// not an entry point.
func partViolations(t *testing.T, sources map[string]string, lookup importer.Lookup) []string {
	t.Helper()
	fset := token.NewFileSet()
	var files []*ast.File
	for name, text := range sources {
		file, err := parser.ParseFile(fset, name, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}, Types: map[ast.Expr]types.TypeAndValue{}}
	config := types.Config{Importer: importer.ForCompiler(fset, "gc", lookup)}
	pkg, err := config.Check(managerDir, fset, files, info)
	if err != nil {
		t.Fatal(err)
	}

	var faults []string
	check := func(at token.Pos, used types.Object) {
		if used.Pkg() != pkg {
			return
		}
		user := fset.Position(at)
		home := fset.Position(used.Pos()).Filename
		owner := managerParts[partOf(home)]
		_, isVariable := used.(*types.Var) // fields are variables, too
		if partOf(home) <= partOf(user.Filename) || home == owner.entry && !isVariable {
			return
		}
		faults = append(faults, fmt.Sprintf("%s uses %s of %s, which is inside the part for %s: call a function of %s",
			user, used.Name(), home, owner.name, owner.entry))
	}
	for id, used := range info.Uses {
		check(id.Pos(), used)
	}
	// A struct literal without keys sets fields without naming them.
	for expr, typed := range info.Types {
		literal, ok := expr.(*ast.CompositeLit)
		if !ok || len(literal.Elts) == 0 {
			continue
		}
		_, keyed := literal.Elts[0].(*ast.KeyValueExpr)
		if fields, ok := typed.Type.Underlying().(*types.Struct); ok && !keyed {
			check(literal.Pos(), fields.Field(0))
		}
	}
	slices.Sort(faults)
	return faults
}

// exportData finds the compiled form of some packages in the build cache.
func exportData(t *testing.T, packages []string) importer.Lookup {
	t.Helper()
	args := append([]string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, packages...)
	list := exec.Command("go", args...)
	list.Dir = root
	list.Stderr = t.Output()
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		name, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[name] = file
	}
	return func(name string) (io.ReadCloser, error) { return os.Open(files[name]) }
}
