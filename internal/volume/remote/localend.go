package remote

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// A localEnd is the server's end of a connection over a unix socket. The kernel has it until the server closes it or
// ends, whatever has become of the client.
type localEnd struct {
	Boot string `json:"boot"`
	// Namespace is the network namespace, outside of which the kernel does not show the socket.
	Namespace string `json:"namespace"`
	// Inode of the socket; 0: the kernel does not tell.
	Inode uint32 `json:"inode"`
}

type endState int

const (
	endUnknown endState = iota
	endOpen
	endClosed
)

// localEndOf a connection that its server has accepted; nil: it is not over a unix socket.
func localEndOf(socket int) *localEnd {
	if domain, _ := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_DOMAIN); domain != unix.AF_UNIX {
		return nil
	}
	end := here()
	var own unix.Stat_t
	if unix.Fstat(socket, &own) == nil {
		end.Inode, _ = peerOf(uint32(own.Ino)) // then only time or a reboot tells
	}
	return &end
}

// here is where the caller's sockets are.
func here() localEnd {
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	namespace, _ := os.Readlink("/proc/thread-self/ns/net")
	return localEnd{Boot: strings.TrimSpace(string(boot)), Namespace: namespace}
}

// look whether the server still has it.
func (e *localEnd) look() endState {
	now := here()
	switch {
	case e == nil, e.Boot == "", now.Boot == "":
		return endUnknown
	case e.Boot != now.Boot: // the server has ended with the machine
		return endClosed
	case e.Inode == 0, e.Namespace != now.Namespace:
		return endUnknown
	}
	switch _, err := peerOf(e.Inode); {
	case err == nil:
		return endOpen
	case errors.Is(err, unix.ENOENT):
		return endClosed
	}
	return endUnknown
}

// diagRequest is a netlink message with a unix_diag_req of linux/unix_diag.h.
type diagRequest struct {
	unix.NlMsghdr
	Family              uint8
	_                   [3]uint8
	States, Inode, Show uint32
	Cookie              [2]uint32
}

// peerOf a unix socket, or 0. It fails with ENOENT if there is no such socket. It asks for that one alone, since a list
// of all can miss some while others come and go.
func peerOf(inode uint32) (uint32, error) {
	const showPeer, attributePeer, answerSize, all = 4, 2, 16, ^uint32(0)
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	q := diagRequest{Family: unix.AF_UNIX, States: all, Inode: inode, Show: showPeer, Cookie: [2]uint32{all, all}}
	q.NlMsghdr = unix.NlMsghdr{Len: uint32(binary.Size(q)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	order := binary.NativeEndian
	request, _ := binary.Append(nil, order, q) // its size is fixed
	if _, err := unix.Write(fd, request); err != nil {
		return 0, err
	}
	answer := make([]byte, 1024)
	n, err := unix.Read(fd, answer) // the kernel has answered within the write
	if err != nil {
		return 0, err
	}
	messages, err := syscall.ParseNetlinkMessage(answer[:n])
	if err != nil || len(messages) == 0 || len(messages[0].Data) < answerSize {
		return 0, unix.EBADMSG
	}
	data := messages[0].Data
	if messages[0].Header.Type == unix.NLMSG_ERROR {
		return 0, unix.Errno(-int32(order.Uint32(data)))
	}
	if first := data[answerSize:]; len(first) >= 8 && order.Uint16(first[2:]) == attributePeer {
		return order.Uint32(first[4:]), nil
	}
	return 0, nil
}

// awaitGreeting returns when a server has accepted a connection, or has ended it. Before, its end has no inode.
func awaitGreeting(ctx context.Context, socket int) error {
	const milliseconds = 100
	for ctx.Err() == nil {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(socket), Events: unix.POLLIN}}, milliseconds)
		if n > 0 || err != nil && !errors.Is(err, unix.EINTR) {
			return err
		}
	}
	return context.Cause(ctx)
}
