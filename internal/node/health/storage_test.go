package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
)

// loseDisk adds a disk group whose mirror misses the disk of a node.
func (s *Storage) loseDisk(name, owner string) {
	s.DiskGroups = append(s.DiskGroups, &v1.DiskGroupInfo{Name: name, DisksMissing: 1,
		MissingDisks: map[string]string{"b": owner}, Conditions: []string{"disk b is missing"}})
	s.Volumes = append(s.Volumes, &v1.VolumeInfo{Group: name, Name: "data", State: v1.VolumeState_VOLUME_STATE_DEGRADED,
		Plexes: []*v1.PlexInfo{
			{State: states.PlexActive, Disks: []string{"a"}}, {State: states.PlexStale, Disks: []string{"b"}},
		}})
}

func codesOf(all []*v1.Condition) string {
	var codes []string
	for _, c := range all {
		codes = append(codes, c.Code)
	}
	return strings.Join(codes, " ")
}

func TestLostNodeHidesNoOtherHarm(t *testing.T) {
	for want, spoil := range map[string]func(*Storage){
		"volume dg/data has lost data": func(s *Storage) { s.Volumes[0].Lost = 1 },
		"volume dg/data has failed":    func(s *Storage) { s.Volumes[0].State = v1.VolumeState_VOLUME_STATE_FAILED },
		"volume dg/data is degraded":   func(s *Storage) { s.Volumes[0].Plexes[0].State = states.PlexIOFail },
		"disk group dg misses":         func(s *Storage) { s.DiskGroups[0].MissingDisks["shared"] = "" },
		"disk group dg can't write":    func(s *Storage) { s.DiskGroups[0].UnwritableDisks = []string{"a"} },
		"old has not come back on n2":  func(s *Storage) { s.Absent = []string{"old"} },
		"manager of n2 does not":       func(s *Storage) { s.Silent = true },
	} {
		f, s := threeNodes(), Storage{}
		f.Nodes[2].Phase, f.View.Members = v1.NodePhase_NODE_PHASE_FAULTED, f.View.Members[:2]
		s.loseDisk("dg", "n3")
		verdict := func() string {
			f.Local.Storage = map[string][]*v1.RawCondition{"n2": s.Raw(f.Now)}
			return Judge(f).Verdict
		}
		before := verdict()
		spoil(&s)
		if after := verdict(); strings.Contains(before, want) || !strings.Contains(after, want) {
			t.Errorf("%s:\n%s\n%s", want, before, after)
		}
	}
}

func TestWhatNoRuleKnowsIsNotWell(t *testing.T) {
	s := Storage{
		Volumes:  []*v1.VolumeInfo{{State: 99}},
		Replicas: []*v1.ReplicaInfo{{State: "new", Members: []*v1.ReplicaMember{{Site: "west"}}}},
	}
	if got := codesOf(s.Conditions(time.Time{})); got != "volume-degraded replica-warning" {
		t.Error(got)
	}
	f := threeNodes()
	f.Local.Storage = map[string][]*v1.RawCondition{"n2": {{Code: "new"}}}
	if r := Judge(f); r.Health != v1.Health_HEALTH_DEGRADED {
		t.Error(r.Verdict)
	}
}

func TestEncryptedVolumes(t *testing.T) {
	for want, v := range map[string]*v1.VolumeInfo{
		"":                       {Encryption: &v1.VolumeEncryption{HasRecovery: true}},
		"volume-no-recovery-key": {Encryption: &v1.VolumeEncryption{}},
		"volume-locked":          {Encryption: &v1.VolumeEncryption{HasRecovery: true, Locked: "no key"}},
		"volume-damaged":         {Encryption: &v1.VolumeEncryption{HasRecovery: true, Locked: "no key"}, Lost: 1},
	} {
		v.State = v1.VolumeState_VOLUME_STATE_HEALTHY
		s := Storage{Volumes: []*v1.VolumeInfo{v}}
		if got := codesOf(s.Conditions(time.Time{})); got != want {
			t.Errorf("%v: %q, want %q", v, got, want)
		}
	}
}

func TestScrubs(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	soon, past := timestamppb.New(now.Add(time.Hour)), timestamppb.New(now.Add(-2*scrubPatience))
	for scrub, want := range map[*v1.ScrubInfo]string{
		nil: "", {}: "scrub-unscheduled", {Due: soon}: "", {Last: past, Due: past}: "scrub-late",
		{Last: past, Due: soon}: "",
	} {
		s := Storage{Volumes: []*v1.VolumeInfo{{State: v1.VolumeState_VOLUME_STATE_HEALTHY, Scrub: scrub}}}
		if got := codesOf(s.Conditions(now)); got != want {
			t.Errorf("%v: %q", scrub, got)
		}
	}
}

func TestFileSystems(t *testing.T) {
	failed := Storage{Volumes: []*v1.VolumeInfo{{Group: "dg", Name: "fs", State: v1.VolumeState_VOLUME_STATE_FAILED}}}
	for want, spoil := range map[string]func(*Facts){
		"":               func(*Facts) {},
		"mount-renewed":  func(f *Facts) { f.status("g", "n1").Restarts = 1 },
		"mount-impaired": func(f *Facts) { f.FileSystems[0].Mounts[0].Message = "slow" },
		"mount-lost":     func(f *Facts) { f.FileSystems[0].Mounts[0].State = states.MountFaulted },
		"fs-waits":       func(f *Facts) { f.Local.Storage = map[string][]*v1.RawCondition{"n2": failed.Raw(f.Now)} },
	} {
		f := threeNodes("g")
		mount := &v1.ClusterFSMount{Group: "g", Resource: "r", Node: "n1", Mounted: true}
		f.FileSystems = []*v1.ClusterFS{{Volume: "dg/fs", Mounts: []*v1.ClusterFSMount{mount}}}
		spoil(f)
		other := func(c *v1.Condition) bool { return TopicOf(c) != TopicFileSystems }
		if got := codesOf(slices.DeleteFunc(Judge(f).Conditions, other)); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestPromiseRestsOnDisksThatNoMonitorWatches(t *testing.T) {
	f := threeNodes("shop")
	shop := f.State.Groups["shop"]
	shop.Resources = []*v1.Resource{{Attributes: map[string]string{"BlockDevice": "/dev/holdfast/dg/data"}}}
	for name, want := range map[string]v1.Assurance{"dg": unproven, "other": proven} {
		s := Storage{DiskGroups: []*v1.DiskGroupInfo{{Name: name, UnwritableDisks: []string{"a"}}}}
		f.Judged = s.Conditions(f.Now)
		if got := (&loss{Facts: f, node: "n1"}).copies(shop); got.state != want {
			t.Errorf("with a bad disk in %s: %v", name, got)
		}
	}
}
