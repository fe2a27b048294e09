package vold

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"strings"

	"golang.org/x/sys/unix"
)

type callerKey struct{}

// withCaller notes who is at the other end of a connection: the kernel says so.
func withCaller(ctx context.Context, c net.Conn) context.Context {
	who, err := caller(c)
	if err != nil {
		who = "somebody" // the socket lets in nobody but root and who runs vold
	}
	return context.WithValue(ctx, callerKey{}, who)
}

// caller is the user who logged in, also where sudo made root of them.
func caller(c net.Conn) (string, error) {
	s, ok := c.(*net.UnixConn)
	if !ok {
		return "", errors.New("not a unix socket")
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return "", err
	}
	var cred *unix.Ucred
	var cerr error
	err = raw.Control(func(fd uintptr) {
		cred, cerr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	if err = errors.Join(err, cerr); err != nil {
		return "", err
	}
	const nobody = "4294967295" // no login: a daemon
	uid := fmt.Sprint(cred.Uid)
	login, err := os.ReadFile(fmt.Sprintf("/proc/%d/loginuid", cred.Pid))
	if id := strings.TrimSpace(string(login)); err == nil && id != nobody {
		uid = cmp.Or(id, uid)
	}
	if u, err := user.LookupId(uid); err == nil {
		return u.Username, nil
	}
	return "user " + uid, nil
}
