package storageops

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview/secondreplica"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

func note(p *operation.Plan, lines []string) {
	for _, line := range lines {
		p.Note("%s", line)
	}
}

func rehearse[Q proto.Message](ctx context.Context, e *operation.Env, p *operation.Plan, q Q) error {
	command, err := anypb.New(q)
	if err != nil {
		return err
	}
	m, err := operation.Ask[v1.RehearseCommandResponse](ctx, e.Volumes, &v1.RehearseCommandRequest{Command: command})
	note(p, m.GetChanges())
	if len(m.GetChanges()) == 0 {
		p.Note("It would succeed, and would change no setting.")
	}
	return err
}

func previewVolume(ctx context.Context, e *operation.Env, p *operation.Plan, q *v1.CreateVolumeRequest) error {
	dry := proto.CloneOf(q)
	dry.DryRun = true
	m, err := operation.Ask[v1.CreateVolumeResponse](ctx, e.Volumes, dry)
	v := m.GetVolume()
	p.Preview = m
	p.Note("%s/%s would be a %s volume of %s.", q.Group, q.Name, v.GetLayout(), human.Size(v.GetSize()))
	for _, plex := range v.GetPlexes() {
		p.Note("Plex %d would lie on %s.", plex.GetNumber(), human.List(plex.GetDisks()))
	}
	note(p, v.GetConditions())
	return err
}

func previewMoves(ctx context.Context, e *operation.Env, p *operation.Plan, q *v1.EvacuateRequest) error {
	dry := proto.CloneOf(q)
	dry.DryRun = true
	m, err := operation.Ask[v1.EvacuateResponse](ctx, e.Volumes, dry)
	p.Preview = m
	for _, move := range m.GetMoves() {
		to := "other disks, piece by piece"
		if !move.Partial {
			to = human.List(move.To)
		}
		p.Note("%s of %s would move from %s to %s.", human.Size(move.Size), move.Volume, human.List(move.From), to)
	}
	if len(m.GetMoves()) == 0 {
		p.Note("Nothing has to move.")
	}
	return err
}

func previewRestore(ctx context.Context, e *operation.Env, p *operation.Plan, q *v1.RestoreSnapshotsRequest) error {
	dry := proto.CloneOf(q)
	dry.DryRun = true
	m, err := operation.Ask[v1.RestoreSnapshotsResponse](ctx, e.Volumes, dry)
	if err != nil {
		return err
	}
	p.Preview = m
	p.Note("It would restore %s, where %s differ.", strings.Join(m.Sources, ", "), human.Size(m.Bytes))
	for _, risk := range m.Risks {
		p.Risk(RiskRestore, q.Group, risk, "text", risk) // vold has no codes for them
	}
	return nil
}

func previewReplica(ctx context.Context, e *operation.Env, p *operation.Plan, q *v1.CreateReplicaRequest) error {
	dry := proto.CloneOf(q)
	dry.DryRun = true
	m, err := operation.Ask[v1.CreateReplicaResponse](ctx, e.Volumes, dry)
	if err != nil {
		return err
	}
	p.Preview = m
	note(p, slices.Concat(m.Actions, m.Notes))
	list, err := operation.Ask[v1.ListReplicasResponse](ctx, e.Volumes, &v1.ListReplicasRequest{Group: q.Group})
	if len(list.GetReplicas()) == 0 {
		return err
	}
	// A machine without a cluster has no resources.
	export, _ := operation.Ask[v1.ExportResponse](ctx, e.Cluster, &v1.ExportRequest{HideSecrets: true})
	if warning := secondreplica.Warning(export.GetConfiguration(), list.Replicas[0]); warning != "" {
		p.Risk(RiskNoFailover, q.Group, warning)
	}
	return nil
}
