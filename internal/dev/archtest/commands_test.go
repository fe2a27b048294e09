package archtest

import (
	"go/ast"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// clientLibraries are the packages of internal/node that are no daemon, and that commands may use.
var clientLibraries = map[string]string{
	"internal/node/guardclient": "it reads guard's lease",
	"internal/node/supervise":   "it finds the process of a daemon",
	"internal/node/monitoring":  "doctor and metrics ask the daemons from outside",
	"internal/node/recipe":      "the format of a file that a command reads",
	"internal/node/setup":       "the format of a file that a command reads, and the questions to a person",
	"internal/node/servicemap":  "it draws an answer",
}

// started are the cores and daemons that run in the process of a command.
var started = map[[2]string]string{
	{"internal/cli/arbitercmd", "internal/cluster/arbiter/arbiterd"}: "holdfast arbiter serve is that daemon",
	{"internal/cli/lockdiskcmd", "internal/cluster/lockdisk"}:        "a lock disk has no daemon to ask",
	{"internal/cli/replicacmd", "internal/volume/advisor"}:           "it calculates from files, without a node",
}

func isDaemon(dir string) bool {
	return within(dir, "internal/node") && clientLibraries[dir] == "" || dir == "internal/cluster/arbiter/arbiterd"
}

// TestCommandsOnlyCall checks A11.
func TestCommandsOnlyCall(t *testing.T) {
	unused := maps.Clone(started)
	for _, s := range sources(t) {
		if s.test || !within(s.dir(), "internal/cli") {
			continue
		}
		for _, spec := range s.file.Imports {
			dir := strings.TrimPrefix(strings.Trim(spec.Path.Value, `"`), module)
			use := [2]string{s.dir(), dir}
			delete(unused, use)
			isInner := slices.Contains(cores, dir) || within(dir, "internal/cluster/state") || isDaemon(dir)
			if isInner && started[use] == "" {
				t.Errorf("A11: %s imports %s: call the API, or start a procedure of internal/admin", s.path, dir)
			}
		}
	}
	for use := range unused {
		t.Errorf("A11: %s no longer imports %s: remove its row", use[0], use[1])
	}
}

// besideTheDaemons are the files that need the node's own machine, each with its command in docs/tasks/api.md.
var besideTheDaemons = map[string]string{
	"internal/cli/backupcmd/backup.go":      "backup",
	"internal/cli/clustercmd/bundle.go":     "support-bundle",
	"internal/cli/clustercmd/monitoring.go": "doctor",
	"internal/cli/clustercmd/rotateall.go":  "cluster rotate-all",
	"internal/cli/compat/vcs/haedit.go":     "hares",
	"internal/cli/groupcmd/mapalone.go":     "map",
	"internal/cli/guestcmd/import.go":       "guest import",
	"internal/cli/volumecmd/diskunblock.go": "disk unblock",
	"internal/cli/volumecmd/iod.go":         "iod",
	"internal/cli/volumecmd/volumediff.go":  "volume diff",
}

// TestCommandsNeedNoNode checks A12.
func TestCommandsNeedNoNode(t *testing.T) {
	page, err := os.ReadFile("../../../docs/tasks/api.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range sources(t) {
		command, listed := besideTheDaemons[s.path]
		explained := listed && strings.Contains(string(page), "`"+command+"`")
		if s.test || explained || !within(s.dir(), "internal/cli") || s.dir() == "internal/cli/kit" {
			continue
		}
		for n := range ast.Preorder(s.file) {
			if call, ok := n.(*ast.CallExpr); ok && lastName(call) == "Beside" {
				t.Errorf("A12: %s needs the node's machine: use the API, or say why in docs/tasks/api.md", s.path)
			}
		}
	}
}
