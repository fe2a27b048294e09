package host

import (
	"net"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

func TestDrillFindsATakenPort(t *testing.T) {
	address := agent.Pending{Type: "IP", Attributes: map[string]string{"Address": "127.0.0.9/8"}}
	for at, taken := range map[string]bool{"127.0.0.9:0": true, "127.0.0.8:0": false} {
		other, err := net.Listen("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		_, port, _ := net.SplitHostPort(other.Addr().String())
		d := &Findings{Pending: []agent.Pending{address}}
		if d.Port(t.Context(), port); (len(d.Bad) > 0) != taken {
			t.Errorf("beside %s: %q", at, d.Bad)
		}
		_ = other.Close()
	}
}
