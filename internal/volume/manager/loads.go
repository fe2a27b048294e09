package manager

import (
	"context"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/writeload"
)

func (m *Manager) keepSampling() {
	for m.Sleep(m.life, writeload.SampleEvery) {
		m.loads.Sample(m.life)
	}
}

type loadService struct{ *Manager }

func (s loadService) group(name string) (*group, error) {
	if s.LoadFiles == nil {
		return nil, refused("this machine keeps no records of write loads")
	}
	return s.Manager.group(name)
}

func (s loadService) Collect(ctx context.Context, q *v1.CollectLoadRequest) (*v1.CollectLoadResponse, error) {
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	return s.loads.Collect(ctx, partGroup{g}, q)
}

func (s loadService) Advise(ctx context.Context, q *v1.AdviseRequest) (*v1.AdviseResponse, error) {
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	return s.loads.Advise(ctx, partGroup{g}, q)
}

// loadedMachine implements [writeload.Machine].
type loadedMachine struct{ *Manager }

func (m loadedMachine) Files() writeload.Files { return m.LoadFiles }
func (m loadedMachine) Incarnation() uint64    { return m.iod.incarnation }

func (m loadedMachine) State(ctx context.Context) (*iodpb.StateResponse, error) {
	return m.iod.State(ctx)
}

func (m loadedMachine) Warn(err error, text string, args ...any) { _ = m.warnOnce(err, text, args...) }

func (m loadedMachine) Groups() (all []writeload.Group) {
	for _, g := range m.groups {
		all = append(all, partGroup{g})
	}
	return all
}
