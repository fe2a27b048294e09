package config

import (
	"fmt"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func withGroups(groups ...*v1.Group) *v1.Configuration {
	cfg := &v1.Configuration{Cluster: &v1.Cluster{Name: "c"}, Groups: groups}
	for i, name := range []string{"n1", "n2"} {
		links := []*v1.Link{{Name: "net1", Address: fmt.Sprint("10.0.0.", i+1)}}
		cfg.Nodes = append(cfg.Nodes, &v1.Node{Name: name, Links: links})
	}
	for _, g := range groups {
		g.SystemList = []string{"n1", "n2"}
	}
	return cfg
}

func TestHintsAreChecked(t *testing.T) {
	chain := []*v1.Group{{Name: "g0"}}
	for i := range maxOrderDepth {
		chain = append(chain, &v1.Group{Name: fmt.Sprint("g", i+1), StartsAfter: []string{chain[i].Name}})
	}
	needsB := []*v1.GroupDependency{{Group: "b"}}
	for want, groups := range map[string][]*v1.Group{
		"":                       chain[:maxOrderDepth],
		"more than 8 groups":     chain,
		"forms a cycle":          {{Name: "a", DependsOn: needsB}, {Name: "b", StartsAfter: []string{"a"}}},
		`there is no group "x"`:  {{Name: "a", StartsAfter: []string{"x"}}},
		`there is no group "y"`:  {{Name: "a", PrefersNodeOf: "y"}},
		"names the group itself": {{Name: "a", PrefersNodeOf: "a"}},
	} {
		faults := Check(withGroups(groups...), nil)
		if (want == "") != (len(faults) == 0) || !strings.Contains(fmt.Sprint(faults), want) {
			t.Errorf("want %q, got %v", want, faults)
		}
	}
}

// holdfast doctor shows these notes.
func TestUnfencedAgentsAreNoted(t *testing.T) {
	for _, c := range []struct {
		agent    string
		fences   bool
		takeover v1.Takeover
		noted    bool
	}{
		{agent: "VirtualDomain", noted: true},
		{agent: "LVM-activate", noted: true},
		{agent: "VirtualDomain", takeover: v1.Takeover_TAKEOVER_TIME},
		{agent: "oracle"},
		{agent: "oracle", fences: true, noted: true},
		{agent: "IPaddr2", fences: true},
	} {
		cfg := withGroups(&v1.Group{Name: "g", Takeover: c.takeover, Resources: []*v1.Resource{{Name: "r", Type: "t"}}})
		cfg.Types = []*v1.ResourceType{{Name: "t", Agent: &v1.ResourceType_Ocf{Ocf: &v1.OcfAgent{Agent: c.agent}}}}
		if c.fences {
			cfg.Cluster.FenceDevices = []*v1.FenceDevice{{Name: "switch"}}
		}
		if notes := Lint(cfg, nil); strings.Contains(fmt.Sprint(notes), "without fencing") != c.noted {
			t.Errorf("%+v: %v", c, notes)
		}
	}
}
