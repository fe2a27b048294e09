package state

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// The audit event at an operation's start can't know that it will fail.
func TestFailedOperationIsAudited(t *testing.T) {
	for mixed, want := range map[bool]string{
		false: "operation 1 (group online web) failed: flushed by an administrator", true: ""} {
		s := three(t)
		if mixed {
			mix(s)
		}
		op := &v1.Operation{Kind: v1.OperationKind_OPERATION_KIND_GROUP_ONLINE, Group: "web"}
		must(t, s, &pb.Command{Change: &pb.Command_Operate{Operate: &pb.Operate{Operation: op}}})
		must(t, s, &pb.Command{Change: &pb.Command_Flush{Flush: &pb.Flush{Group: "web"}}})
		got := ""
		for _, e := range s.Events {
			if e.Code == "audit.failed" && e.Group == "web" {
				got += e.Message
			}
		}
		if got != want {
			t.Errorf("mixed %v: %q, want %q", mixed, got, want)
		}
	}
}
