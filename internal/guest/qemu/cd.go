package qemu

import (
	"context"
	"errors"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
)

// cdNode is the name of the image that a guest has started with.
const cdNode = "cd"

func (c Config) addCD(l *commandLine) {
	port := 1
	if c.q35() {
		port = maxSATA
	}
	medium := ""
	if c.ISO != "" {
		l.add("-blockdev", "%s", Disk{Path: c.ISO, Format: "raw", ReadOnly: true}.node(cdNode))
		medium = ",drive=" + cdNode
	}
	l.add("-device", "ide-cd,bus=ide.%d%s,bootindex=2", port, medium)
}

// ErrNoDrive says that a guest runs without a CD drive of ours.
var ErrNoDrive = errors.New("the guest runs without a CD drive, and gets one at its next start")

// ChangeCD puts an image into the drive of a running guest; empty: it only ejects. The guest's lock does not count.
func ChangeCD(ctx context.Context, c *qmp.Client, iso string) error {
	if iso != "" {
		if err := CheckISO(iso); err != nil {
			return err
		}
	}
	var drives []struct {
		Path string `json:"qdev"`
		Tray *bool  `json:"tray_open"`
	}
	if err := c.Execute(ctx, "query-block", nil, &drives); err != nil {
		return err
	}
	for _, d := range drives {
		if d.Tray == nil || !strings.HasPrefix(d.Path, "/machine/peripheral-anon/") {
			continue
		}
		if err := c.Execute(ctx, "eject", map[string]any{"id": d.Path, "force": true}, nil); err != nil {
			return err
		}
		_ = c.Execute(ctx, "blockdev-del", map[string]any{"node-name": cdNode}, nil) // only the first image has it
		if iso == "" {
			return c.Execute(ctx, "blockdev-close-tray", map[string]any{"id": d.Path}, nil)
		}
		return c.Execute(ctx, "blockdev-change-medium",
			map[string]any{"id": d.Path, "filename": iso, "format": "raw", "read-only-mode": "read-only"}, nil)
	}
	return ErrNoDrive
}
