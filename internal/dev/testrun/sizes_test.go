package main

import (
	"encoding/json"
	"go/build/constraint"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// programTags are the build tags that change a program, with the suite that builds it so.
var programTags = map[string]string{
	"linux": "build", "amd64": "arm64", "manual": "packages", "holdfast_next": "daemons",
}

// A vm is a machine of internal/dev/vmtest.
type vm struct {
	Name, Package string
	// Tests are the patterns of those that it runs.
	Tests     []string
	Benchmark bool
}

func listMachines(t *testing.T) (all []vm) {
	out, err := exec.Command("go", "run", "./internal/dev/vmtest", "-list").Output()
	check(t, err)
	check(t, json.Unmarshal(out, &all))
	return all
}

// goFiles of the tree, whatever their build tags.
func goFiles(t *testing.T) (files []string) {
	check(t, filepath.WalkDir(".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "bin", "node_modules", "testdata"}, d.Name()):
			return filepath.SkipDir
		case strings.HasSuffix(name, ".go"):
			files = append(files, name)
		}
		return nil
	}))
	return files
}

// An inventory says which suites compile each test file, and run each test.
type inventory struct {
	files map[string]bool
	// sizes has those of the suites that run a test, by its file and name.
	sizes map[string][]size
}

func takeInventory(t *testing.T, all []suite, vms []vm) inventory {
	in := inventory{files: map[string]bool{}, sizes: map[string][]size{}}
	listed := map[string][]*pkg{}
	add := func(s suite, tags string, picks func(test) bool) (picked int) {
		if listed[tags] == nil {
			var err error
			listed[tags], err = listPackages(t.Context(), tags)
			check(t, err)
		}
		for _, p := range listed[tags] {
			before := picked
			for _, name := range p.testFiles() {
				file := path.Join(p.dir(), name)
				for _, one := range testsOf(t, file) {
					if picks(one) {
						picked++
						in.sizes[file+": "+one.name] = append(in.sizes[file+": "+one.name], s.size)
					}
				}
			}
			for _, name := range p.testFiles() {
				file := path.Join(p.dir(), name)
				in.files[file] = in.files[file] || picked > before
			}
		}
		return picked
	}
	for _, s := range all {
		if s.size == tool {
			continue
		}
		if s.tests != nil && add(s, s.tests.tags, s.tests.picks) == 0 {
			t.Errorf("the suite %s has no test", s.name)
		}
		for _, m := range vms {
			for _, pattern := range m.Tests {
				runs := regexp.MustCompile(pattern).MatchString
				if slices.Contains(s.machines, m.Name) {
					add(s, "vm", func(one test) bool { return "./"+one.dir == m.Package && runs(one.name) })
				}
			}
		}
	}
	return in
}

var parsedTests = map[string][]test{}

func testsOf(t *testing.T, file string) []test {
	all, known := parsedTests[file]
	if !known {
		var err error
		all, err = testsIn(path.Dir(file), file)
		check(t, err)
		parsedTests[file] = all
	}
	return all
}

// TestEveryTestHasASize checks T1, for tests, their files, build tags and virtual machines.
func TestEveryTestHasASize(t *testing.T) {
	t.Chdir("../../..")
	all, vms := suites(), listMachines(t)
	in := takeInventory(t, all, vms)
	tags := map[string]string{}
	for _, file := range goFiles(t) {
		for _, tag := range tagsOf(t, file) {
			tags[tag] = file
		}
		if !strings.HasSuffix(file, "_test.go") {
			continue
		}
		if !in.files[file] {
			t.Errorf("no suite compiles %s: add one to internal/dev/testrun", file)
			continue
		}
		for _, one := range testsOf(t, file) {
			if len(in.sizes[file+": "+one.name]) == 0 {
				t.Errorf("no suite runs %s: add it to one in internal/dev/testrun", one)
			}
		}
	}
	for tag, file := range tags {
		builds := func(s suite) bool {
			boots := tag == "vm" && s.machines != nil
			return boots || s.name == programTags[tag] || s.tests != nil && s.tests.tags == tag
		}
		if !slices.ContainsFunc(all, builds) {
			t.Errorf("no suite builds with the tag %s of %s", tag, file)
		}
		if programTags[tag] == "" && !slices.Contains(strings.Split(testTags, ","), tag) {
			t.Errorf("lint does not read %s: add the tag %s to testTags", file, tag)
		}
	}
	for _, m := range vms {
		boots := func(s suite) bool { return slices.Contains(s.machines, m.Name) }
		if !m.Benchmark && !slices.ContainsFunc(all, boots) {
			t.Errorf("no suite boots the machine %s of internal/dev/vmtest", m.Name)
		}
	}
}

func tagsOf(t *testing.T, file string) (tags []string) {
	source, err := os.ReadFile(file)
	check(t, err)
	for line := range strings.Lines(string(source)) {
		if strings.HasPrefix(line, "package ") {
			break
		}
		if constraint.IsGoBuild(line) {
			expression := strings.TrimPrefix(line, "//go:build")
			tags = append(tags, regexp.MustCompile(`[\w.]+`).FindAllString(expression, -1)...)
		}
	}
	return tags
}

// A test that is renamed would else silently change its size.
func TestTablesNameWhatExists(t *testing.T) {
	t.Chdir("../../..")
	packages, err := listPackages(t.Context(), "")
	check(t, err)
	exists := map[string]bool{}
	for _, p := range packages {
		all, err := p.tests()
		check(t, err)
		for _, one := range all {
			exists[one.dir], exists[one.String()] = true, true
		}
	}
	names := slices.Concat(daemons, drivers, later, importsAll, slowWithDetector, longest)
	for _, table := range []map[string]string{cores, labs, alone} {
		names = slices.AppendSeq(names, maps.Keys(table))
	}
	for _, table := range []map[string]string{tour, longLabs} {
		for name := range table {
			names = append(names, test{labDir, name}.String())
		}
	}
	for _, name := range racedOfVold {
		names = append(names, test{voldDir, name}.String())
	}
	for _, name := range names {
		if !exists[name] {
			t.Errorf("sizes.go names %s, which is no test and no package with tests", name)
		}
	}
}

// -only takes both.
func TestNamesOfSuitesAndAreasDiffer(t *testing.T) {
	all := suites()
	for i, s := range all {
		if slices.ContainsFunc(all, func(other suite) bool { return other.area == s.name }) ||
			slices.ContainsFunc(all[:i], func(other suite) bool { return other.name == s.name }) {
			t.Errorf("%s has two meanings", s.name)
		}
	}
}
