package vold

import (
	"context"
	"net"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/base/audit"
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
	return peercred.Name(peercred.Login(cred)), nil
}

// behalfOf returns the person for whom clusterd calls, or else the caller.
func behalfOf(ctx context.Context, r connect.AnyRequest) audit.Behalf {
	behalf := audit.BehalfOf(r.Header())
	if behalf.Who == "" {
		behalf.Who, _ = ctx.Value(callerKey{}).(string)
	}
	return behalf
}
