package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
)

// threeNodes has groups that run on n1, each with the one resource "r".
func threeNodes(groups ...string) *Facts {
	const online = v1.GroupState_GROUP_STATE_ONLINE
	f := &Facts{
		State: &statepb.State{View: &statepb.View{}, Protocol: state.HealthProtocol, Nodes: map[string]*v1.Node{},
			Groups: map[string]*v1.Group{}, GroupStatus: map[string]*statepb.GroupStatus{}},
		Local: &Local{Node: "n1", Leader: "n1", Lease: Lease{Held: true}, Peers: &guardpb.Peers{Seeded: true}},
		Now:   time.UnixMilli(1000),
	}
	nodes := []string{"n1", "n2", "n3"}
	for _, n := range nodes {
		f.State.Nodes[n] = &v1.Node{Name: n}
		f.View.Members = append(f.View.Members, &statepb.Member{Node: n})
		f.Nodes = append(f.Nodes, &v1.NodeInfo{Name: n, Phase: v1.NodePhase_NODE_PHASE_RUNNING})
		f.Local.Peers.Peers = append(f.Local.Peers.Peers, &guardpb.PeerState{Node: n})
	}
	for _, g := range groups {
		f.State.Groups[g] = &v1.Group{Name: g, SystemList: nodes, Resources: []*v1.Resource{{Name: "r"}}}
		f.GroupStatus[g] = &statepb.GroupStatus{Nodes: map[string]*statepb.GroupOnNode{
			"n1": {Want: v1.Want_WANT_ONLINE, Resources: map[string]*v1.ResourceStatus{
				"r": {State: v1.ResourceState_RESOURCE_STATE_ONLINE}}},
			"n2": {Probed: true, Resources: map[string]*v1.ResourceStatus{"r": {}}},
		}}
		f.Groups = append(f.Groups, &v1.GroupInfo{Name: g, State: online, Nodes: []*v1.GroupOnNodeInfo{{Node: "n1"}},
			Instances: []*v1.InstanceInfo{{State: online, Node: "n1", Nodes: nodes}}})
	}
	return f
}

func (f *Facts) status(group, node string) *v1.ResourceStatus {
	return f.on(group, node).Resources["r"]
}

func TestLostNodeFoldsOnlyItsOwnDisks(t *testing.T) {
	f := threeNodes("blog", "scans", "shop")
	f.Nodes[2].Phase, f.View.Members = v1.NodePhase_NODE_PHASE_FAULTED, f.View.Members[:2]
	var s Storage
	for i, owner := range []string{"n3", "n3", "n2"} {
		const why = "a disk is missing"
		g := f.Groups[i]
		g.Nodes[0].Message, g.Instances[0].Message, g.Instances[0].Brief = why, why, why
		st := f.status(g.Name, "n1")
		st.Confidence, st.Copies = 50, &v1.CopyFacts{DiskGroups: []string{g.Name}}
		s.loseDisk(g.Name, owner)
	}
	f.Local.Storage = map[string][]*v1.RawCondition{"n1": s.Raw(f.Now)}
	r := Judge(f)
	const want = "degraded: all groups are online, but node n3 has failed; disk group shop misses 1 disk: b;"
	if !strings.HasPrefix(r.Verdict, want) ||
		r.Notes[0] != "Because node n3 has failed: 2 groups lack a copy of their data: blog and scans" {
		t.Errorf("%s\n%q", r.Verdict, r.Notes)
	}
	f.Acknowledged = map[string]*v1.Acknowledgement{"node-failed/n3": {UntilMs: 2000}}
	for _, now := range []int64{1999, 2000} {
		f.Now = time.UnixMilli(now)
		later := Judge(f)
		for _, c := range later.Conditions {
			known := now < 2000 && !strings.Contains(c.Id, "shop")
			if (c.Acknowledged != nil) != known || later.Verdict != r.Verdict {
				t.Errorf("at %d: %v under %s", now, c, later.Verdict)
			}
		}
	}
}

func TestColdStartSaysWhatItWaitsFor(t *testing.T) {
	const tooFew = "failed: groups are not started before 2 nodes have been seen together"
	for _, c := range []struct {
		mayServe        []string
		grace           time.Duration
		verdict, advice string
	}{
		{nil, 0, tooFew, "start the missing nodes, or go on"},
		{nil, 10 * time.Second, tooFew, "or wait up to 10s"},
		{[]string{"n3"}, 0, "failed: groups are not started while n3 may still serve", "holdfast cluster seed on n1"},
	} {
		f := threeNodes("shop")
		f.Local.Peers.Seeded, f.Local.MayServe, f.Local.SeedGrace = false, c.mayServe, c.grace
		r := Judge(f)
		if !strings.HasPrefix(r.Verdict, c.verdict) || !strings.Contains(strings.Join(r.Notes, "\n"), c.advice) {
			t.Errorf("%s\n%q", r.Verdict, r.Notes)
		}
	}
}

func TestVerdictLeavesALongReasonToItsCondition(t *testing.T) {
	for _, repeats := range []int{1, 50} {
		why := strings.Repeat("FATAL: it has failed; ", repeats)
		j := &judge{Facts: threeNodes("shop")}
		c := j.add(siteDrillFailed, args{"group": "shop", "name": "west", "why": why})
		verdict, fits := j.sumUp().Verdict, repeats == 1
		if !strings.Contains(verdict, "the last drill of shop at site west has failed") ||
			strings.Contains(verdict, "FATAL") != fits || c.told != fits {
			t.Errorf("told is %v under %s", c.told, verdict)
		}
	}
}

func TestSpace(t *testing.T) {
	const gib = 1 << 30
	for _, c := range []struct {
		space       *v1.FileSpace
		codes, says string
	}{
		{&v1.FileSpace{SizeBytes: 100 * gib, FreeBytes: 11 * gib}, "", ""},
		{&v1.FileSpace{SizeBytes: 100 * gib, FreeBytes: 50 * gib, BytesPerHour: 99 * gib}, "", ""},
		{&v1.FileSpace{SizeBytes: 100 * gib, FreeBytes: 20 * gib, BytesPerHour: 5 * gib}, "space-low", "about 4h"},
		{&v1.FileSpace{SizeBytes: 100 * gib, FreeBytes: 2 * gib}, "space-low space-out", "98% full, with 2 GiB"},
		{&v1.FileSpace{SizeBytes: 9000 * gib, FreeBytes: 90 * gib}, "space-low", "99% full"},
		{&v1.FileSpace{SizeBytes: gib, FreeBytes: gib, Inodes: 100}, "inodes-low inodes-out", "100% of its inodes"},
	} {
		f := threeNodes("shop")
		f.status("shop", "n1").Space = c.space
		var codes []string
		for _, found := range Judge(f).Conditions {
			if codes = append(codes, found.Code); !strings.Contains(found.Brief, c.says) {
				t.Errorf("%v: %s", c.space, found.Brief)
			}
		}
		if strings.Join(codes, " ") != c.codes {
			t.Errorf("%v: %v", c.space, codes)
		}
		if troubles := TroublesOf([]string{"shop"}, Judge(f).Conditions); len(troubles) != min(len(codes), 1) {
			t.Errorf("%v: the service has the troubles %q", c.space, troubles)
		}
	}
}

func TestClaimsEndWithTheirEvidence(t *testing.T) {
	for want, spoil := range map[string]func(*Facts){
		"n2 can't vote": func(f *Facts) {
			f.Local.Conditions = []Reported{{Code: StoreUnwritable, Node: "n2", Message: "n2: read-only"}}
		},
		"its data need DB 17, and n2 has only DB 18": func(f *Facts) {
			f.status("shop", "n1").Formats = &v1.DataFormats{Found: "DB 17", Supported: []string{"DB 17"}}
			f.status("shop", "n2").Formats = &v1.DataFormats{Supported: []string{"DB 18"}}
		},
		"the change of Address of r is not in force on n1": func(f *Facts) {
			f.State.Groups["shop"].Resources[0].Attributes = map[string]string{"Address": "new", "Device": "eth0"}
			f.status("shop", "n1").Attributes = map[string]string{"Address": "old", "Device": "eth0"}
		},
		"n1 must stay up: it has the only complete copy of dg/a and dg/b": func(f *Facts) {
			f.status("shop", "n1").SoleCopies = "dg/a, dg/b" // of an older node
		},
	} {
		f := threeNodes("shop")
		spoil(f)
		if got := fmt.Sprint(Judge(f)); !strings.Contains(got, want) {
			t.Errorf("%s lacks %q", got, want)
		}
	}
}

func TestCauseIsAnnouncedOnce(t *testing.T) {
	f := threeNodes("shop")
	var a Announcer
	var now time.Duration
	pass := func(d time.Duration, events int) {
		t.Helper()
		for end := now + d; now < end; now += time.Second {
			if due := a.Due(now, f, Judge(f).Conditions); due != nil {
				change := &statepb.Command_AnnounceConditions{AnnounceConditions: due}
				state.Apply(f.State, &statepb.Command{Change: change})
			}
		}
		if len(f.Events) != events {
			t.Fatalf("at %v: %v", now, f.Events)
		}
	}
	st, full := f.status("shop", "n1"), &v1.FileSpace{SizeBytes: 100}
	for _, st.Space = range []*v1.FileSpace{full, nil, full} {
		pass(20*time.Second, 0)
	}
	pass(time.Minute, 1)
	f.Local.Conditions = []Reported{{Code: "no-realtime", Warning: true}}
	pass(time.Minute, 2)
	// A new leader repeats nothing, and does not end what only n1 can see.
	a, f.Local.Node, f.Local.Leader, f.Local.Conditions = Announcer{}, "n2", "n2", nil
	pass(time.Minute, 2)
	st.Space = nil
	pass(time.Minute, 3)
	if got := f.Events[2].Message; got != "condition space-out/shop/r/n1 is over" {
		t.Error(got)
	}
	// An acknowledgement ends with its condition.
	f.Acknowledged = map[string]*v1.Acknowledgement{"space-out/shop/r/n1": {UntilMs: 2000}}
	for _, st.Space = range []*v1.FileSpace{full, nil} {
		pass(time.Minute, 3)
	}
	st.Space = full
	pass(time.Minute, 4)
}

func TestUnfinishedOperationIsToldUntilItIsRepeated(t *testing.T) {
	for kind, want := range map[string]string{"fs-grow": "operation-unfinished", RotateAll: "secrets-remain"} {
		f := threeNodes()
		for _, end := range []v1.Run_State{v1.Run_STATE_FAILED, v1.Run_STATE_DONE} {
			f.Runs = append(f.Runs, &v1.RunRecord{Attempt: 1, Run: &v1.Run{Kind: kind, State: end}})
			if got := codesOf(Judge(f).Conditions); strings.Contains(got, want) != (end == v1.Run_STATE_FAILED) {
				t.Errorf("after %v: %q", end, got)
			}
		}
	}
}

func TestServiceHasTheWarningsOfItsDiskGroup(t *testing.T) {
	f := threeNodes("blog", "shop")
	s := Storage{Volumes: []*v1.VolumeInfo{{Group: "shop", Name: "cache", State: v1.VolumeState_VOLUME_STATE_HEALTHY,
		Conditions: []string{"it is filling up"}}}}
	f.Local.Storage = map[string][]*v1.RawCondition{"n1": s.Raw(f.Now)}
	for service, want := range map[string]string{"blog": "", "shop": "volume shop/cache: it is filling up"} {
		if got := TroublesOf([]string{service}, Judge(f).Conditions); strings.Join(got, "; ") != want {
			t.Errorf("%s: %q", service, got)
		}
	}
}

func TestAdviceForAServiceNamesItsCommands(t *testing.T) {
	f, s := threeNodes("shop"), Storage{}
	g := f.State.Groups["shop"]
	g.Service = &v1.ServiceOrigin{Name: "shop", Recipe: "db", Parameters: map[string]string{"storage": "files"}}
	f.status("shop", "n1").Space = &v1.FileSpace{SizeBytes: 100, FreeBytes: 5}
	onNode := f.State.GroupStatus["shop"].Nodes["n1"]
	onNode.Resources["shop-files"] = f.status("shop", "n1")
	g.Resources = append(g.Resources, &v1.Resource{Name: "shop-files", Type: "Mount"})
	s.loseDisk("shop", "n2")
	s.loseDisk("other", "n2")
	f.Local.Storage = map[string][]*v1.RawCondition{"n1": s.Raw(f.Now)}
	advice := map[string]string{}
	for _, c := range Judge(f).Conditions {
		advice[c.Id] = c.Advice
	}
	for id, want := range map[string]string{
		"space-low/shop/shop-files/n1": "holdfast service grow shop",
		"disks-missing/shop/n1":        "holdfast service add-node shop n2 --replace n2",
		"disks-missing/other/n1":       "holdfast dg show other",
	} {
		if !strings.Contains(advice[id], want) {
			t.Errorf("%s lacks %q: %q", id, want, advice)
		}
	}
}

func TestGroupWithoutAStandby(t *testing.T) {
	f := threeNodes("shop")
	f.State.Groups["shop"].DisabledNodes = []string{"n2", "n3"}
	f.Local.Stranded = FindStranded(f, planner.Env{Seeded: true})
	for _, current := range []bool{true, false} {
		if got := codesOf(Judge(f).Conditions); strings.Contains(got, "no-standby") != current {
			t.Errorf("current: %v, conditions: %q", current, got)
		}
		if got := Judge(f).Verdict; strings.HasSuffix(got, "at risk: no other node would take over shop") != current {
			t.Errorf("current: %v, verdict: %q", current, got)
		}
		if got := TroublesOf([]string{"shop"}, Judge(f).Conditions); (len(got) == 1) != current {
			t.Errorf("current: %v, troubles: %q", current, got)
		}
		f.PlanRevision++
	}
}

func TestMajorityThatCannotWrite(t *testing.T) {
	f := threeNodes()
	for i, node := range []string{"n2", "n3"} {
		f.Local.Conditions = append(f.Local.Conditions, Reported{Code: StoreUnwritable, Node: node, Message: "EROFS"})
		if why := f.CannotCommit(); (why != "") != (i == 1) {
			t.Errorf("with %s: %q", node, why)
		}
	}
}
