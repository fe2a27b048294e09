package servicemap

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// shop is a database in a container, on a mirror over two nodes. One of two paths to the first disk has failed.
func shop() Facts {
	type attributes = map[string]string
	group := Group{Config: &v1.Group{Name: "shop"}, Info: &v1.GroupInfo{State: v1.GroupState_GROUP_STATE_ONLINE,
		ActiveOn: []string{"n1"}, Nodes: []*v1.GroupOnNodeInfo{{Node: "n1"}, {Node: "n2"}}}}
	for _, r := range []*v1.Resource{
		{Name: "files", Type: "Mount",
			Attributes: attributes{"MountPoint": "/srv/db", "BlockDevice": "/dev/holdfast/data/db", "FSType": "xfs"}},
		{Name: "address", Type: "IP", Attributes: attributes{"Address": "192.0.2.9/24"}},
		{Name: "postgres", Type: "Container", Requires: []string{"address"},
			Attributes: attributes{"Image": "postgres:17", "Mounts": "/srv/db/pg:/data"}},
		{Name: "metrics", Type: "Process", Critical: new(false), Attributes: attributes{"PathName": "/bin/export"}},
	} {
		on := &v1.ResourceOnNode{Node: "n1", Status: &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_ONLINE}}
		group.Resources = append(group.Resources, &v1.ResourceInfo{Resource: r, Nodes: []*v1.ResourceOnNode{on}})
	}
	f := Facts{Groups: []Group{group}, Stranded: func(string) []string { return nil },
		MovedByFault: func(_, _ string) []string { return nil }}
	volume := &v1.VolumeInfo{Group: "data", Name: "db", Layout: "mirror", State: v1.VolumeState_VOLUME_STATE_HEALTHY}
	dg := &v1.ShowDiskGroupResponse{Volumes: []*v1.VolumeInfo{volume}}
	for i, n := range []string{"1", "2"} {
		f.Nodes = append(f.Nodes, &v1.NodeInfo{Name: "n" + n, Phase: v1.NodePhase_NODE_PHASE_RUNNING})
		dg.Disks = append(dg.Disks, &v1.DiskInfo{Id: n, Group: "data", Name: "d" + n, Path: "n" + n + ":/dev/sdb",
			State: v1.DiskState_DISK_STATE_ONLINE, Domains: []string{"host=n" + n}})
		volume.Plexes = append(volume.Plexes,
			&v1.PlexInfo{Volume: "db", Number: uint32(i + 1), State: "active", Disks: []string{"d" + n}})
	}
	f.Storage.Groups = []*v1.ShowDiskGroupResponse{dg}
	f.Storage.Multipath = []*v1.MultipathDisk{{Id: "1", Policy: "least-queue", Paths: []*v1.PathInfo{
		{Device: "/dev/sdb", State: "active"}, {Device: "/dev/sdc", State: "failed", Reason: "input/output error"}}}}
	return f
}

func build(t *testing.T, f Facts, target string) *v1.ShowMapResponse {
	t.Helper()
	m, err := Build(f, target)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestDrawings(t *testing.T) {
	var text strings.Builder
	WriteText(&text, build(t, shop(), "shop"))
	WriteText(&text, build(t, shop(), "d2"))
	for file, got := range map[string]string{
		"testdata/shop.txt": text.String(), "../../../docs/tasks/map.svg": string(SVG(build(t, shop(), "shop"))),
	} {
		testkit.Golden(t, file, got)
	}
}

func TestLoss(t *testing.T) {
	second := func(f *Facts) *v1.PlexInfo { return f.Storage.Groups[0].Volumes[0].Plexes[1] }
	stale := func(f *Facts) { second(f).State = "stale" }
	withFront := func(moved ...string) func(*Facts) {
		return func(f *Facts) {
			front := &v1.Group{Name: "front", DependsOn: []*v1.GroupDependency{{Group: "shop"}}}
			f.Groups = append(f.Groups, Group{Config: front, Info: f.Groups[0].Info})
			f.MovedByFault = func(_, _ string) []string { return moved }
		}
	}
	for _, c := range []struct {
		change     func(*Facts)
		lost, want string
	}{
		{stale, "disk:data/d1", "stops shop, data/db"},
		{stale, "path:n1:/dev/sdb", "stops shop, data/db"},
		{stale, "node:n1", "stops shop, data/db"},
		{stale, "disk:data/d2", ""},
		{func(f *Facts) { second(f).Volume = "db-2" }, "disk:data/d2", "stops shop, data/db"},
		{func(f *Facts) { f.Groups[0].Info.Nodes[1].Faulted = true }, "guest:postgres", "stops shop"},
		{func(f *Facts) { f.Groups[0].Immobile = true }, "guest:postgres", "stops shop"},
		{func(f *Facts) { f.Stranded = func(string) []string { return []string{"shop"} } },
			"node:n2", "stops shop; degrades data/db"},
		{func(f *Facts) {
			front := &v1.Group{Name: "front", DependsOn: []*v1.GroupDependency{{Group: "shop"}}}
			f.Groups = append(f.Groups, Group{Config: front, Info: f.Groups[0].Info})
		}, "volume:data/db", "stops front, shop"},
		{withFront("shop"), "guest:postgres", "stops front; moves shop"},
		{withFront("shop", "front"), "guest:postgres", "moves front, shop"},
	} {
		f := shop()
		c.change(&f)
		parts := build(t, f, c.lost).Parts
		p := parts[slices.IndexFunc(parts, func(p *v1.MapPart) bool { return p.Id == c.lost })]
		if got := strings.Join(lossOf(p), "; "); got != c.want {
			t.Errorf("the loss of %s %s, want: %s", c.lost, got, c.want)
		}
	}
}

func TestTargets(t *testing.T) {
	for target, want := range map[string]string{
		"postgres": "guest:postgres", "/srv/db/pg/base": "filesystem:files", "/srv/dbx": "", "shpo": "",
		"/dev/holdfast/data/db": "volume:data/db", "/dev/sdb": "disk:data/d1 disk:data/d2", "n2": "node:n2",
	} {
		if m, err := Build(shop(), target); strings.Join(m.GetTargets(), " ") != want || (err != nil) != (want == "") {
			t.Errorf("%s names %v (%v), want %s", target, m.GetTargets(), err, want)
		}
	}
}

func FuzzTextStaysText(f *testing.F) {
	f.Add("</text><b>&\x00\x1b\xff\n\ufffe")
	f.Fuzz(func(t *testing.T, text string) {
		facts := shop()
		facts.Storage.Gaps = []string{text}
		facts.Storage.Multipath[0].Paths[1] = &v1.PathInfo{Device: text, Reason: text, Controller: text}
		picture := SVG(build(t, facts, ""))
		if err := xml.Unmarshal(picture, new(struct{})); err != nil || strings.Contains(string(picture), "<b>") {
			t.Errorf("%v:\n%s", err, picture)
		}
	})
}
