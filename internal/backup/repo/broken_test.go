package repo

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

const (
	unmarkedStep = "	if err := r.requireUnmarked(ctx, m); err != nil {\n		return Backup{}, err\n	}\n"
	presentStep  = "	if err := r.requirePresent(ctx, m); err != nil {\n		return Backup{}, err\n	}\n"
)

func TestBrokenVariants(t *testing.T) {
	testkit.BrokenVariants(t, []testkit.Variant{
		{"marks are ignored", "backup.go", unmarkedStep, ""},
		{"packs are not looked for", "backup.go", presentStep, ""},
		{"the two checks change places", "backup.go", unmarkedStep + presentStep, presentStep + unmarkedStep},
		{"manifests are read once", "prune.go", "m *Manifest) { p.spare(m) })", "m *Manifest) {})"},
		{"a mark goes before its packs", "prune.go", "return !gone[name] }", "return false }"},
		{"any unfinished backup goes", "prune.go", "newest.Number > m.Number", "newest.Number > 0"},
		{"a pack keeps its name", "packwriter.go", "w.pack.try++", "w.pack.try = 1"},
		{"a pack is dropped early", "build.go", "p.used -= freed; p.used > 0", "p.used -= freed; freed == 0"},
		{"a failed diff is empty", "changes.go",
			"if err != nil {\n\t\t\treturn errors.Join(errDiff, err)\n\t\t}", "_ = err"},
	}, "TestSimulation", "UNSAFE")
	testkit.BrokenVariants(t, []testkit.Variant{
		{"bad packs are reused", "backup.go", "maps.Copy(u.unfit, damage.packs)", ""},
	}, "TestDamageDoesNotSpread", "the backup is not complete")
}
