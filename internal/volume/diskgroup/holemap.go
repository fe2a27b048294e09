package diskgroup

import (
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// checkHoleMap refuses a disk under records that lack its hole map. Its holes would show old bytes, and what is written
// meanwhile would turn into zeroes under the right records.
//
// Records with another map are refused only if they are in doubt. Else the disk has joined the group anew, and its
// header has not got that yet.
func checkHoleMap(g *recordpb.Group, f *Found, inDoubt bool) error {
	if f.GetHoleMap() == 0 || f.GroupID() != ondisk.IDOf(g.GetId()) {
		return nil
	}
	for _, d := range g.GetDisks() {
		if ondisk.IDOf(d.GetId()) != f.Disk || d.GetRemoved() {
			continue
		}
		if id := d.GetHoleMap().GetId(); id == 0 || id != f.GetHoleMap() && inDoubt {
			return &RefusedError{ErrHoleMap,
				fmt.Sprintf("the volumes on %s would read wrong data under generation %d", f.Path, g.GetGeneration()),
				"choose the side or the generation in which that disk has level 3, or go on without the disk"}
		}
	}
	return nil
}
