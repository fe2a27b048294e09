package servicehost

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

func (j *job) fill(ctx context.Context, step *v1.WorkRequest_Fill) error {
	if step.GetStorage() == recipe.Local {
		return j.fillDir(ctx, step)
	}
	tags, err := j.ownVolume(ctx)
	switch {
	case err != nil:
		return err
	case step.GetCompare() && tags[recipe.TagFill] != recipe.FillDone:
		return nil
	case step.GetStorage() == recipe.Volume:
		return j.fillVolume(ctx, step, tags)
	}
	if tags[recipe.TagCopyOf] != "" { // they become the data of this service
		if err := j.tag(ctx, map[string]string{recipe.TagCopyOf: ""}); err != nil {
			return err
		}
	}
	device, err := j.attach(ctx)
	if err != nil {
		return err
	}
	if err := j.format(ctx, device, tags[recipe.TagFill]); err != nil {
		return err
	}
	if err := mount(device, step.GetDir()); err != nil {
		return err
	}
	err = j.fillDir(ctx, step)
	if busy := unix.Unmount(step.GetDir(), 0); busy != nil {
		err = errors.Join(err, fmt.Errorf("%s can't be unmounted: %w; end what uses it", step.GetDir(), busy))
	}
	return err
}

func (j *job) attach(ctx context.Context) (device string, _ error) {
	attached, err := call(ctx, j.volumes.Attach, &v1.AttachVolumeRequest{Volume: j.volumeName()})
	return attached.GetDevice(), err
}

// format makes the file system unless the volume has had one (H2).
func (j *job) format(ctx context.Context, device, stage string) error {
	if stage == recipe.FillDone {
		return nil
	}
	content, err := contentOf(device)
	if err != nil {
		return err
	}
	needed, err := needsFormat(stage, content)
	if err != nil {
		return fmt.Errorf("volume %s %w", j.volumeName(), err)
	}
	if needed {
		j.say("makes the file system")
		if err := j.tag(ctx, map[string]string{recipe.TagFill: recipe.FillBegun}); err != nil {
			return err
		}
		// A new volume has nothing to discard.
		if err := j.run(ctx, `mkfs.ext4 -q -E nodiscard "$device"`, recipe.Values{"device": device}); err != nil {
			return err
		}
	}
	return j.tag(ctx, map[string]string{recipe.TagFill: recipe.FillDone})
}

// needsFormat judges a volume that is not known to have a file system. mkfs writes the signature last, so what it
// leaves when it is interrupted has none.
func needsFormat(stage, content string) (bool, error) {
	switch {
	case strings.Contains(content, "ext4"):
		return false, nil
	case content == "", content == unknownContent && stage == recipe.FillBegun:
		return true, nil
	}
	return false, fmt.Errorf("holds %s, which somebody else has put there; delete the volume to begin anew", content)
}

// mount a device, unless a run that has died has left it there.
func mount(device, dir string) error {
	if mountedAt(device, dir) {
		return nil
	}
	if err := vacant(dir); err != nil {
		return err
	}
	if err := makeDirs(dir); err != nil {
		return err
	}
	if err := unix.Mount(device, dir, "ext4", 0, ""); err != nil {
		return fmt.Errorf("%s can't be mounted at %s: %w", device, dir, err)
	}
	return nil
}

func mountedAt(device, dir string) bool {
	var of, at unix.Stat_t
	return unix.Stat(device, &of) == nil && unix.Stat(dir, &at) == nil && at.Dev == of.Rdev
}

// fillVolume copies an image onto a bare volume.
func (j *job) fillVolume(ctx context.Context, step *v1.WorkRequest_Fill, tags map[string]string) error {
	switch stage := tags[recipe.TagFill]; {
	case stage == recipe.FillDone:
		return sameSource(ctx, step.GetFrom(), tags[recipe.TagFrom])
	case stage == recipe.FillBegun && step.GetScript() == "":
		return fmt.Errorf("volume %s has an unfinished copy: repeat the command with --from", j.volumeName())
	case step.GetScript() == "":
		return j.tag(ctx, map[string]string{recipe.TagFill: recipe.FillDone})
	}
	device, err := j.attach(ctx)
	if err != nil {
		return err
	}
	content, err := contentOf(device)
	if err != nil {
		return err
	}
	if content != "" && tags[recipe.TagFill] != recipe.FillBegun {
		return fmt.Errorf("volume %s holds %s, which somebody else has put there", j.volumeName(), content)
	}
	if err := j.tag(ctx, map[string]string{recipe.TagFill: recipe.FillBegun}); err != nil {
		return err
	}
	j.say("fills the volume")
	source, err := whileUnchanged(ctx, step.GetFrom(), func(int64) error {
		return j.run(ctx, step.GetScript(), recipe.Values{"device": device})
	})
	if err != nil {
		return err
	}
	if err := flush(device); err != nil {
		return err
	}
	if err := commit(ctx, j.volumes.Detach, &v1.DetachVolumeRequest{Volume: j.volumeName()}); err != nil {
		return err
	}
	return j.tag(ctx, map[string]string{recipe.TagFill: recipe.FillDone, recipe.TagFrom: source})
}

func flush(device string) error {
	f, err := os.Open(device)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
