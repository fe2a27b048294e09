package sitenet

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/sitelink"
)

// After an orderly close the kernel goes on sending, and a heartbeat from before a cut could follow newer ones.
func TestAbandonedCallIsReset(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer listener.Close()
	own, err := sitelink.NewIdentity(make([]byte, 32))
	must(err)
	caller, err := newPeer(own, nil, nil, nil).transport.DialContext(t.Context(), "tcp", listener.Addr().String())
	must(err)
	called, err := listener.Accept()
	must(err)
	defer called.Close()
	must(caller.Close())
	if _, err := io.ReadAll(called); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the connection was not reset: %v", err)
	}
}
