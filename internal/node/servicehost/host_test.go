package servicehost

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
	"github.com/holdfast-ha/holdfast/internal/node/siteplan"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == siteplan.SuperviseCommand {
		os.Exit(siteplan.Supervise(os.Args[2]))
	}
	os.Exit(m.Run())
}

// A rig is a host without a volume manager, and a service's directory.
type rig struct {
	*testing.T
	dir string
	// groupFor is the number of looks for which the service's group is still there.
	groupFor int
}

func newRig(t *testing.T) *rig { return &rig{T: t, dir: t.TempDir()} }

// work must fail with a text, or succeed if that is empty.
func (r *rig) work(q *v1.WorkRequest, failure string) {
	r.Helper()
	h := Host{RunDir: r.TempDir(), HasGroup: func(context.Context, string) (bool, error) {
		r.groupFor--
		return r.groupFor >= 0, nil
	}}
	q.Service, q.Recipe = "shop", "notes"
	err := h.Work(r.Context(), q, func(*v1.WorkResponse) {})
	if (err == nil) != (failure == "") || err != nil && !strings.Contains(err.Error(), failure) {
		r.Fatalf("want %q, got %v", failure, err)
	}
}

func (r *rig) fill(from, script, failure string) {
	r.Helper()
	fill := &v1.WorkRequest_Fill{Storage: recipe.Local, Dir: r.dir, From: from, Script: script,
		Secrets: []string{"password"}}
	r.work(&v1.WorkRequest{Step: &v1.WorkRequest_Fill_{Fill: fill}}, failure)
}

// has checks a file of the directory; "" stands for none.
func (r *rig) has(name, want string) {
	r.Helper()
	if text, _ := os.ReadFile(filepath.Join(r.dir, name)); strings.TrimSpace(string(text)) != want {
		r.Errorf("%s has %q, want %q", name, text, want)
	}
}

func (r *rig) write(path, text string) {
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		r.Fatal(err)
	}
}

func TestDataAreMadeOnce(t *testing.T) {
	r := newRig(t)
	r.fill("", `echo half >"$new/f"; printf 'no \033 room for %s' "$password"; false`, "no room for HIDDEN-SECRET")
	r.has("data/f", "")
	r.groupFor = 1
	r.fill("", `echo whole >"$new/f"`, "somebody has made the group")
	r.fill("", `echo whole >"$new/f"`, "")
	r.fill("", `echo again >"$new/f"`, "")
	r.has("data/f", "whole")
	r.has("unfinished.1/f", "half")
	r.has(".holdfast/name", "shop notes")
}

func TestAStaleCopyIsRefused(t *testing.T) {
	r, from := newRig(t), t.TempDir()
	r.write(from+"/f", "old")
	open, err := os.Open(from + "/f")
	if err != nil {
		t.Fatal(err)
	}
	r.fill(from, "", "uses "+from)
	open.Close()
	r.fill(from, "", "")
	r.fill(from, "", "")
	r.write(from+"/f", "newer")
	r.fill(from, "", "no copy of "+from)
	r.has("data/f", "old")
}

func TestOnlyAMarkedDirectoryIsErased(t *testing.T) {
	r := newRig(t)
	erase := &v1.WorkRequest{Step: &v1.WorkRequest_EraseDir{EraseDir: r.dir}}
	r.write(r.dir+"/f", "mine")
	r.work(erase, "is not empty")
	r.has("f", "mine")
	r.fill("", "", "")
	r.groupFor = 2 // this node lags
	r.work(erase, "")
	if err := vacant(r.dir); err != nil {
		t.Error(err)
	}
}

func TestADiskThatHasChangedIsNotErased(t *testing.T) {
	r := newRig(t)
	disk := r.dir + "/disk"
	r.write(disk, "XFSB")
	if err := os.Truncate(disk, 100<<20); err != nil {
		t.Fatal(err)
	}
	for _, planned := range []string{"", unknownContent} {
		step := &v1.WorkRequest_Disk_{Disk: &v1.WorkRequest_Disk{Path: disk, Content: planned}}
		r.work(&v1.WorkRequest{Step: step}, "has changed since the plan was made")
	}
}

func TestNeedsFormat(t *testing.T) {
	const ext4, xfs = "an ext2, ext3 or ext4 file system", "an XFS file system"
	for _, c := range []struct {
		stage, content  string
		needed, refused bool
	}{
		{"", "", true, false}, {recipe.FillBegun, "", true, false}, {recipe.FillBegun, unknownContent, true, false},
		{"", ext4, false, false}, {recipe.FillBegun, ext4, false, false},
		{"", unknownContent, false, true}, {"", xfs, false, true}, {recipe.FillBegun, xfs, false, true},
	} {
		if needed, err := needsFormat(c.stage, c.content); needed != c.needed || (err != nil) != c.refused {
			t.Errorf("%+v: %v, %v", c, needed, err)
		}
	}
}
