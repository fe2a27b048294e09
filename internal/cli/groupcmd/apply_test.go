package groupcmd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// TestApply runs the files of testdata/apply one after another against one
// cluster. Whatever is wrong with one, all of it is reported and nothing changes.
func TestApply(t *testing.T) {
	s := holdfast.NewSite(t)
	files, err := filepath.Glob("testdata/apply/*.yaml")
	if err != nil || len(files) < 5 {
		t.Fatal(files, err)
	}
	var b strings.Builder
	for _, f := range files {
		before, _ := s.State(t.Context())
		dry := s.Run(t, "apply", "--dry-run", "-f", f)
		if now, _ := s.State(t.Context()); !proto.Equal(before, now) {
			t.Errorf("%s: a dry run has changed the state", f)
		}
		got := s.Run(t, "apply", "-f", f)
		fmt.Fprintf(&b, "$ holdfast apply -f %s\n%s\n", f, got)
		after, _ := s.State(t.Context())
		if changed := !proto.Equal(state.Configuration(before),
			state.Configuration(after)); changed != strings.Contains(got, "applied: revision") {
			t.Errorf("%s: changed %v:\n%s", f, changed, got)
		}
		if _, refusal, refused := strings.Cut(got, "stderr:\n"); refused && !strings.HasSuffix(dry, refusal) {
			t.Errorf("%s: a dry run says\n%s\nbut it is\n%s", f, dry, refusal)
		}
	}
	clitest.Golden(t, "apply", b.String())
}

// What export prints applies back unchanged.
func TestExportApplies(t *testing.T) {
	s := holdfast.NewSite(t)
	name := filepath.Join(t.TempDir(), "all.yaml")
	text := s.Run(t, "export")
	if err := os.WriteFile(name, []byte(strings.TrimSuffix(text, "exit 0\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	got := s.Run(t, "apply", "-f", name, "--prune", "--base-revision", "1")
	if got != "nothing to change: revision 1\nexit 0\n" {
		t.Errorf("%s\n%s", text, got)
	}
	s.Change(func(st *statepb.State, _ *api.Local) { st.ConfigRevision++ })
	if got := s.Run(t, "apply", "-f", name, "--base-revision", "1"); !strings.HasSuffix(got, "exit 4\n") ||
		!strings.Contains(got, errcode.Stale) {
		t.Error(got)
	}
}

// Faults of reading are told even when no daemon answers.
func TestApplyWithoutADaemon(t *testing.T) {
	name := filepath.Join(t.TempDir(), "x.yaml")
	if err := os.WriteFile(name, []byte("kind: Grup\nname: web\nsystemList: n1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	got := holdfast.Run(t, "--api", "/nowhere/api.sock", "apply", "-f", name)
	for _, want := range []string{name + ":1:7:", name + ":3:13:", "[HF1002]",
		"checks that need its configuration were skipped", "exit 2"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in\n%s", want, got)
		}
	}
}
