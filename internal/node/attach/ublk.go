//go:build linux

package attach

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/ublk"
)

// loadUblk loads the module, and returns why it can't be used.
func loadUblk(ctx context.Context, loop *ring.Loop) error {
	if !loop.HasCommands() {
		return errors.New("ublk needs io_uring, which this machine does not allow")
	}
	if ublk.Available() == nil {
		return nil
	}
	_ = exec.CommandContext(ctx, "modprobe", "ublk_drv").Run() // only the result matters
	return ublk.Available()
}

func (d *Device) addUblk(ctx context.Context, device block.Device) error {
	if left, ok := ublk.Find(d.kept.File); ok { // A7: nobody knows which volume it had
		if _, err := d.manager.help(ctx, -1, "remove-ublk", left.Path(), d.kept.File, "force"); err != nil {
			return err
		}
	}
	info := device.Info()
	info.ReadOnly = info.ReadOnly || d.kept.ReadOnly
	added, err := ublk.Add(d.kept.File, info)
	if err != nil {
		return err
	}
	d.kept.Device = added.Path()
	err = d.keep()
	if err == nil {
		err = d.serveUblk(added, device)
	}
	if err == nil {
		_, err = d.manager.help(ctx, -1, "start-ublk", d.kept.Device, d.kept.File, fmt.Sprint(os.Getpid()))
	}
	if err != nil {
		return errors.Join(err, d.Detach(context.WithoutCancel(ctx), true))
	}
	return nil
}

var errNoUblk = errors.New("the former iod has ended before the device was made, or another program has removed it")

// resumeUblk gives a device whose server has ended a new one.
func (d *Device) resumeUblk(ctx context.Context, device block.Device) error {
	left, ok := ublk.Find(d.kept.File)
	if !ok || !left.Started() {
		return errNoUblk
	}
	if err := left.BeginRecovery(ctx); err != nil {
		return err
	}
	if err := d.serveUblk(left, device); err != nil {
		return err
	}
	return left.EndRecovery()
}

// inheritUblk is resumeUblk for a device that the keeper has. If that fails, the volume's next attach replaces it.
func (d *Device) inheritUblk(ctx context.Context, device block.Device) (*Device, error) {
	if err := d.resumeUblk(ctx, device); err != nil {
		return nil, errors.Join(err, blockdev.Unlink(d.kept.Link, d.kept.Device), d.drop())
	}
	d.manager.note(d, true)
	return d, blockdev.Link(d.kept.Link, d.kept.Device) // the former iod may have ended before that
}

func (d *Device) serveUblk(kernel ublk.Device, device block.Device) (err error) {
	d.ublk, err = ublk.Serve(kernel, ublk.Config{
		Loop: d.loop, Device: device, ReadOnly: d.kept.ReadOnly, Ended: d.ublkEnded,
	})
	return err
}

// ublkEnded clears up after another program that has stopped the device.
func (d *Device) ublkEnded() {
	d.mu.Lock()
	gone := d.gone
	d.mu.Unlock()
	if gone {
		return
	}
	d.manager.o.Log.Warn("another program has removed a block device", "device", d.kept.Device, "link", d.kept.Link)
	if err := d.Detach(context.Background(), true); err != nil {
		d.fault.Store(new(err.Error()))
	}
}

// helpUblk is the helper's side. It leaves a device alone that has another name by now.
func helpUblk(op, path, name, argument string) error {
	device, err := ublk.ByPath(path)
	if err != nil {
		return err
	}
	ours := ublk.Name(path) == name
	if op == "remove-ublk" {
		if !ours {
			return nil
		}
		return removeUblk(device, argument == "force")
	}
	number, err := strconv.ParseInt(argument, 10, 64)
	switch {
	case err != nil:
		return err
	case !ours:
		return fmt.Errorf("%s has gone", path)
	case op == "start-ublk":
		return device.Start(int(number))
	}
	return device.Resize(number)
}

func removeUblk(device ublk.Device, force bool) error {
	if !force && device.Started() {
		claim, err := blockdev.ClaimUnused(device.Path())
		if err != nil {
			return err
		}
		defer claim.Close()
	}
	return device.Remove()
}
