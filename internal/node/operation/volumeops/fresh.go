package volumeops

import (
	"context"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// FormattingTag marks a volume whose first content is not complete. Only such a volume may be overwritten.
const FormattingTag = "formatting"

// A Fresh volume is one that a run makes and fills. Its tag tells a resumed run from a stranger's volume of that name.
type Fresh struct {
	Volume
	e    *operation.Env
	mark string
	// Unlock has the ways to unlock it. Without any, it is not encrypted.
	Unlock []string
}

// NewFresh is called by a plan.
func NewFresh(e *operation.Env, name string) Fresh {
	return Fresh{Volume: Volume{e.Volumes, name}, e: e, mark: e.Remember("mark", fmt.Sprint(e.Now().UnixNano()))}
}

// Make the volume, and call fill. It can be repeated until Finish, and leaves nothing if it fails for good.
func (v Fresh) Make(ctx context.Context, size int64, mirrors uint32, fill func() error) error {
	if err := v.create(ctx, size, mirrors); err != nil {
		return err
	}
	err := fill()
	if IsFinal(ctx, err) {
		return Undo(ctx, v.Vold, err, v.Name)
	}
	return err
}

func (v Fresh) create(ctx context.Context, size int64, mirrors uint32) error {
	if _, err := v.Shared(ctx); err != nil {
		return err
	}
	there, err := v.Info(ctx)
	switch {
	case operation.HasCode(err, errcode.NotFound):
	case err != nil:
		return err
	case there.GetTags()[FormattingTag] != v.mark:
		return failure.Conflict("volume %s exists", v.Name)
	default:
		return nil
	}
	v.e.ShowBy(v.Zeroing)
	defer v.e.ShowBy(nil)
	group, name, _ := strings.Cut(v.Name, "/")
	return operation.Tell(ctx, v.Vold, &v1.CreateVolumeRequest{
		Group: group, Name: name, Size: size, Rules: &v1.VolumeRules{Mirrors: mirrors},
		Tags: map[string]string{FormattingTag: v.mark}, Encryption: EncryptedBy(v.Unlock),
	})
}

// Finish is a step of its own, so that Make is recorded as done before the tag goes.
func (v Fresh) Finish(ctx context.Context) error {
	return operation.Tell(ctx, v.Vold, &v1.SetVolumeRequest{Volume: v.Name, Tags: map[string]string{FormattingTag: ""}})
}

// IsFinal says whether a step has failed or was interrupted, and has not merely missed an answer.
func IsFinal(ctx context.Context, err error) bool {
	return err != nil && (ctx.Err() != nil || !operation.Unanswered(err))
}

// Undo deletes the volumes that were made before a failure, and returns that.
func Undo(ctx context.Context, vold operation.Daemon, cause error, made ...string) error {
	for _, name := range slices.Backward(made) { // the snapshot of a disk would take that of its state along
		q := &v1.DeleteVolumeRequest{Volume: name, Purge: true}
		err := operation.Tell(context.WithoutCancel(ctx), vold, q)
		if err != nil && !operation.HasCode(err, errcode.NotFound) {
			cause = failure.WithNext(cause, "remove what is left: holdfast volume delete "+name)
		}
	}
	return cause
}

// RefuseUnfinished refuses a volume whose creation was interrupted. Its tag allows it to be overwritten.
func RefuseUnfinished(v *v1.VolumeInfo) error {
	if v.GetTags()[FormattingTag] == "" {
		return nil
	}
	name := v.GetGroup() + "/" + v.GetName()
	return failure.Conflict("an interrupted creation has left the volume %s", name).
		Then("run holdfast volume delete " + name + ", and create it again")
}
