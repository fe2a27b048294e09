package servicehost

import (
	"context"
	"errors"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
	"github.com/holdfast-ha/holdfast/internal/node/operation/volumeops"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// guestLevel tells the plan of a guest which processor this node can give it.
func (s survey) guestLevel(ctx context.Context) {
	isForGuests := func(c *v1.RecipeCheck) bool {
		return c.GetName() == recipe.GuestCPU || c.GetName() == recipe.GuestState
	}
	if slices.ContainsFunc(s.q.GetChecks(), isForGuests) {
		s.Values[recipe.NodeLevel] = qemu.BestLevel(ctx)
	}
}

// makeGuestState makes the volume for a guest's UEFI variables and TPM, if the plan has one. It comes before the
// mirror, which may take all room, and which so proves to a later run that this is done.
func (j *job) makeGuestState(ctx context.Context, step *v1.WorkRequest_Mirror, have []*v1.SurveyedVolume) error {
	name := j.values[recipe.GuestState]
	if name == "" {
		return nil
	}
	if !slices.ContainsFunc(have, func(v *v1.SurveyedVolume) bool { return v.GetName() == recipe.StateVolumeName }) {
		err := commit(ctx, j.volumes.Create, &v1.CreateVolumeRequest{
			Group: j.service, Name: recipe.StateVolumeName, Size: nvram.VolumeSize,
			Rules: &v1.VolumeRules{Mirrors: step.GetMirrors(), Apart: []string{"host"}},
			Tags:  map[string]string{recipe.TagService: j.service, recipe.TagRecipe: j.recipe},

			Encryption: volumeops.EncryptedBy(step.GetUnlock()),
		})
		if err != nil {
			return err
		}
	}
	attached, err := call(ctx, j.volumes.Attach, &v1.AttachVolumeRequest{Volume: name})
	if err != nil {
		return err
	}
	if err = nvram.Format(attached.GetDevice(), nvram.State{}); err != nil {
		err = fmt.Errorf("volume %s: %w; delete it to begin anew", name, err)
	}
	// Force is for a program such as udev that has the device open.
	return errors.Join(err, commit(ctx, j.volumes.Detach, &v1.DetachVolumeRequest{Volume: name, Force: true}))
}
