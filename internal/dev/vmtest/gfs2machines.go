//go:build linux

package main

import (
	"context"
	"os"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/lab/bootimage"
)

// secondKernel is Debian 12's package of Linux 6.12. Its usual kernel is 6.1.
const secondKernel = "linux-image-6.12-amd64"

var gfs2Machine = machine{
	name: "gfs2", direct: testGFS2,
	slowdown: 2, // no more: its faults wait for many timers
	modules: []string{
		"crc32c_generic", "virtio_pci", "virtio_blk", "virtio_net", "virtio_console", "ext4", "nbd", "dlm", "gfs2",
	},
	packages: []string{"gfs2-utils"},
	files:    []string{"usr/sbin/mkfs.gfs2", "usr/sbin/fsck.gfs2"},
}

// testGFS2 runs the steps of gfs2.go on two machines, each with its own kernel.
func testGFS2(ctx context.Context, m *machine, first *bootimage.Kernel, work string, verbose bool) error {
	second, err := fetchSecondKernel(ctx)
	if err != nil {
		return err
	}
	return m.runOnPair(ctx, gfs2Steps, [2]*bootimage.Kernel{first, second}, work, verbose)
}

func fetchSecondKernel(ctx context.Context) (*bootimage.Kernel, error) {
	cache, err := bootimage.Cache()
	if err != nil {
		return nil, err
	}
	cache = filepath.Join(cache, "second") // apart, so that it never stands in for the usual kernel
	if err := os.MkdirAll(cache, 0o700); err != nil {
		return nil, err
	}
	return bootimage.Fetch(ctx, cache, secondKernel)
}
