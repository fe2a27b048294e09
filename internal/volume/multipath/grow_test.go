package multipath

import (
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

func TestDiskGrowsAsFarAsAllPaths(t *testing.T) {
	w, a, b := pair(t)
	a.grown = public
	if w.Measure(); w.Info().Size != 2*public {
		t.Errorf("%d bytes, although one path has not grown", w.Info().Size)
	}
	b.grown = public
	if w.Measure(); w.Info().Size != 3*public {
		t.Errorf("%d bytes after both paths have grown", w.Info().Size)
	}
}

func TestHeaderGrownByAnotherNodeFailsOnlyPathsThatAreTooSmall(t *testing.T) {
	w, a, _ := pair(t)
	h, err := ondisk.DecodeHeader(w.medium[0], 0)
	if err != nil {
		t.Fatal(err)
	}
	ondisk.Grow(h.DiskHeader, 3*public)
	writes, err := h.Writes()
	if err != nil {
		t.Fatal(err)
	}
	a.grown, w.medium[0] = public, writes[0].Data
	w.loop.RunFor(2 * time.Second)
	if all := w.Status(); all[0].State != Active || all[0].Failures != 0 || all[1].State.Works() {
		t.Errorf("paths: %+v", all)
	}
}
