package vold

import (
	"path/filepath"
	"slices"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func splitOff(group, target string, objects ...string) *v1.TransferRequest {
	return &v1.TransferRequest{
		Kind: v1.TransferKind_TRANSFER_KIND_SPLIT, Group: group, Target: target, Objects: objects,
	}
}

func moveTo(group, target string, objects ...string) *v1.TransferRequest {
	return &v1.TransferRequest{
		Kind: v1.TransferKind_TRANSFER_KIND_MOVE, Group: group, Target: target, Objects: objects,
	}
}

func joinTo(group, target string) *v1.TransferRequest {
	return &v1.TransferRequest{Kind: v1.TransferKind_TRANSFER_KIND_JOIN, Group: group, Target: target}
}

func TestSplitMoveJoin(t *testing.T) {
	h := newHost(t)
	h.groupOf("g", false, "a", "b", "c")
	h.groupOf("other", false, "d")
	h.filled("g", "v", "a", "b")
	h.filled("g", "w", "b")
	h.filled("g", "twin", "c")
	h.filled("other", "twin", "d")
	generation := func() uint64 { return do(h, h.groups.Show, &v1.ShowDiskGroupRequest{Name: "g"}).Group.Generation }
	before := generation()
	for want, q := range map[string]*v1.TransferRequest{
		"v would be torn apart":    splitOff("g", "new", "a"),
		"b also holds volume w":    splitOff("g", "new", "v"),
		"no disk left":             splitOff("g", "new", "a", "b", "c"),
		"disk group other already": splitOff("g", "other", "c"),
		"a name has":               splitOff("g", "../x", "c"),
		"name the volumes":         splitOff("g", "new"),
		"has no volume":            moveTo("g", "other", "x"),
		"not imported":             moveTo("g", "none", "c"),
		"twin is there twice":      joinTo("g", "other"),
		"the same disk group":      joinTo("g", "g"),
	} {
		refuses(h, want, h.moves.Transfer, q)
	}
	q := splitOff("g", "new", "a")
	q.Expand, q.DryRun = true, true
	if m := do(h, h.moves.Transfer, q); !slices.Equal(m.Volumes, []string{"v", "w"}) || generation() != before {
		t.Errorf("%v; generation %d after %d", m, generation(), before)
	}
	client := withSnapshots(h).open("w")
	refuses(h, "in use", h.moves.Transfer, moveTo("g", "other", "v", "w"))
	client.Close()
	h.restsOn("g/w", "b")
	do(h, h.moves.Transfer, splitOff("g", "new", "v", "w"))
	h.restsOn("new/v", "a", "b")
	do(h, h.moves.Transfer, joinTo("new", "other"))
	h.restsOn("other/v", "a", "b")
	do(h, h.moves.Transfer, moveTo("other", "g", "a", "b"))
	h.restsOn("g/w", "b")
	h.restart(func() {})
	h.restsOn("g/v", "a", "b")
	if groups := do(h, h.groups.List, &v1.ListDiskGroupsRequest{}).Groups; len(groups) != 2 {
		t.Errorf("groups: %v", groups)
	}
}

// TestTransferBetweenSharedGroups: each next master can use the disks, whatever epoch their former group had.
func TestTransferBetweenSharedGroups(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	n1.groupOf("g", true, "a", "c")
	n2.groupOf("other", true, "d")
	do(n2, n2.groups.AddDisk, &v1.AddDiskRequest{Group: "g", Disks: []string{"b=" + filepath.Join(n2.dir, "disk")}})
	n1.filled("g", "v", "a", "b")
	n2.filled("other", "w", "d")
	refuses(n2, "dg master other --to n1", n2.moves.Transfer, moveTo("g", "other", "v"))
	do(n2, n2.moves.Transfer, splitOff("g", "new", "v"))
	for _, node := range []string{"n2", "n1", "n2"} {
		do(n1, n1.groups.SetMaster, &v1.SetMasterRequest{Group: "new", Node: node})
		all[node].restsOn("new/v", "a", "b")
	}
	do(n1, n1.moves.Transfer, joinTo("new", "other"))
	n2.restsOn("other/w", "d")
	do(n1, n1.groups.SetMaster, &v1.SetMasterRequest{Group: "other", Node: "n1"})
	n1.restsOn("other/v", "a", "b")
	do(n1, n1.groups.Deport, &v1.DeportDiskGroupRequest{Name: "other"})
}

// TestOffHost: another machine reads a snapshot, while the first one goes on writing to the source.
func TestOffHost(t *testing.T) {
	h, other := newHost(t), newHost(t)
	s := withSnapshots(h)
	h.groupOf("g", false, "a", "b")
	h.filled("g", "v", "a")
	q := snapshotOf("full", "copy", "v")
	q.Rules = &v1.VolumeRules{Disks: []string{"b"}}
	do(h, s.Create, q)
	h.io("g/v", "write -P 9 0 1M")
	s.reaches("v.copy", "ready")
	s.leaves(4) // the cache is gone
	refuses(h, "dissociate", h.moves.Transfer, splitOff("g", "backup", "v.copy"))
	do(h, s.Dissociate, &v1.DissociateSnapshotsRequest{Group: "g", Snapshots: []string{"v.copy"}})
	s.leaves(2)
	do(h, h.moves.Transfer, splitOff("g", "backup", "v.copy"))
	do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "backup"})
	paths := []string{filepath.Join(h.dir, "b")}
	do(other, other.groups.Import, &v1.ImportDiskGroupRequest{Group: "backup", Paths: paths})
	h.io("g/v", "write -P 9 1M 7M")
	other.intact("backup/v.copy")
	do(other, other.groups.Deport, &v1.DeportDiskGroupRequest{Name: "backup"})
	do(h, h.groups.Import, &v1.ImportDiskGroupRequest{Group: "backup"})
	do(h, h.moves.Transfer, joinTo("backup", "g"))
	h.intact("g/v.copy")
}
