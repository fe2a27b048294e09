//go:build linux

// Package rights passes descriptors over unix sockets.
package rights

import (
	"errors"
	"net"

	"golang.org/x/sys/unix"
)

// Send a packet with copies of descriptors.
func Send(conn *net.UnixConn, packet []byte, fds ...int) error {
	var control []byte
	if len(fds) > 0 {
		control = unix.UnixRights(fds...)
	}
	_, _, err := conn.WriteMsgUnix(packet, control, nil)
	return err
}

// Receive a packet with at most so many descriptors, which the caller then owns.
func Receive(conn *net.UnixConn, packet []byte, most int) (length int, fds []int, _ error) {
	control := make([]byte, unix.CmsgSpace(4*most))
	length, controlLength, flags, _, err := conn.ReadMsgUnix(packet, control)
	if err != nil {
		return 0, nil, err
	}
	if length == 0 {
		return 0, nil, net.ErrClosed
	}
	messages, err := unix.ParseSocketControlMessage(control[:controlLength])
	for _, m := range messages {
		more, parseErr := unix.ParseUnixRights(&m)
		fds, err = append(fds, more...), errors.Join(err, parseErr)
	}
	if flags&(unix.MSG_TRUNC|unix.MSG_CTRUNC) != 0 {
		err = errors.Join(err, errors.New("a message is too long"))
	}
	if err != nil {
		Close(fds)
		return 0, nil, err
	}
	return length, fds, nil
}

// Close descriptors.
func Close(fds []int) {
	for _, fd := range fds {
		unix.Close(fd)
	}
}
