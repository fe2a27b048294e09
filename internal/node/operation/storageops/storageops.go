// Package storageops makes operations of single calls of vold, for a caller that can't wait for the answer, such as a
// browser. Each plan is vold's own dry run.
package storageops

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// Codes of risks.
const (
	// RiskRestore is one that vold names for the restore of a snapshot.
	RiskRestore = "restore"
	// RiskNoFailover: resources that mean "the only replica" can't start beside a second one.
	RiskNoFailover = "no-failover"
)

// Kinds are all of them.
var Kinds = operation.Kinds{
	define("dg-create", rehearse[*v1.CreateDiskGroupRequest], silent[v1.CreateDiskGroupResponse]),
	define("dg-add-disk", rehearse[*v1.AddDiskRequest], silent[v1.AddDiskResponse]),
	define("dg-replace-disk", rehearse[*v1.ReplaceDiskRequest], replaced),
	define("disk-evacuate", previewMoves, silent[v1.EvacuateResponse]),
	define("volume-create", previewVolume, silent[v1.CreateVolumeResponse]),
	define("volume-resize", rehearse[*v1.ResizeVolumeRequest], silent[v1.ResizeVolumeResponse]),
	define("volume-resize-fs", rehearse[*v1.ResizeFileSystemRequest], resized),
	define("volume-scrub", rehearse[*v1.ScrubVolumeRequest], silent[v1.ScrubVolumeResponse]),
	define("plex-add", rehearse[*v1.AddMirrorRequest], silent[v1.AddMirrorResponse]),
	define("snapshot-create", rehearse[*v1.CreateSnapshotsRequest], taken),
	define("snapshot-restore", previewRestore, restored),
	define("snapshot-delete", rehearse[*v1.DeleteSnapshotsRequest], silent[v1.DeleteSnapshotsResponse]),
	define("task-set", rehearse[*v1.SetTaskRequest], silent[v1.SetTaskResponse]),
	define("replica-create", previewReplica, (*v1.CreateReplicaResponse).GetNotes),
	define("replica-pause", rehearse[*v1.PauseReplicaRequest], silent[v1.PauseReplicaResponse]),
	define("replica-resume", rehearse[*v1.ResumeReplicaRequest], silent[v1.ResumeReplicaResponse]),
	define("replica-migrate", rehearse[*v1.MigrateReplicaRequest], silent[v1.MigrateReplicaResponse]),
}

const stepCall = "call"

// define a kind by its dry run, and by what people should know of its answer.
func define[Q proto.Message, R any](
	name string, preview func(context.Context, *operation.Env, *operation.Plan, Q) error, tell func(*R) []string,
) operation.Kind {
	return operation.Define(name, func(ctx context.Context, e *operation.Env, q Q) (*operation.Plan, error) {
		p := &operation.Plan{Title: titleOf(q)}
		if e.Begun(stepCall) {
			p.Step(stepCall, p.Title, neverTwice)
			return p, nil
		}
		p.Step(stepCall, p.Title, func(ctx context.Context) error {
			m, err := operation.Ask[R](ctx, e.Volumes, q)
			if err != nil {
				return err
			}
			e.Conclude(any(m).(proto.Message), "%s", strings.Join(tell(m), "\n"))
			if restore, ok := any(m).(*v1.RestoreSnapshotsResponse); ok {
				return awaitRewrites(ctx, e, any(q).(*v1.RestoreSnapshotsRequest).Group, restore.Replicated)
			}
			return nil
		})
		return p, preview(ctx, e, p, q)
	}).OnItsNode()
}

func titleOf(q proto.Message) string {
	method := apiclient.MethodOf(q)
	return audit.Describe("", "", fmt.Sprintf("%s/%s", method.Parent().Name(), method.Name()), q).Action
}

// neverTwice ends a run whose call has had no answer. A second one might add a mirror, or restore over new writes.
func neverTwice(context.Context) error {
	return operation.Refuse(errcode.Failed, "look before you repeat it",
		"a daemon has stopped meanwhile, so this may or may not have taken effect")
}

// awaitRewrites of replicated volumes, which nobody can use before.
func awaitRewrites(ctx context.Context, e *operation.Env, group string, volumes []string) error {
	if len(volumes) == 0 {
		return nil
	}
	isRewrite := func(t *v1.TaskInfo) bool {
		return t.Kind == "restore" && slices.Contains(volumes, strings.TrimPrefix(t.Volume, group+"/"))
	}
	return e.Until(ctx, func() (bool, error) {
		m, err := operation.Ask[v1.ListTasksResponse](ctx, e.Volumes, &v1.ListTasksRequest{})
		return !slices.ContainsFunc(m.GetTasks(), isRewrite), err
	})
}

func silent[R any](*R) []string { return nil }

func replaced(m *v1.ReplaceDiskResponse) (lines []string) {
	if len(m.GetLost()) > 0 {
		lines = append(lines, "No copy is left of "+human.List(m.Lost)+".")
	}
	if m.GetFormer() != "" {
		lines = append(lines, "The old disk is now "+m.Former+". Leave it connected while its group lists it.")
	}
	return append(lines, m.GetNotes()...)
}

func resized(m *v1.ResizeFileSystemResponse) []string {
	now := m.GetFileSystem()
	return []string{"File system: " + now.GetType() + ", " + human.Size(now.GetSize())}
}

func taken(m *v1.CreateSnapshotsResponse) (lines []string) {
	for _, s := range m.GetSnapshots() {
		lines = append(lines, s.GetGroup()+"/"+s.GetName()+" is taken.")
	}
	return lines
}

func restored(m *v1.RestoreSnapshotsResponse) []string {
	if len(m.GetUndo()) == 0 {
		return nil
	}
	return []string{"The state before is in " + human.List(m.Undo) + "."}
}
