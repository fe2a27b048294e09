//go:build linux

package dlm

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Actions of an [Event].
const (
	Joining = "online"
	Leaving = "offline"
	Gone    = "remove"
)

// Event is what the kernel says of a lockspace.
type Event struct{ Action, Lockspace string }

// Events reads the kernel's uevents.
type Events struct{ socket *os.File }

// OpenEvents begins to collect them.
func OpenEvents() (*Events, error) {
	const (
		fromKernel = 1
		// The socket also gets the uevents of all devices, and a lost one would leave a mount waiting.
		room = 32 << 20
	)
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK,
		unix.NETLINK_KOBJECT_UEVENT)
	if err != nil {
		return nil, fmt.Errorf("uevents: %w", err)
	}
	err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, room)
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: fromKernel})
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("uevents: %w", err)
	}
	return &Events{os.NewFile(uintptr(fd), "uevents")}, nil
}

// Next waits for an event of a lockspace.
func (e *Events) Next() (Event, error) {
	for packet := make([]byte, 8192); ; {
		n, err := e.socket.Read(packet)
		if err != nil {
			return Event{}, err
		}
		if event, ok := parseEvent(packet[:n]); ok {
			return event, nil
		}
	}
}

func parseEvent(packet []byte) (Event, bool) {
	head, _, _ := strings.Cut(string(packet), "\x00")
	action, name, ok := strings.Cut(head, "@/kernel/dlm/")
	return Event{action, name}, ok && (action == Joining || action == Leaving || action == Gone)
}
