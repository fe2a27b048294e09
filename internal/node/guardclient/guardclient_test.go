//go:build linux

package guardclient

import (
	"net"
	"path/filepath"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/base/wire"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
)

// A guard that ends answers and closes the connection. What clusterd still had to say fails then, and the answer must
// not be lost with that: it may be the word that what runs here goes on.
func TestLastWordsAreRead(t *testing.T) {
	listener, err := net.Listen("unix", filepath.Join(t.TempDir(), SocketName))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := net.Dial("unix", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	server, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	for call := range uint64(2) {
		if err := wire.WriteFrame(server,
			&guardpb.FromGuard{Body: &guardpb.FromGuard_Done{Done: &guardpb.Done{Call: call + 1}}}); err != nil {
			t.Fatal(err)
		}
	}
	server.Close()
	c := &Conn{c: client, frames: make(chan *guardpb.FromGuard, queued), closed: make(chan struct{})}
	if err := c.Send(&guardpb.ToGuard{Body: &guardpb.ToGuard_Tick{Tick: &guardpb.Tick{Counter: 1}}}); err == nil {
		t.Fatal("a closed connection takes frames")
	}
	go c.read()
	var calls []uint64
	for f := range c.Frames() {
		calls = append(calls, f.GetDone().GetCall())
	}
	if len(calls) != 2 || calls[1] != 2 {
		t.Errorf("answers %v, then %v", calls, c.Err())
	}
}
