package state

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func TestFilesOnlyOnTheActiveNode(t *testing.T) {
	on := func(disks map[string]string) *pb.GroupOnNode {
		return &pb.GroupOnNode{Resources: map[string]*v1.ResourceStatus{"vm": {Disks: disks}}}
	}
	group := &v1.Group{SystemList: []string{"n1", "n2"}, Resources: []*v1.Resource{{Name: "vm"}}}
	for name, c := range map[string]struct {
		standby map[string]string
		lacks   bool
	}{
		"not drilled yet": {nil, false},
		"none":            {map[string]string{MediaKey: ""}, true},
		"another":         {map[string]string{MediaKey: "/b.iso"}, true},
		"one more":        {map[string]string{MediaKey: "/b.iso\n/a.iso"}, false},
	} {
		s := Standby{Group: group, Node: "n1", Active: "n1", Status: &pb.GroupStatus{
			Nodes: map[string]*pb.GroupOnNode{"n1": on(map[string]string{MediaKey: "/a.iso"}), "n2": on(c.standby)},
		}}
		if why := s.CannotSend().Why; strings.Contains(why, "it can't migrate to n2: it has /a.iso") != c.lacks {
			t.Errorf("%s: %q", name, why)
		}
		if s.Node = "n2"; s.Unready() != "" {
			t.Errorf("%s: the standby could start it all the same: %s", name, s.Unready())
		}
	}
	s := Standby{Group: group, Node: "n2", Active: "n1", Status: &pb.GroupStatus{Nodes: map[string]*pb.GroupOnNode{
		"n1": on(map[string]string{WrittenKey: "/overlay"}), "n2": on(map[string]string{WrittenKey: "/base"}),
	}}}
	if why := s.Unready(); !strings.Contains(why, "writes /overlay on n1") {
		t.Errorf("after an external snapshot: %q", why)
	}
}

func TestBothEndsOfADifferenceDrillAgain(t *testing.T) {
	s := three(t)
	g := &v1.Group{Name: "db", SystemList: []string{"n1", "n2", "n3"},
		Resources: []*v1.Resource{{Name: "files", Type: "Mount"}, {Name: "server"}}}
	nodes := map[string]*pb.GroupOnNode{}
	for node, account := range map[string]string{"n1": "has uid 1", "n2": "has uid 2", "n3": "has uid 1"} {
		nodes[node] = &pb.GroupOnNode{Resources: map[string]*v1.ResourceStatus{"server": {Account: account}}}
	}
	nodes["n1"].Want = v1.Want_WANT_ONLINE
	s.GroupStatus["db"] = &pb.GroupStatus{Nodes: nodes}
	for node, want := range map[string]string{"n1": "server", "n2": "server", "n3": ""} {
		if got := strings.Join(DiffersOn(s, g, node), " "); got != want {
			t.Errorf("%s: %q", node, got)
		}
	}
}

func TestGuestStateOnAStandby(t *testing.T) {
	vm := &v1.Resource{Name: "vm"}
	standby := func(active, here map[string]string) Standby {
		nodes := map[string]*pb.GroupOnNode{}
		for node, disks := range map[string]map[string]string{"n1": active, "n2": here} {
			nodes[node] = &pb.GroupOnNode{Resources: map[string]*v1.ResourceStatus{"vm": {Disks: disks}}}
		}
		group := &v1.Group{Resources: []*v1.Resource{vm}}
		return Standby{Group: group, Node: "n2", Active: "n1", Status: &pb.GroupStatus{Nodes: nodes}}
	}
	kept, local := map[string]string{StateKey: "data/vm.nvram"}, map[string]string{LeftBehindKey: "it is lost"}
	if why := standby(kept, map[string]string{BackingKey: ""}).Unready(); !strings.Contains(why, "upgrade n2") {
		t.Errorf("an older release: %q", why)
	}
	if why := standby(kept, kept).Unready() + standby(kept, nil).Unready(); why != "" {
		t.Errorf("the same release, or no drill yet: %q", why)
	}
	if s := standby(local, local); s.LeftBehind(vm) == "" || s.Unready() != "" {
		t.Errorf("it must be told, and block no evacuation: %q, %q", s.LeftBehind(vm), s.Unready())
	}
}

func TestNewerProgramsRunOlderData(t *testing.T) {
	for program, runs := range map[string]bool{
		"MariaDB 10.11": true, "MariaDB 11.4": true, "MariaDB 10.6": false, "MySQL 12.0": false,
	} {
		on := func(f *v1.DataFormats) *pb.GroupOnNode {
			return &pb.GroupOnNode{Resources: map[string]*v1.ResourceStatus{"db": {Formats: f}}}
		}
		s := Standby{Node: "n2", Active: "n1", Status: &pb.GroupStatus{Nodes: map[string]*pb.GroupOnNode{
			"n1": on(&v1.DataFormats{Found: "MariaDB 10.11"}),
			"n2": on(&v1.DataFormats{Supported: []string{program}, RunsOlder: true}),
		}}}
		if why := s.OtherFormat(&v1.Resource{Name: "db"}); (why == "") != runs {
			t.Errorf("%s: %q", program, why)
		}
	}
}
