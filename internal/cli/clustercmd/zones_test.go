package clustercmd

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
)

func TestZones(t *testing.T) {
	s := holdfast.NewSite(t)
	settling(t, s)
	r := s.Record(t)
	r.Change("all nodes prove their writes", func(st *statepb.State) {
		st.Standings = map[string]*statepb.Standing{}
		for node := range st.Nodes {
			st.Standings[node] = &statepb.Standing{ProtocolMax: state.HealthProtocol, CertificateEndsMs: 1 << 50}
		}
	})
	r.Do("zone list", "zone set a", "zone set a/b --node n1", "zone set a --node n1,n9", "zone set a --point arb1",
		"zone set a --node n1,n2", "zone set b --node n3", "zone set b --node n3", "node list", "zone list",
		"zone set A --node n2",
		"zone set c --node n2", "quorum add arb1 --arbiter-token "+arbiterToken(1), "zone list")
	r.Change("a member is older", func(st *statepb.State) { st.Protocol = state.PointZonesProtocol - 1 })
	r.Do("zone set c --point arb1")
	r.Change("all are upgraded", func(st *statepb.State) { st.Protocol = state.PointZonesProtocol })
	r.Do("zone set c --point arb1", "zone list", "quorum replace arb1 arb1 --arbiter-token "+arbiterToken(2),
		"zone list", "zone clear --node n1,n2,n3", "zone list")
	clitest.Golden(t, "zones", shorten(r.String()))
}
