package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/backup/imagefs"
	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/sitedrill"
)

// nowhere takes a restore that only proves that it can be done.
type nowhere struct{}

func (nowhere) WriteAt(b []byte, _ int64) (int, error) { return len(b), nil }

// drill reads the whole of the newest backup as a restore does, and then starts the service on it in a sandbox (K9).
// It writes to no disk, so it needs no room, and leaves no data behind.
func (n Node) drill(ctx context.Context, r *repo.Repository, s *subject) (verdict string, _ error) {
	all, err := r.List(ctx)
	if err != nil {
		return "", err
	}
	series := repo.OfSeries(all, s.series())
	if len(series) == 0 {
		return "", failure.Conflict("%s has no backup yet", s.name()).Then("take one with holdfast backup run")
	}
	c := Chosen{Backup: series[len(series)-1], repository: r}
	if c.Manifest, err = r.Manifest(ctx, c.Backup); err != nil {
		return "", err
	}
	began := time.Now()
	var images []*repo.Image
	for _, v := range c.Volumes {
		image, err := c.Image(v.Name)
		if err != nil {
			return "", err
		}
		if err := c.copy(ctx, n.Session, image, nowhere{}); err != nil {
			return "", err
		}
		images = append(images, image)
	}
	verdict = fmt.Sprintf("backup %s was read in %v", c.ShortID(), time.Since(began).Round(100*time.Millisecond))
	if s.service == "" {
		return verdict, nil
	}
	began = time.Now()
	n.Show("drill of " + s.service + ": starting it in a sandbox")
	defer n.End()
	started, err := n.startCopy(ctx, s, images)
	return fmt.Sprintf("%s, and %v later %s", verdict, time.Since(began).Round(100*time.Millisecond), started), err
}

func (n Node) startCopy(ctx context.Context, s *subject, images []*repo.Image) (verdict string, failed error) {
	state, err := n.groupsAndTypes(ctx)
	if err != nil {
		return "", err
	}
	_, self, err := sharedGroup(ctx, n.Session, s.group)
	if err != nil {
		return "", err
	}
	files, err := imagefs.Hide(served(ctx, images...))
	if err != nil {
		return "", err
	}
	defer func() { failed = errors.Join(files.Err(), failed, files.Close()) }()
	devices := map[string]string{}
	for _, image := range images {
		if devices[s.group+"/"+image.Name], err = files.Device(image.Name); err != nil {
			return "", err
		}
	}
	return sitedrill.RunRestored(ctx, state, s.service, self, devices)
}

func (n Node) groupsAndTypes(ctx context.Context) (*statepb.State, error) {
	exported, err := operation.Ask[v1.ExportResponse](ctx, n.Cluster, &v1.ExportRequest{})
	if err != nil {
		return nil, err
	}
	types, err := operation.Ask[v1.ListTypesResponse](ctx, n.Cluster, &v1.ListTypesRequest{})
	state := &statepb.State{Groups: map[string]*v1.Group{}, Types: map[string]*v1.ResourceType{}}
	for _, g := range exported.GetConfiguration().GetGroups() {
		state.Groups[g.GetName()] = g
	}
	for _, t := range types.GetTypes() {
		state.Types[t.GetName()] = t
	}
	return state, err
}
