package backup

// What the API needs of a service's backups. All ways to the repository come from the service's schedule.

import (
	"context"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/backup/schedule"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// ProgressOf a backup or a drill of a service on this node. Empty: none is under way.
func (n Node) ProgressOf(ctx context.Context, service string) (string, error) {
	s, err := findSubject(ctx, n.Session, []string{service})
	if err != nil {
		return "", err
	}
	return n.progressOf(s), nil
}

// BackupsOf a service, the oldest first. It goes by the cluster's records, so the service need not run.
func (n Node) BackupsOf(ctx context.Context, service string) (*repo.Repository, []repo.Backup, error) {
	g, _, err := sharedGroup(ctx, n.Session, service)
	if err != nil {
		return nil, nil, err
	}
	plan := schedule.Of(named.Find(g.GetVolumes(), recipe.VolumeName).GetTags())
	if plan == nil {
		return nil, nil, failure.Conflict("%s has no schedule of backups", service)
	}
	r, err := placeOf(plan).Open(ctx, repo.Options{})
	if err != nil {
		return nil, nil, err
	}
	all, err := r.List(ctx)
	all = slices.DeleteFunc(all, func(b repo.Backup) bool { return b.Service != service })
	slices.SortStableFunc(all, func(a, b repo.Backup) int { return a.Taken.Compare(b.Taken) })
	return r, all, err
}

// RestoreBeside returns the restore of a good backup as a second service. It lacks only its Create.
func (n Node) RestoreBeside(ctx context.Context, q *v1.RestoreBackupRequest) (*ServiceRestore, error) {
	if q.GetNewName() == "" || q.GetNewName() == q.GetName() {
		return nil, failure.Usage("a restore overwrites nothing, so the copy needs a name of its own")
	}
	r, all, err := n.BackupsOf(ctx, q.GetName())
	if err != nil {
		return nil, err
	}
	b, err := ByID(all, q.GetBackup())
	if err != nil {
		return nil, err
	}
	if !b.IsGood() {
		return nil, failure.Conflict("backup %s is damaged: %s", b.ShortID(), b.Damage).
			Then("take another one; holdfast backup mount shows what is left of it")
	}
	chosen := Chosen{Backup: b, repository: r}
	if chosen.Manifest, err = r.Manifest(ctx, b); err != nil {
		return nil, err
	}
	nodes, err := n.nodesOfCopy(ctx, q)
	if err != nil {
		return nil, err
	}
	creation := &v1.CreateServiceRequest{Name: q.GetNewName(), Address: q.GetAddress(), Nodes: nodes}
	return &ServiceRestore{Node: n, Chosen: chosen, Request: creation}, nil
}

// nodesOfCopy include this one, which writes the data.
func (n Node) nodesOfCopy(ctx context.Context, q *v1.RestoreBackupRequest) ([]string, error) {
	shown, err := operation.Ask[v1.ShowServiceResponse](ctx, n.Cluster, &v1.ShowServiceRequest{Name: q.GetName()})
	if err != nil {
		return nil, err
	}
	nodes := q.GetNodes()
	if len(nodes) == 0 {
		nodes = shown.GetDocument().GetNodes()
	}
	if self := shown.GetSource().GetNode(); !slices.Contains(nodes, self) {
		return nil, failure.Usage("%s writes the data, so it must be one of the copy's nodes", self)
	}
	return nodes, nil
}
