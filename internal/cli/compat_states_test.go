package cli

import (
	"encoding/xml"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/pacemaker"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

var mixtures = flag.Int("mixtures", 12, "how many combinations of troubles the monitors see; 0 for all")

// A stage is the group db, which runs on n2, as n1 knows it.
type stage struct {
	*statepb.State
	local  *api.Local
	on     *statepb.GroupOnNode
	status *v1.ResourceStatus
}

func (s stage) peer() *guardpb.PeerState { return s.local.Peers.Peers[0] }

// A twist is one way in which a stage differs from all being well.
type twist struct {
	name  string
	apply func(stage)
}

// eachValue makes a twist of every value of an enum, so that a new one is tried too.
func eachValue(names map[int32]string, well int32, set func(*v1.ResourceStatus, int32)) (all []twist) {
	for n := int32(1); names[n] != ""; n++ {
		if n != well {
			all = append(all, twist{names[n], func(s stage) { set(s.status, n) }})
		}
	}
	return all
}

func unfenced(s stage) {
	silence(s.local, "n2")
	s.NodeStatus["n2"].Phase, s.NodeStatus["n2"].Fence = statepb.NodePhase_NODE_PHASE_FAULTED, &statepb.Fence{}
}

func secondCopy(s stage) {
	on := s.GroupStatus["db"].Nodes["n3"]
	on.Want, on.Resources["db-server"].State = v1.Want_WANT_NOTHING, v1.ResourceState_RESOURCE_STATE_ONLINE
}

func disableResource(s stage) { s.Groups["db"].Resources[0].Enabled = proto.Bool(false) }

// twists of one row exclude each other.
var twists = [][]twist{
	eachValue(v1.ResourceState_name, int32(v1.ResourceState_RESOURCE_STATE_ONLINE),
		func(s *v1.ResourceStatus, n int32) { s.State = v1.ResourceState(n) }),
	eachValue(v1.ResourceActivity_name, int32(v1.ResourceActivity_RESOURCE_ACTIVITY_NONE),
		func(s *v1.ResourceStatus, n int32) { s.Activity = v1.ResourceActivity(n) }),
	eachValue(v1.AdminWait_name, 0, func(s *v1.ResourceStatus, n int32) { s.AdminWait = v1.AdminWait(n) }),
	{
		{"unsure", func(s stage) { s.status.MonitorUnsure = true }},
		{"timed out", func(s stage) { s.status.MonitorTimedOut = true }},
		{"unable to offline", func(s stage) { s.status.UnableToOffline = true }},
	},
	{
		{"frozen", func(s stage) { s.Groups["db"].Frozen = true }},
		{"maintenance", func(s stage) { s.GroupStatus["db"].Maintenance = "n2" }},
		{"detached", func(s stage) { s.on.Detached = true }},
		{"group disabled", func(s stage) { s.on.Disabled = "banned" }},
		{"resource disabled", disableResource},
	},
	{
		{"node: engine down", func(s stage) { s.peer().EngineDown = true }},
		{"node: suspected", func(s stage) { s.peer().Suspected = true }},
		{"node: silent", func(s stage) { silence(s.local, "n2") }},
		{"node: unfenced", unfenced},
		{"node: lost", func(s stage) { unfenced(s); s.NodeStatus["n2"].Fence = nil }},
		{"no quorum", func(s stage) { scenes["no quorum"](s.State, s.local) }},
	},
	{{"second copy", secondCopy}, {"parallel", func(s stage) {
		s.Groups["db"].Parallel = true
		instance := s.GroupStatus["db"].Instances[""]
		s.GroupStatus["db"].Instances = map[string]*statepb.Instance{"n2": instance}
	}}},
}

// stages returns a function that puts the site into its first state, and applies twists.
func (s *compatSite) stages(t *testing.T) func(...func(stage)) {
	s.Change(func(st *statepb.State, _ *api.Local) { apifake.Runs(st, "watch", "n1", "n2", "n3") })
	first, _ := s.State(t.Context())
	local, _ := s.Local(t.Context())
	return func(changes ...func(stage)) {
		s.Change(func(st *statepb.State, l *api.Local) {
			proto.Reset(st)
			proto.Merge(st, first)
			*l = *local
			l.Peers = proto.CloneOf(local.Peers)
			on := st.GroupStatus["db"].Nodes["n2"]
			for _, change := range changes {
				change(stage{st, l, on, on.Resources["db-server"]})
			}
		})
	}
}

// mixed are each twist alone, and then combinations of them.
func mixed() (all [][]twist) {
	product := [][]twist{nil}
	for _, row := range twists {
		before := product
		for _, one := range row {
			all = append(all, []twist{one})
			for _, others := range before {
				product = append(product, append(slices.Clone(others), one))
			}
		}
	}
	if *mixtures == 0 {
		return product
	}
	// Among many troubles one hides the other, so pairs come first.
	random := rand.New(rand.NewPCG(1, 1))
	random.Shuffle(len(product), func(i, j int) { product[i], product[j] = product[j], product[i] })
	product = slices.DeleteFunc(product, func(some []twist) bool { return len(some) < 2 })
	slices.SortStableFunc(product, func(a, b []twist) int { return len(a) - len(b) })
	return append(all, product[:min(*mixtures, len(product))]...)
}

// allWell lists the views that show nothing wrong with db, and those that show nothing wrong with n2.
func (s *compatSite) allWell(t *testing.T) (db, n2 []string) {
	note := func(list *[]string, view, text, pattern string) {
		if regexp.MustCompile("(?m)" + pattern).MatchString(text) {
			*list = append(*list, view)
		}
	}
	note(&db, "crm_mon -s", s.Run(t, "crm_mon", "-s"), `^CLUSTER OK`)
	text := s.Run(t, "crm_mon", "-X")
	note(&db, "XML", text, `id="db-server".* role="Started".* blocked="false".* failed="false"`)
	note(&n2, "XML", text, `name="n2".* online="true"`)
	checkSeries(t, text)
	text = s.Run(t, "pcs", "status")
	note(&db, "pcs", text, `db-server\t.*Started n2( \(unmanaged\))?$|\[db-server\].*\n.*Started: \[ n2`)
	note(&n2, "pcs", text, `Online: .*n2`)
	text = s.Run(t, "hastatus", "-sum")
	if !regexp.MustCompile(`(?m)^[DE] +db .* n2`).MatchString(text) {
		note(&db, "hastatus", text, `^B +db +n2 .* ONLINE$`)
	}
	note(&n2, "hastatus", text, `^A +n2 +RUNNING`)
	note(&db, "hares", s.Run(t, "hares", "-state", "db-server", "-sys", "n2"), `^ONLINE$`)
	text = s.Run(t, "cmviewcl", "-v", "-f", "line")
	note(&db, "cmviewcl", text, `^package:db\|(node:n2\|)?status=up`)
	note(&db, "cmviewcl's service", text, `^package:db\|service:db-server\|node:n2\|status=up`)
	note(&n2, "cmviewcl", text, `^node:n2\|state=running`)
	return db, n2
}

// checkSeries: ha_cluster_exporter fails the whole scrape if stopped copies give one series two values.
func checkSeries(t *testing.T, text string) {
	var m pacemaker.CrmResult
	if err := xml.Unmarshal([]byte(text), &m); err != nil {
		t.Fatal(err, text)
	}
	for _, clone := range m.Clones {
		values := map[string]string{}
		for _, r := range clone.Resources {
			series, value := fmt.Sprint(r.ID, r.Role, r.Managed, r.Nodes), fmt.Sprint(r.Failed, r.Blocked)
			if other, seen := values[series]; seen && other != value {
				t.Errorf("two values for %s:\n%s", series, text)
			}
			values[series] = value
		}
	}
}

// While holdfast status is not healthy because of a group or a node, no other product's command says that it is well.
func TestNoMonitorHidesTrouble(t *testing.T) {
	s := newCompatSite(t)
	set := s.stages(t)
	set()
	if db, n2 := s.allWell(t); len(db) != 7 || len(n2) != 4 {
		t.Fatalf("all is well, but only these say so: %q and %q", db, n2)
	}
	for _, some := range mixed() {
		var names []string
		var changes []func(stage)
		for _, one := range some {
			names, changes = append(names, one.name), append(changes, one.apply)
		}
		set(changes...)
		verdict := s.Run(t, "status", "--check")
		if strings.HasSuffix(verdict, "exit 0\n") {
			continue
		}
		db, n2 := s.allWell(t)
		has := func(part string) bool { return strings.Contains(strings.Join(names, ","), part) }
		if has("second copy") { // each copy is well, and these show both
			db = slices.DeleteFunc(db, func(view string) bool {
				return view == "hastatus" || view == "hares" || view == "cmviewcl's service"
			})
		}
		ended := has("FAULTED") || has("STATE_OFFLINE") || has("STATE_UNKNOWN") || has("UNEXPECTED") || has("lost")
		if has("second copy") && ended { // the one on n3 is the only one, and the group is well there
			db = slices.DeleteFunc(db, func(view string) bool { return view == "XML" || view == "cmviewcl" })
		}
		if len(db) > 0 {
			t.Errorf("%q: db is well in %q, but %s", names, db, verdict)
		}
		if has("node: ") && len(n2) > 0 {
			t.Errorf("%q: n2 is well in %q, but %s", names, n2, verdict)
		}
	}
}

func TestMonitorsNameTheTrouble(t *testing.T) {
	s := newCompatSite(t)
	set := s.stages(t)
	for name, c := range map[string]struct {
		change func(stage)
		want   map[string]string
	}{
		"two copies": {func(s stage) { secondCopy(s); s.Groups["db"].Frozen = true }, map[string]string{
			"status --check":        `group db runs on n2 and n3 at once(?s:.*)exit 2`,
			"crm_mon -s":            `multiple active: db-server on n2 n3`,
			"crm_mon -X":            `id="db-server".* nodes_running_on="2"`,
			"crm_resource -WQ -rdb": `^n2\nn3\n`,
			"pcs status":            `Started \[ n2 n3 \] \(blocked, unmanaged\)`,
		}},
		"a live migration": {func(s stage) {
			secondCopy(s)
			s.status.Activity = v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING
		}, map[string]string{"status --check": `exit 0`, "crm_mon -s": `OK`}},
		"hung engine": {func(s stage) { s.peer().EngineDown = true }, map[string]string{
			"cibadmin -Q":             `uname="n2" in_ccm="false" crmd="offline"`,
			"hagrp -state db -sys n2": `^UNKNOWN\n`,
		}},
		"unsure": {func(s stage) { s.status.MonitorUnsure = true }, map[string]string{
			"pcs resource failcount show": `db-server: fail-count=1\n`,
		}},
		"admin wait": {func(s stage) { s.status.AdminWait = v1.AdminWait_ADMIN_WAIT_UNEXPECTED_OFFLINE },
			map[string]string{
				"crm_mon -X":                  `id="db-server".* blocked="true".* failed="true"`,
				"pcs resource failcount show": `db-server: fail-count=INFINITY`,
				"hastatus -sum":               `\nD +db +Process +db-server +n2`,
			}},
		"repeated start": {func(s stage) { s.status.StartFailed = true }, map[string]string{
			"pcs resource failcount show": `db-server: fail-count=1\n`,
		}},
		"unfenced": {unfenced, map[string]string{
			"crm_mon -1":           `Started n2 \(UNCLEAN\)`,
			"crm_resource -W -rdb": `last seen on n2`,
		}},
		"a monitor that never worked": {func(s stage) {
			apifake.Runs(s.State, "db")
			on := s.GroupStatus["db"].Nodes["n2"]
			on.Probed, on.Resources["db-server"] = false,
				&v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_UNKNOWN, Message: "no such program"}
		}, map[string]string{
			"crm_mon -s":                     `unknown state: db-server on n2`,
			"crm_mon -X":                     `id="db-server".* failed="true"`,
			"hares -state db-server -sys n2": `^OFFLINE\|STATE UNKNOWN`,
		}},
		"all disabled": {func(s stage) { disableResource(s); s.status.State = v1.ResourceState_RESOURCE_STATE_OFFLINE },
			map[string]string{
				"status --check":          `all its resources are disabled(?s:.*)exit 1`,
				"hagrp -state db -sys n2": `^OFFLINE`,
				"cmviewcl -fline -pdb":    `status=down`,
			}},
		"maintenance": {func(s stage) { s.GroupStatus["db"].Maintenance = "n2" }, map[string]string{
			"crm_mon -s": `unmanaged group: db`,
		}},
		"a fault that spares its group": {func(s stage) {
			on := s.GroupStatus["web"].Nodes["n1"]
			on.HeldResources = []string{"web-server"}
			on.Resources["web-server"].State = v1.ResourceState_RESOURCE_STATE_FAULTED
		}, map[string]string{
			"pcs status":            `web-server\t.* FAILED\n`,
			"cmviewcl -fline -pweb": `status=partially_down`,
		}},
		"a failed copy": {func(s stage) {
			on := s.GroupStatus["watch"].Nodes["n2"]
			on.Faulted, on.Want = true, v1.Want_WANT_OFFLINE
			on.Resources["watcher"].State = v1.ResourceState_RESOURCE_STATE_FAULTED
		}, map[string]string{"cmviewcl -fline -pwatch": `status=partially_down\nstate=running`}},
		"an odd name": {func(s stage) {
			s.Groups["db"].Resources[0].Name, s.on.Resources["1.odd"] = "1.odd", s.status
		}, map[string]string{"crm_resource -WQ -r_1.odd": `^n2\n`, "crm_resource -WQ -r1.odd": `^n2\n`}},
	} {
		set(c.change)
		for line, want := range c.want {
			if got := s.Run(t, strings.Fields(line)...); !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("%s: %s lacks %s:\n%s", name, line, want, got)
			}
		}
	}
}

// Galera's agent starts a new cluster if it finds no promoted copy with failed="false".
func TestAgentsHearNoDoubts(t *testing.T) {
	s := newCompatSite(t)
	s.stages(t)(func(s stage) { s.status.MonitorTimedOut, s.peer().EngineDown = true, true })
	t.Setenv("OCF_RESOURCE_INSTANCE", "db-server")
	if db, n2 := s.allWell(t); !slices.Contains(db, "XML") || !slices.Contains(n2, "XML") {
		t.Error(s.Run(t, "crm_mon", "-X"))
	}
}
