package volumeops

import (
	"context"
	"fmt"
	"path"
	"strings"

	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// MayDelete asks the volume's master whether it would refuse that. Without a master nothing is known.
func (v Volume) MayDelete(ctx context.Context) error {
	g, err := v.Group(ctx)
	if err != nil || g.GetMaster() == "" || named.Find(g.GetVolumes(), path.Base(v.Name)) == nil {
		return err
	}
	// A master that has this dry run misses a volume whose name none can have. An older one refuses the question.
	switch err := v.rehearseDeletion(ctx, g.GetName()+"/?"); {
	case operation.Unanswered(err):
		return err
	case !operation.HasCode(err, errcode.NotFound):
		return v.mayDeleteAtOlder(ctx)
	}
	err = v.rehearseDeletion(ctx, v.Name)
	if operation.HasCode(err, errcode.Invalid) { // the request is fine, and something else needs the volume
		return failure.Conflict("%v", err)
	}
	return err
}

func (v Volume) rehearseDeletion(ctx context.Context, name string) error {
	command, err := anypb.New(&v1.DeleteVolumeRequest{Volume: name})
	if err != nil {
		return err
	}
	return operation.Tell(ctx, v.Vold, &v1.RehearseCommandRequest{Command: command})
}

// mayDeleteAtOlder looks for the common reasons of a refusal.
func (v Volume) mayDeleteAtOlder(ctx context.Context) error {
	group, name, _ := strings.Cut(v.Name, "/")
	replicas, err := operation.Ask[v1.ListReplicasResponse](ctx, v.Vold, &v1.ListReplicasRequest{Group: group})
	if err != nil {
		return err
	}
	for _, r := range replicas.GetReplicas() {
		if named.Find(r.GetVolumes(), name) != nil {
			return failure.Conflict("volume %s belongs to replica %s", v.Name, r.GetName()).
				Then("take it out first, with holdfast replica remove or holdfast replica delete")
		}
	}
	all, err := operation.Ask[v1.ListSnapshotsResponse](ctx, v.Vold, &v1.ListSnapshotsRequest{Group: group})
	for _, s := range all.GetSnapshots() {
		if s.GetSource() == name && s.GetKind() == "space-optimised" && s.GetState() != states.SnapshotDeleted {
			return failure.Conflict("snapshot %s/%s needs %s", group, s.GetName(), v.Name).
				Then(fmt.Sprintf("delete it first: holdfast snapshot delete %s/%s", group, s.GetName()))
		}
	}
	return err
}
