package pool

// The kernel's view of disks and their partitions.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// sysSector is the unit of sizes in sysfs.
	sysSector = 512
	digits    = "0123456789"
)

// Hardware lists the machine's whole disks. No volume is among them: its reader might wait for a daemon.
func Hardware() (devices []string) {
	links, _ := filepath.Glob("/sys/block/*/device") // the pattern is a good one
	for _, link := range links {
		if device := "/dev/" + filepath.Base(filepath.Dir(link)); takesPartitions(device) {
			devices = append(devices, device)
		}
	}
	return devices
}

// candidates are where a renamed disk is looked for. Tests put their loop devices here.
var candidates = Hardware

// sysNumber is 0 if there is no such device.
func sysNumber(device, attribute string) int64 {
	text, _ := os.ReadFile(filepath.Join("/sys/class/block", filepath.Base(device), attribute))
	n, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	return n
}

func takesPartitions(device string) bool {
	return filepath.Dir(device) == "/dev" && sysNumber(device, "ext_range") > 1 && sysNumber(device, "size") > 0
}

func partitionPath(device string, number int) string {
	if strings.TrimRight(device, digits) != device {
		device += "p"
	}
	return device + strconv.Itoa(number)
}

// shown is where the kernel has a partition; empty if it has none.
func (d *disk) shown(number int) span {
	path := partitionPath(d.Device, number)
	return span{sysNumber(path, "start") * sysSector, sysNumber(path, "size") * sysSector}
}

// tidy gives the kernel the partitions of the table, and no others.
func (d *disk) tidy(ctx context.Context) (err error) {
	wanted := map[int]span{}
	for _, p := range d.Partitions {
		wanted[p.number()] = d.spanOf(p)
	}
	for number := 1; number <= tableLength; number++ {
		if at := d.shown(number); at.length > 0 && at != wanted[number] {
			err = errors.Join(err, d.hide(ctx, number))
		}
	}
	for number, at := range wanted {
		if d.shown(number) != at {
			err = errors.Join(err, d.tell(unix.BLKPG_ADD_PARTITION, number, at))
		}
	}
	return err
}

// hide a partition. A scan may have it open for a moment.
func (d *disk) hide(ctx context.Context, number int) error {
	return while(ctx, unix.EBUSY, func() error { return d.tell(unix.BLKPG_DEL_PARTITION, number, span{}) })
}

func (d *disk) tell(op int32, number int, at span) error {
	f, err := os.Open(d.Device)
	if err != nil {
		return err
	}
	defer f.Close()
	p := unix.BlkpgPartition{Start: at.start, Length: at.length, Pno: int32(number)}
	arg := unix.BlkpgIoctlArg{Op: op, Datalen: int32(unsafe.Sizeof(p)), Data: (*byte)(unsafe.Pointer(&p))}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), unix.BLKPG, uintptr(unsafe.Pointer(&arg))); errno != 0 {
		return fmt.Errorf("the kernel can't change %s: %w", partitionPath(d.Device, number), errno)
	}
	return nil
}

// settle waits for udev, which makes the partitions of an idle disk anew after each write to it.
func settle(ctx context.Context) {
	_ = exec.CommandContext(ctx, "udevadm", "settle", "--timeout=5").Run() // not every machine has it
}
