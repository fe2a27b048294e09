package api

import (
	"context"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
)

const (
	// A switch waits briefly for vold, since it may be the way off a node whose vold hangs.
	voldGlance = time.Second
	// keyTrial is longer than a key command may take.
	keyTrial = 23 * time.Second
)

// checkKeys refuses a switch to a node that says that it can't unlock a volume of the group. Without a node, the
// planner chooses. If nobody answers, the switch may fail; the node that it has left keeps the key for that.
func (s *server) checkKeys(ctx context.Context, l *look, group, node string) error {
	b, hasVold := s.b.(VolumeBackend)
	used := diskGroupsOf(l, group)
	if !hasVold || len(used) == 0 {
		return nil
	}
	encrypted := encryptedAmong(ctx, b, used)
	if len(encrypted) == 0 {
		return nil
	}
	if node == "" {
		ranked := planner.Forecast(l.State, s.env(l), group).GetNodes()
		isTarget := func(n *v1.RankedNode) bool { return n.Rejected == "" && !n.Current }
		if i := slices.IndexFunc(ranked, isTarget); i >= 0 {
			node = ranked[i].Node
		}
	}
	ctx, cancel := context.WithTimeout(ctx, keyTrial)
	defer cancel()
	keys := apiclient.NewVolumeKeyService(b.Vold(), voldURL)
	for _, name := range encrypted {
		tried, _ := keys.List(ctx, &v1.ListVolumeKeysRequest{Group: name})
		for _, volume := range tried.GetVolumes() {
			for _, proof := range volume.GetNodes() {
				if proof.GetNode() == node && proof.GetObstacle() != "" {
					return fail(CodeConflict, "repair that, or name another node with --to",
						"%s stays where it is, since %s can't unlock %s: %s", group, node, volume.GetVolume(),
						proof.GetObstacle())
				}
			}
		}
	}
	return nil
}

// diskGroupsOf a group, and of those that it depends on: a protected service has its own in the group of its replica.
func diskGroupsOf(l *look, group string) (names []string) {
	groups := []string{group}
	for _, d := range l.GetGroups()[group].GetDependsOn() {
		groups = append(groups, d.GetGroup())
	}
	for _, g := range groups {
		for _, r := range l.GetGroups()[g].GetResources() {
			if r.GetType() == "DiskGroup" {
				names = append(names, r.GetAttributes()["DiskGroup"])
			}
		}
	}
	return names
}

// encryptedAmong returns those of some disk groups that are known to have an encrypted volume.
func encryptedAmong(ctx context.Context, b VolumeBackend, names []string) (found []string) {
	ctx, cancel := context.WithTimeout(ctx, voldGlance)
	defer cancel()
	shared, _ := apiclient.NewDiskGroupService(b.Vold(), voldURL).ShowCluster(ctx, &v1.ShowVolumeClusterRequest{})
	isEncrypted := func(v *v1.SharedVolume) bool { return v.GetEncryption() != nil }
	for _, g := range shared.GetGroups() {
		if slices.Contains(names, g.GetName()) && slices.ContainsFunc(g.GetVolumes(), isEncrypted) {
			found = append(found, g.GetName())
		}
	}
	return found
}
