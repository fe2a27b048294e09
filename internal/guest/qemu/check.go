package qemu

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
	"github.com/holdfast-ha/holdfast/internal/linux/distro"
)

// FindEmulator returns the path of QEMU, where distributions put it.
func FindEmulator() (string, error) {
	for _, name := range []string{"qemu-system-x86_64", "/usr/bin/qemu-system-x86_64", "/usr/libexec/qemu-kvm"} {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", errors.New("this node has no QEMU: install " + distro.Package("qemu-system-x86"))
}

// Some sandboxes have a /dev/kvm without the processor's help, on which ordinary guests do not boot.
var processorHelps = sync.OnceValue(func() bool {
	info, _ := os.ReadFile("/proc/cpuinfo")
	return regexp.MustCompile(`(?m)^flags.* (vmx|svm)\b`).Match(info)
})

// HasKVM says whether this node can run guests on its processors.
func HasKVM() bool { return unix.Access("/dev/kvm", unix.R_OK|unix.W_OK) == nil && processorHelps() }

// HasVhostNet says whether the kernel can serve a guest's network cards.
func HasVhostNet() bool { return unix.Access("/dev/vhost-net", unix.R_OK|unix.W_OK) == nil }

func isDevice(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.Mode()&fs.ModeDevice != 0
}

func takesDirect(path string) bool {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_DIRECT|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err == nil {
		unix.Close(fd)
	}
	return !errors.Is(err, unix.EINVAL)
}

// CheckRoom says whether this node has so many bytes of memory for a new guest.
func CheckRoom(memory int64) error {
	info, err := os.ReadFile("/proc/meminfo")
	m := regexp.MustCompile(`MemAvailable: *(\d+) kB`).FindSubmatch(info)
	if m == nil {
		return errors.Join(errors.New("/proc/meminfo does not say how much memory is available"), err)
	}
	if free, _ := strconv.ParseInt(string(m[1]), 10, 64); free<<10 < memory {
		return fmt.Errorf("the guest needs %d MiB of memory, and this node has %d MiB available", memory>>20, free>>10)
	}
	return nil
}

// Check returns what this node lacks of the machine's memory, files and networks. It changes nothing.
func (c Config) Check(ctx context.Context) (errs []error) {
	note := func(attribute string, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", attribute, err))
		}
	}
	note("Memory", CheckRoom(c.Memory))
	for _, d := range c.Disks {
		note("Disks", d.Check(ctx))
	}
	uefi, err := c.FindFirmware()
	note("Firmware", err)
	if c.Firmware == UEFI {
		c.Firmware = uefi.Code
	}
	for _, f := range [][2]string{
		{"Firmware", c.Firmware}, {"FirmwareVariables", c.FirmwareVariables},
		{"Kernel", c.Kernel}, {"Initrd", c.Initrd},
	} {
		if f[1] != "" {
			_, _, err := head(f[1])
			note(f[0], err)
		}
	}
	if c.stateIsPath() {
		_, _, err := head(c.StateVolume)
		note("StateVolume", err)
	}
	if c.TPM {
		_, err := nvram.FindTPM()
		note("TPM", err)
	}
	if c.ISO != "" {
		note("ISO", CheckISO(c.ISO))
	}
	for _, card := range c.Cards {
		note("Networks", card.Check())
	}
	return errs
}

// head returns the first bytes of a file or block device, and its size.
func head(path string) ([]byte, int64, error) {
	// Opening a pipe would wait for a writer.
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, fmt.Errorf("this node has no %s", path)
	} else if err != nil {
		return nil, 0, err
	}
	defer f.Close()
	if st, err := f.Stat(); err != nil || !st.Mode().IsRegular() && st.Mode().Type() != fs.ModeDevice {
		return nil, 0, fmt.Errorf("%s is neither a file nor a block device", path)
	}
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, 0, err
	}
	if size == 0 {
		return nil, 0, fmt.Errorf("%s is empty", path)
	}
	b := make([]byte, 36<<10)
	if _, err := f.ReadAt(b, 0); err != nil && err != io.EOF {
		return nil, 0, err
	}
	return b, size, nil
}

// formatOf an image, by its signature.
func formatOf(b []byte) string {
	switch {
	case bytes.HasPrefix(b, []byte("QFI\xfb")):
		return "qcow2"
	case bytes.HasPrefix(b, []byte("KDMV")), bytes.HasPrefix(b, []byte("# Disk DescriptorFile")):
		return "vmdk"
	case bytes.HasPrefix(b, []byte("vhdxfile")):
		return "vhdx"
	case bytes.HasPrefix(b[0x40:], []byte("\x7f\x10\xda\xbe")):
		return "vdi"
	}
	return "raw"
}

// Check says whether this node reaches the disk, and whether it is what it is said to be.
func (d Disk) Check(ctx context.Context) error {
	if d.Network != "" {
		conn, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, d.Network, d.Server)
		if err != nil {
			return fmt.Errorf("this node does not reach %s: %w", d.Path, err)
		}
		return conn.Close()
	}
	b, size, err := head(d.Path)
	if err != nil {
		return err
	}
	switch is := formatOf(b); {
	case d.Guessed && is != "raw":
		return fmt.Errorf("%s looks like an image of format %s: add ,format=%[2]s or ,format=raw", d.Path, is)
	case d.Format != "raw" && is != d.Format:
		return fmt.Errorf("%s is not an image of format %s", d.Path, d.Format)
	case d.Format == "raw" && size%512 != 0:
		return fmt.Errorf("%s is not a disk image: its %d bytes are not whole sectors", d.Path, size)
	case d.Format == "qcow2":
		for _, base := range BackingFiles(d.Path) {
			if _, _, err := head(base); err != nil {
				return fmt.Errorf("%w, on which %s is based", err, filepath.Base(d.Path))
			}
		}
	}
	return nil
}

// CheckISO says whether this node can put an image into a drive.
func CheckISO(path string) error {
	b, _, err := head(path)
	// The first descriptor of ISO 9660, or of UDF, is in sector 16.
	if err == nil && !slices.Contains([]string{"CD001", "BEA01"}, string(b[0x8001:0x8006])) {
		return fmt.Errorf("%s is not an image of a CD or DVD", path)
	}
	return err
}

// Check says whether this node has the card's bridge or tap device.
func (c Card) Check() error {
	name, kind, what := c.Bridge, "bridge", "bridge"
	if name == "" {
		name, kind, what = c.Tap, "tuntap", "tap device"
	}
	if link, err := netlink.LinkByName(name); err != nil || link.Type() != kind {
		return fmt.Errorf("this node has no %s %s", what, name)
	}
	return nil
}

// Plug connects the tap device that QEMU has made to its bridge. The device vanishes with QEMU.
func (c Card) Plug() error {
	tap, err := netlink.LinkByName(c.Tap)
	if err != nil {
		return fmt.Errorf("tap device %s: %w", c.Tap, err)
	}
	if c.Bridge != "" {
		bridge, err := netlink.LinkByName(c.Bridge)
		if err != nil {
			return fmt.Errorf("bridge %s: %w", c.Bridge, err)
		}
		// A bridge takes the lowest address and MTU of its ports, and the node's must not change.
		mac, _ := net.ParseMAC("fe" + c.MAC[2:])
		err = errors.Join(netlink.LinkSetHardwareAddr(tap, mac), netlink.LinkSetMTU(tap, bridge.Attrs().MTU),
			netlink.LinkSetMaster(tap, bridge))
		if err != nil {
			return fmt.Errorf("%s can't join bridge %s: %w", c.Tap, c.Bridge, err)
		}
	}
	return netlink.LinkSetUp(tap)
}

// CheckFormats takes the output of -drive format=help. Red Hat's QEMU only reads most formats.
func (c Config) CheckFormats(help string) (errs []error) {
	_, written, found := strings.Cut(help, "Supported formats:")
	written, _, _ = strings.Cut(written, "\n")
	for _, d := range c.Disks {
		if found && !d.ReadOnly && !slices.Contains(strings.Fields(written), d.Format) {
			errs = append(errs, fmt.Errorf("this node's QEMU can't write the format %s: convert %s with "+
				"qemu-img convert -O qcow2, or with holdfast guest import", d.Format, d.Path))
		}
	}
	return errs
}

// Lists says whether the output of -machine help or -cpu help has a name.
func Lists(help, name string) bool {
	for line := range strings.Lines(help) {
		if f := strings.Fields(strings.TrimPrefix(line, "x86 ")); len(f) > 0 && f[0] == name {
			return true
		}
	}
	return false
}
