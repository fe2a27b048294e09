package health

import (
	"slices"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func TestGroupOfAnotherSite(t *testing.T) {
	for _, c := range []struct {
		code, health string
		atHolder     *statepb.GroupNews
		isLeftHere   bool
	}{
		{"down-elsewhere", "healthy", &statepb.GroupNews{}, false},
		{"runs-nowhere", "degraded", &statepb.GroupNews{ShouldRun: true}, false},
		{"partly-elsewhere", "degraded", &statepb.GroupNews{ShouldRun: true, Active: true}, false},
		{"site-remnant", "degraded", &statepb.GroupNews{ShouldRun: true, Active: true}, true},
	} {
		f := threeNodes()
		news := &statepb.SiteNews{Groups: map[string]*statepb.GroupNews{"shop": c.atHolder}}
		f.State.Sites = &statepb.Sites{Voter: "east/key", Peers: map[string]*statepb.Site{"west": {News: news}}}
		f.GlobalGroups = []*v1.GlobalGroup{{Name: "shop", Holder: "west", Sites: []*v1.GroupAtSite{
			{Site: "east", Current: true, Active: c.isLeftHere, Remnant: c.isLeftHere},
			{Site: "west", Current: true, Active: c.atHolder.Active},
		}}}
		r := Judge(f)
		isTold := slices.ContainsFunc(r.Conditions, func(x *v1.Condition) bool { return x.Code == c.code })
		if !isTold || !strings.HasPrefix(r.Verdict, c.health) {
			t.Errorf("%s: %s: %v", c.code, r.Verdict, r.Conditions)
		}
	}
}
