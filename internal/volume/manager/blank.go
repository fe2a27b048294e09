package manager

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// blanking is the volume of the data path by which space is blanked. It is in no records: one that a vold has left, as
// it died, is removed by the next one.
func (g *group) blanking() []byte {
	id := g.ID()
	for i := range id {
		id[i] = ^id[i]
	}
	return id[:]
}

// blank the places where a volume begins and ends: what an earlier volume had there is not shown as its content. The
// data path does it, as it alone knows whether this machine may still write. The caller has g.change, and has not yet
// decided that the places are used.
func (g *group) blank(ctx context.Context, next *recordpb.Group, old, v *recordpb.Volume) (err error) {
	if g.behind != nil {
		return g.behind
	}
	places := layout.Fresh(old, v)
	if len(places) == 0 {
		return nil
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("the place of volume %s can't be cleared: %w", v.Name, err)
		}
	}()
	iod, id := g.m.iod, g.blanking()
	if err := iod.load(ctx, layout.Places(next, id, "."+v.Name, places)); err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, iod.remove(context.WithoutCancel(ctx), [][]byte{id}, true)) }()
	socket := filepath.Join(g.m.RunDir, "nbd", ondisk.ID(id).String())
	if err := iod.exportSocket(ctx, id, socket, false); err != nil {
		return err
	}
	return g.m.Iod.Zero(ctx, socket)
}
