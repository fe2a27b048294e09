package peer

import (
	"encoding/hex"
	"io"
	"net"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/cluster/peer/peerpb"
)

// A stream is between the two nodes that it is meant for.
func TestStream(t *testing.T) {
	ids, _ := identities(t, nil, "n1", "n2", "n3")
	strangers, _ := identities(t, nil, "n1", "n2")
	a := start(t, Options{Identity: ids["n1"]})
	b := start(t, Options{Identity: ids["n2"], Stream: func(node string, c net.Conn) {
		_, _ = io.WriteString(c, "from "+node)
		c.Close()
	}})
	stranger := start(t, Options{Identity: strangers["n1"]})
	a.SetPeers(map[string][]string{"n1": a.addrs, "n2": b.addrs, "n3": b.addrs})
	stranger.SetPeers(map[string][]string{"n1": stranger.addrs, "n2": b.addrs})
	c, err := a.OpenStream(t.Context(), "n2")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if got, _ := io.ReadAll(c); string(got) != "from n1" {
		t.Errorf("n2 says %q", got)
	}
	if _, err := a.OpenStream(t.Context(), "n3"); err == nil || !strings.Contains(err.Error(), `of node "n2"`) {
		t.Errorf("n2 was taken for n3: %v", err)
	}
	if _, err := stranger.OpenStream(t.Context(), "n2"); err == nil {
		t.Error("a node of another cluster has a stream")
	}
}

func TestGoldenOffer(t *testing.T) {
	for want, m := range map[string]proto.Message{
		"0a01671201721a060a014d120131220171280132050a016610023a0164": &peerpb.GuestOffer{
			Group: "g", Resource: "r", Hardware: map[string]string{"M": "1"}, Machine: "q", Kvm: true,
			Features: map[string]uint32{"f": 2}, Disks: []string{"d"},
		},
		"0a026e6f": &peerpb.GuestAnswer{Refused: "no"},
	} {
		if b, err := proto.Marshal(m); hex.EncodeToString(b) != want {
			t.Errorf("%v is %x: %v", m, b, err)
		}
	}
}
