package manager

import (
	"context"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Scrub starts one, or lets one go on. It may take days: that it is wanted, and how far it is, stands in the records.
func (s volumeService) Scrub(ctx context.Context, q *v1.ScrubVolumeRequest) (*v1.ScrubVolumeResponse, error) {
	g, v, err := s.find(q.Volume)
	if err != nil {
		return nil, err
	}
	say := func() { rehearsal.Of(ctx).Say("%s is being scrubbed already.", records.Title(g.Config(), v)) }
	if !rehearsal.Active(ctx) {
		say = nil
	}
	return &v1.ScrubVolumeResponse{}, g.scrubs.Start(ctx, v, say)
}

// setScrub pauses a scrub, lets it go on, or gives it up.
func (m *Manager) setScrub(ctx context.Context, volume string, q *v1.SetTaskRequest) error {
	g, x, err := m.find(volume)
	if err != nil {
		return err
	}
	return g.scrubs.Set(ctx, x, q)
}

// scrubbedGroup implements [scrub.Group].
type scrubbedGroup struct{ partGroup }

func (scrubbedGroup) ForUpkeep(ctx context.Context) context.Context { return rehearsal.ForUpkeep(ctx) }

func (g scrubbedGroup) Upkeep(ctx context.Context, action string, f func(*recordpb.Group) error) error {
	return g.group.Edit(ctx, records.ByVold(action), false, f)
}

func (g scrubbedGroup) NoteProgress(ctx context.Context, f func(*recordpb.Group) error) error {
	return g.Upkeep(ctx, records.Progress, f)
}

func (g scrubbedGroup) Serves(c *recordpb.Group, v *recordpb.Volume) bool {
	return g.runs(v) && g.MissingSoleDisk(c, v) == ""
}

func (scrubbedGroup) HasTask(c *recordpb.Group, v *recordpb.Volume, state *iodpb.StateResponse) bool {
	return len(tasks(c, v, state)) > 0
}

func (g scrubbedGroup) Mends(ctx context.Context, v *recordpb.Volume, state *iodpb.StateResponse) bool {
	return g.replicas.MendsAfterScrub(ctx, v, state)
}
