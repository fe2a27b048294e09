package main

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// inTree makes a module with some files the current directory, and commits them.
func inTree(t *testing.T, files map[string]string) {
	t.Chdir(t.TempDir())
	write(t, "go.mod", "module "+strings.TrimSuffix(module, "/")+"\n\ngo 1.26\n")
	write(t, ".gitignore", "/bin/\n")
	for name, text := range files {
		write(t, name, text)
	}
	const commit = "git init -q; git add .; git -c user.name=test -c user.email=test@example.org commit -qm first"
	if out, err := exec.Command("sh", "-ec", commit).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func write(t *testing.T, name, text string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(name), 0o755))
	check(t, os.WriteFile(name, []byte(text), 0o644))
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestReachOfChanges(t *testing.T) {
	importing := func(name, dir string) string { return "package " + name + "\nimport _ \"" + module + dir + "\"\n" }
	inTree(t, map[string]string{
		"low/low.go":         "package low\n",
		"low/low_test.go":    "package low\n",
		"low/testdata/story": "",
		"low/pages/a.html":   "",
		"mid/mid.go":         importing("mid", "low"),
		"top/top.go":         importing("top", "mid"),
		"rig/rig.go":         "package rig\n",
		"rig/rig_test.go":    importing("rig_test", "top"),
		"far/far.go":         importing("far", "rig"),
		"reader/r_test.go":   "package reader\nconst page, story = \"../manual/a.txt\", \"../low/testdata/story\"\n",
	})
	packages, err := listPackages(t.Context(), "")
	check(t, err)
	for file, want := range map[string]string{
		"low/low.go":         "low | mid rig top",
		"low/pages/a.html":   "low | mid rig top",
		"low/low_test.go":    "low | ",
		"low/testdata/story": "low | reader",
		"top/top.go":         "top | rig",
		"manual/a.txt":       " | reader",
		"LICENSE":            " | ",
		"go.sum":             " | far low mid reader rig top",
	} {
		r, err := reachOf([]string{file}, packages)
		check(t, err)
		names := func(dirs map[string]bool) string { return strings.Join(slices.Sorted(maps.Keys(dirs)), " ") }
		if got := names(r.changed) + " | " + names(r.affected); got != want {
			t.Errorf("%s: changed | affected are %q, want %q", file, got, want)
		}
	}
}

func TestChangedTestWithATag(t *testing.T) {
	const tagged = "//go:build long\n\npackage a\n\nimport \"testing\"\n\nfunc TestLong(t *testing.T) {}\n"
	inTree(t, map[string]string{"a/a.go": "package a\n", "a/long_test.go": tagged})
	write(t, "a/long_test.go", tagged+"var broken int = \"text\"\n")
	chosen, err := changedSuites(t.Context(), "HEAD")
	check(t, err)
	var got []string
	for _, r := range run(t.Context(), chosen[1:], nil) {
		got = append(got, r.suite.name+": "+string(r.verdict))
	}
	if want := []string{"changed-vet: FAIL", "affected: left out"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestChangeBreaksAnImporterWithoutTests(t *testing.T) {
	inTree(t, map[string]string{
		"a/a.go": "package a\n\nfunc Old() {}\n",
		"b/b.go": "package b\n\nimport \"" + module + "a\"\n\nvar _ = a.Old\n",
	})
	write(t, "a/a.go", "package a\n\nfunc New() {}\n")
	chosen, err := changedSuites(t.Context(), "HEAD")
	check(t, err)
	if r := run(t.Context(), chosen[1:], nil)[0]; r.suite.name != "changed-vet" || r.verdict != "FAIL" {
		t.Errorf("%s: %s", r.suite.name, r.verdict)
	}
}

func TestPossibleReadersAreNamed(t *testing.T) {
	const reads = "package b\n\nimport \"testing\"\n\nfunc TestTree(t *testing.T) { t.Log(\"..\") }\n"
	inTree(t, map[string]string{"a/a.go": "package a\n", "b/b_test.go": reads})
	write(t, "a/data.txt", "new")
	chosen, err := changedSuites(t.Context(), "HEAD")
	check(t, err)
	if last := chosen[len(chosen)-1]; last.lacks == nil || !strings.HasSuffix(last.lacks(), " in b") {
		t.Errorf("the suite %s does not name b", last.name)
	}
}

func TestChangedFiles(t *testing.T) {
	inTree(t, map[string]string{"kept": "a", "edited": "b", "deleted": "c"})
	write(t, "edited", "more")
	write(t, "new one", "")
	write(t, "bin/ignored", "")
	check(t, os.Remove("deleted"))
	got, err := changedFiles(t.Context(), "HEAD")
	if want := []string{"deleted", "edited", "new one"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if _, err := changedFiles(t.Context(), "HEAD~1"); err == nil || !strings.Contains(err.Error(), "SINCE=HEAD") {
		t.Errorf("a commit that the clone lacks: %v", err)
	}
}
