package restart

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/node/upgrade"
)

var n2 = upgrade.Machine{Name: "n2"}

// shellsWith reach a machine whose holdfast is this script, as a user whom sudo allows.
func shellsWith(t *testing.T, holdfast string) *shells {
	dir := t.TempDir()
	for name, script := range map[string]string{
		"holdfast": holdfast,
		"ssh":      `[ "$1" = admin@there ] && exec sh -c "$2"`,
		"id":       "echo 1000",
		"sudo":     `[ "$1" = -n ] && shift && BY=sudo exec "$@"`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	s, err := newShells(ClusterOptions{SSH: "ssh", Hosts: map[string]string{"n2": "admin@there"}}, "n1")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestReportOfAnotherMachine(t *testing.T) {
	const golden = `{"version":"2","node":"n2","cluster":"c","nodeRuns":true,"outdated":["iod"],"busy":true,"later":1}`
	r, err := shellsWith(t, "printf Welcome; echo '"+golden+"'").report(t.Context(), n2)
	if err != nil || r.Version != "2" || r.Node != "n2" || r.Cluster != "c" || !r.NodeRuns || !r.Busy {
		t.Errorf("%+v, %v", r, err)
	}
	for script, want := range map[string]string{
		"exit 2":                      "older package",
		"echo refused >&2; exit 255":  "can't log in at admin@there (refused)",
		"echo no password >&2; false": "no password",
		"true":                        "not that of holdfast upgrade",
		"echo {}":                     "not that of holdfast upgrade",
	} {
		if _, err := shellsWith(t, script).report(t.Context(), n2); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", script, err)
		}
	}
}

func TestTurnOfAnotherMachine(t *testing.T) {
	var out strings.Builder
	err := shellsWith(t, `echo "$BY: $*"; printf 'no end' >&2`).upgrade(t.Context(), n2, &out, "--timeout=1m0s")
	if err != nil || out.String() != "n2: sudo: upgrade --timeout=1m0s\nn2: no end\n" {
		t.Errorf("%q, %v", &out, err)
	}
	if err := shellsWith(t, "exit 255").upgrade(t.Context(), n2, &out); !errors.Is(err, errCutOff) {
		t.Errorf("a lost connection: %v", err)
	}
	if err := shellsWith(t, "false").upgrade(t.Context(), n2, &out); err == nil || errors.Is(err, errCutOff) {
		t.Errorf("a failure: %v", err)
	}
}

func TestHostIsNoOption(t *testing.T) {
	if _, err := newShells(ClusterOptions{SSH: "ssh", Hosts: map[string]string{"n2": "-v"}}, "n1"); err == nil {
		t.Error("ssh would take the host for an option")
	}
}
