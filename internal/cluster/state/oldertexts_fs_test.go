package state

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Beside older nodes an event must be as they make it.
func TestEventsNameTheirFileSystem(t *testing.T) {
	for protocol, object := range map[uint32]string{MountedProtocol: "", HealthProtocol: "data/home"} {
		a := &applier{s: &pb.State{Protocol: protocol}}
		a.fsEvent(v1.Severity_SEVERITY_ERROR, "fs.resigned", "n1", "data/home", "n1 gives up serving data/home: I/O")
		if e := a.s.Events[0]; e.Object != object || FileSystemOf(e) != "data/home" {
			t.Errorf("protocol %d: %v", protocol, e)
		}
	}
}
