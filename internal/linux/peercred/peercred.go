// Package peercred asks the kernel who is at the other end of a unix socket.
package peercred

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Of returns the process, user and group that the other end had when it connected or began to listen.
func Of(c net.Conn) (*unix.Ucred, error) {
	socket, ok := c.(*net.UnixConn)
	if !ok {
		return nil, errors.New("not a unix socket")
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil, err
	}
	var cred *unix.Ucred
	var refused error
	err = raw.Control(func(fd uintptr) {
		cred, refused = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	if err := errors.Join(err, refused); err != nil {
		return nil, err
	}
	return cred, nil
}

// Login returns the user who has logged in to the session of a process, whatever sudo or su have made of them since.
// For a process without a login, such as a daemon, it returns its own user.
func Login(cred *unix.Ucred) uint32 {
	const noLogin = 1<<32 - 1
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/loginuid", cred.Pid)) // a kernel without auditing has none
	uid, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 32)
	if err != nil || uid == noLogin {
		return cred.Uid
	}
	return uint32(uid)
}

// Name of a user, for people.
func Name(uid uint32) string {
	if u, err := user.LookupId(fmt.Sprint(uid)); err == nil {
		return u.Username
	}
	return fmt.Sprint("user ", uid)
}
