//go:build linux

package main

import (
	"context"
	"os"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/lab/bootimage"
)

// devicesMachine has volumes as block devices, on a disk that can neither zero nor discard.
func devicesMachine(name, run, release string, modules ...string) machine {
	return machine{
		name: name, pkg: "./cmd/holdfast", run: run, release: release,
		modules:  append(modules, "virtio_pci", "virtio_blk", "loop", "fuse", "crc32c_generic", "ext4"),
		programs: []string{"mkfs.ext4"},
		disk:     "discard=ignore", diskMiB: 128,
		qemu: []string{"-global", "virtio-blk-device.write-zeroes=off", "-global", "virtio-blk-device.discard=off"},
	}
}

// buildRelease returns the program of an earlier commit. It stays in the cache.
func buildRelease(ctx context.Context, commit, work string) (string, error) {
	cache, err := bootimage.Cache()
	if err != nil {
		return "", err
	}
	program := filepath.Join(cache, "holdfast-"+commit)
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	const build = `mkdir "$2"; git archive "$1" | tar -C "$2" -x
		go -C "$2" build -ldflags '-s -w' -o holdfast ./cmd/holdfast; mv "$2/holdfast" "$3"`
	return program, command(ctx, "sh", "-ec", build, "sh", commit, filepath.Join(work, commit), program)
}
