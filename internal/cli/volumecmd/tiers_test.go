package volumecmd_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
)

func TestTierCommands(t *testing.T) {
	const gib = 1 << 30
	tiers := &v1.TiersInfo{
		Name: "data/db",
		Policy: &v1.TierPolicy{
			FastLimit: gib, Window: "22:00-06:00", Rate: 64 << 20, HalfLife: durationpb.New(time.Hour),
		},
		Volumes: []*v1.VolumeTiers{{
			Volume: "data/db", Size: 4 * gib, Fast: gib, Region: gib, Watched: durationpb.New(3 * time.Hour),
			Ranges: []*v1.HeatRange{
				{Length: gib, Tier: "fast", Heat: 2.5}, {Offset: gib, Length: 2 * gib, Tier: "slow"},
				{Offset: 3 * gib, Length: gib, Tier: "slow", Heat: 97.5},
			},
		}},
		Moves: []*v1.TierMove{
			{Volume: "data/db", Length: gib, To: "slow", Heat: 2.5},
			{Volume: "data/db", Offset: 3 * gib, Length: gib, To: "fast", Heat: 97.5},
		},
		Obstacles: []string{"the fast tier is full"}, Waits: []string{"the policy is paused"},
	}
	dir := t.TempDir()
	vold := &clitest.Daemon{Answers: map[string]proto.Message{
		"Show":      &v1.ShowTiersResponse{Tiers: tiers},
		"SetPolicy": &v1.SetTierPolicyResponse{Tiers: &v1.TiersInfo{Name: "data/shop", Set: true}},
		"List": &v1.ListTasksResponse{Tasks: []*v1.TaskInfo{
			{Kind: "tier", Volume: "data/db", Done: gib / 4, Total: gib}, {Kind: "tier", Volume: "data/web"},
			{Kind: "scrub", Volume: "data/db"},
		}},
		"SetDisk": &v1.SetDiskResponse{Disk: &v1.DiskInfo{Name: "a", Group: "data", Tier: "fast"}},
	}}
	vold.Listen(t, filepath.Join(dir, "vold.sock"))
	var b strings.Builder
	for _, c := range []string{
		"dg set-disk data a --tier fast", "volume tiers data/db", "volset tiers data/shop --fast 0 -o json",
		"volume set-tiers data/db --fast 1G --window 22:00-06:00 --bandwidth 0 --half-life 1h --resume",
		"volset set-tiers data/shop --clear", "volume set-tiers data/db", "volume set-tiers data/db --pause --resume",
	} {
		printed := holdfast.Run(t, append([]string{"--api", filepath.Join(dir, "api.sock")}, strings.Fields(c)...)...)
		fmt.Fprintf(&b, "$ holdfast %s\n%s%s\n", c, vold.Asked(), printed)
	}
	clitest.Golden(t, "tiers", b.String())
}

// TestWaitFollowsOnlyItsOwnWork: a task is told only once, so a command that follows it shows its progress.
func TestWaitFollowsOnlyItsOwnWork(t *testing.T) {
	for _, kind := range []string{"tier", "vacate", "scrub", "copy", "restore"} {
		dir, id := t.TempDir(), kind+":data/db"
		vold := &clitest.Daemon{Answers: map[string]proto.Message{
			"Restore": &v1.RestoreSnapshotsResponse{Sources: []string{"db"}},
			"Watch":   &v1.ListTasksResponse{Tasks: []*v1.TaskInfo{{Id: id, Kind: kind, Total: 1}}},
		}}
		vold.Listen(t, filepath.Join(dir, "vold.sock"))
		api := []string{"--api", filepath.Join(dir, "api.sock")}
		commands := map[string]bool{"task watch": true, "snapshot restore data/s --wait": kind == "restore"}
		for c, follows := range commands {
			printed := holdfast.Run(t, append(api, strings.Fields(c)...)...)
			if strings.Contains(printed, id) != follows || !strings.Contains(printed, "exit 0") {
				t.Errorf("%s: %s", c, printed)
			}
		}
	}
}
