package servicehost

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/node/operation/volumeops"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

func (j *job) volumeName() string { return j.service + "/" + recipe.VolumeName }

// imported is the service's disk group if this node has it, else nil.
func (j *job) imported(ctx context.Context) (*v1.DiskGroupInfo, error) {
	list, err := call(ctx, j.groups.List, &v1.ListDiskGroupsRequest{Imported: true})
	for _, g := range list.GetGroups() {
		if g.GetName() == j.service {
			return g, nil
		}
	}
	return nil, err
}

func (j *job) makeMirror(ctx context.Context, step *v1.WorkRequest_Mirror) error {
	switch g, err := j.imported(ctx); {
	case err != nil:
		return err
	case g != nil && g.GetId() != step.GetGroupId():
		return fmt.Errorf("somebody has made the disk group %s meanwhile", j.service)
	case g != nil:
	case step.GetGroupId() != "":
		q := &v1.ImportDiskGroupRequest{Group: step.GetGroupId(), Shared: true}
		if err := commit(ctx, j.groups.Import, q); err != nil {
			return err
		}
	default:
		q := &v1.CreateDiskGroupRequest{Name: j.service, Disks: step.GetDisks(), Shared: true}
		if len(step.GetUnlock()) > 0 { // only then do its hole maps begin empty
			q.Level = terms.EncryptionLevel
		}
		if err := commit(ctx, j.groups.Create, q); err != nil {
			return err
		}
	}
	volumes, err := j.volumesOf(ctx, j.service)
	if err != nil {
		return err
	}
	if made, err := recipe.Owns(j.service, j.recipe, volumes); made || err != nil {
		return err
	}
	if len(step.GetUnlock()) > 0 {
		q := &v1.SetDiskGroupRequest{Name: j.service, Level: terms.EncryptionLevel}
		if err := commit(ctx, j.groups.Set, q); err != nil {
			return err
		}
	}
	if err := j.makeGuestState(ctx, step, volumes); err != nil {
		return err
	}
	return j.during(func() error {
		_, err := call(ctx, j.volumes.Create, &v1.CreateVolumeRequest{
			Group: j.service, Name: recipe.VolumeName, Size: step.GetSize(),
			Rules: &v1.VolumeRules{Mirrors: step.GetMirrors(), Apart: []string{"host"}},
			Tags:  map[string]string{recipe.TagService: j.service, recipe.TagRecipe: j.recipe},

			Encryption: volumeops.EncryptedBy(step.GetUnlock()),
		})
		return err
	}, func() *v1.WorkResponse { return j.task(ctx, "zeroes the mirror") })
}

// task says how far the work on the volume has got.
func (j *job) task(ctx context.Context, progress string) *v1.WorkResponse {
	r := &v1.WorkResponse{Progress: progress}
	list, _ := call(ctx, j.tasks.List, &v1.ListTasksRequest{}) // then there are no numbers
	for _, t := range list.GetTasks() {
		if t.GetVolume() == j.volumeName() {
			r.Done, r.Total = r.Done+t.GetDone(), r.Total+t.GetTotal()
		}
	}
	return r
}

// ownVolume returns the tags of the service's volume, which this node must serve.
func (j *job) ownVolume(ctx context.Context) (map[string]string, error) {
	if g, err := j.imported(ctx); g == nil {
		return nil, errors.Join(err, fmt.Errorf("this node no longer has the disk group %s", j.service))
	}
	volumes, err := j.volumesOf(ctx, j.service)
	if err != nil {
		return nil, err
	}
	if made, err := recipe.Owns(j.service, j.recipe, volumes); !made {
		return nil, errors.Join(err, fmt.Errorf("the service has no volume %s", j.volumeName()))
	}
	i := slices.IndexFunc(volumes, func(v *v1.SurveyedVolume) bool { return v.GetName() == recipe.VolumeName })
	return volumes[i].GetTags(), nil
}

func (j *job) tag(ctx context.Context, tags map[string]string) error {
	return commit(ctx, j.volumes.Set, &v1.SetVolumeRequest{Volume: j.volumeName(), Tags: tags})
}

func (j *job) deport(ctx context.Context) error {
	if g, err := j.imported(ctx); g == nil {
		return err
	}
	return commit(ctx, j.groups.Deport, &v1.DeportDiskGroupRequest{Name: j.service})
}

func (j *job) awaitMirror(ctx context.Context) error {
	for {
		shown, err := call(ctx, j.volumes.Show, &v1.ShowVolumeRequest{Volume: j.volumeName()})
		if err != nil {
			return err
		}
		switch v := shown.GetVolume(); v.GetState() {
		case v1.VolumeState_VOLUME_STATE_HEALTHY:
			return nil
		case v1.VolumeState_VOLUME_STATE_SYNCING:
			j.report(j.task(ctx, "copies the mirror"))
		default:
			j.say("waits for volume %s: %s", j.volumeName(), strings.Join(v.GetConditions(), "; "))
		}
		if err := retry.Sleep(ctx, pollEvery); err != nil {
			return err
		}
	}
}

// destroy the service's disk group, unless that has anything else, or another identity than id.
func (j *job) destroy(ctx context.Context, id string) error {
	g, err := j.imported(ctx)
	wasDeported := g == nil
	if wasDeported && err == nil {
		if err = commit(ctx, j.groups.Import, &v1.ImportDiskGroupRequest{Group: id, Shared: true}); err == nil {
			g, err = j.imported(ctx)
		}
	}
	if err != nil {
		return err
	}
	if g.GetId() != id {
		return fmt.Errorf("somebody has made another disk group %s meanwhile", j.service)
	}
	volumes, err := j.volumesOf(ctx, j.service)
	if err != nil {
		return err
	}
	err = recipe.OwnsAlone(j.service, j.recipe, volumes)
	if err == nil && g.GetDisksMissing() > 0 { // that disk would bring the group back
		err = fmt.Errorf("disk group %s lacks a disk: bring it back, and repeat this. If it is gone for good, run "+
			"holdfast dg import %[1]s --force and holdfast dg destroy %[1]s --force", j.service)
	}
	if err != nil {
		if wasDeported {
			err = errors.Join(err, j.deport(ctx))
		}
		return err
	}
	return commit(ctx, j.groups.Destroy, &v1.DestroyDiskGroupRequest{Name: j.service, Force: true})
}
