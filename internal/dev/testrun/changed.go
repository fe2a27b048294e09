package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A reach has the directories of the packages that some changes can affect.
type reach struct {
	// changed packages have a changed file.
	changed map[string]bool
	// affected ones import a changed one, directly or not, or their tests read a changed file.
	affected map[string]bool
}

// changedSuites run all tests of the changed packages, and the quick tests of the affected ones.
func changedSuites(ctx context.Context, since string) ([]suite, error) {
	files, err := changedFiles(ctx, since)
	if err != nil {
		return nil, err
	}
	packages, err := listPackages(ctx, testTags)
	if err != nil {
		return nil, err
	}
	untagged, err := untaggedTests(ctx)
	if err != nil {
		return nil, err
	}
	r, err := reachOf(files, packages)
	if err != nil {
		return nil, err
	}
	fmt.Printf("Files changed since %s: %d. Packages changed: %d. Others that they can affect: %d.\n",
		since, len(files), len(r.changed), len(r.affected))

	picks := func(t test) bool {
		if !untagged[t] {
			return false
		}
		isQuick := (isUnit(t) || isDriver(t) || isCore(t)) && !slices.Contains(importsAll, t.dir)
		canRun := os.Geteuid() == 0 || !runsApart(t.dir)
		return isRule(t) || r.affected[t.dir] && isQuick || r.changed[t.dir] && canRun
	}
	s := suite{name: "changed", area: "code", about: "the rules, and the tests that the changes can affect",
		needs: forCompiling, tests: &goTests{picks: picks, atOnce: waiting}}
	rest := map[string]bool{}
	for _, p := range packages {
		all, err := p.tests()
		if err != nil {
			return nil, err
		}
		// Which files a test reads can only be guessed from its text. So none that might counts as unaffected.
		mayRead, err := p.testsMatch(leavesPackage)
		if err != nil {
			return nil, err
		}
		for _, t := range all {
			switch {
			case !picks(t) && (r.changed[t.dir] || r.affected[t.dir] || mayRead && len(files) > 0):
				rest[t.dir] = true
			case picks(t) && labs[t.dir] != "":
				s.needs = slices.Concat(s.needs, forSystem)
				s.actions, s.tests.atOnce = []action{npm, holdfast, fetchKernels}, clusters
			case picks(t) && (isDaemon(t) || isLater(t)):
				s.needs = slices.Concat(s.needs, forSystem)
			case picks(t) && isDriver(t):
				s.needs = slices.Concat(s.needs, forDrivers)
			}
		}
	}
	chosen := []suite{s}
	reached := slices.Concat(slices.Sorted(maps.Keys(r.changed)), slices.Sorted(maps.Keys(r.affected)))
	if len(reached) > 0 {
		// vet reads all files of all that is reached, whichever of its tests run.
		args := []string{"vet", "-tags=" + testTags}
		for _, dir := range reached {
			args = append(args, "./"+dir)
		}
		vet := suite{name: "changed-vet", area: "lint", about: "go vet of all that the changes can affect"}
		vet.actions = []action{goTool(args...)}
		chosen = append(chosen, vet)
	}
	if len(rest) > 0 {
		why := "the changes may affect more tests, in " + strings.Join(slices.Sorted(maps.Keys(rest)), ", ")
		chosen = append(chosen, suite{name: "affected", area: "code", about: "longer tests that the changes can affect",
			lacks: func() string { return why }})
	}
	return chosen, nil
}

func untaggedTests(ctx context.Context) (map[test]bool, error) {
	packages, err := listPackages(ctx, "")
	if err != nil {
		return nil, err
	}
	untagged := map[test]bool{}
	for _, p := range packages {
		all, err := p.tests()
		if err != nil {
			return nil, err
		}
		for _, t := range all {
			untagged[t] = true
		}
	}
	return untagged, nil
}

// changedFiles differ from a commit, whether or not git knows them yet.
func changedFiles(ctx context.Context, since string) ([]string, error) {
	known, err := gitFiles(ctx, "diff", "--name-only", "--no-renames", "--end-of-options", since, "--")
	if err != nil {
		return nil, fmt.Errorf("%w\nname a commit of this clone, as in: make test-changed SINCE=HEAD", err)
	}
	unknown, err := gitFiles(ctx, "ls-files", "--others", "--exclude-standard")
	return append(known, unknown...), err
}

func reachOf(files []string, packages []*pkg) (reach, error) {
	r := reach{changed: map[string]bool{}, affected: map[string]bool{}}
	byDir := map[string]*pkg{}
	for _, p := range packages {
		byDir[p.dir()] = p
	}
	// compiled has the import paths of what must be compiled anew.
	compiled := map[string]bool{}
	// Tests reach data outside of their own package by a path that has one of these names.
	var names []string
	for _, file := range files {
		if file == "go.mod" || file == "go.sum" {
			for _, p := range packages {
				r.affected[p.dir()] = true
			}
			continue
		}
		owner, isData := ownerOf(file, byDir), slices.Contains(strings.Split(file, "/"), "testdata")
		if strings.HasSuffix(file, ".go") && !isData {
			owner = path.Dir(file) // also if its package is gone: the importers must fail
		}
		switch {
		case owner == "":
			top, _, _ := strings.Cut(file, "/")
			names = append(names, top)
		case isData:
			names = append(names, path.Base(owner)+"/testdata")
		case !strings.HasSuffix(file, "_test.go"):
			compiled[module+owner] = true
		}
		if byDir[owner] != nil {
			r.changed[owner] = true
		}
	}
	addImporters(compiled, packages)
	for _, p := range packages {
		imports := slices.Concat([]string{p.ImportPath}, p.TestImports, p.XTestImports)
		reads, err := p.testsName(names)
		if err != nil {
			return reach{}, err
		}
		if reads || slices.ContainsFunc(imports, func(name string) bool { return compiled[name] }) {
			r.affected[p.dir()] = true
		}
	}
	maps.DeleteFunc(r.affected, func(dir string, _ bool) bool { return r.changed[dir] })
	return r, nil
}

// ownerOf a file is the nearest package above it. Empty: there is none.
func ownerOf(file string, byDir map[string]*pkg) string {
	for dir := path.Dir(file); dir != "."; dir = path.Dir(dir) {
		if byDir[dir] != nil {
			return dir
		}
	}
	return ""
}

// addImporters of some packages, and theirs in turn.
func addImporters(some map[string]bool, all []*pkg) {
	for before := -1; before != len(some); {
		before = len(some)
		for _, p := range all {
			if slices.ContainsFunc(p.Imports, func(name string) bool { return some[name] }) {
				some[p.ImportPath] = true
			}
		}
	}
}

// testsName says whether a test of the package has a path with one of the names.
func (p *pkg) testsName(names []string) (bool, error) {
	if len(names) == 0 {
		return false, nil
	}
	var quoted []string
	for _, name := range names {
		quoted = append(quoted, regexp.QuoteMeta(name))
	}
	return p.testsMatch(regexp.MustCompile("[\"`/](" + strings.Join(quoted, "|") + `)["/]`))
}

// leavesPackage matches a path that leads out of a test's directory.
var leavesPackage = regexp.MustCompile("[\"`]\\.\\.[\"`/]")

func (p *pkg) testsMatch(pattern *regexp.Regexp) (bool, error) {
	for _, file := range p.testFiles() {
		source, err := os.ReadFile(filepath.Join(p.Dir, file))
		if err != nil {
			return false, err
		}
		if pattern.Match(source) {
			return true, nil
		}
	}
	return false, nil
}
