//go:build linux

package ublk

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"os"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

const controlPath = "/dev/ublk-control"

// The commands of the control device. Their codes are made as those of ioctl.
const (
	reads       = 2<<30 | 32<<16 | 'u'<<8
	readsWrites = 3<<30 | 32<<16 | 'u'<<8

	getInfo       = reads | 0x02
	addDevice     = readsWrites | 0x04
	startDevice   = readsWrites | 0x06
	stopDevice    = readsWrites | 0x07
	setParameters = readsWrites | 0x08
	startRecovery = readsWrites | 0x10
	endRecovery   = readsWrites | 0x11
	getFeatures   = reads | 0x13
	deleteDevice  = reads | 0x14 // it does not wait for the last user
	updateSize    = readsWrites | 0x15
)

const (
	recovers = 1 << 3
	reissues = 1 << 4
	userCopy = 1 << 7
	// resizes came last, with Linux 6.16. Without it a volume could not grow while it is in use.
	resizes = 1 << 10

	features = recovers | reissues | userCopy | resizes
)

const (
	mostQueues = 4
	queueDepth = 64
	// longestRequest that moves data, and longestZeroing, in bytes.
	longestRequest = 1 << 20
	longestZeroing = 1 << 30
	sectorSize     = 512
)

// stopped is the state of a device that has not been started, or has been stopped.
const stopped = 0

type deviceInfo struct {
	queues, depth, state, _ uint16
	longestRequest, id      uint32
	_                       [2]uint32
	features                uint64
	_                       [4]uint64
}

type parameters struct {
	length, types uint32

	attributes                                      uint32
	logicalShift, physicalShift, optShift, minShift uint8
	mostSectors, _                                  uint32
	sectors, _                                      uint64

	_, discardUnit, mostDiscard, mostZeroes uint32
	discardSegments, _                      uint16
}

const (
	basicAndDiscard = 1 | 2

	readOnly      = 1 << 0
	rotating      = 1 << 1
	volatileCache = 1 << 2
	knowsFUA      = 1 << 3
)

// A Device is the number by which the kernel knows one.
type Device uint32

const noDevice = ^Device(0)

// Path of the block device.
func (d Device) Path() string { return fmt.Sprint("/dev/ublkb", uint32(d)) }

// ByPath returns the device that has a path.
func ByPath(path string) (d Device, err error) {
	if _, err := fmt.Sscanf(path, "/dev/ublkb%d", &d); err != nil {
		return 0, fmt.Errorf("%s is not a ublk device", path)
	}
	return d, nil
}

// control makes a command. The kernel reads or fills what buffer points to, unless that is nil.
func control[T any](d Device, code uint32, value uint64, buffer *T) error {
	f, err := os.OpenFile(controlPath, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	const noQueue = 0xffff
	arguments := [4]uint64{0: uint64(d) | noQueue<<32, 2: value}
	if buffer != nil {
		var pinned runtime.Pinner
		pinned.Pin(buffer)
		defer pinned.Unpin()
		arguments[0] |= uint64(unsafe.Sizeof(*buffer)) << 48
		arguments[1] = uint64(uintptr(unsafe.Pointer(buffer)))
	}
	return ring.CallDriver(int(f.Fd()), code, arguments)
}

// order makes a command that has no buffer.
func (d Device) order(what string, code uint32, value uint64) error {
	if err := control[byte](d, code, value, nil); err != nil {
		return fmt.Errorf("%s: %s: %w", d.Path(), what, err)
	}
	return nil
}

func (d Device) info() (*deviceInfo, error) {
	info := new(deviceInfo)
	if err := control(d, getInfo, 0, info); err != nil {
		return nil, fmt.Errorf("%s: %w", d.Path(), err)
	}
	return info, nil
}

// Available returns why this kernel can't make devices, or nil.
func Available() error {
	has := new(uint64)
	switch err := control(noDevice, getFeatures, 0, has); {
	case errors.Is(err, os.ErrNotExist):
		return errors.New("this kernel has no ublk driver (module ublk_drv)")
	case err != nil:
		return fmt.Errorf("the ublk driver can't be asked: %w", err)
	case *has&features != features:
		return errors.New("this kernel's ublk driver can't grow a device; Linux 6.16 can")
	}
	return nil
}

// Add a device with a name, which [Name] and udev tell. Then call [Serve] and [Device.Start].
func Add(name string, of block.Info) (Device, error) {
	info := &deviceInfo{
		queues: uint16(min(runtime.NumCPU(), mostQueues)), depth: queueDepth, longestRequest: longestRequest,
		id: uint32(noDevice), features: features,
	}
	if err := control(noDevice, addDevice, 0, info); err != nil {
		return 0, fmt.Errorf("make a ublk device: %w", err)
	}
	d := Device(info.id)
	err := d.setName(name)
	if err == nil {
		err = control(d, setParameters, 0, parametersOf(of))
	}
	if err != nil {
		return 0, errors.Join(fmt.Errorf("%s: %w", d.Path(), err), d.Remove())
	}
	return d, nil
}

func parametersOf(info block.Info) *parameters {
	const pageShift = 12
	p := &parameters{
		length: uint32(unsafe.Sizeof(parameters{})), types: basicAndDiscard, attributes: volatileCache | knowsFUA,
		logicalShift: uint8(bits.TrailingZeros(uint(info.BlockSize))), physicalShift: pageShift,
		optShift: pageShift, minShift: pageShift,
		mostSectors: longestRequest / sectorSize, sectors: uint64(info.Size / sectorSize),
		discardUnit: 1 << pageShift, mostDiscard: longestZeroing / sectorSize, mostZeroes: longestZeroing / sectorSize,
		discardSegments: 1,
	}
	if info.ReadOnly {
		p.attributes |= readOnly
	}
	if info.Rotating {
		p.attributes |= rotating
	}
	return p
}

// Start makes the block device appear. server is the process that serves it.
func (d Device) Start(server int) error { return d.order("start", startDevice, uint64(server)) }

// Started reports whether the block device is there, with or without a server.
func (d Device) Started() bool {
	info, err := d.info()
	return err == nil && info.state != stopped
}

// BeginRecovery returns when the kernel has let go of the device's former server. Then call [Serve] and
// [Device.EndRecovery].
func (d Device) BeginRecovery(ctx context.Context) error {
	for {
		err := d.order("recover", startRecovery, 0)
		if !errors.Is(err, unix.EBUSY) {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s still has its former server: %w", d.Path(), context.Cause(ctx))
		case <-time.After(time.Millisecond):
		}
	}
}

// EndRecovery lets the requests that have waited go to this process.
func (d Device) EndRecovery() error { return d.order("recover", endRecovery, uint64(os.Getpid())) }

// Resize the block device, in bytes.
func (d Device) Resize(size int64) error {
	return d.order("resize", updateSize, uint64(size/sectorSize))
}

// Remove the device, whoever uses it. Their further requests fail. It is no error if the device has gone.
func (d Device) Remove() error {
	err := d.order("stop", stopDevice, 0)
	if err != nil && !errors.Is(err, unix.ENODEV) {
		return err
	}
	d.dropName() // before the number is free
	if err := d.order("delete", deleteDevice, 0); !errors.Is(err, unix.ENODEV) {
		return err
	}
	return nil
}
