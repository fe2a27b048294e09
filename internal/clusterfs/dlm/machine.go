//go:build linux

package dlm

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Boot returns the id of the kernel's boot.
func Boot() (string, error) {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id)), err
}

// Reset restarts the machine at once and without a sync, which would hang or write to the shared disk. It returns only
// with an error. It refuses unless the kernel has a lockspace of Holdfast.
func Reset(why string) error {
	if !HasOurs() {
		return errors.New("this machine is not reset: it mounts no GFS2")
	}
	// Only the kernel's log reaches a console in time.
	_ = os.WriteFile("/dev/kmsg", fmt.Appendf(nil, "<2>holdfast: resetting this machine for GFS2: %s\n", why), 0)
	err := unix.Reboot(unix.LINUX_REBOOT_CMD_RESTART)
	return errors.Join(err, os.WriteFile("/proc/sysrq-trigger", []byte("b"), 0))
}
