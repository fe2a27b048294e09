package vold

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/volume/filesystem"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
)

// Fit implements [manager.FileSystems].
func (m *machine) Fit(device string, size int64, check bool) (*v1.FileSystemInfo, error) {
	if check {
		return m.fit(device, size, (*filesystem.FileSystem).Check)
	}
	return m.fit(device, size, (*filesystem.FileSystem).Resize)
}

// RehearseFit implements [manager.FileSystems].
func (m *machine) RehearseFit(device string, size int64) (*v1.FileSystemInfo, error) {
	return m.fit(device, size, (*filesystem.FileSystem).Judge)
}

func (m *machine) fit(
	device string, size int64, step func(*filesystem.FileSystem, int64) error,
) (info *v1.FileSystemInfo, err error) {
	m.loop.Outside(func() {
		var f *filesystem.FileSystem
		if f, err = filesystem.Open(device, m.vold.RunDir); err != nil {
			return
		}
		defer f.Close()
		err = step(f, size)
		info = &v1.FileSystemInfo{Type: f.Type, Size: f.Size, MountPoint: f.MountPoint}
	})
	switch {
	case errors.Is(err, filesystem.ErrDeviceSmall):
		return nil, manager.Stale.Errorf("%v", err)
	case err != nil:
		return nil, manager.Refused.Errorf("%v", err)
	}
	return info, nil
}

// devices of this machine's volumes.
func (v *vold) devices() filesystem.Host {
	// By this name the helper is the running program, also after an upgrade.
	return filesystem.Host{Helper: []string{"/proc/self/exe", attach.HelperCommand}, RunDir: v.RunDir, Hooks: v.Hooks}
}

// thawLeftovers of a helper that was killed together with the vold before this one.
func (v *vold) thawLeftovers() {
	if err := v.devices().Recover(); err != nil {
		v.Log.Error("a file system or an application may still be frozen", "error", err)
	}
}

// Freeze implements [manager.FileSystems].
func (m *machine) Freeze(ctx context.Context, q manager.Freezing) (_ manager.Thaw, _ []string, err error) {
	order := filesystem.Order{Claim: q.Claim, Limit: q.Limit}
	for _, name := range slices.Sorted(maps.Keys(q.Devices)) {
		order.Volumes = append(order.Volumes, filesystem.Volume{Name: name, Device: q.Devices[name]})
	}
	var frozen *filesystem.Frozen
	var held holds
	var unreplayed []string
	m.loop.Outside(func() {
		if frozen, err = m.vold.devices().Freeze(ctx, withoutServed(m.vold.RunDir, order)); err != nil {
			return
		}
		unreplayed = order.Unreplayed()
		if held, err = beginHolds(ctx, m.vold.RunDir, order); err != nil { // after the hooks, which may write
			err = errors.Join(err, frozen.Thaw(ctx))
		}
	})
	if err != nil {
		return nil, nil, err
	}
	return func(ctx context.Context) *v1.ThawFileSystemsResponse {
		var err error
		var lasted bool
		m.loop.Outside(func() {
			lasted = held.end(ctx)
			err = frozen.Thaw(ctx)
		})
		answer := &v1.ThawFileSystemsResponse{Early: !lasted || errors.Is(err, filesystem.ErrEarly)}
		if fault, ok := errors.AsType[filesystem.ThawFault](err); ok {
			answer.Fault = fault.Error()
		}
		return answer
	}, unreplayed, nil
}

// Replay implements [manager.FileSystems].
func (m *machine) Replay(ctx context.Context, device string) (err error) {
	m.loop.Outside(func() { err = m.vold.devices().Replay(ctx, device) })
	return err
}

// Protect implements [manager.FileSystems].
func (m *machine) Protect(ctx context.Context, device string, readOnly bool) (err error) {
	m.loop.Outside(func() { err = m.vold.devices().Protect(ctx, device, readOnly) })
	return err
}

// udevSocket exists while udev runs, whose rules then make the links.
const udevSocket = "/run/udev/control"

// Prefer implements [manager.FileSystems].
func (m *machine) Prefer(ctx context.Context, dir string, devices []string) (err error) {
	links := filepath.Join(filepath.Dir(m.vold.Devices), "disk")
	m.loop.Outside(func() {
		if _, absent := os.Stat(udevSocket); absent != nil || links != "/dev/disk" {
			err = filesystem.Prefer(ctx, links, dir, devices)
		}
	})
	return err
}
