package state

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func TestOnlyADiskGroupChangesItsGroupWhileOnline(t *testing.T) {
	for _, c := range []struct {
		kind, node string
		protocol   uint32
		allowed    bool
	}{
		{"DiskGroup", "n1", RunsProtocol, true},
		{"DiskGroup", "n2", RunsProtocol, false},
		{"DiskGroup", "n1", RunsProtocol - 1, false},
		{"Process", "n1", RunsProtocol, false},
	} {
		s := three(t)
		s.Protocol, s.Types[c.kind] = c.protocol, &v1.ResourceType{Name: c.kind}
		s.Types[c.kind].Operations = v1.Operations_OPERATIONS_ON_OFF
		s.Groups["web"].Resources[0].Type = c.kind
		report(t, s, "n1", v1.ResourceState_RESOURCE_STATE_ONLINE, 1)
		cfg := Configuration(s)
		web := cfg.Groups[0]
		cfg.Groups = []*v1.Group{
			{Name: "web", SystemList: web.SystemList},
			{Name: "other", SystemList: []string{c.node}, Resources: web.Resources},
		}
		change := &pb.Configure{BaseRevision: s.ConfigRevision, Configuration: cfg}
		refusal := Apply(s, &pb.Command{Change: &pb.Command_Configure{Configure: change}}).Refused
		if (refusal == nil) != c.allowed {
			t.Errorf("%+v: %v", c, refusal)
		}
	}
}
