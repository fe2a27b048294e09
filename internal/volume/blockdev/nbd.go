//go:build linux

package blockdev

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// linux/nbd-netlink.h.
const (
	nbdFamily = "nbd"

	nbdConnect     = 1
	nbdDisconnect  = 2
	nbdReconfigure = 3

	nbdIndex       = 1
	nbdSize        = 2
	nbdBlockSize   = 3
	nbdTimeout     = 4
	nbdServerFlags = 5
	nbdSockets     = 7
	nbdDeadTimeout = 8
	nbdBackend     = 10

	nbdSocketItem = 1
	nbdSocketFD   = 1
)

// lostAfter is when the kernel looks after a request that has no answer: it sends it
// again if its connection was replaced meanwhile, else it only notes in its log that
// something is slow. The kernel adds a second to it.
const lostAfter = time.Second

// NBDOptions of a device of the kernel's nbd driver.
type NBDOptions struct {
	Size      int64 // bytes
	BlockSize int   // bytes: 512 or 4096
	// Flags that the server would send in its handshake.
	Flags uint16
	// Patience is how long I/O waits without a connection before it fails, in whole seconds.
	Patience time.Duration
	// Backend is a name that [ReconnectNBD] must repeat.
	Backend string
}

// ErrNoNBD: the kernel has no nbd driver for this process.
var ErrNoNBD = errors.New("this kernel has no nbd driver (module nbd), or this is a network namespace")

// HasNBD loads the driver if there is one. It returns nil or [ErrNoNBD].
func HasNBD() error {
	_, err := nbdFamilyID()
	return err
}

func nbdFamilyID() (uint16, error) {
	family, err := netlink.GenlFamilyGet(nbdFamily)
	switch {
	case errors.Is(err, unix.ENOENT):
		return 0, ErrNoNBD
	case err != nil:
		return 0, fmt.Errorf("ask the kernel for nbd: %w", err)
	}
	return family.ID, nil
}

// AddNBD makes a device and returns its path and the socket on which the kernel
// speaks to its server, in the transmission phase of the protocol. Serve it, and then call [TuneNBD].
func AddNBD(o NBDOptions) (device string, server int, err error) {
	server, kernel, err := socketPair()
	if err != nil {
		return "", -1, err
	}
	defer unix.Close(kernel)
	answer, err := nbdRequest(nbdConnect, 0,
		u64(nbdSize, uint64(o.Size)), u64(nbdBlockSize, uint64(o.BlockSize)), u64(nbdTimeout, 0), u64(nbdServerFlags, uint64(o.Flags)),
		u64(nbdDeadTimeout, uint64(o.Patience/time.Second)), nl.NewRtAttr(nbdBackend, nl.ZeroTerminated(o.Backend)), sockets(kernel))
	if err == nil {
		device, err = nbdDevice(answer)
	}
	if err != nil {
		unix.Close(server)
		return "", -1, fmt.Errorf("make an nbd device: %w", err)
	}
	return device, server, nil
}

// TuneNBD sets the timeout of a new device, and has it pass flushes on. Its server must run: newer kernels wait for the
// requests under way, and udev reads a device as soon as it appears.
func TuneNBD(device string) error {
	unflushed := passFlushes(device)
	file := "/sys/block/" + strings.TrimPrefix(device, "/dev/") + "/queue/io_timeout"
	err := os.WriteFile(file, fmt.Append(nil, lostAfter.Milliseconds()), 0)
	if err != nil {
		err = fmt.Errorf("%s: requests of a server that is killed would be missed for 30 s: %w", device, err)
	}
	return errors.Join(unflushed, err)
}

func socketPair() (server, kernel int, err error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	return pair[0], pair[1], err
}

func nbdDevice(answer [][]byte) (string, error) {
	for _, m := range answer {
		attributes, err := nl.ParseRouteAttr(m[nl.SizeofGenlmsg:])
		if err != nil {
			return "", err
		}
		for _, a := range attributes {
			if a.Attr.Type == nbdIndex && len(a.Value) >= 4 {
				return fmt.Sprintf("/dev/nbd%d", binary.NativeEndian.Uint32(a.Value)), nil
			}
		}
	}
	return "", errors.New("the kernel has not reported the device's number")
}

// ReconnectNBD gives a device whose server has ended a new one, and returns the
// server's socket. I/O that has waited goes on; what the old server had taken
// comes again a second or two later.
func ReconnectNBD(ctx context.Context, device, backend string) (server int, err error) {
	index, err := nbdNumber(device)
	if err != nil {
		return -1, err
	}
	for {
		server, kernel, err := socketPair()
		if err != nil {
			return -1, err
		}
		_, err = nbdRequest(nbdReconfigure, unix.NLM_F_ACK, index, nl.NewRtAttr(nbdBackend, nl.ZeroTerminated(backend)), sockets(kernel))
		unix.Close(kernel)
		if err != nil {
			unix.Close(server)
			return -1, fmt.Errorf("%s: reconnect: %w", device, err)
		}
		// As long as the kernel has not noticed that the old socket is dead it drops the new one, and says nothing.
		fds := []unix.PollFd{{Fd: int32(server)}}
		if n, err := unix.Poll(fds, 0); n == 0 && err == nil {
			return server, nil
		}
		unix.Close(server)
		select {
		case <-ctx.Done():
			return -1, fmt.Errorf("%s: the kernel keeps the connection to the former server: %w", device, context.Cause(ctx))
		case <-time.After(time.Millisecond):
		}
	}
}

// ResizeNBD tells the kernel another size, in bytes.
func ResizeNBD(device, backend string, size int64) error {
	index, err := nbdNumber(device)
	if err != nil {
		return err
	}
	if _, err := nbdRequest(nbdReconfigure, unix.NLM_F_ACK, index, nl.NewRtAttr(nbdBackend, nl.ZeroTerminated(backend)), u64(nbdSize, uint64(size))); err != nil {
		return fmt.Errorf("%s: resize: %w", device, err)
	}
	return nil
}

// RemoveNBD disconnects a device. If somebody uses it, it fails with a [UseError], unless forced: then its I/O fails.
func RemoveNBD(device string, force bool) error {
	index, err := nbdNumber(device)
	if err != nil {
		return err
	}
	if !force {
		claim, err := ClaimUnused(device)
		if err != nil {
			return err
		}
		defer claim.Close()
	}
	if f, err := os.Open(device); err == nil {
		_ = setReadOnly(f, false)
		f.Close()
	}
	if _, err := nbdRequest(nbdDisconnect, unix.NLM_F_ACK, index); err != nil {
		return fmt.Errorf("%s: disconnect: %w", device, err)
	}
	return nil
}

// FindNBD returns the device that has this backend; empty: none.
func FindNBD(backend string) string {
	entries, _ := os.ReadDir("/sys/block")
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "nbd") {
			continue
		}
		if b, err := os.ReadFile("/sys/block/" + e.Name() + "/backend"); err == nil && strings.TrimSpace(string(b)) == backend {
			return "/dev/" + e.Name()
		}
	}
	return ""
}

func nbdNumber(device string) (*nl.RtAttr, error) {
	var number uint32
	if _, err := fmt.Sscanf(device, "/dev/nbd%d", &number); err != nil {
		return nil, fmt.Errorf("%s is not an nbd device", device)
	}
	return nl.NewRtAttr(nbdIndex, binary.NativeEndian.AppendUint32(nil, number)), nil
}

func u64(kind int, value uint64) *nl.RtAttr {
	return nl.NewRtAttr(kind, binary.NativeEndian.AppendUint64(nil, value))
}

func sockets(fd int) *nl.RtAttr {
	all := nl.NewRtAttr(nbdSockets|unix.NLA_F_NESTED, nil)
	item := all.AddRtAttr(nbdSocketItem|unix.NLA_F_NESTED, nil)
	item.AddRtAttr(nbdSocketFD, binary.NativeEndian.AppendUint32(nil, uint32(fd)))
	return all
}

func nbdRequest(command uint8, flags int, attributes ...*nl.RtAttr) ([][]byte, error) {
	family, err := nbdFamilyID()
	if err != nil {
		return nil, err
	}
	r := nl.NewNetlinkRequest(int(family), flags)
	r.AddData(&nl.Genlmsg{Command: command, Version: 1})
	for _, a := range attributes {
		r.AddData(a)
	}
	return r.Execute(unix.NETLINK_GENERIC, 0)
}
