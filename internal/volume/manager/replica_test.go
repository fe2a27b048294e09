package manager

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/replication"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// twoSites are paired. East has a volume db with "aa..b...".
func twoSites(t *testing.T) (c *country, east, west *rigSite) {
	c = newCountry(t)
	east, west = c.site("east", false, 1), c.site("west", false, 1)
	east.pair(west)
	east.furnish()
	return c, east, west
}

func (s *rigSite) furnish() {
	s.create("db", 8)
	s.put("db", 0, 2, 'a')
	s.put("db", 4, 1, 'b')
}

func (s *rigSite) create(volume string, mibs int64) {
	s.t.Helper()
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: volume, Size: mibs * mib})
}

func replicating(to ...*v1.NewSecondary) *v1.CreateReplicaRequest {
	return &v1.CreateReplicaRequest{Group: "data", Volumes: []string{"db"}, LogSize: 5 * mib, Secondaries: to}
}

func (s *rigSite) replicate(to ...*v1.NewSecondary) {
	s.t.Helper()
	s.do(replicating(to...))
	s.settles()
}

func (s *rigSite) replicas() []replication.Replica { return s.m.lookup("data").replicas.AllReplicas() }
func (s *rigSite) replica() replication.Replica    { return s.replicas()[0] }
func (s *rigSite) state() *replicapb.State         { return s.replica().StateIn(s.iodState()) }

func (s *rigSite) show() *v1.ReplicaInfo {
	s.t.Helper()
	return s.do(&v1.ShowReplicaRequest{}).(*v1.ShowReplicaResponse).Replica
}

// settles: all Secondaries of this Primary have applied all.
func (s *rigSite) settles() {
	s.t.Helper()
	s.c.eventually("all copies are up to date", func() bool {
		info := s.show()
		return info.Role == "primary" && info.Applied == info.Position &&
			!slices.ContainsFunc(info.Volumes, func(v *v1.ReplicaVolume) bool { return v.Uncopied > 0 }) &&
			!slices.ContainsFunc(info.Members, func(m *v1.ReplicaMember) bool {
				return m.State != "replicating" || m.BehindBytes+m.Unapplied > 0
			})
	})
}

// comesTo have these volumes.
func (s *rigSite) comesTo(volumes string) {
	s.t.Helper()
	s.c.eventually(s.name+" has the volumes "+volumes, func() bool { return s.volumes() == volumes })
}

// says something in its summaries or conditions.
func (s *rigSite) says(words string) {
	s.t.Helper()
	s.c.eventually(s.name+" says "+words, func() bool { return strings.Contains(fmt.Sprint(s.show()), words) })
}

func (s *rigSite) marked(use fmt.Stringer) (name string) {
	for _, v := range layout.Snapshots(s.config()) {
		if v.Snapshot.Use == use {
			name = v.Name
		}
	}
	return name
}

func TestLifeOfAReplica(t *testing.T) {
	c, east, west := twoSites(t)
	dry := replicating(&v1.NewSecondary{})
	dry.DryRun = true
	actions := east.do(dry).(*v1.CreateReplicaResponse).Actions
	if len(actions) != 3 || east.volumes() != "db" || west.volumes() != "" {
		t.Errorf("a dry run: %q, and west has %q", actions, west.volumes())
	}
	east.replicate(&v1.NewSecondary{Settings: &v1.ReplicaSettings{Synchronous: new("override")}})
	west.has("db", "aa..b...")
	if err := west.fill("db", 0, 1, 'x'); !errors.Is(err, block.ErrReadOnly) {
		t.Errorf("a write to the Secondary: %v", err)
	}
	c.eventually("the link is synchronous", func() bool { return east.show().Members[0].Synchronous })
	if a, b := east.show(), west.show(); a.State != "ok" || b.State != "ok" || b.Role != "secondary" ||
		a.Members[0].Summary != "usable, up to date" || len(a.Conditions)+len(b.Conditions) > 0 {
		t.Errorf("%v\n%v", a, b)
	}

	east.create("wal", 2)
	east.put("wal", 1, 1, 'w')
	east.do(&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}})
	east.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 10 * mib})
	east.do(&v1.ResizeReplicaRequest{Size: 3 * mib, Relative: true})
	east.put("db", 9, 1, 'c')
	east.settles()
	west.has("db", "aa..b....c")
	west.has("wal", ".w")
	if size := west.show().LogSize; size != 8*mib {
		t.Errorf("the Secondary's log has %d bytes", size)
	}
	east.refuses(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 200 * mib}, "not enough space")
	west.refuses(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 11 * mib}, "at the Primary, site east")

	west.do(&v1.MigrateReplicaRequest{})
	if err := east.fill("db", 0, 1, 'x'); !errors.Is(err, block.ErrReadOnly) {
		t.Errorf("a write to the former Primary: %v", err)
	}
	west.put("db", 2, 1, 'd')
	west.do(&v1.RemoveReplicaVolumesRequest{Volumes: []string{"wal"}})
	west.put("wal", 0, 1, 'x')
	west.settles()
	east.has("db", "aad.b....c")
	c.eventually("east has released wal", func() bool { return layout.Find(east.config(), "wal").Binding == nil })
	east.put("wal", 1, 1, 'y')
	west.refuses(&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}}, "site east", "--existing")
	west.do(&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}, Existing: true})
	west.settles()
	east.has("wal", "xw")

	for _, s := range []*rigSite{east, west} {
		s.do(&v1.DeportDiskGroupRequest{Name: "data"})
		s.do(&v1.ImportDiskGroupRequest{Group: "data"})
	}
	west.do(&v1.MigrateReplicaRequest{})
	east.put("db", 3, 1, 'e')
	west.refuses(&v1.DeleteReplicaRequest{}, "at the Primary")
	east.refuses(&v1.UnpairSiteRequest{Group: "data"}, "share replica db")
	if notes := east.do(&v1.DeleteReplicaRequest{}).(*v1.DeleteReplicaResponse).Notes; len(notes) > 0 {
		t.Error(notes)
	}
	for _, s := range []*rigSite{east, west} {
		s.put("db", 0, 1, 'z')
		if s.has("db", "zadeb....c"); s.volumes() != "db wal" {
			t.Errorf("%s keeps %s", s.name, s.volumes())
		}
	}
}

func TestAllMismatchesAtOnce(t *testing.T) {
	c, east, west := twoSites(t)
	c.diskSize = 12 * mib
	north := c.site("north", false, 1)
	east.pair(north)
	east.create("wal", 2)
	east.create("idx", 2)
	west.create("db", 7)
	west.create("idx", 2)
	west.do(&v1.StopVolumeRequest{Volume: "data/idx"})
	q := replicating(&v1.NewSecondary{Site: "west", Existing: true}, &v1.NewSecondary{Site: "north"},
		&v1.NewSecondary{Site: "south"})
	q.Volumes, q.Secondaries[1].Settings = []string{"db", "wal", "idx"}, &v1.ReplicaSettings{Synchronous: new("yes")}
	east.refuses(q, "site west: volume db has 7", "site west: group data has no volume wal", "idx is not served",
		"site north: volume db of 8", `site "south"`, `synchronous "yes"`)
	east.refuses(replicating(&v1.NewSecondary{Site: "west"}), "has a volume db already")
	q = replicating()
	q.LogSize = mib
	east.refuses(q, "needs at least 5")
	if west.volumes() != "db idx" || north.volumes() != "" {
		t.Errorf("west has %q, north %q", west.volumes(), north.volumes())
	}
}

// TestCreateIsWholeOrNothing, wherever either site loses its power: V18.
func TestCreateIsWholeOrNothing(t *testing.T) {
	for victim := range 2 {
		outcomes := map[string]int{}
		for writes, ended := 0, false; !ended; writes++ {
			c := newCountry(t)
			c.diskSize = 16 * mib
			east, west := c.site("east", false, 1), c.site("west", false, 1)
			east.pair(west)
			east.create("db", 1)
			east.put("db", 0, 1, 'a')
			s := c.sites[victim]
			s.writes = writes + 1
			_, _ = east.try(replicating(&v1.NewSecondary{}))
			ended = s.writes != 0
			s.reboot()
			outcomes[east.volumes()]++
			if east.volumes() == "db" {
				west.comesTo("")
			} else {
				east.settles()
				west.has("db", "a")
			}
			east.put("db", 0, 1, 'b')
		}
		if t.Log(outcomes); len(outcomes) != 2 {
			t.Errorf("victim %d: %v", victim, outcomes)
		}
	}
}

func TestBeginFromCopies(t *testing.T) {
	c, east, west := twoSites(t)
	north := c.site("north", false, 1)
	east.pair(north)
	east.create("spare", 6)
	east.put("spare", 0, 6, 's')
	q := replicating()
	q.Log, q.LogSize = "spare", 0
	east.do(q)
	east.do(&v1.CreateCheckpointRequest{Checkpoint: "tape"})
	for _, s := range []*rigSite{west, north} {
		s.furnish()
		s.put("db", 7, 1, 'x') // only a comparison finds it
	}
	east.put("db", 2, 1, 'c')
	east.refuses(&v1.AddSecondaryRequest{Secondary: &v1.NewSecondary{Site: "west", Checkpoint: "disk"}},
		"no checkpoint")
	east.do(&v1.AddSecondaryRequest{Secondary: &v1.NewSecondary{Site: "west", Checkpoint: "tape"}})
	east.do(&v1.AddSecondaryRequest{Secondary: &v1.NewSecondary{Site: "north", Existing: true}})
	east.do(&v1.DeleteCheckpointRequest{Checkpoint: "tape"})
	east.settles()
	west.has("db", "aac.b..x")
	north.has("db", "aac.b...")

	east.resumeLag, north.resumeLag = 100*time.Millisecond, 900*time.Millisecond
	for site, want := range map[string]string{"north": "equal []", "west": "different [7]"} {
		east.do(&v1.VerifyReplicaRequest{Site: site})
		east.put("db", 3, 1, site[0])
		var v *v1.ReplicaVerification
		c.eventually("the verification ends", func() bool {
			v = east.replica().VerificationInfo(site)
			return v.State != "running"
		})
		var at []int64
		for _, d := range v.Differences {
			at = append(at, d.Offset/mib)
		}
		if got := fmt.Sprint(v.State, " ", at); got != want || v.Done != 8*mib {
			t.Errorf("%s: %v", site, v)
		}
	}
	east.resumeLag, north.resumeLag = 0, 0
	east.says("differed at site west")
	east.comesTo("db spare")
	north.comesTo("db db.srl")

	north.refuses(&v1.MigrateReplicaRequest{Site: "west"}, "differed from the Primary")
	east.put("db", 7, 1, 'e')
	east.do(&v1.VerifyReplicaRequest{Site: "west"})
	c.eventually("west is usable", func() bool { return west.show().Usable })

	// West and north are not paired, and find each other by the configuration.
	north.do(&v1.MigrateReplicaRequest{Site: "west"})
	west.do(&v1.ResizeReplicaRequest{Volume: "db", Size: 9 * mib})
	west.put("db", 8, 1, 'd')
	west.do(&v1.RemoveSecondaryRequest{Site: "north"})
	if got := north.content("db"); north.volumes() != "db" || !strings.HasSuffix(got, "d") {
		t.Errorf("north has %s with %s", north.volumes(), got)
	}

	east.cut = true
	west.refuses(&v1.RemoveSecondaryRequest{}, "--force")
	west.do(&v1.RemoveSecondaryRequest{Force: true})
	east.cut = false
	east.comesTo("db")
}

func TestBeginFromEqualSides(t *testing.T) {
	_, east, west := twoSites(t)
	west.create("db", 8) // untrue, which shows that nothing is copied
	east.replicate(&v1.NewSecondary{Equal: true})
	east.put("db", 7, 1, 'c')
	east.settles()
	west.has("db", ".......c")
}

func TestVerificationEndsWithItsManager(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	east.do(&v1.VerifyReplicaRequest{})
	c.runFor(time.Minute, func() bool { return east.marked(layout.ForVerify) != "" })
	east.restartVold()
	c.eventually("west has its snapshot", func() bool { return west.marked(layout.ForVerify) != "" })
	west.restartVold()
	east.says("the volume manager that ran it has ended")
	east.comesTo("db db.srl")
	west.comesTo("db db.srl")
}

func TestPausesAndSettings(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	for i, step := range []struct {
		by, resumer *rigSite
		q           proto.Message
		state       string
	}{
		{east, east, &v1.PauseReplicaRequest{}, "paused"}, {west, west, &v1.PauseReplicaRequest{}, "paused"},
		{west, east, &v1.PauseReplicaRequest{}, "paused"}, {east, west, &v1.StopReplicaRequest{}, "stopped"},
	} {
		before := west.content("db")
		step.by.do(step.q)
		east.says(step.state + ", usable")
		east.put("db", 7, 1, '0'+byte(i))
		c.runFor(10*time.Second, nil)
		west.has("db", before)
		east.says("holdfast replica resume data/db --site west")
		step.resumer.do(&v1.ResumeReplicaRequest{})
		east.settles()
		west.has("db", east.content("db"))
	}

	for words, s := range map[string]*v1.ReplicaSettings{
		"needs a high mark": {LatencyProtection: new("fail")}, "1 to 16": {Connections: new(uint32(17))},
		"not a time of day": {Windows: []*v1.BandwidthWindow{{From: "25:00", To: "1:00"}}},
		"at least 8 KiB":    {Bandwidth: new(int64(-1))}, "timeout": {Timeout: durationpb.New(0)},
		"must lie below": {HighWrites: new(int64(5)), LowWrites: new(int64(5))},
	} {
		east.refuses(&v1.SetReplicaRequest{Settings: s}, words)
	}
	east.do(&v1.SetReplicaRequest{Settings: &v1.ReplicaSettings{
		LogProtection: new("off"), Windows: []*v1.BandwidthWindow{{From: "22:30", To: "24:00", Bandwidth: mib}},
	}})
	east.settles()
	if s := west.show().Settings; s.GetLogProtection() != "off" || s.Windows[0].From+s.Windows[0].To != "22:3000:00" {
		t.Error(s)
	}
	west.cut = true
	east.put("db", 0, 1, 'c')
	east.says("the log is full in about")
	east.put("db", 0, 6, 'c')
	west.cut = false
	east.says("stale")
	east.do(&v1.ResumeReplicaRequest{})
	east.settles()
	west.has("db", "cccccc.3")
	west.comesTo("db db.srl")
}

func TestTakeoverAndReturn(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	west.refuses(&v1.TakeoverReplicaRequest{}, "migrate")
	west.refuses(&v1.TakeoverReplicaRequest{DryRun: true}, "migrate")
	east.cut = true
	east.put("db", 0, 1, 'l')
	west.refuses(&v1.MigrateReplicaRequest{}, "holdfast replica takeover data/db")
	foreseen := west.do(&v1.TakeoverReplicaRequest{DryRun: true}).(*v1.TakeoverReplicaResponse)
	m := west.do(&v1.TakeoverReplicaRequest{}).(*v1.TakeoverReplicaResponse)
	if foreseen.Replica.Role != "secondary" || m.Replica.Role != "primary" || !slices.Equal(foreseen.Notes, m.Notes) ||
		!strings.Contains(m.Notes[0], "not known to have been synchronous") {
		t.Errorf("%v\n%v", foreseen, m)
	}
	west.put("db", 6, 1, 'n')
	west.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 9 * mib})
	east.reboot()
	east.cut = false
	west.settles()
	east.has("db", "aa..b.n..")
	east.says("never reached the site that took over")
	branch := east.show().Branch.Snapshots[0]
	east.has(branch, "la..b...")
	c.eventually("people have the branch", func() bool { return east.marked(layout.ForBranch) == "" })
	east.put(branch, 1, 1, 'j')
	east.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: []string{branch}})
	east.do(&v1.MigrateReplicaRequest{})
	east.settles()
	if info := east.show(); info.State != "ok" || len(info.Conditions) > 0 {
		t.Error(info)
	}
}

func TestTakeoverFromASynchronousPrimary(t *testing.T) {
	c, east, west := twoSites(t)
	began := c.now
	east.do(replicating(&v1.NewSecondary{Settings: &v1.ReplicaSettings{Synchronous: new("fail")}}))
	if east.put("db", 2, 1, 'c'); c.now-began > 200*time.Millisecond {
		t.Errorf("users have waited %v for a new replica", c.now-began)
	}
	c.eventually("the link is synchronous", func() bool { return west.show().Members[0].Synchronous })
	east.put("db", 3, 1, 'd')
	east.cut = true
	m := west.do(&v1.TakeoverReplicaRequest{}).(*v1.TakeoverReplicaResponse)
	if !m.Synchronous || !strings.Contains(m.Notes[0], "has every flush") {
		t.Error(m)
	}
	west.put("db", 5, 1, 'e')
	west.has("db", "aacdbe..")
	east.says("writes fail: west is not accepting them")
}

// TestTakeoverWithChangesInTheLog: a Primary edits no configuration that is older than its log's.
func TestTakeoverWithChangesInTheLog(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	for _, s := range c.sites {
		s.do(&v1.RegisterApplicationRequest{Application: "backup"})
	}
	east.do(&v1.SendMessageRequest{Application: "backup", Freeze: true})
	east.create("wal", 1)
	east.do(&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}})
	east.put("wal", 0, 1, 'w')
	c.runFor(time.Second, nil)
	if east.cut = true; west.volumes() != "db db.srl" {
		t.Fatal("west is not frozen")
	}
	west.do(&v1.TakeoverReplicaRequest{})
	west.do(&v1.StopReplicaRequest{})
	if west.has("wal", "w"); len(west.show().Volumes) != 2 {
		t.Error(west.show())
	}
}

func TestSecondaryLeavesDuringResynchronisation(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	west.cut = true
	east.put("db", 0, 8, 'c')
	west.cut = false
	c.runFor(time.Minute, func() bool { return !west.state().Usable })
	west.cut = true
	kept := west.marked(layout.ForResync)
	notes := west.do(&v1.DeleteReplicaRequest{Force: true}).(*v1.DeleteReplicaResponse).Notes
	c.runFor(time.Minute, nil)
	if west.has(kept, "aa..b..."); !strings.Contains(strings.Join(notes, " "), kept) || len(west.replicas()) > 0 {
		t.Error(notes, west.volumes())
	}
	west.do(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{kept}})
	west.has("db", "aa..b...")
	west.cut = false
	east.do(&v1.DeleteReplicaRequest{})
	east.comesTo("db")
}

func TestKeptStateIsGivenUp(t *testing.T) {
	c, east, west := twoSites(t)
	east.create("wal", 1)
	east.replicate(&v1.NewSecondary{})
	east.do(&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}})
	east.settles()
	west.cut = true
	east.put("db", 0, 8, 'c')
	west.cut = false
	c.runFor(time.Minute, func() bool { return !west.state().Usable })
	west.cut = true
	kept := records.VolumeNames(layout.Snapshots(west.config()))
	west.refuses(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: kept[:1], Force: true}, kept[1])
	west.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: kept, Force: true})
	west.says("without a usable copy")
	west.refuses(&v1.TakeoverReplicaRequest{Force: true}, "are lost")
	west.cut = false
	east.settles()
	west.has("db", "cccccccc")
}

func TestTakeoverDuringResynchronisation(t *testing.T) {
	c := newCountry(t)
	c.diskSize = 160 * mib
	east, west := c.site("east", false, 1), c.site("west", false, 1)
	east.pair(west)
	east.create("db", 48) // more than the first cache holds
	east.put("db", 0, 48, 'a')
	east.replicate(&v1.NewSecondary{})
	west.cut = true
	east.put("db", 0, 48, 'b')
	west.cut = false
	c.runFor(time.Minute, func() bool { return replication.LinkTo(west.state(), "east").GetPassCopied() >= 36*mib })
	west.cut = true
	kept := west.marked(layout.ForResync)
	west.refuses(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: []string{kept}}, "last usable state")
	west.refuses(&v1.SetVolumeRequest{Volume: "data/" + kept, ReadOnly: new(false)}, "stays as")
	west.refuses(&v1.SnapshotReplicaRequest{}, "do not yet match any state of the Primary")
	west.reboot()
	west.says("Snapshots keep its last usable state")
	if m := west.do(&v1.TakeoverReplicaRequest{}).(*v1.TakeoverReplicaResponse); !m.Reverted {
		t.Error(m)
	}
	west.put("db", 0, 1, 'c')
	west.comesTo("db db.srl")
	west.has("db", "c"+strings.Repeat("a", 47))
}

func TestSecondaryWaitsForWhatItLacks(t *testing.T) {
	_, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	west.create("wal", 1)
	west.put("wal", 0, 1, 'm')
	east.create("wal", 1)
	west.cut = true
	east.refuses(&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}}, "--force")
	east.do(&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}, Force: true})
	east.put("wal", 0, 1, 'w')
	west.cut = false
	west.says("it applies nothing: group data has a volume wal already")
	west.do(&v1.SetVolumeRequest{Volume: "data/wal", NewName: new("mine")})
	east.settles()
	west.has("wal", "w")
	if west.has("mine", "m"); !slices.Contains(west.events, "replica.waiting") {
		t.Error(west.events)
	}
}

func TestMessagesAndSnapshots(t *testing.T) {
	_, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	send := &v1.SendMessageRequest{Application: "backup", Body: []byte("now"), Label: "daily"}
	receive := &v1.ReceiveMessageRequest{Application: "backup", Wait: durationpb.New(25 * time.Second)}
	east.refuses(send, "EIBC_NO_APPLICATION")
	for _, s := range []*rigSite{east, west} {
		s.do(&v1.RegisterApplicationRequest{Application: "backup"})
	}
	west.refuses(receive, "ENOENT")
	for i, want := range []string{"aa..b...", "aa..b..0"} { // one label twice
		east.do(send)
		east.put("db", 7, 1, '0'+byte(i))
		m := west.do(receive).(*v1.ReceiveMessageResponse)
		if string(m.Body) != "now" || len(m.Snapshots) != 1 || m.Snapshots[0] != "db."+m.Label {
			t.Fatal(m)
		}
		west.has(m.Snapshots[0], want)
	}
	east.do(&v1.SendMessageRequest{Application: "backup", Freeze: true})
	east.put("db", 7, 1, '2')
	west.do(receive)
	west.says("frozen for a message")
	west.do(&v1.SnapshotReplicaRequest{Label: "frozen"})
	west.do(&v1.UnfreezeReplicaRequest{Application: "backup"})
	west.has("db.frozen", "aa..b..1")

	east.do(&v1.SnapshotReplicaRequest{Label: "all", Everywhere: true})
	east.put("db", 7, 1, '3')
	east.settles()
	east.has("db.all", "aa..b..2")
	west.has("db.all", "aa..b..2")
	west.refuses(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"db.all"}}, "not its Primary")

	// A Secondary without room for a message's snapshots goes on.
	west.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: records.VolumeNames(layout.Snapshots(west.config()))})
	west.comesTo("db db.srl")
	west.create("rest", 0)
	east.do(send)
	east.put("db", 7, 1, '4')
	east.settles()
	if west.has("db", "aa..b..4"); !slices.Contains(west.events, "replica.snapshot-missed") {
		t.Error(west.events)
	}
}

// TestReplicatedVolumesAreGuarded: Y6.
func TestReplicatedVolumesAreGuarded(t *testing.T) {
	c := newCountry(t)
	east, west := c.site("east", false, 3), c.site("west", false, 1)
	east.pair(west)
	east.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: 2 * mib, Rules: &v1.VolumeRules{Mirrors: 2}})
	east.replicate(&v1.NewSecondary{})
	if a, b := east.replica().Log().Plexes, west.replica().Log().Plexes; len(a) != 2 || len(b) != 1 {
		t.Errorf("the logs have %d and %d plexes", len(a), len(b))
	}
	for name, words := range map[string]string{"db": "belongs to replica db", "db.srl": "is the log of replica db"} {
		volume := "data/" + name
		for _, q := range []proto.Message{
			&v1.DeleteVolumeRequest{Volume: volume, Force: true}, &v1.StopVolumeRequest{Volume: volume, Force: true},
			&v1.ResizeVolumeRequest{Volume: volume, Size: mib, Force: true},
			&v1.SetVolumeRequest{Volume: volume, NewName: new("x")},
			&v1.SetVolumeRequest{Volume: volume, ReadOnly: new(true)},
		} {
			east.refuses(q, words)
		}
	}
	east.refuses(&v1.TransferRequest{
		Group: "data", Target: "new", Kind: v1.TransferKind_TRANSFER_KIND_SPLIT, Objects: []string{"db"}, Expand: true,
	}, "can't leave its disk group")
	east.refuses(&v1.TransferRequest{Group: "data", Target: "new", Kind: v1.TransferKind_TRANSFER_KIND_JOIN},
		"can't leave its disk group")
	east.refuses(&v1.AttachVolumeRequest{Volume: "data/db.srl"}, "is the log of replica db")
	east.refuses(&v1.CreateSnapshotsRequest{Group: "data", Sources: &v1.SnapshotSources{Volumes: []string{"db.srl"}}},
		"is the log of replica db")
	east.refuses(replicating(), "belongs to replica db")
	all := east.do(&v1.CreateSnapshotsRequest{Group: "data", Sources: &v1.SnapshotSources{All: true}})
	if n := len(all.(*v1.CreateSnapshotsResponse).Snapshots); n != 1 {
		t.Errorf("a snapshot of the group has %d volumes", n)
	}

	// A mirror is broken off and reattached below the log, and the volume gets another layout.
	east.put("db", 0, 1, 'a')
	east.do(&v1.CreateSnapshotsRequest{
		Group: "data", Sources: &v1.SnapshotSources{Volumes: []string{"db"}}, Kind: "mirror", Label: "m", Force: true,
	})
	east.put("db.m", 1, 1, 'x')
	east.has("db.m", "ax")
	east.do(&v1.ReattachSnapshotsRequest{Group: "data", Snapshots: []string{"db.m"}})
	east.put("db", 0, 1, 'b')
	c.eventually("the mirror is back", func() bool {
		return layout.Copies(east.config(), east.replica().Bound()[0]) == 2
	})
	east.do(&v1.RelayoutRequest{Volume: "data/db", Rules: &v1.VolumeRules{Layout: "stripe"}})
	east.put("db", 1, 1, 'c')
	c.eventually("the relayout ends", func() bool { return east.replica().Bound()[0].Relayout == nil })
	east.settles()
	east.has("db", "bc")
	west.has("db", "bc")
}

func TestLogIsLost(t *testing.T) {
	c := newCountry(t)
	east, west := c.site("east", false, 3), c.site("west", false, 1)
	east.pair(west)
	on := func(disk int) *v1.VolumeRules {
		return &v1.VolumeRules{Disks: []string{east.config().Disks[disk].Name}}
	}
	east.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: mib, Rules: on(0)})
	east.put("db", 0, 1, 'a')
	q := replicating(&v1.NewSecondary{})
	q.LogRules = on(2)
	east.do(q)
	east.settles()
	delete(east.media, "/d2")
	east.reboot()
	east.says("does not work at this site")
	v := east.do(&v1.ShowVolumeRequest{Volume: "db"}).(*v1.ShowVolumeResponse).Volume
	if v.State != v1.VolumeState_VOLUME_STATE_FAILED {
		t.Error(v)
	}
	east.refuses(&v1.StartVolumeRequest{Volume: "data/db.srl", Force: true}, "--abandon")
	east.refuses(&v1.DeleteReplicaRequest{Force: true}, "--abandon")
	east.do(&v1.DeleteReplicaRequest{Force: true, Abandon: true})
	east.comesTo("db")
	east.has("db", "a")
	c.runFor(2*replication.InquireEvery, nil)
	west.do(&v1.TakeoverReplicaRequest{})
	west.has("db", "a")
}

func TestReplicaMovesWithTheMaster(t *testing.T) {
	c := newCountry(t)
	east, west := c.site("east", true, 1), c.site("west", true, 1)
	east.pair(west)
	east.furnish()
	east.replicate(&v1.NewSecondary{})
	for i, s := range []*rigSite{east, west} {
		east.put("db", int64(6+i), 1, 'c')
		s.reboot()
		s.do(&v1.ImportDiskGroupRequest{Group: "data", Shared: true})
		east.settles()
	}
	west.has("db", "aa..b.cc")
}
