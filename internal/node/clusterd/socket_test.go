//go:build linux

package clusterd

import (
	"net"
	"os/user"
	"path/filepath"
	"testing"
)

func TestNobodyUsesUpTheConnectionsOfOthers(t *testing.T) {
	const member, firstStranger = 1, 70_000
	u, err := user.LookupId("1")
	if err != nil {
		t.Fatal(err)
	}
	a := &apiSocket{users: []string{u.Username}, conns: map[int64]int{}}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(t.TempDir(), "s")})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	var open []*userConn
	served := func(uid uint32) bool {
		client, err := net.Dial("unix", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		_, _ = client.Write([]byte("x"))
		raw, err := l.AcceptUnix()
		if err != nil {
			t.Fatal(err)
		}
		c := a.admit(raw, uid)
		if c == nil {
			return false
		}
		open = append(open, c)
		_, err = c.Read(make([]byte, 1))
		return err == nil
	}
	for i := range uint32(connsMax + 1) {
		if got := served(firstStranger + i); got != (i < connsMax) {
			t.Fatalf("stranger %d is served: %v", i, got)
		}
	}
	for i := range connsMax + 1 {
		if got := served(member); got != (i < connsMax) || !served(0) {
			t.Fatalf("connection %d of a user is served: %v, or root is not", i, got)
		}
	}
	for _, c := range open {
		_ = c.Close()
	}
	if len(a.conns) > 0 {
		t.Errorf("still counted: %v", a.conns)
	}
}
