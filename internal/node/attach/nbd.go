//go:build linux

package attach

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
)

const (
	// withoutServer is how long I/O of an nbd device waits for a new iod before it fails.
	withoutServer = time.Hour
	// disconnecting is how long the kernel may take to give up an nbd device that somebody has disconnected.
	disconnecting = time.Second
	// reconnectFirst is the pause before a device that has lost its socket gets another. It doubles up to the next.
	reconnectFirst = 10 * time.Millisecond
	reconnectMost  = 2 * time.Second
)

func (d *Device) addNBD(ctx context.Context, device block.Device) error {
	d.export = &nbd.Export{Name: d.kept.File, Device: device, ReadOnly: d.kept.ReadOnly}
	info := device.Info()
	if path := blockdev.FindNBD(d.kept.File); path != "" {
		// A7: nobody knows which volume it had. It goes with its last user, and may have been failed before.
		_, _ = d.manager.help(ctx, -1, "remove-nbd", path, "force")
	}
	path, socket, err := blockdev.AddNBD(blockdev.NBDOptions{
		Size: info.Size, BlockSize: info.BlockSize, Flags: d.export.Flags(), Patience: withoutServer,
		Backend: d.kept.File,
	})
	if err != nil {
		return err
	}
	d.kept.Device = path
	if err := d.serveNBD(socket); err != nil {
		return errors.Join(err, blockdev.RemoveNBD(path, true))
	}
	if _, err := d.manager.help(ctx, -1, "tune-nbd", path); err != nil {
		d.manager.o.Log.Warn("a block device lacks a setting", "error", err)
	}
	return d.keep()
}

// resumeNBD goes on trying after an error.
func (d *Device) resumeNBD(ctx context.Context, device block.Device) error {
	d.export = &nbd.Export{Name: d.kept.File, Device: device, ReadOnly: d.kept.ReadOnly}
	err := d.connectNBD(ctx)
	if err != nil {
		d.fault.Store(new(err.Error()))
		go d.reconnect()
	}
	return err
}

// connectNBD gives a device that has no socket a new one.
func (d *Device) connectNBD(ctx context.Context) error {
	socket, err := blockdev.ReconnectNBD(ctx, d.kept.Device, d.kept.File)
	if err != nil {
		return err
	}
	return d.serveNBD(socket)
}

func (d *Device) serveNBD(socket int) error {
	return d.loop.Call(func() {
		disconnected := false
		d.export.Disconnected = func() { disconnected = true }
		// By then no request of this connection is in service, so none lands after the kernel has repeated it.
		d.export.Ended = func() {
			if !disconnected {
				go d.reconnect()
				return
			}
			// The kernel closes the connection a moment before it gives the device up, unless somebody uses that.
			d.fault.Store(new("another program has disconnected it"))
			time.AfterFunc(disconnecting, d.released)
		}
		d.fault.Store(nil)
		serve.Kernel(d.loop, socket, d.export, d.manager.o.Log)
	})
}

// reconnect a device whose socket the kernel has given up: A6. Some kernels do that when a signal interrupts a send,
// or when SELinux refuses one. Requests wait meanwhile.
func (d *Device) reconnect() {
	pauses := backoff.Doubling(reconnectFirst, reconnectMost)
	for {
		time.Sleep(pauses.Next())
		d.released()
		err := d.reconnectOnce()
		if err == nil {
			return
		}
		d.fault.Store(new(err.Error()))
	}
}

func (d *Device) reconnectOnce() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.gone {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), reconnectMost)
	defer cancel()
	if err := d.connectNBD(ctx); err != nil {
		return err
	}
	d.manager.o.Log.Warn("a block device had lost its socket, and has a new one", "device", d.kept.Device)
	return nil
}
