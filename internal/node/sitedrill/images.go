//go:build linux

package sitedrill

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// podman's store does not work through the sandbox's overlay, which would swallow the layers' marks of deleted files.
// So the copy's podman gets an empty store in the scratch space, and reads the node's images as an additional one.

const (
	ownStore  = "/run/holdfast-drill-store"
	nodeStore = "/run/holdfast-drill-images"

	storageConf = `[storage]
driver = "overlay"
runroot = "` + ownStore + `/run"
graphroot = "` + ownStore + `/root"
[storage.options]
additionalimagestores = ["` + nodeStore + `"]
`
)

// findImageStore asks the node's podman.
func findImageStore(ctx context.Context) (string, error) {
	const format = "{{.Store.GraphDriverName}} {{.Store.GraphRoot}}"
	out, err := exec.CommandContext(ctx, "podman", "info", "--format", format).Output()
	if err != nil {
		return "", fmt.Errorf("podman info does not say where this node's images are: %w", err)
	}
	driver, dir, _ := strings.Cut(strings.TrimSpace(string(out)), " ")
	if driver != "overlay" {
		return "", fmt.Errorf("podman stores its images with %s, and a drill needs overlay: change that, "+
			"or give the container inSiteDrill: stub", driver)
	}
	return dir, nil
}

// mountImages leaves out the store's volumes, which may have sockets, and the roots of running containers.
func mountImages(store string) error {
	if store == "" {
		return nil
	}
	const layers = scratch + "/store"
	errs := []error{os.Mkdir(layers, 0o700), mount(layers, newRoot+ownStore, "", unix.MS_BIND, "")}
	for _, part := range []string{"overlay", "overlay-images", "overlay-layers"} {
		point := filepath.Join(newRoot, nodeStore, part)
		errs = append(errs, os.MkdirAll(point, 0o700), bindReadOnly(filepath.Join(store, part), point))
	}
	return errors.Join(errs...)
}

// configurePodman must follow the change of the root: the file may be a link, which would lead to the node's.
func configurePodman(store string) error {
	if store == "" {
		return nil
	}
	const dir = "/etc/containers"
	return errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(dir+"/storage.conf", []byte(storageConf), 0o644))
}
