package ring

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

func TestWhatAShortFileLacksIsNoHole(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if !knowsHoles(int(f.Fd())) {
		t.Skip("this file system is not asked for holes")
	}
	const mib = 1 << 20
	if _, err := f.WriteAt(make([]byte, 2*mib), 2*mib); err != nil {
		t.Fatal(err)
	}
	if err := f.Truncate(6 * mib); err != nil {
		t.Fatal(err)
	}
	holes, end := seekHoles(int(f.Fd()), 0, 8*mib)
	if !slices.Equal(holes, block.Spans{{From: 0, To: 2 * mib}, {From: 4 * mib, To: 6 * mib}}) || end != 8*mib {
		t.Errorf("holes %v up to %d", holes, end)
	}
}
