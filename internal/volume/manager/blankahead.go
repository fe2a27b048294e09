package manager

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Zeroing can take hours. A call of another site can't wait so long, nor can a command that holds up the group's other
// replicas. They have the space zeroed ahead, in the background, and are repeated until that is done.

// zeroPoll is the pause of a command that waits for zeroing in the background.
const zeroPoll = time.Second

// awaitsZeroing marks the error of a command that has changed nothing, because some site zeroes space in the
// background. The command holds no lock meanwhile, so a takeover does not wait for it.
type awaitsZeroing struct{ error }

func (a awaitsZeroing) Unwrap() error { return a.error }

// repeatWhileZeroing repeats try until the space is zeroed, or the caller's deadline is near.
func (m *Manager) repeatWhileZeroing(ctx context.Context, try func() error) error {
	r := requestOf(ctx)
	for {
		err := try()
		if !errors.As(err, new(awaitsZeroing)) {
			return err
		}
		late := r.Within > 0 && m.Now()+zeroPoll > r.until
		if late || !m.Sleep(ctx, zeroPoll) {
			return err
		}
	}
}

// blankAhead zeroes the vacant space that new volumes would get, and changes no record. It returns [awaitsZeroing]
// while that goes on in the background. The caller does not have g.change.
func (g *group) blankAhead(ctx context.Context, volumes []*recordpb.Volume) error {
	var pending error
	for _, v := range volumes {
		err := g.blankOneAhead(ctx, v)
		if _, slow := errors.AsType[*unzeroed](err); slow {
			pending = awaitsZeroing{refused("%v. Repeat the command when that has ended", err)}
		} else if err != nil {
			return err
		}
	}
	return pending
}

func (g *group) blankOneAhead(ctx context.Context, v *recordpb.Volume) error {
	if g.isZeroing(v.Name) {
		return &unzeroed{volume: v.Name}
	}
	if err := g.zeroFaults[v.Name]; err != nil {
		delete(g.zeroFaults, v.Name) // the next command tries again
		return err
	}
	defer g.m.Lock(&g.change)()
	config := g.Config()
	places := vacant(config, layout.Fresh(nil, v))
	err := g.blankPlaces(ctx, config, v.Name, places)
	if slow, ok := errors.AsType[*unzeroed](err); ok {
		g.zeroAside(slow)
	}
	if err == nil && !rehearses(ctx) {
		g.zeroed = layout.Joined(g.zeroed, places)
	}
	return err
}

// noteZeroFault for a command that waits. It would otherwise begin the zeroing again and again.
func (g *group) noteZeroFault(volume string, err error) {
	if err == nil {
		delete(g.zeroFaults, volume)
		return
	}
	if g.zeroFaults == nil {
		g.zeroFaults = map[string]error{}
	}
	g.zeroFaults[volume] = err
}
