//go:build linux

// Package attach makes block devices of this machine from volumes that iod
// serves, and goes on with them after iod was killed: by the kernel's ublk or
// nbd driver where there is one, and by FUSE and a loop device where not.
//
//	A1  iod never opens, flushes, resizes or removes a device that it serves, nor its file: threads that wait
//	    for I/O can't be killed, and a process that isn't gone has no successor. A helper process does it.
//	A2  What a successor needs is with the keeper before anybody can use the device.
//	A3  A device goes only when nobody uses it, unless forced: then its I/O fails, and the device goes with its last user.
//	A4  The name says whose a device is: the backing file of a loop device, the backend of an nbd device and the
//	    name of a ublk device are R/volumes-HOST/GROUP/VOLUME in the run directory R. [Sweep] finds the loop devices
//	    that a crash has left, and [SweepDomain] those of hosts that are no more.
//	A5  Unwritten pages of a loop device never fill the control group of the process that has to write them.
//	A6  A device that has lost its server gets a new one, or says why it does not work.
//	A7  A device that has users never gets another volume, whatever the names are.
package attach

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/keeper/keeperpb"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/ublk"
)

// Directory of the volumes' names in the run directory, before the name of the host: several of them can share a kernel and its loop
// devices, as containers do, and each takes care of its own. Two labs may both have an n1: they differ in the domain name.
const Directory = "volumes-"

var directory = func() string {
	var u unix.Utsname
	_ = unix.Uname(&u)
	name := Directory + unix.ByteSliceToString(u.Nodename[:])
	if domain := unix.ByteSliceToString(u.Domainname[:]); domain != "" && domain != "(none)" {
		name += "." + domain
	}
	return name
}()

// Options of a [Manager].
type Options struct {
	RunDir string
	Keeper *keeper.Client
	// Driver to use. Unspecified: what [KindFile] says.
	Driver keeperpb.Driver
	// Journal makes FUSE devices do without the kernel's repetition of requests, as they must before Linux 6.9.
	Journal bool
	// Memory that the requests of all FUSE devices of a loop share, in bytes. It is at least what one device needs.
	Memory int
	// Helper is the command line of [Helper]. Empty: this program's own.
	Helper []string
	Log    *slog.Logger
}

// Manager of the devices of one iod. Its methods are called by any goroutine but a loop's.
type Manager struct {
	o Options

	mu        sync.Mutex
	devices   map[string]*Device // by their file
	additions []addition         // that wait for a helper
	// pools are those of each loop's sessions.
	pools map[*ring.Loop]*fuse.Pool
}

// New manager.
func New(o Options) (*Manager, error) {
	if len(o.Helper) == 0 {
		self, err := os.Executable()
		if err != nil {
			return nil, fmt.Errorf("attach: the own program: %w", err)
		}
		o.Helper = []string{self, HelperCommand}
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if err := showMarksToUdev(o.RunDir); err != nil {
		o.Log.Warn("udev may take a snapshot for its source", "error", err)
	}
	m := &Manager{o: o, devices: map[string]*Device{}, pools: map[*ring.Loop]*fuse.Pool{}}
	go sweep(o.Log, func(l blockdev.Loop) bool {
		switch runDir := runDirOf(l); runDir {
		case "":
			return false
		case o.RunDir:
			return !o.Keeper.Has(l.Backing) && !alive(l)
		default:
			return !keeper.Serves(runDir) && !alive(l)
		}
	})
	return m, nil
}

// Volume to attach.
type Volume struct {
	// ID, 16 bytes.
	ID          []byte
	Group, Name string
	// Link to the device, for people and fstab.
	Link     string
	ReadOnly bool
	// Shared: the volume's group is one that a cluster shares.
	Shared bool
	// Snapshot: its file system has the UUID of another volume's.
	Snapshot bool
}

// Device is a volume as a block device.
type Device struct {
	manager *Manager
	loop    *ring.Loop
	// Why this driver was chosen, for people.
	Why string

	mu      sync.Mutex
	kept    *keeperpb.BlockDevice
	mounted fuse.Mounted // of FUSE; the session closes its descriptor
	session *fuse.Session
	journal *fuse.Journal // nil: the kernel repeats requests
	export  *nbd.Export   // of nbd
	ublk    *ublk.Server
	gone    bool
	// fault says why it does not work; nil: it does. It is read without mu.
	fault atomic.Pointer[string]
	// dropped: nothing is left of it, so another device may get its name. It is read without mu.
	dropped atomic.Bool
}

// Path of the device, as /dev/loop0.
func (d *Device) Path() string { return d.kept.Device }

// Link to it.
func (d *Device) Link() string { return d.kept.Link }

// Gone says that the device does not exist any more, as after losetup -d. It never waits.
func (d *Device) Gone() bool { return d.dropped.Load() }

// Fault says why the device does not work; empty: it does. It never waits.
func (d *Device) Fault() string {
	if fault := d.fault.Load(); fault != nil {
		return *fault
	}
	return ""
}

// Volume is the identity of the volume.
func (d *Device) Volume() []byte { return d.kept.Volume }

// Kind is "fuse+loop", "kernel-nbd" or "ublk".
func (d *Device) Kind() string { return kinds[d.kept.Driver] }

// Attach a volume that device serves within a loop, and link to its block device.
func (m *Manager) Attach(ctx context.Context, v Volume, loop *ring.Loop, device block.Device) (*Device, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	driver, why, err := m.driver(ctx, loop)
	if err != nil {
		return nil, fmt.Errorf("attach %s/%s: %w", v.Group, v.Name, err)
	}
	d := &Device{manager: m, loop: loop, Why: why, kept: &keeperpb.BlockDevice{
		Volume: v.ID, Link: v.Link, Driver: driver, ReadOnly: v.ReadOnly, Shared: v.Shared,
		File: filepath.Join(m.o.RunDir, directory, v.Group, v.Name),
	}}
	err = m.checkLink(v)
	if err == nil {
		err = markSnapshot(d.kept.File, v.Snapshot)
	}
	switch {
	case err != nil:
	case driver == keeperpb.Driver_DRIVER_NBD:
		err = d.addNBD(ctx, device)
	case driver == keeperpb.Driver_DRIVER_UBLK:
		err = d.addUblk(ctx, device)
	default:
		err = d.addLoop(ctx, device)
	}
	if err == nil {
		err = loop.AwaitReserved(ctx) // before anybody can fill the machine's memory with writes to the device
		if err == nil {
			err = blockdev.Link(v.Link, d.kept.Device)
		}
		if err != nil {
			err = errors.Join(err, d.Detach(ctx, false))
		}
	}
	if err != nil {
		return nil, fmt.Errorf("attach %s/%s: %w", v.Group, v.Name, err)
	}
	m.note(d, true)
	m.o.Log.Info("a volume is a block device", "volume", v.Group+"/"+v.Name, "device", d.kept.Device, "link", v.Link, "kind", d.Kind(), "because", why)
	return d, nil
}

// keep what a successor needs.
func (d *Device) keep() error {
	data, err := proto.Marshal(d.kept)
	if err != nil {
		return err
	}
	i := keeper.Item{Name: d.kept.File, Data: data}
	if d.kept.Driver == keeperpb.Driver_DRIVER_FUSE {
		i.Files = d.files()
	}
	if OutlivesKeeper(i) {
		if err := writeKept(i); err != nil {
			return err
		}
	}
	err = d.manager.o.Keeper.Keep(i)
	if errors.Is(err, keeper.ErrAlone) {
		d.manager.o.Log.Warn("no keeper holds a block device, so it fails if iod ends", "device", d.kept.File, "error",
			err)
		return nil
	}
	return err
}

// released: if the device was taken away behind our back, its name may soon be somebody else's.
func (d *Device) released() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.gone || d.kept.Device == "" {
		return
	}
	if d.exists() {
		return
	}
	d.manager.o.Log.Warn("another program has removed a block device", "device", d.kept.Device, "link", d.kept.Link)
	if err := errors.Join(blockdev.Unlink(d.kept.Link, d.kept.Device), d.drop()); err != nil {
		d.manager.o.Log.Warn("what is left of it", "error", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_, _ = d.manager.help(ctx, -1, "unprotect", d.kept.Device) // it may have been a Secondary's
}

func (d *Device) exists() bool {
	if d.kept.Driver == keeperpb.Driver_DRIVER_NBD {
		return blockdev.Backing(d.kept.Device) == d.kept.File
	}
	return blockdev.Loop{Device: d.kept.Device, Backing: d.kept.File}.Exists()
}

// drop what is kept: the file system goes with its last user.
func (d *Device) drop() error {
	d.gone = true
	defer d.dropped.Store(true)
	d.manager.note(d, false)
	err := d.manager.forget(d.kept.File)
	if d.session != nil {
		err = errors.Join(err, unix.Close(d.mounted.Root))
	}
	_ = os.Remove(d.kept.File)
	_ = markSnapshot(d.kept.File, false)
	_ = os.Remove(filepath.Dir(d.kept.File)) // fails while it has others
	return err
}

// note which devices there are.
func (m *Manager) note(d *Device, there bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if there {
		m.devices[d.kept.File] = d
	} else {
		delete(m.devices, d.kept.File)
	}
}

// Attached says whose device an item of the keeper is; nil: it is none.
func Attached(i keeper.Item) *keeperpb.BlockDevice {
	d := new(keeperpb.BlockDevice)
	if !strings.Contains(i.Name, "/"+Directory) || proto.Unmarshal(i.Data, d) != nil || d.File != i.Name {
		return nil
	}
	return d
}

// Resume serves a device that a former iod has left, and takes over the item. The
// caller has locked all disks of the volume, so that no write of the former iod is
// on its way any more.
func (m *Manager) Resume(ctx context.Context, i keeper.Item, loop *ring.Loop, device block.Device) (*Device, error) {
	d, err := m.resume(ctx, i, loop, device)
	if d == nil || err != nil {
		return d, err
	}
	if size, err := blockdev.Size(blockdev.Number(d.kept.Device)); err == nil && size < device.Info().Size {
		return d, d.Resize(ctx, device) // the former iod has ended while the volume grew
	}
	return d, nil
}

func (m *Manager) resume(ctx context.Context, i keeper.Item, loop *ring.Loop, device block.Device) (*Device, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	d := &Device{manager: m, loop: loop, Why: "it was before", kept: Attached(i)}
	if d.kept == nil {
		return nil, fmt.Errorf("attach: %q is not a block device", i.Name)
	}
	if d.kept.Driver == keeperpb.Driver_DRIVER_NBD {
		m.note(d, true)
		return d, errors.Join(d.resumeNBD(ctx, device), writeKept(i)) // earlier releases write no such file
	}
	if d.kept.Driver == keeperpb.Driver_DRIVER_UBLK {
		return d.inheritUblk(ctx, device)
	}
	if err := d.resumeFUSE(i.Files, device); err != nil {
		return nil, err
	}
	m.note(d, true)
	if d.kept.Device == "" { // it was being made
		if err := d.configureLoop(ctx, device); err != nil {
			return nil, errors.Join(err, d.drop())
		}
		return d, errors.Join(d.keep(), blockdev.Link(d.kept.Link, d.kept.Device))
	}
	return d, nil
}

// Abandon a device that a former iod has left, and whose volume does not come back here: its I/O fails, and it goes with its last user. The
// item is taken over.
func (m *Manager) Abandon(ctx context.Context, i keeper.Item) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	defer i.Close()
	kept := Attached(i)
	if kept == nil {
		return fmt.Errorf("attach: %q is not a block device", i.Name)
	}
	var err error
	switch kept.Driver {
	case keeperpb.Driver_DRIVER_NBD:
		_, err = m.help(ctx, -1, "remove-nbd", kept.Device, "force")
	case keeperpb.Driver_DRIVER_UBLK:
		_, err = m.help(ctx, -1, "remove-ublk", kept.Device, kept.File, "force")
	default:
		var connection uint64
		if len(i.Files) > rootFile {
			connection, err = fuse.DeviceOf(i.Files[rootFile])
		}
		if err == nil && connection != 0 {
			err = fuse.Abort(connection)
		}
		if err == nil && kept.Device != "" {
			_, err = m.help(ctx, -1, "remove", kept.Device, kept.File, "force")
		}
	}
	m.o.Log.Warn("a block device fails from now on: its volume is not served here any more", "device", kept.Device, "link", kept.Link)
	return errors.Join(err, blockdev.Unlink(kept.Link, kept.Device), m.forget(kept.File))
}

// Resize: device has taken the place of the volume's former one, and is larger.
func (d *Device) Resize(ctx context.Context, device block.Device) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.gone {
		return nil
	}
	var err error
	if cerr := d.loop.Call(func() {
		switch {
		case d.session != nil:
			err = d.session.SetDevice(device)
		case d.ublk != nil:
			d.ublk.Device = device
		default:
			d.export.Device = device
		}
	}); cerr != nil || err != nil {
		return errors.Join(cerr, err)
	}
	_, err = d.manager.help(ctx, -1, resizeWords[d.kept.Driver], d.kept.Device, d.kept.File,
		fmt.Sprint(device.Info().Size))
	return err
}

// resizeWords are the helper's, which takes the same arguments for each.
var resizeWords = map[keeperpb.Driver]string{
	keeperpb.Driver_DRIVER_FUSE: "resize",
	keeperpb.Driver_DRIVER_NBD:  "resize-nbd",
	keeperpb.Driver_DRIVER_UBLK: "resize-ublk",
}

// Detach the device. If somebody uses it, it fails with [ErrInUse] and says who; forced,
// all further I/O fails, and the device goes when the last user has closed it.
func (d *Device) Detach(ctx context.Context, force bool) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.gone {
		return nil
	}
	how := "check"
	if force {
		how = "force"
		if err := d.failRequests(); err != nil {
			return err
		}
	}
	var err error
	switch d.kept.Driver {
	case keeperpb.Driver_DRIVER_NBD:
		_, err = d.manager.help(ctx, -1, "remove-nbd", d.kept.Device, how)
	case keeperpb.Driver_DRIVER_UBLK:
		_, err = d.manager.help(ctx, -1, "remove-ublk", d.kept.Device, d.kept.File, how)
	default:
		_, err = d.manager.help(ctx, -1, "remove", d.kept.Device, d.kept.File, how)
	}
	if err != nil {
		return err
	}
	return errors.Join(blockdev.Unlink(d.kept.Link, d.kept.Device), d.drop())
}

// failRequests from now on. The nbd driver does that itself.
func (d *Device) failRequests() error {
	switch {
	case d.session != nil:
		return d.loop.Call(func() { d.session.Fail(block.ErrGone) })
	case d.ublk != nil:
		return d.loop.Call(d.ublk.Fail)
	}
	return nil
}

// Close detaches all devices. Those that somebody uses fail from now on, so that no
// process waits for ever: this is for the end of the node's volumes, not for an iod that has a successor.
func (m *Manager) Close(ctx context.Context) error {
	m.mu.Lock()
	all := slices.Collect(maps.Values(m.devices))
	m.mu.Unlock()
	errs := make([]error, len(all))
	var ended sync.WaitGroup
	for i, d := range all { // the kernel waits for each, and all share the caller's time limit
		ended.Go(func() {
			if errs[i] = d.Detach(ctx, false); errs[i] != nil {
				m.o.Log.Warn("a block device fails from now on", "device", d.Path(), "link", d.Link(), "error", errs[i])
				errs[i] = d.Detach(ctx, true)
			}
		})
	}
	ended.Wait()
	return errors.Join(errs...)
}
