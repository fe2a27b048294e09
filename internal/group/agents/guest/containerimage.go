package guest

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// podman only stores: it supplies an image with a writable layer on top, as a container that it never starts. What
// podman started itself would run where guard can't end it.

// podmanCommand is how podman is called, except in tests.
var podmanCommand = []string{"/usr/bin/env", "podman", "--log-level=error"}

// imageConfig is how an image wants to be run.
type imageConfig struct {
	Entrypoint, Cmd, Env         []string
	User, WorkingDir, StopSignal string
}

type storedImage struct {
	ID     string
	Config imageConfig
}

// podman returns the last line that it prints; warnings come before.
func (c container) podman(ctx context.Context, args ...string) (string, error) {
	out, err := c.output(ctx, slices.Concat(podmanCommand, args)...)
	return out[strings.LastIndexByte(out, '\n')+1:], err
}

func (c container) inspectImage(ctx context.Context) (image storedImage, err error) {
	const format = `{"ID": {{json .ID}}, "Config": {{json .Config}} }`
	text, err := c.podman(ctx, "image", "inspect", "--format", format, c.a["Image"])
	if err != nil {
		return image, attr.FaultOf("Image", "%s is not usable on this node; load or pull it with podman: %w",
			c.a["Image"], err)
	}
	err = json.Unmarshal([]byte(text), &image)
	return image, err
}

// drillImage checks that podman has room for the writable layer.
func (c container) drillImage(ctx context.Context, d *host.Findings) {
	if store, err := c.podman(ctx, "info", "--format", "{{.Store.GraphRoot}}"); err == nil {
		d.Room("Image", store, 16<<20)
	} else {
		d.Unchecked("podman's free space: %v", err)
	}
	d.Unchecked("the programs and users in the image")
}

// layer is podman's name for the writable layer, and layerMark a file that says that there may be one, and where.
func (c container) layer() string     { return "holdfast-" + c.Host.Node + "-" + c.Resource }
func (c container) layerMark() string { return filepath.Join(c.Host.Bundle(c.Resource), "layer") }

func (c container) mountImage(ctx context.Context) (root string, _ imageConfig, err error) {
	image, err := c.inspectImage(ctx)
	if err == nil {
		err = os.WriteFile(c.layerMark(), nil, 0o600)
	}
	if err == nil { // a layer outlives a crash of the node, hence --replace
		_, err = c.podman(ctx, "create", "--replace", "--pull=never", "--network=none", "--image-volume=ignore",
			"--name", c.layer(), "--entrypoint=/started-by-holdfast", image.ID)
	}
	if err == nil {
		root, err = c.podman(ctx, "mount", c.layer())
	}
	if err == nil {
		err = os.WriteFile(c.layerMark(), []byte(root), 0o600)
	}
	return root, image.Config, err
}

// layerIsGone: podman takes the layer for that of a stopped container, so a prune removes it.
func (c container) layerIsGone() bool {
	root, _ := os.ReadFile(c.layerMark())
	return len(root) > 0 && host.Missing(string(root))
}

func (c container) removeLayer(ctx context.Context) (err error) {
	if !host.Missing(c.layerMark()) {
		_, err = c.podman(ctx, "rm", "--force", "--ignore", c.layer())
	}
	return err
}
