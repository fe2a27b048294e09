package archtest

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A source is one Go file of the tree.
type source struct {
	path      string // below the module root, with slashes
	raw       []byte
	file      *ast.File
	fset      *token.FileSet
	generated bool
	test      bool
}

func (s *source) dir() string { return path.Dir(s.path) }

func (s *source) at(p token.Pos) string {
	return fmt.Sprintf("%s:%d", s.path, s.fset.Position(p).Line)
}

const root = "../../.."

// walk visits all files of the tree but those that builds and labs leave.
func walk(t *testing.T, visit func(name string, raw []byte)) {
	t.Helper()
	err := filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(root, name)
		rel = filepath.ToSlash(rel)
		if d.IsDir() {
			if rel == "bin" || rel == "lab" || rel == ".git" || d.Name() == "node_modules" {
				return filepath.SkipDir
			}
			return nil
		}
		if !d.Type().IsRegular() || rel == ".git" { // a worktree's is a file
			return nil
		}
		raw, err := os.ReadFile(name)
		if os.IsNotExist(err) {
			return nil // an editor's or a build's file that was there a moment ago
		}
		if err != nil {
			return err
		}
		visit(rel, raw)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// parsed is the result of sources. Parsing costs more than any rule, so all tests share it.
var parsed []*source

func sources(t *testing.T) []*source {
	t.Helper()
	if parsed != nil {
		return parsed
	}
	var all []*source
	walk(t, func(name string, raw []byte) {
		if !strings.HasSuffix(name, ".go") || strings.Contains(name, "/testdata/") {
			return
		}
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, name, raw, parser.ParseComments)
		if err != nil {
			t.Error(err)
			return
		}
		all = append(all, &source{
			path: name, raw: raw, file: file, fset: fset,
			generated: ast.IsGenerated(file),
			test:      strings.HasSuffix(name, "_test.go"),
		})
	})
	if len(all) < 5 {
		t.Fatalf("only %d Go files found below %s", len(all), root)
	}
	parsed = all
	return all
}

func imports(s *source) map[string]token.Pos {
	m := map[string]token.Pos{}
	for _, spec := range s.file.Imports {
		name, _ := strconv.Unquote(spec.Path.Value)
		m[name] = spec.Pos()
	}
	return m
}

// A position is where a package stands: the numbers of its folder and floor (-1: none), and its name on that floor.
type position struct {
	folder, floor int
	name          string
}

func within(dir, tree string) bool { return dir == tree || strings.HasPrefix(dir, tree+"/") }

func positionOf(dir string) position {
	p := position{floor: -1}
	p.folder = slices.IndexFunc(folders, func(f folder) bool { return within(dir, f.path) })
	if p.folder < 0 {
		return p
	}
	f := folders[p.folder]
	for number, names := range f.floors {
		for _, name := range strings.Fields(names) {
			if tree := path.Join(f.path, name); within(dir, tree) && len(tree) > len(p.name) {
				p.floor = number
				p.name = tree
			}
		}
	}
	return p
}

// forbids says why the package in one directory must not import that in another one; empty: it may.
func forbids(importer, imported string) string {
	from, to := positionOf(importer), positionOf(imported)
	switch {
	case to.folder > from.folder:
		return "its folder comes later"
	case to.folder < from.folder:
		return ""
	case to.floor > from.floor:
		return "it stands on a higher floor"
	case to.floor == from.floor && to.name != from.name:
		return "it stands on the same floor"
	}
	return ""
}

func TestFloors(t *testing.T) {
	for _, s := range sources(t) {
		if s.test {
			continue // tests may look down from anywhere
		}
		have := positionOf(s.dir())
		if have.folder < 0 || have.floor < 0 && len(folders[have.folder].floors) > 0 {
			t.Errorf("%s: package %s has no place in internal/dev/archtest/floors.go", s.path, s.dir())
			continue
		}
		for name, pos := range imports(s) {
			dir, ours := strings.CutPrefix(name, module)
			if fault := forbids(s.dir(), dir); ours && fault != "" {
				t.Errorf("%s imports %s, but %s: %s", s.at(pos), dir, fault, folders[have.folder].why)
			}
		}
	}
}

func TestFloorsForbid(t *testing.T) {
	for _, pair := range [][2]string{
		{"cmd/holdfast", "internal/dev/sim"},
		{"internal/volume/manager", "internal/cluster/state"},
		{"internal/volume/replica", "internal/volume/snapshot"},
		{"internal/cluster/guard", "internal/cluster/consensus"},
		{"internal/node/engine", "internal/node/clusterd"},
	} {
		if forbids(pair[0], pair[1]) == "" {
			t.Errorf("%s may import %s", pair[0], pair[1])
		}
	}
}

func TestFloorsExist(t *testing.T) {
	for _, f := range folders {
		for _, name := range strings.Fields(". " + strings.Join(f.floors, " ")) {
			if _, err := os.Stat(path.Join(root, f.path, name)); err != nil {
				t.Error(err)
			}
		}
	}
}

// TestCores: a core is a function of its inputs. For volumes that is R 13.05.
func TestCores(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || s.generated || !slices.Contains(cores, s.dir()) {
			continue
		}
		for name, pos := range imports(s) {
			for bad, why := range forbiddenImports {
				bad = strings.TrimSuffix(bad, "/...")
				if name != bad && !strings.HasPrefix(name, bad+"/") {
					continue
				}
				if exempt[[2]string{s.dir(), bad}] == "" {
					t.Errorf("%s imports %s: %s", s.at(pos), name, why)
				}
			}
		}
		for _, f := range impure(s) {
			t.Error(f)
		}
	}
}

// impure finds calls and statements that a core must not make.
func impure(s *source) []string {
	var found []string
	local := map[string]string{} // name in the file -> import path
	for _, spec := range s.file.Imports {
		name, _ := strconv.Unquote(spec.Path.Value)
		if forbiddenCalls[name] == nil {
			continue
		}
		as := path.Base(strings.TrimSuffix(name, "/v2"))
		if spec.Name != nil {
			as = spec.Name.Name
		}
		local[as] = name
	}
	ast.Inspect(s.file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			found = append(found, fmt.Sprintf("%s starts a goroutine: a core does one thing at a time, in the order of its inputs", s.at(n.Pos())))
		case *ast.SelectorExpr:
			x, ok := n.X.(*ast.Ident)
			if !ok || x.Obj != nil {
				return true
			}
			rules := forbiddenCalls[local[x.Name]]
			why := rules[n.Sel.Name]
			if why == "" && rules["*"] != "" && ast.IsExported(n.Sel.Name) && !slices.Contains(allowedCalls, n.Sel.Name) && !isRandType(n.Sel.Name) {
				why = rules["*"]
			}
			if why != "" {
				found = append(found, fmt.Sprintf("%s uses %s.%s: %s", s.at(n.Pos()), x.Name, n.Sel.Name, why))
			}
		}
		return true
	})
	return found
}

func isRandType(name string) bool {
	return slices.Contains([]string{"Rand", "Source", "PCG", "ChaCha8", "Zipf"}, name)
}

// TestImpure: the finder finds.
func TestImpure(t *testing.T) {
	for src, want := range map[string]int{
		`import "time"; func f() { _ = time.Now() }`:                           1,
		`import "time"; var d = 2 * time.Second`:                               0,
		`import "time"; var f = time.After`:                                    1,
		`import r "math/rand/v2"; var n = r.IntN(3)`:                           1,
		`import "math/rand/v2"; func f(r *rand.Rand) int { return r.IntN(3) }`: 0,
		`import "math/rand/v2"; var r = rand.New(rand.NewPCG(1, 2))`:           0,
		`func f() { go f() }`:                                                  1,
	} {
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, "x.go", "package x; "+src, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := impure(&source{path: "x.go", file: file, fset: fset}); len(got) != want {
			t.Errorf("%s: found %q, want %d", src, got, want)
		}
	}
}

// TestSeeds: property tests judge a change with the seeds that judged the last one.
func TestSeeds(t *testing.T) {
	random, fixed := map[string]string{}, map[string]bool{}
	for _, s := range sources(t) {
		for _, imp := range s.file.Imports {
			switch name, _ := strconv.Unquote(imp.Path.Value); {
			case name == "pgregory.net/rapid" && s.test:
				random[s.dir()] = s.at(imp.Pos())
			case name == module+"internal/dev/fixedseed":
				fixed[s.dir()] = true
			}
		}
	}
	for dir, at := range random {
		if !fixed[dir] {
			t.Errorf("A7: %s draws from rapid: import _ %q in a test of %s", at, module+"internal/dev/fixedseed", dir)
		}
	}
	if len(random) == 0 {
		t.Error("no property test was found")
	}
}

// TestPublicAPI checks A8.
func TestPublicAPI(t *testing.T) {
	for _, s := range sources(t) {
		for _, imported := range s.file.Imports {
			if !s.test && imported.Path.Value == strconv.Quote(module+"api/holdfast/v1") {
				t.Errorf("%s: this slows the build down: import api/holdfast/v1/messages, and apiclient or apiserver",
					s.at(imported.Pos()))
			}
		}
	}
}

func TestPackageComments(t *testing.T) {
	comment := map[string]bool{}
	for _, s := range sources(t) {
		if s.test {
			continue
		}
		comment[s.dir()] = comment[s.dir()] || s.generated || (s.file.Doc != nil && len(s.file.Doc.Text()) > 40)
	}
	for dir, ok := range comment {
		if !ok {
			t.Errorf("package %s has no package comment: say what it decides and what its caller owes it", dir)
		}
	}
}

func TestFormat(t *testing.T) {
	for _, s := range sources(t) {
		if s.generated {
			continue
		}
		want, err := format.Source(s.raw)
		if err != nil {
			t.Errorf("%s: %v", s.path, err)
		} else if !bytes.Equal(want, s.raw) {
			t.Errorf("%s is not formatted: run gofmt -w %s", s.path, s.path)
		}
		if n := bytes.Count(s.raw, []byte("\n")); n > maxLines {
			t.Errorf("%s has %d lines, more than %d: split it by idea", s.path, n, maxLines)
		}
	}
}

// The marks are put together here so that this file does not hold them.
var (
	marks     = regexp.MustCompile(`\b(TO` + `DO|FIX` + `ME|XX` + `X|HA` + `CK)\b|/wo` + `rk/|/home` + `/[a-z]+/`)
	markWords = []string{"TO" + "DO", "FIX" + "ME", "XX" + "X", "HA" + "CK", "/wo" + "rk/", "/home"}
)

func TestMarks(t *testing.T) {
	walk(t, func(name string, raw []byte) {
		if isGenerated(raw) || !isText(raw) || name == "LICENSE" {
			return
		}
		// The expression is slow, and few files have any of its words.
		if !slices.ContainsFunc(markWords, func(w string) bool { return bytes.Contains(raw, []byte(w)) }) {
			return
		}
		for i, line := range strings.Split(string(raw), "\n") {
			if m := marks.FindString(line); m != "" {
				t.Errorf("%s:%d has %q: finish it, or take the path as an argument", name, i+1, m)
			}
		}
	})
}

func isGenerated(raw []byte) bool {
	return bytes.HasPrefix(raw, []byte("// Code generated"))
}

func isText(raw []byte) bool {
	return !bytes.Contains(raw[:min(len(raw), 4096)], []byte{0})
}
