package monitoring

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/node/health"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

//go:generate go test -run ^TestMetricsAndTheirPage$ -rewrite

const packaged = "../../../packaging/monitoring/"

// sample has one of everything after so many minutes, all well or all broken.
func sample(broken bool, minutes int64) *survey {
	var bad int64 // grows while things are broken
	s := &survey{daemons: map[string]error{"clusterd": nil, "vold": nil}}
	node := &v1.NodeInfo{Name: "n2", Phase: v1.NodePhase_NODE_PHASE_RUNNING}
	group := &v1.GroupInfo{Name: "web", State: v1.GroupState_GROUP_STATE_ONLINE, Frozen: broken,
		Nodes: []*v1.GroupOnNodeInfo{{Node: "n1", Faulted: broken}}}
	s.status = &v1.StatusResponse{Source: &v1.Source{Node: "n1", Quorum: true}, Health: v1.Health_HEALTH_HEALTHY,
		Nodes: []*v1.NodeInfo{node}, Groups: []*v1.GroupInfo{group}}
	s.cluster, s.security = &v1.ShowClusterResponse{Tolerates: 1}, &v1.SecurityResponse{AuthorityEndsMs: 1e12}
	s.quorum = &v1.ShowQuorumResponse{Points: []*v1.PointInfo{{Reachable: !broken}}}
	link, volume, done := v1.LinkState_LINK_STATE_UP, v1.VolumeState_VOLUME_STATE_HEALTHY, minutes
	if broken {
		bad, done, link, volume = minutes+1, 0, v1.LinkState_LINK_STATE_DOWN, v1.VolumeState_VOLUME_STATE_DEGRADED
		s.daemons["vold"], s.status.Health = errors.New("refused"), v1.Health_HEALTH_FAILED
		node.Phase, group.State = v1.NodePhase_NODE_PHASE_FAULTED, v1.GroupState_GROUP_STATE_FAULTED
		s.cluster.Tolerates, s.security.AuthorityEndsMs = 0, 1
		twice := &v1.Condition{Code: "disk-full", Severity: v1.Severity_SEVERITY_WARNING, Message: "no space"}
		s.status.Conditions = []*v1.Condition{twice, twice,
			{Code: health.LinkDown, Brief: "link a to n2 is down", Advice: "check the cable", InVerdict: true},
			{Code: health.FaultUncleared, Brief: "web can't fail over to n1", Advice: "clear it", InVerdict: true},
			{Code: "mount-impaired"}, {Code: "mount-lost", Severity: v1.Severity_SEVERITY_ERROR},
			{Code: health.FSWaits, Severity: v1.Severity_SEVERITY_ERROR,
				Arguments: map[string]*v1.Argument{"name": {Value: &v1.Argument_Text{Text: "dg/log"}}}}}
		s.volumes = []*v1.VolumeInfo{{Group: "dg", Name: "log", State: v1.VolumeState_VOLUME_STATE_FAILED, Lost: 1}}
	}
	s.links = []*v1.LinkInfo{{Node: "n2", Link: "a", State: link, Received: uint64(minutes), Lost: uint64(bad)}}
	s.resources = []*v1.ResourceInfo{{Nodes: []*v1.ResourceOnNode{
		{Node: "n1", Status: &v1.ResourceStatus{Restarts: uint32(bad),
			Space: &v1.FileSpace{Path: "/srv", SizeBytes: 100, FreeBytes: 50, BytesPerHour: bad}}},
		{Node: "n2", Status: &v1.ResourceStatus{Restarts: 9}},
	}}}
	home := &v1.ClusterFS{Volume: "dg/home", Server: "n1", Mounts: []*v1.ClusterFSMount{{Node: "n1", Mounted: true}}}
	s.fileSystems = []*v1.ClusterFS{home}
	if broken {
		home.Mounts[0].Message = "programs wait"
		home.Mounts = append(home.Mounts, &v1.ClusterFSMount{Node: "n2", State: "faulted"})
		s.fileSystems = append(s.fileSystems, &v1.ClusterFS{Volume: "dg/log", Server: "n1", Mounts: home.Mounts})
	}
	s.notifiers = []*v1.NotifierStatus{{Pending: uint64(bad)}}
	s.diskGroups = []*v1.DiskGroupInfo{{Name: "dg", Disks: 2, DisksMissing: int32(min(bad, 1))}}
	s.volumes = append(s.volumes,
		&v1.VolumeInfo{Group: "dg", Name: "db", State: volume, Healed: bad, Plexes: []*v1.PlexInfo{{}}})
	s.snapshots = &v1.ListSnapshotsResponse{Snapshots: []*v1.SnapshotInfo{{}}, Schedules: []*v1.ScheduleInfo{{}},
		Caches: []*v1.CacheInfo{{Used: bad, Size: 1}}}
	if broken {
		s.snapshots.Snapshots[0].State, s.snapshots.Schedules[0].Failure = "broken", "no space"
	}
	west := &v1.ReplicaMember{Site: "west", State: "replicating", Usable: true, Synchronous: !broken,
		Settings: &v1.ReplicaSettings{Synchronous: new("override")}}
	db := &v1.ReplicaInfo{Group: "dg", Name: "db", Role: "primary", LogSize: 100, Members: []*v1.ReplicaMember{west}}
	s.replicas = []*v1.ReplicaInfo{db, {Group: "dg", Name: "web", Role: "secondary", Primary: "west",
		// Nothing flows between Secondaries.
		Members: []*v1.ReplicaMember{west, {Site: "north", State: "disconnected"}}}}
	db.State, s.replicas[1].State = "ok", "ok"
	if broken {
		west.Behind, db.LogUsed, db.LogFullIn, db.Throttle = durationpb.New(time.Hour), 90, durationpb.New(0), "full"
		db.Members = append(db.Members, &v1.ReplicaMember{Site: "north", State: "disconnected"},
			&v1.ReplicaMember{Site: "south", State: "conflict"},
			&v1.ReplicaMember{Site: "up", State: "stale", Verification: &v1.ReplicaVerification{State: "different"}})
		s.replicas[1].State, s.replicas[1].Members = "failed", nil
	}
	s.footprints = map[string]*v1.Footprint{"vold": {Goroutines: 50}}
	s.tasks = []*v1.TaskInfo{{Done: done}}
	s.dataPath = &iodpb.StateResponse{Volumes: []*iodpb.VolumeState{{Table: &tablepb.Table{Name: "dg/db"}}},
		Disks: []*iodpb.DiskState{{Path: `/dev/a "b"`, Counters: &iodpb.Counters{Errors: bad}}}}
	return s
}

func text(t *testing.T, s *survey) string {
	var b strings.Builder
	if err := s.write(&b); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func read(t *testing.T, path string) string {
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

func promtool(t *testing.T, input string, args ...string) {
	t.Helper()
	if _, err := exec.LookPath("promtool"); err != nil && os.Geteuid() != 0 {
		t.Skip("promtool is not installed")
	}
	c := exec.CommandContext(t.Context(), "promtool", args...)
	c.Stdin = strings.NewReader(input)
	if out, err := c.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestMetricsAndTheirPage(t *testing.T) {
	all := text(t, sample(true, 0))
	promtool(t, all, "check", "metrics")
	page := "# Metrics\n\n<!-- Generated by go test ./internal/node/monitoring -rewrite. DO NOT EDIT. -->\n\n" +
		"`holdfast metrics` reports these; see [Monitor a cluster](../tasks/monitoring.md). " +
		"Names that end in `_total` are\n" +
		"counters, all others gauges. [Arbiters](../tasks/arbiter.md) have metrics of their own.\n"
	for _, s := range table {
		page += "\n" + strings.TrimSpace("## "+s.title+"\n\n"+s.about) +
			"\n\n| metric | labels | meaning |\n|---|---|---|\n"
		for _, m := range s.metrics {
			name, labels := s.split(m)
			page += fmt.Sprintf("| `%s` | %s | %s |\n", prefix+name, strings.Join(labels, ", "), m.help)
			if !strings.Contains(all, "# TYPE "+prefix+name+" ") {
				t.Errorf("nothing reports %s", name)
			}
		}
	}
	const path = "../../../docs/reference/metrics.md"
	testkit.Golden(t, path, page)
}

func TestNodeWithoutQuorumReportsNoGroups(t *testing.T) {
	s := sample(false, 0)
	s.status.Source.Quorum = false
	got := text(t, s)
	if strings.Contains(got, "holdfast_group_") || !strings.Contains(got, "holdfast_cluster_quorum 0") {
		t.Error(got)
	}
}

type object = map[string]any

// scrapes of one instance in 90 minutes, as promtool takes them.
func scrapes(t *testing.T, instance string, at func(minute int64) *survey) (all []object) {
	values := map[string]string{}
	line := regexp.MustCompile(`(?m)^(\w+)(?:\{(.*)\})? (\S+)$`)
	for minute := range int64(91) {
		for _, m := range line.FindAllStringSubmatch(text(t, at(minute)), -1) {
			values[fmt.Sprintf(`%s{job="shop",instance=%q,%s}`, m[1], instance, m[2])] += m[3] + " "
		}
	}
	for series, v := range values {
		all = append(all, object{"series": series, "values": v})
	}
	return all
}

// Prometheus evaluates the packaged files on what the collector reports: no alert fires while all is well, each one
// fires when all is broken, and each query of the dashboard finds something.
func TestAlertsAndDashboard(t *testing.T) {
	finds := func(query string) object {
		return object{"expr": "group(" + query + ")", "eval_time": "90m", "exp_samples": []object{{"value": 1}}}
	}
	var queries []object
	for _, m := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(read(t, packaged+"alerts.yml"), -1) {
		queries = append(queries, finds(fmt.Sprintf(`ALERTS{alertname=%q,alertstate="firing"}`, m[1])))
	}
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal([]byte(read(t, packaged+"dashboard.json")), &dashboard); err != nil {
		t.Fatal(err)
	}
	for _, p := range dashboard.Panels {
		for _, target := range p.Targets {
			queries = append(queries,
				finds(strings.NewReplacer("$job", "shop", "$__rate_interval", "5m").Replace(target.Expr)))
		}
	}
	well := scrapes(t, "n1", func(minute int64) *survey { return sample(false, minute) })
	broken := slices.Concat(
		scrapes(t, "n1", func(minute int64) *survey { return sample(true, minute) }),
		scrapes(t, "n2", func(int64) *survey { return &survey{status: &v1.StatusResponse{}} }),
		[]object{{"series": `up{job="shop",instance="n3"}`, "values": "0x90"}})
	rules, _ := filepath.Abs(packaged + "alerts.yml")
	tests, err := json.Marshal(object{"rule_files": []string{rules}, "tests": []object{
		{"interval": "1m", "input_series": well, "promql_expr_test": []object{finds("absent(ALERTS)")}},
		{"interval": "1m", "input_series": broken, "promql_expr_test": queries},
	}})
	if err != nil {
		t.Fatal(err)
	}
	promtool(t, string(tests), "test", "rules", "/dev/stdin")
}

type noSocket struct{ asked int }

func (n *noSocket) RoundTrip(*http.Request) (*http.Response, error) {
	n.asked++
	return nil, os.ErrNotExist
}

func TestScrapesShareASurvey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		daemon := &noSocket{}
		h := Machine{Clusterd: Endpoint{&http.Client{Transport: daemon}, "http://node"}}.Handler(t.Context())
		for range 4 {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
			if !strings.Contains(w.Body.String(), `"clusterd"} 0`) {
				t.Error(w.Body)
			}
			time.Sleep(freshFor / 2)
		}
		if daemon.asked != 2 {
			t.Errorf("asked %d times", daemon.asked)
		}
	})
}

func TestDoctorNamesTornVolumesAndLogsWithoutASpare(t *testing.T) {
	s, e := sample(false, 0), &examination{}
	s.replicas[0].NoSpareLog = "no other disk has room"
	s.replicas[0].Volumes = []*v1.ReplicaVolume{{Name: "db", Torn: true}}
	s.examineTopics(e)
	e.findings = slices.DeleteFunc(e.findings, func(f Finding) bool { return f.Result == OK })
	if len(e.findings) != 2 || e.findings[0].Result != Warning || e.findings[1].Result != Failed {
		t.Errorf("%v", e.findings)
	}
}

func TestAStrayPacketIsNoLink(t *testing.T) {
	s, e := sample(false, 0), &examination{}
	s.links = append(s.links, &v1.LinkInfo{Link: "a", Malformed: 1})
	s.checkLinks(e)
	if len(e.findings) > 0 {
		t.Errorf("%v", e.findings)
	}
	metrics := text(t, s)
	if strings.Count(metrics, `peer=""`) != 1 || !strings.Contains(metrics, `packets_total{link="a",peer=""} 1`) {
		t.Errorf("only the packet is to be counted:\n%s", metrics)
	}
}

func TestDoctor(t *testing.T) {
	for broken, want := range map[bool]string{
		false: "daemons ok; cluster ok; links ok; groups ok; fs ok; storage ok; replicas ok; ",
		true: "daemons failed; cluster failed; cluster warning; cluster warning; cluster warning; links warning; " +
			"groups warning; fs warning; fs failed; fs failed; storage warning; storage failed; storage warning; " +
			"replicas warning; replicas warning; replicas warning; replicas failed; replicas failed; replicas failed; ",
	} {
		e, got := &examination{}, ""
		sample(broken, 0).examine(e)
		for _, f := range e.findings {
			got += f.Check + " " + f.Result + "; "
		}
		if got != want {
			t.Errorf("%v", e.findings)
		}
	}
}
