package state

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// What runs keeps the attributes that it was started with, from the very entry that changes them: an agent's report could come too late.
func TestConfigureKeepsWhatRuns(t *testing.T) {
	s := three(t)
	file := func(g *v1.Group) *v1.Resource { return g.Resources[0] }
	file(s.Groups["web"]).Attributes = map[string]string{"PathName": "/a"}
	name := file(s.Groups["web"]).GetName()
	set := func(path string) {
		t.Helper()
		c := Configuration(s)
		i := slices.IndexFunc(c.Groups, func(g *v1.Group) bool { return g.GetName() == "web" })
		file(c.Groups[i]).Attributes = map[string]string{"PathName": path}
		must(t, s, &pb.Command{Change: &pb.Command_Configure{Configure: &pb.Configure{BaseRevision: s.ConfigRevision, Configuration: c}}})
	}
	report := func(st v1.ResourceState) {
		s.GroupStatus["web"].Nodes["n1"].Resources = map[string]*v1.ResourceStatus{name: {State: st}}
	}
	kept := func() string { return s.GroupStatus["web"].Nodes["n1"].Resources[name].GetAttributes()["PathName"] }
	report(v1.ResourceState_RESOURCE_STATE_ONLINE)
	set("/b")
	set("/c")
	if kept() != "/a" {
		t.Errorf("it was started with /a and keeps %q", kept())
	}
	g := WithStarted(s.Groups["web"], s.GroupStatus["web"].Nodes["n1"].Resources)
	var paths []string
	for _, r := range g.Resources {
		if r.GetName() == name {
			paths = append(paths, r.GetAttributes()["PathName"])
		}
	}
	if !slices.Equal(paths, []string{"/c", "/a"}) || len(s.Groups["web"].Resources) == len(g.Resources) {
		t.Errorf("guard has to know of %v", paths)
	}
	set("/a")
	if kept() != "" {
		t.Errorf("it is configured as it was started, and keeps %q", kept())
	}
	report(v1.ResourceState_RESOURCE_STATE_OFFLINE)
	set("/d")
	if kept() != "" {
		t.Errorf("it is offline and keeps %q", kept())
	}
}

func TestInForce(t *testing.T) {
	typ := &v1.ResourceType{Attributes: []*v1.Attribute{{Name: "Port"}, {Name: "Level", Registered: true}, {Name: "New", Default: "0"}}}
	for _, c := range []struct{ started, configured, want map[string]string }{
		{map[string]string{"Port": "1"}, map[string]string{"Port": "1"}, nil},
		{map[string]string{"Port": "1", "Level": "3"}, map[string]string{"Port": "2", "Level": "4"}, map[string]string{"Port": "1", "Level": "4"}},
		{map[string]string{"Port": "1", "Level": "3"}, map[string]string{"Port": "1"}, nil},
		{map[string]string{"Port": "1"}, map[string]string{"Port": "1", "New": "0"}, nil}, // by a newer release
		{map[string]string{"Port": "1"}, map[string]string{"Port": "1", "New": "5"}, map[string]string{"Port": "1"}},
		{map[string]string{"Port": "1"}, map[string]string{}, map[string]string{"Port": "1"}},
	} {
		was := proto.CloneOf(&v1.Resource{Attributes: c.started})
		if got := InForce(c.started, c.configured, typ); !maps.Equal(got, c.want) || !maps.Equal(was.Attributes, c.started) {
			t.Errorf("started with %v, configured %v: %v", c.started, c.configured, got)
		}
	}
}

// A fault belongs to the attributes and the agent that it came of: with others the group is tried at once, wherever it
// has failed.
func TestConfigureForgetsFaultsOfWhatWasCorrected(t *testing.T) {
	for name, c := range map[string]struct {
		change func(c *v1.Configuration, r *v1.Resource)
		left   []string
	}{
		"a limit": {func(_ *v1.Configuration, r *v1.Resource) {
			r.Limits = &v1.Limits{RestartLimit: proto.Uint32(1)}
		}, []string{"n1", "n2"}},
		"an attribute": {func(_ *v1.Configuration, r *v1.Resource) {
			r.Attributes = map[string]string{"PathName": "/right"}
		}, nil},
		"an attribute of one node": {func(_ *v1.Configuration, r *v1.Resource) {
			r.NodeAttributes = map[string]*v1.Values{"n2": {Values: map[string]string{"PathName": "/here"}}}
		}, []string{"n1"}},
		"the agent": {func(c *v1.Configuration, _ *v1.Resource) {
			c.Types[0].Agent = &v1.ResourceType_Script{Script: &v1.ScriptAgent{Directory: "/right"}}
		}, nil},
	} {
		s := three(t)
		for _, n := range []string{"n1", "n2"} {
			s.GroupStatus["web"].Nodes[n].Faulted = true
			s.GroupStatus["web"].Nodes[n].Resources = map[string]*v1.ResourceStatus{"file": {State: v1.ResourceState_RESOURCE_STATE_FAULTED}}
		}
		s.GroupStatus["web"].Instances = map[string]*pb.Instance{"": {Tried: []string{"n1", "n2"}, NoTarget: true}}
		cfg := Configuration(s)
		c.change(cfg, cfg.Groups[0].Resources[0])
		must(t, s, &pb.Command{Change: &pb.Command_Configure{Configure: &pb.Configure{BaseRevision: s.ConfigRevision,
			Configuration: cfg}}})
		for _, n := range []string{"n1", "n2"} {
			on, left := s.GroupStatus["web"].Nodes[n], slices.Contains(c.left, n)
			is := on.GetResources()["file"].GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED
			if is != left || on.GetFaulted() != left ||
				slices.Contains(s.GroupStatus["web"].Instances[""].Tried, n) != left {
				t.Errorf("%s: %s: %v", name, n, s.GroupStatus["web"])
			}
		}
	}
}

// A monitor that has never been able to tell keeps no attributes in force, and no group from being removed once
// somebody has looked.
func TestUntold(t *testing.T) {
	s := three(t)
	on := s.GroupStatus["web"].Nodes["n1"]
	on.ReportedIntent = on.Intent
	on.Resources = map[string]*v1.ResourceStatus{"file": {State: v1.ResourceState_RESOURCE_STATE_UNKNOWN,
		Message: "monitor failed: typo", Untouched: true}}
	configure := func(change func(*v1.Configuration)) *pb.Command {
		c := Configuration(s)
		change(c)
		return &pb.Command{Change: &pb.Command_Configure{Configure: &pb.Configure{BaseRevision: s.ConfigRevision,
			Configuration: c}}}
	}
	must(t, s, configure(func(c *v1.Configuration) {
		c.Groups[0].Resources[0].Attributes = map[string]string{"PathName": "/right"}
	}))
	if kept := on.Resources["file"].GetAttributes(); kept != nil {
		t.Errorf("it keeps %v", kept)
	}
	for _, n := range []string{"n2", "n3"} {
		report(t, s, n, v1.ResourceState_RESOURCE_STATE_OFFLINE, 1)
	}
	remove := func() *pb.Command { return configure(func(c *v1.Configuration) { c.Groups = nil }) }
	if r := Apply(s, remove()).Refused; r == nil || !strings.Contains(r.Message, "monitor failed: typo") ||
		!strings.Contains(r.Message, "holdfast group autoenable web --node n1") {
		t.Fatalf("%v", r)
	}
	on.AutoDisabled = "nobody knows"
	must(t, s, &pb.Command{Change: &pb.Command_Enable{Enable: &pb.Enable{Group: "web", Node: "n1", AutoEnable: true}}})
	must(t, s, remove())
}
