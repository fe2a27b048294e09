package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/backup/imagefs"
	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
)

// served images can be read until the process ends: an unmount still needs them after an interruption.
func served(ctx context.Context, images ...*repo.Image) (all []imagefs.Image) {
	for _, image := range images {
		all = append(all,
			imagefs.Image{Name: image.Name, Size: image.Size, Data: image.Reader(context.WithoutCancel(ctx))})
	}
	return all
}

// Mount shows the file system of an image in an empty directory, or else the image as a file. It calls ready, and
// returns when ctx has ended.
func Mount(ctx context.Context, image *repo.Image, dir string, asFile bool, ready func()) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		return failure.Usage("%s is no empty directory", dir).Then("make one with mkdir")
	}
	if asFile {
		files, err := imagefs.Show(dir, served(ctx, image))
		if err != nil {
			return err
		}
		ready()
		<-ctx.Done()
		return errors.Join(files.Err(), files.Close())
	}
	files, err := imagefs.Hide(served(ctx, image))
	if err != nil {
		return err
	}
	if err := files.Mount(image.Name, dir); err != nil {
		return failure.WithNext(errors.Join(err, files.Close()),
			"if the volume has partitions or no file system, use --image")
	}
	ready()
	<-ctx.Done()
	_ = imagefs.Unmount(dir) // somebody may have done that
	return errors.Join(files.Err(), files.Close())
}
