package state

import (
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func TestASiteGoesAndReturns(t *testing.T) {
	for name, c := range map[string]struct {
		siteOfN2, siteOfN4 string
		protocol           uint32
		want               []string
	}{
		"its last node":    {"west", "east", SitesProtocol, []string{"site.down", "site.up"}},
		"one of its nodes": {"east", "east", SitesProtocol, nil},
		"its only node":    {"west", "west", SitesProtocol, nil},
		"an older release": {"west", "east", SitesProtocol - 1, nil},
	} {
		s := three(t)
		s.Protocol, s.Nodes["n1"].Site, s.Nodes["n2"].Site = c.protocol, "east", c.siteOfN2
		s.Nodes["n4"] = &v1.Node{Name: "n4", Site: c.siteOfN4} // it is down
		silent := []*pb.Statement{statement(s, "n2", "n1", time.Second), statement(s, "n3", "n1", time.Second)}
		must(t, s, evict(s, time.Hour, "n1", silent...))
		s.Learners = map[string]*pb.Member{"n1": {Node: "n1", RaftId: 9}}
		promote := &pb.Promote{Node: "n1", RaftId: 9, BaseEpoch: s.View.Epoch}
		must(t, s, &pb.Command{Change: &pb.Command_Promote{Promote: promote}})
		var got []string
		for _, e := range s.Events {
			if strings.HasPrefix(e.Code, "site.") {
				got = append(got, e.Code)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v", name, got)
		}
	}
}
