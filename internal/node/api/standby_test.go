package api

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A user's uid must be the same on all nodes only if the group takes its files along.
func TestStandbyWithAnotherUID(t *testing.T) {
	for _, c := range []struct{ fileSystem, standby, want string }{
		{"xfs", "postgres has uid 105", ""},
		{"xfs", "postgres has uid 999", "n2 is not ready for shop: db: user postgres has uid 999 here"},
		{"tmpfs", "postgres has uid 999", ""},
	} {
		on := func(want v1.Want, account string) *statepb.GroupOnNode {
			return &statepb.GroupOnNode{Want: want, Resources: map[string]*v1.ResourceStatus{"db": {Account: account}}}
		}
		s := clusterOf(2)
		s.Groups = map[string]*v1.Group{"shop": {Name: "shop", SystemList: []string{"n1", "n2"}}}
		s.Groups["shop"].Resources = []*v1.Resource{
			{Name: "files", Type: "Mount", Attributes: map[string]string{"FSType": c.fileSystem}},
			{Name: "db", Type: "PostgreSQL"},
		}
		s.GroupStatus = map[string]*statepb.GroupStatus{"shop": {Nodes: map[string]*statepb.GroupOnNode{
			"n1": on(v1.Want_WANT_ONLINE, "postgres has uid 105"),
			"n2": on(v1.Want_WANT_OFFLINE, c.standby),
		}}}
		got := ""
		for _, f := range (&look{State: s}).judgeStandbys() {
			got += f.text
		}
		if !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
