package manager

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func TestLevelWaitsForAllNodes(t *testing.T) {
	for protocol, want := range []uint32{1, 1, 2, 2, 2} {
		view := &v1.ClusterView{Protocol: uint32(protocol)}
		m, g := &Manager{Config: Config{InCluster: true}, cluster: &cluster{view: view}}, &recordpb.Group{}
		if err := m.setLevel(g, 0); err != nil || g.Level != want {
			t.Errorf("protocol %d: a new group has level %d: %v", protocol, g.Level, err)
		}
		if err := m.setLevel(g, 2); (err == nil) != (want == 2) {
			t.Errorf("protocol %d: upgrade: %v", protocol, err)
		}
		if err := m.setLevel(g, 3); (err == nil) != (protocol == 4) {
			t.Errorf("protocol %d: upgrade to level 3: %v", protocol, err)
		}
	}
}
