package manager

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

const dataDisk, logDisk = "/d1", "/d2"

// apart are two sites whose volume db lies on dataDisk, and whose logs lie on logDisk. A third disk is free.
func apart(t *testing.T, settings *v1.ReplicaSettings) (c *country, east, west *rigSite) {
	c = newCountry(t)
	east, west = c.site("east", false, 3), c.site("west", false, 3)
	east.pair(west)
	on := func(disk string) *v1.VolumeRules { return &v1.VolumeRules{Disks: []string{disk}} }
	east.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: 4 * mib, Rules: on("data02")})
	east.put("db", 0, 2, 'a')
	q := replicating(&v1.NewSecondary{Settings: settings, Rules: on("data02"), LogRules: on("data03")})
	q.LogRules = on("data03")
	east.do(q)
	east.settles()
	return c, east, west
}

// kill a disk while the site runs.
func (s *rigSite) kill(path string) {
	delete(s.media, path)
	s.disks[path].Fault = func(*block.Request) error { return block.ErrGone }
}

// plug a new disk in.
func (s *rigSite) plug(path string) {
	plan, _ := ondisk.Plan(s.c.diskSize, 0)
	s.format(path, plan, &recordpb.DiskHeader{Size: s.c.diskSize})
	s.disks[path] = volsim.NewDisk(s.loop, s.c.rand, path, s.c.diskSize, 512)
	wear(s.disks[path], plan)
}

// rotBlock is the first one of a MiB of db, which lies in one piece.
func (s *rigSite) rotBlock(at int64) {
	s.c.runFor(5*time.Second, nil) // all is on the disk
	piece := layout.Find(s.config(), "db").Plexes[0].Columns[0].Pieces[0].GetSubdisk()
	s.disks[dataDisk].Rot(piece.Offset + at*mib)
}

func (s *rigSite) isRotten(at int64, b byte) bool {
	piece := layout.Find(s.config(), "db").Plexes[0].Columns[0].Pieces[0].GetSubdisk()
	return bytes.Count(s.disks[dataDisk].Bytes()[piece.Offset+at*mib:][:mib], []byte{b}) != mib
}

func (s *rigSite) verifies() *v1.ReplicaVerification {
	s.do(&v1.VerifyReplicaRequest{})
	s.c.eventually("the verification ends", func() bool { return s.show().Members[0].Verification.State != "running" })
	return s.show().Members[0].Verification
}

func (s *rigSite) repairs(q *v1.RepairReplicaRequest) *v1.RepairReplicaResponse {
	s.t.Helper()
	return s.do(q).(*v1.RepairReplicaResponse)
}

func (s *rigSite) noticesFailure() {
	s.t.Helper()
	s.c.eventually("the failure is known", func() bool { return len(s.replica().FailedParts(s.iodState())) > 0 })
}

func TestSecondarysLogLiesOnChosenDisks(t *testing.T) {
	_, _, west := apart(t, nil)
	c := west.config()
	if log, db := records.DisksUnder(c, west.replica().Log()),
		records.DisksUnder(c, layout.Find(c, "db")); fmt.Sprint(log, db) !=
		"[data03] [data02]" {
		t.Errorf("the log lies on %v, and the volume on %v", log, db)
	}
}

func TestVerificationMendsBothSites(t *testing.T) {
	_, east, west := apart(t, nil)
	east.rotBlock(0)
	west.rotBlock(1)
	if v := east.verifies(); v.State != "equal" || east.isRotten(0, 'a') || west.isRotten(1, 'a') {
		t.Errorf("%v", v)
	}
	east.rotBlock(1)
	west.rotBlock(1)
	if v := east.verifies(); v.State != "different" || v.Different != mib || v.Done != 4*mib {
		t.Errorf("with a block that nobody has: %v", v)
	}
}

func TestScrubMendsFromTheOtherSite(t *testing.T) {
	c, east, west := apart(t, nil)
	for _, s := range []*rigSite{east, west} {
		s.rotBlock(1)
		s.do(&v1.ScrubVolumeRequest{Volume: "data/db"})
		c.eventually("the scrub ends", func() bool { return len(s.m.lookup("data").Config().Tasks) == 0 })
		if s.isRotten(1, 'a') {
			t.Errorf("%s still has the bad block", s.name)
		}
	}
}

func TestSecondaryIsRepaired(t *testing.T) {
	for _, disk := range []string{dataDisk, logDisk} {
		for _, how := range []string{"running", "rebooted", "new disk"} {
			t.Run(disk[1:]+" "+how, func(t *testing.T) {
				c, east, west := apart(t, nil)
				west.refuses(&v1.RepairReplicaRequest{}, "no disk of replica data/db is known to have failed")
				if west.kill(disk); how == "rebooted" {
					west.reboot()
				}
				east.put("db", 2, 1, 'b')
				west.noticesFailure()
				east.do(&v1.PauseReplicaRequest{})
				if how == "new disk" {
					west.plug("/d9")
					q := &v1.ReplaceDiskRequest{Group: "data", Disk: "data03", Path: "/d9"}
					if disk == dataDisk {
						q.Disk = "data02"
					}
					west.refuses(q, "--force; replica data/db then fills")
					q.Force = true
					west.do(q)
				} else {
					west.repairs(&v1.RepairReplicaRequest{})
				}
				west.reboot()
				if c.runFor(5*time.Second, nil); west.show().Usable || east.show().Members[0].Usable {
					t.Error("UNSAFE: it is called usable before it is filled")
				}
				east.do(&v1.ResumeReplicaRequest{})
				east.settles()
				west.has("db", "aab.")
				west.comesTo("db db.srl")
			})
		}
	}
}

func TestRepairBreaksOnlySnapshotsThatNeedTheVolume(t *testing.T) {
	_, east, west := apart(t, nil)
	west.do(&v1.SnapshotReplicaRequest{Label: "night"})
	q := &v1.RepairReplicaRequest{Volumes: []string{"db"}, Disks: []string{"data01"}}
	west.refuses(q, "these snapshots break: db.night", "not usable until site east has filled it")
	q.Force = true
	west.repairs(q)
	east.settles()
	west.has("db", "aa..")
	west.has("db.night", "!!!!")
	west.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: []string{"db.night"}})
	west.comesTo("db db.srl")
}

func TestPrimarysLogIsRepaired(t *testing.T) {
	for _, how := range []string{"by itself", "repair", "new disk", "while it works"} {
		t.Run(how, func(t *testing.T) {
			c, east, west := apart(t, &v1.ReplicaSettings{Synchronous: new("override")})
			if how == "by itself" {
				east.do(&v1.SetReplicaRequest{Settings: &v1.ReplicaSettings{LogFailure: new("replace")}})
			}
			east.put("db", 2, 1, 'b') // only the log has that yet
			if how != "while it works" {
				east.kill(logDisk)
			}
			switch how {
			case "while it works":
				east.repairs(&v1.RepairReplicaRequest{Volumes: []string{"db.srl"}, Disks: []string{"data01"}})
			case "repair", "new disk":
				if east.fill("db", 3, 1, 'c') == nil {
					t.Fatal("it goes on without being allowed to")
				}
			}
			switch how {
			case "repair":
				east.repairs(&v1.RepairReplicaRequest{})
			case "new disk":
				east.plug("/d9")
				east.do(&v1.ReplaceDiskRequest{Group: "data", Disk: "data03", Path: "/d9", Force: true})
			}
			east.put("db", 3, 1, 'c')
			east.has("db", "aabc")
			east.reboot()
			east.settles()
			c.eventually("the link is synchronous", func() bool { return east.show().Members[0].Synchronous })
			west.has("db", "aabc")
			west.comesTo("db db.srl")
		})
	}
}

// The dirty region map of a log with one copy left is written first, and its failure must not hold the write for ever.
func TestLastCopyOfAMirroredLogDies(t *testing.T) {
	c := newCountry(t)
	east, west := c.site("east", false, 5), c.site("west", false, 3)
	east.pair(west)
	on := &v1.VolumeRules{Disks: []string{"data01"}}
	east.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: 4 * mib, Rules: on})
	q := replicating(&v1.NewSecondary{})
	q.LogRules = &v1.VolumeRules{Mirrors: 2, Disks: []string{"data02", "data03"}}
	east.do(q)
	east.do(&v1.SetReplicaRequest{Settings: &v1.ReplicaSettings{LogFailure: new("replace")}})
	east.settles()
	east.kill(dataDisk)
	east.put("db", 0, 1, 'a')
	c.runFor(time.Minute, nil)
	east.kill(logDisk)
	east.put("db", 1, 1, 'b')
	east.settles()
	west.has("db", "ab..")
}

func TestPlannedLogReplacementNamesAStrictMemberThatLags(t *testing.T) {
	_, east, west := apart(t, &v1.ReplicaSettings{Synchronous: new("fail")})
	risks := func() string {
		q := &v1.RepairReplicaRequest{Volumes: []string{"db.srl"}, Disks: []string{"data01"}, DryRun: true}
		return strings.Join(east.do(q).(*v1.RepairReplicaResponse).Risks, "; ")
	}
	if got := risks(); got != "" {
		t.Errorf("west has caught up: %s", got)
	}
	west.disks[logDisk].Latency = time.Second
	for at := range int64(2) {
		write := block.Request{Op: block.Write, Offset: at * mib, Length: mib, Data: make([]byte, mib)}
		if err := east.submit("db", write); err != nil {
			t.Fatal(err)
		}
	}
	if got := risks(); !strings.Contains(got, "may fail until site west has caught up") {
		t.Errorf("west lags: %q", got)
	}
}

func TestAbandonWithADeadDataDisk(t *testing.T) {
	for _, role := range []string{"primary", "secondary"} {
		t.Run(role, func(t *testing.T) {
			c, east, site := apart(t, nil)
			if role == "primary" {
				site = east
			}
			site.kill(dataDisk)
			east.put("db", 2, 1, 'b')
			site.noticesFailure()
			site.do(&v1.DeleteReplicaRequest{Force: true, Abandon: true})
			c.eventually("the log is deleted", func() bool { return len(layout.ReplicaLogs(site.config())) == 0 })
			site.do(&v1.DeleteVolumeRequest{Volume: "data/db"})
		})
	}
}

func TestPrimaryStartsWithoutItsLog(t *testing.T) {
	for _, here := range []bool{true, false} {
		t.Run(fmt.Sprint("goes on here: ", here), func(t *testing.T) {
			c, east, west := apart(t, &v1.ReplicaSettings{LogFailure: new("replace")})
			west.cut = true
			east.put("db", 2, 1, 'b')
			c.runFor(5*time.Second, nil)
			east.kill(logDisk)
			east.reboot()
			west.cut = false
			east.noticesFailure()
			east.refuses(&v1.RepairReplicaRequest{}, "may have been the Primary")
			notes := east.repairs(&v1.RepairReplicaRequest{Force: true}).Notes
			c.runFor(5*time.Second, nil)
			if east.show().Usable || !strings.Contains(notes[0], "takeover data/db --force") {
				t.Fatalf("UNSAFE: it is usable, or says %q", notes)
			}
			if here {
				east.do(&v1.TakeoverReplicaRequest{Force: true})
				east.settles()
				west.has("db", "aab.")
				return
			}
			west.do(&v1.TakeoverReplicaRequest{})
			west.settles()
			east.has("db", "aa..")
			kept := layout.Snapshots(east.config())
			if len(kept) != 1 {
				t.Fatalf("UNSAFE: its newer writes are gone; it has %s", east.volumes())
			}
			east.has(kept[0].Name, "aab.")
		})
	}
}

func TestPrimarysVolumeIsRepaired(t *testing.T) {
	for _, reboots := range []bool{false, true} {
		t.Run(fmt.Sprint("reboots: ", reboots), func(t *testing.T) {
			c, east, west := apart(t, nil)
			east.put("db", 2, 1, 'b')
			if east.kill(dataDisk); reboots {
				east.reboot()
			}
			c.runFor(5*time.Second, nil)
			east.noticesFailure()
			east.refuses(&v1.RepairReplicaRequest{}, "site west becomes the Primary")
			east.repairs(&v1.RepairReplicaRequest{Force: true})
			west.put("db", 3, 1, 'c')
			west.settles()
			east.do(&v1.MigrateReplicaRequest{})
			east.has("db", "aabc")
		})
	}
}

// fillGroup with a volume that takes all but some MiBs of the free space.
func (s *rigSite) fillGroup(spare int64) {
	size, _ := layout.Largest(s.config(), nil, false)
	if size -= spare * mib; size > 0 && layout.Find(s.config(), "filler") == nil {
		_, _ = s.try(&v1.CreateVolumeRequest{Group: "data", Name: "filler", Size: size, NoChecksums: true})
	}
}

func TestResynchronisationWithoutSnapshots(t *testing.T) {
	for name, spare := range map[string]int64{"no room at all": 0, "too little room": 30} {
		t.Run(name, func(t *testing.T) {
			c := newCountry(t)
			c.diskSize = 128 * mib
			east, west := c.site("east", false, 1), c.site("west", false, 1)
			east.pair(west)
			east.create("db", 40)
			east.put("db", 0, 40, 'a')
			east.replicate(&v1.NewSecondary{})
			west.refuses(&v1.ResyncReplicaRequest{Force: true}, "no resynchronisation")
			west.fillGroup(spare)
			west.cut = true
			east.put("db", 0, 40, 'b')
			west.cut = false
			west.says("holdfast replica resync data/db --no-snapshots")
			west.refuses(&v1.ResyncReplicaRequest{}, "nothing to go back to")
			west.disks["/d0"].Latency = 20 * time.Millisecond
			west.do(&v1.ResyncReplicaRequest{Force: true})
			west.cut = true
			if info := west.show(); info.Usable || info.Kept != nil {
				t.Errorf("UNSAFE: %v", info)
			}
			west.refuses(&v1.TakeoverReplicaRequest{}, "--force")
			west.cut = false
			east.settles()
			west.has("db", strings.Repeat("b", 40))
			west.comesTo("db db.srl filler")
		})
	}
}

func TestFailbackAfterChangesOnOneSide(t *testing.T) {
	add := func(s *rigSite, name string, b byte) {
		s.create(name, 1)
		s.put(name, 0, 1, b)
		s.do(&v1.AddReplicaVolumesRequest{Volumes: []string{name}, Force: true})
	}
	c := newCountry(t)
	east, west := c.site("east", false, 2), c.site("west", false, 1)
	east.pair(west)
	east.furnish()
	east.replicate(&v1.NewSecondary{})
	add(east, "wal", 'w')
	east.settles()
	west.cut = true
	add(east, "index", 'e')
	east.do(&v1.RemoveReplicaVolumesRequest{Volumes: []string{"wal"}})
	east.put("wal", 0, 1, 'x')
	east.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 10 * mib})
	west.do(&v1.TakeoverReplicaRequest{})
	add(west, "index", 'i')
	west.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 9 * mib})
	west.put("db", 8, 1, 'g')
	west.cut = false
	c.eventually("east has stepped down", func() bool { return east.show().Role == "secondary" })
	west.settles()
	for name, want := range map[string]string{"index": "i", "index.old": "e", "wal": "w", "wal.old": "x"} {
		east.has(name, want)
	}
	if !strings.HasPrefix(east.content("db"), "aa..b...g") || !slices.Contains(east.events, "replica.volume-renamed") {
		t.Errorf("east has %s, and has said %v", east.content("db"), east.events)
	}
	east.do(&v1.MigrateReplicaRequest{})
	east.settles()
}
