package cli

import (
	"encoding/xml"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cli/replicacmd"
)

var someMoment = &timestamppb.Timestamp{Seconds: 1_700_000_000}

// someReplica is a Primary with a synchronous Secondary, one that is away, and one that gets its first copy.
func someReplica() *v1.ReplicaInfo {
	const gib = 1 << 30
	settings := func(synchronous string) *v1.ReplicaSettings {
		return &v1.ReplicaSettings{Synchronous: &synchronous, LogProtection: new("autodcm"),
			LatencyProtection: new("off"),
			Compression:       new("auto"), Connections: new(uint32(1)), Timeout: durationpb.New(5 * time.Second)}
	}
	r := &v1.ReplicaInfo{Group: "data", Name: "db", Site: "east", Primary: "east", Role: "primary", Term: 2,
		State: "degraded", Usable: true, Summary: "east is the Primary; 1 of 3 Secondaries replicates",
		Conditions: []string{"north does not answer: holdfast replica sites --probe"},
		Volumes:    []*v1.ReplicaVolume{{Name: "db", Size: 10 * gib}, {Name: "log", Size: gib}},
		Log:        "db.srl", LogSize: gib, LogUsed: 300 << 20, LogFullIn: durationpb.New(362 * time.Second),
		WriteRate: 2 << 20, Position: 5 * gib, Applied: 5*gib - 1<<20, Writes: 70000, LastWrite: someMoment,
		Checkpoints: []*v1.ReplicaCheckpoint{{Name: "tape", Time: someMoment, Since: gib}},
		Members: []*v1.ReplicaMember{
			{Site: "north", Role: "secondary", Usable: true, State: "disconnected", Summary: "it does not answer",
				Next: "holdfast replica sites --probe", Settings: settings("override"),
				WhyNotSynchronous: "it is disconnected",
				BehindBytes:       300 << 20, BehindWrites: 900, Behind: durationpb.New(150 * time.Second),
				Traffic: &v1.ReplicaTraffic{Error: "connection refused"}},
			{Site: "south", Role: "secondary", State: "resynchronising", Connected: true,
				Summary: "it gets its first copy",
				Fitness: &v1.ReplicaFitness{Verdict: "unfit", Loss: "data",
					Reasons: []string{"its first synchronisation is not complete"}},
				Settings: settings("off"), ResyncBytes: 11 * gib, ResyncDone: 4 * gib,
				Remaining: durationpb.New(time.Hour)},
			{Site: "west", Role: "secondary", Usable: true, State: "replicating", Connected: true,
				Summary:  "it has all",
				Settings: settings("fail"), Synchronous: true, Addresses: []string{"192.0.2.7:7950"},
				Traffic: &v1.ReplicaTraffic{Connections: 1, Sent: 5 * gib, SentWire: 2 * gib, Compression: "lz4",
					RoundTrip: durationpb.New(5 * time.Millisecond)},
				Verification: &v1.ReplicaVerification{State: "different", Started: someMoment, Size: 11 * gib,
					Different:   1 << 20,
					Differences: []*v1.ReplicaDifference{{Volume: "db", Offset: 3 << 20, Length: 1 << 20}}}},
		}}
	slow := r.Members[0].Settings
	slow.Bandwidth, slow.LatencyProtection, slow.HighLag = new(int64(25e6)), new("override"),
		durationpb.New(time.Minute)
	slow.Windows = []*v1.BandwidthWindow{{From: "08:00", To: "18:00", Bandwidth: 125e4}}
	return r
}

// someSecondary was the Primary once.
func someSecondary() *v1.ReplicaInfo {
	r := someReplica()
	r.Role, r.Primary, r.State, r.Summary, r.Conditions = "secondary", "west", "ok", "west is the Primary", nil
	r.Members, r.LogFullIn, r.Checkpoints = r.Members[2:], nil, nil
	r.Branch = &v1.ReplicaBranch{Snapshots: []string{"db.lost", "log.lost"}, Written: 3 << 20, LastWrite: someMoment}
	m := r.Members[0]
	m.Role, m.Synchronous, m.Settings.Synchronous, m.Verification = "primary", false, new("off"), nil
	return r
}

// someLoad is a quiet day with a busy hour, and an hour that nobody has measured.
func someLoad() *v1.AdviseResponse {
	m := &v1.AdviseResponse{Size: 11 << 30, LogSize: 8 << 30}
	for hour := range int64(24) {
		n := 3600 * (1<<20 + hour<<14)
		if hour == 14 {
			n *= 8
		}
		if hour != 5 {
			m.Samples = append(m.Samples,
				&v1.LoadSample{Time: &timestamppb.Timestamp{Seconds: 1_700_006_400 + 3600*hour},
					Length: durationpb.New(time.Hour), Bytes: n / 2, Writes: n / 8192, Logged: n})
		}
	}
	return m
}

func replicaAnswers(r *v1.ReplicaInfo) map[string]proto.Message {
	east := &v1.SiteInfo{Group: "data", Name: "east", Local: true, Fingerprint: "0a0b", Addresses: []string{"e:7949"}}
	west := &v1.SiteInfo{Group: "data", Name: "west", Fingerprint: "0c0d", Addresses: []string{"w1:7949", "w2:7949"},
		RemoteGroup: "spare", Replicas: []string{"db"}}
	answers := map[string]proto.Message{
		"ReplicaService/List":   &v1.ListReplicasResponse{Replicas: []*v1.ReplicaInfo{r}},
		"DiskGroupService/List": &v1.ListDiskGroupsResponse{Groups: []*v1.DiskGroupInfo{{Name: "data"}}},
		"SiteService/List":      &v1.ListSitesResponse{Sites: []*v1.SiteInfo{east, west}},
		"SiteService/Set":       &v1.SetSiteResponse{Site: west},
		"Invite":                &v1.InviteSiteResponse{Token: "secret", Expires: someMoment, Site: east},
		"Pair":                  &v1.PairSiteResponse{Local: east, Remote: west},
		"Unpair":                &v1.UnpairSiteResponse{Notes: []string{"west was not told"}},
		"Create":                &v1.CreateReplicaResponse{Actions: []string{"create the log data/db.srl of 1 GiB"}},
		"CreateCheckpoint": &v1.CreateCheckpointResponse{Checkpoint: &v1.ReplicaCheckpoint{Name: "x",
			Time: someMoment}},
		"Migrate": &v1.MigrateReplicaResponse{Replica: someSecondary(), Held: durationpb.New(4e7)},
		"Takeover": &v1.TakeoverReplicaResponse{Replica: r, LastWrite: someMoment,
			Notes: []string{"later ones are lost"}},
		"Verify": &v1.VerifyReplicaResponse{Member: r.Members[len(r.Members)-1]},
		"Send":   &v1.SendMessageResponse{Position: 8192, Label: "monday"},
		"Receive": &v1.ReceiveMessageResponse{Body: []byte("hello\n"), Site: "west", Position: 8192, Frozen: true,
			Snapshots: []string{"db.monday"}},
		"Status": &v1.MessageStatusResponse{Frozen: "backup",
			Applications: []*v1.MessageApplication{{Name: "backup", Registered: true, Pending: 2}}},
		"Advise": someLoad(), "Attach": &v1.AttachVolumeResponse{Device: "/dev/holdfast/data/x"},
	}
	// All these answers have the replica as their first field.
	for _, method := range strings.Fields("Show AddSecondary AddVolumes RemoveVolumes Resize Set Pause Resume Stop") {
		answers["ReplicaService/"+method] = &v1.ShowReplicaResponse{Replica: r}
	}
	return answers
}

// TestReplicaCommands runs the lines that begin with $ in golden files. It shows the calls that change something.
func TestReplicaCommands(t *testing.T) {
	looks := regexp.MustCompile(`(?m)^→ \w+\.(Show|List|Status).*\n`)
	for name, r := range map[string]*v1.ReplicaInfo{
		"primary": someReplica(), "secondary": someSecondary(), "changes": someSecondary(), "advice": someReplica(),
	} {
		dir, d := t.TempDir(), &daemon{answers: replicaAnswers(r)}
		d.listen(t, filepath.Join(dir, "vold.sock"))
		script, err := os.ReadFile("testdata/replicas/" + name + ".golden")
		if err != nil {
			t.Fatal(err)
		}
		var b strings.Builder
		for line := range strings.Lines(string(script)) {
			if command, ok := strings.CutPrefix(line, "$ "); ok {
				printed := runWith(t, nil, append([]string{"--api", dir + "/api.sock"}, strings.Fields(command)...)...)
				d.mu.Lock()
				fmt.Fprintf(&b, "%s%s%s\n", line, looks.ReplaceAllString(d.asked.String(), ""), printed)
				d.asked.Reset()
				d.mu.Unlock()
			}
		}
		golden(t, "replicas/"+name, b.String())
	}
}

func TestAdviceAsPictureAndFromExport(t *testing.T) {
	dir, d := t.TempDir(), &daemon{answers: replicaAnswers(someReplica())}
	d.listen(t, filepath.Join(dir, "vold.sock"))
	advise := func(args ...string) string {
		printed := runWith(t, nil, append([]string{"--api", dir + "/api.sock", "replica", "advise"}, args...)...)
		return regexp.MustCompile(`(?m)^(First copy|exit 0).*\n`).ReplaceAllString(printed, "")
	}
	if err := os.WriteFile(dir+"/load.csv", []byte(advise("data/db", "--export")), 0o600); err != nil {
		t.Fatal(err)
	}
	got, want := advise("--file", dir+"/load.csv", "--log-size", "8G"), advise("data/db", "--svg", dir+"/a.svg")
	if got != want {
		t.Errorf("from the file:\n%s\nfrom the record:\n%s", got, want)
	}
	var picture struct {
		Paths []struct{} `xml:"path"`
	}
	if svg, _ := os.ReadFile(dir + "/a.svg"); xml.Unmarshal(svg, &picture) != nil || len(picture.Paths) != 3 {
		t.Errorf("it lacks two curves and a line:\n%s", svg)
	}
}

func TestReplicaStatsShowRates(t *testing.T) {
	r, shown := someReplica(), replicacmd.StatsShown{}
	m := r.Members[2]
	for i, want := range []string{
		"total 5 GiB 5 GiB 2 GiB 2.5", "22:13:22 4 MiB 4 MiB 1 MiB 4.0", "total 5.0 GiB 1 B 1 B 1.0",
	} {
		f := strings.Fields(shown.Line(r, m, someMoment.AsTime().Add(time.Duration(2*i)*time.Second)))
		if got := f[0] + " " + strings.Join(f[4:11], " "); got != want {
			t.Errorf("%s, want %s", got, want)
		}
		if i == 0 {
			r.Position, m.Traffic.Sent, m.Traffic.SentWire = r.Position+8<<20, m.Traffic.Sent+8<<20,
				m.Traffic.SentWire+2<<20
		} else {
			m.Traffic.Sent, m.Traffic.SentWire = 1, 1 // iod has restarted
		}
	}
}

func TestWaitEndsAtABlockThatNobodyHas(t *testing.T) {
	r := someReplica()
	r.Members = r.Members[:1]
	r.Members[0].State = "replicating"
	r.Volumes = []*v1.ReplicaVolume{{Name: "wal", Uncopied: 4096, Obstacle: "no site has the 4 KiB at byte 0"}}
	dir, d := t.TempDir(), &daemon{answers: replicaAnswers(r)}
	d.listen(t, filepath.Join(dir, "vold.sock"))
	printed := runWith(t, nil, "--api", dir+"/api.sock", "replica", "wait", "data/db", "--timeout", "10s")
	if !strings.Contains(printed, "volume wal is not copied further: no site has") {
		t.Error(printed)
	}
}
