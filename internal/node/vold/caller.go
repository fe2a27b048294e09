package vold

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"os/user"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/linux/peercred"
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
	cred, err := peercred.Of(c)
	if err != nil {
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
