package manager

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/zeroing"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Zeroing can take hours. A call of another site can't wait so long, nor can a command that holds up the group's other
// replicas. They have the space zeroed ahead, in the background, and are repeated until that is done.

// zeroPoll is the pause of a command that waits for zeroing in the background.
const zeroPoll = time.Second

// repeatWhileZeroing repeats try until the space is zeroed, or the caller's deadline is near.
func (m *Manager) repeatWhileZeroing(ctx context.Context, try func() error) error {
	r := calls.RequestOf(ctx)
	for {
		err := try()
		if !errors.As(err, new(calls.AwaitsZeroing)) {
			return err
		}
		late := r.Within > 0 && m.Now()+zeroPoll > r.Until
		if late || !m.Sleep(ctx, zeroPoll) {
			return err
		}
	}
}

// BlankAhead zeroes the vacant space that new volumes would get, and changes no record. It returns [AwaitsZeroing]
// while that goes on in the background. The caller does not have g.change.
func (g *group) BlankAhead(ctx context.Context, volumes []*recordpb.Volume) error {
	var pending error
	for _, v := range volumes {
		err := g.zeroes.Ahead(ctx, v, rehearsal.Active(ctx))
		if _, slow := errors.AsType[*zeroing.Pending](err); slow {
			pending = calls.AwaitsZeroing{Err: refused("%v. Repeat the command when that has ended", err)}
		} else if err != nil {
			return err
		}
	}
	return pending
}
