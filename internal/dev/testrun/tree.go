package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const module = "github.com/holdfast-ha/holdfast/"

// A pkg is a package of the tree, as go list describes it.
type pkg struct {
	ImportPath, Dir                    string
	TestGoFiles, XTestGoFiles          []string
	Imports, TestImports, XTestImports []string
}

// dir is the package's directory within the tree.
func (p *pkg) dir() string { return strings.TrimPrefix(p.ImportPath, module) }

func (p *pkg) testFiles() []string { return slices.Concat(p.TestGoFiles, p.XTestGoFiles) }

// listPackages of the tree, as they are with some build tags.
func listPackages(ctx context.Context, tags string) ([]*pkg, error) {
	const fields = "-json=ImportPath,Dir,TestGoFiles,XTestGoFiles,Imports,TestImports,XTestImports"
	cmd := exec.CommandContext(ctx, "go", "list", "-e", "-tags="+tags, fields, "./...")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var all []*pkg
	for list := json.NewDecoder(bytes.NewReader(out)); list.More(); {
		p := new(pkg)
		if err := list.Decode(p); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		all = append(all, p)
	}
	return all, nil
}

// A test is a function that go test runs, with the directory of its package.
type test struct{ dir, name string }

func (t test) String() string { return t.dir + "." + t.name }

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)([^a-z]|$)`)

// testsIn a file of the package in dir.
func testsIn(dir, file string) ([]test, error) {
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var all []test
	for _, declaration := range parsed.Decls {
		f, isFunction := declaration.(*ast.FuncDecl)
		if isFunction && f.Recv == nil && testName.MatchString(f.Name.Name) && f.Name.Name != "TestMain" {
			all = append(all, test{dir, f.Name.Name})
		}
	}
	return all, nil
}

// tests of a package, in the order of its files.
func (p *pkg) tests() ([]test, error) {
	var all []test
	for _, file := range p.testFiles() {
		some, err := testsIn(p.dir(), filepath.Join(p.Dir, file))
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}

// gitFiles runs a command of git that lists files.
func gitFiles(ctx context.Context, command string, args ...string) ([]string, error) {
	cmd := exec.CommandContext(ctx, "git", append([]string{command, "-z"}, args...)...)
	var complaint strings.Builder
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("git %s: %w: %s", command, err, strings.TrimSpace(complaint.String()))
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 }), nil
}
