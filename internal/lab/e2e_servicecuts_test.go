//go:build long

package lab

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// A cutOperation is done in rounds, in one lab. Its scripts know $round, and the $snapshot that its result names.
type cutOperation struct {
	name    string
	request func(round int) proto.Message
	// once prepares the lab, and before a round. wanted fails unless the result is there. after allows the next round.
	once, before, wanted, after string
	atTwoSites, needsNewest     bool
}

const (
	cutTools = `sql() { $(cat login) -qAtc "$1"; }
		document() { holdfast service show shop --export; }
		snapshots() { holdfast snapshot list | grep -o 'data\.[^ ]*' | cut -d. -f2- | sort -u; }
		commit() { tail -n 0 -f acked | head -n 1; }
		`
	deleteSnapshots = `for s in $(snapshots); do holdfast service snapshot shop $s --delete --yes; done`
	createOrders    = shopLogin + `; sql 'CREATE TABLE orders (n int)'`
)

func always(q proto.Message) func(int) proto.Message { return func(int) proto.Message { return q } }

func cutShop() *v1.Service {
	return &v1.Service{Name: "shop", Recipe: "postgresql", Address: "10.77.1.150/24", Size: "128M", Dir: "/run/shop",
		Nodes: []string{"n1", "n2"}}
}

var cutOperations = []cutOperation{
	{
		name: "grow",
		request: func(round int) proto.Message {
			return &v1.ChangeServiceRequest{Name: "shop", Size: fmt.Sprint(128+16*round, "M")}
		},
		before: `df --output=size /run/shop | tail -n 1 >size`,
		wanted: `document | grep "size: $((128 + 16 * round))M"
			test $(df --output=size /run/shop | tail -n 1) -gt $(cat size)`,
	},
	{
		name: "address",
		request: func(round int) proto.Message {
			return &v1.ChangeServiceRequest{Name: "shop", Address: fmt.Sprintf("10.77.1.%d/24", 150+round)}
		},
		wanted: `sql 'SELECT inet_server_addr()' | grep -x 10.77.1.$((150 + round))`,
	},
	{
		name: "parameter",
		request: func(round int) proto.Message {
			clients := fmt.Sprintf("10.77.0.0/%d", 16+round%2)
			return &v1.ChangeServiceRequest{Name: "shop", Parameters: map[string]string{"clients": clients}}
		},
		wanted: `document | grep "clients: 10.77.0.0/$((16 + round % 2))"
			test "$(grep -o '10\.77\.[^ ]*' /run/shop/data/pg_hba.conf)" = 10.77.0.0/$((16 + round % 2))`,
	},
	{
		name:    "restart",
		request: always(&v1.RestartServiceRequest{Name: "shop"}),
		before:  `sql 'SELECT pg_postmaster_start_time()' >started`,
		wanted:  `test "$(sql 'SELECT pg_postmaster_start_time()')" != "$(cat started)"`,
	},
	{
		name:    "snapshot",
		request: always(&v1.SnapshotServiceRequest{Name: "shop", Snapshot: "monday"}),
		before:  `cp acked early`,
		wanted:  `test $snapshot = monday`,
		after:   `holdfast service restore shop monday --yes; cp early acked; ` + shopIsWhole,
	},
	{
		name:    "restore",
		request: always(&v1.RestoreServiceRequest{Name: "shop", Snapshot: "monday"}),
		before:  `cp acked early; holdfast service snapshot shop monday; sql "CREATE TABLE later$round ()"; commit`,
		wanted: `sql "SELECT to_regclass('later$round') IS NULL" | grep -x t
			cp acked all; sql 'TABLE orders' >restored
			if grep -vxFf restored early; then echo 'UNSAFE: these commits were in the snapshot'; exit 1; fi
			holdfast service restore shop $snapshot --yes; sql "TABLE later$round"
			grep -vxFf restored all | cat early - >acked`,
	},
	{
		name:    "password",
		request: always(&v1.RenewServicePasswordRequest{Name: "shop"}),
		before:  `cp login old`,
		wanted:  `$(cat old) -c '' 2>&1 | grep 'authentication failed'`,
	},
	{
		name:    "add-node",
		request: always(&v1.ChangeServiceRequest{Name: "shop", AddNodes: []string{"n3"}}),
		wanted:  `holdfast service show shop | grep '3 of 3 complete'; holdfast group switch shop --to n3`,
		after:   `holdfast service remove-node shop n3 --yes`,
	},
	{
		name:    "remove-node",
		request: always(&v1.ChangeServiceRequest{Name: "shop", RemoveNodes: []string{"n1"}}),
		before:  `holdfast service add-node shop n3 --yes`,
		wanted:  `holdfast service show shop | grep '2 of 2 complete: n2, n3'; test -z "$(document | grep -w n1)"`,
		after:   `holdfast service add-node shop n1 --yes`,
	},
	{
		name: "schedule",
		request: func(round int) proto.Message {
			nightly := &v1.ServiceSchedule{Name: "nightly", At: "02:30", Keep: uint32(round)}
			return &v1.ChangeServiceRequest{Name: "shop", Schedules: []*v1.ServiceSchedule{nightly}}
		},
		wanted: `document | grep "keep: $round"`,
	},
	{
		name: "upgrade",
		request: func(int) proto.Message {
			return &v1.UpgradeServiceRequest{Name: "shop", To: newestMajor()}
		},
		needsNewest: true,
		// The way back keeps the data of both versions.
		once:   `truncate -s 400M d1 d2; holdfast service set shop --disk n1:$PWD/d1 --disk n2:$PWD/d2 --yes`,
		before: `cp acked early`,
		wanted: `sql 'SHOW server_version' | grep "^$newest\."`,
		after:  `holdfast service restore shop $snapshot --yes; cp early acked; ` + shopIsWhole,
	},
	{
		name: "create",
		request: func(int) proto.Message {
			doc := cutShop()
			doc.GrowLimit = "1G"
			return &v1.ApplyServiceRequest{Service: doc}
		},
		before: `holdfast service delete shop --erase --yes; : >acked`,
		wanted: createOrders + `; document | grep 'growLimit: 1G'`,
	},
	{
		name: "protect",
		request: always(&v1.ProtectServiceRequest{Name: "shop",
			Site: &v1.ServiceSite{Name: "west", Automatic: proto.Bool(true)}}),
		atTwoSites: true,
		wanted: `until holdfast site ready | grep 'also by itself'; do sleep 0.2; done
			holdfast group switch shop --to-site west; ` + shopIsWhole + `
			holdfast site run west group switch shop --to-site east`,
		after: `holdfast service unprotect shop --yes`,
	},
}

// Each operation on a service loses the power of n1, which carries it out and runs the service, once in each step.
func TestServiceCuts(t *testing.T) {
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb"); os.Geteuid() != 0 || len(found) == 0 {
		t.Skip("it needs root and PostgreSQL")
	}
	for _, op := range cutOperations {
		t.Run(op.name, func(t *testing.T) {
			if op.needsNewest && newestMajor() == "" {
				t.Log("this machine has one version of PostgreSQL, so nothing is converted")
				return
			}
			c := newCutLab(t, op)
			steps := c.rehearse()
			for _, step := range steps {
				c.cutDuring(step)
			}
			t.Logf("%d steps, %d of them hit, by %d cuts", len(steps), c.countHit(steps), len(c.landings))
		})
	}
}

type cutLab struct {
	*reader
	op    cutOperation
	round int
	// landings name the steps that were running at each cut.
	landings [][]string
}

func newCutLab(t *testing.T, op cutOperation) *cutLab {
	o := Options{Sample: "volumes"}
	if op.atTwoSites {
		o.Nodes, o.Clusters, o.Arbiters = 4, []string{"east", "west"}, 1
	}
	c := &cutLab{reader: newReader(t, o), op: op}
	if op.atTwoSites {
		c.must(c.AddPoints(c.ctx))
		c.says("n1", "holdfast site join >token")
		c.says("n3", "holdfast site join --token-file token")
	}
	for _, node := range c.Nodes() {
		c.says(node, fmt.Sprintf("mkdir pool-%s; holdfast pool add %[1]s:$PWD/pool-%[1]s", node))
	}
	c.demandDone(c.end(c.start(&v1.ApplyServiceRequest{Service: cutShop()})))
	c.script(createOrders + "\n" + op.once)
	c.shell("n3", shopClient)
	c.install("n1")
	c.install("n2")
	return c
}

// newestMajor is the version of the second PostgreSQL; empty: there is none.
func newestMajor() string {
	said, _ := exec.Command(os.Getenv("HOLDFAST_TEST_NEWEST_POSTGRES")+"/postgres", "-V").Output()
	return regexp.MustCompile(`\d+`).FindString(string(said))
}

// install the second PostgreSQL until the node's next power cut.
func (c *cutLab) install(node string) {
	if c.op.needsNewest {
		c.addPostgres(node, os.Getenv("HOLDFAST_TEST_NEWEST_POSTGRES"), newestMajor())
	}
}

// script runs on the node that has the service, so it sees the files. Without a service it runs on n2.
func (c *cutLab) script(script string, variables ...string) string {
	c.t.Helper()
	node := cmp.Or(c.shop().GetNode(), "n2")
	variables = append(variables, fmt.Sprint("round=", c.round), "newest="+newestMajor())
	return c.says(node, cutTools+strings.Join(variables, " ")+"\n"+script)
}

func (c *cutLab) status() *v1.StatusResponse {
	client, err := c.Client("n2")
	c.must(err)
	s, _ := client.Status(c.ctx) // its callers wait, or fail
	return s
}

func (c *cutLab) shop() *v1.GroupInfo { return named.Find(c.status().GetGroups(), "shop") }

func (c *cutLab) api(node string) *http.Client {
	p, err := c.rec.Plan.node(node)
	c.must(err)
	return overSocket(p.APISocket())
}

func (c *cutLab) runs(node string) apiclient.RunService {
	return apiclient.NewRunService(c.api(node), "http://holdfast", apiclient.Uncompressed)
}

// start a run on n1, with the consent to its risks.
func (c *cutLab) start(q proto.Message) *v1.Run {
	c.t.Helper()
	request, err := anypb.New(q)
	c.must(err)
	plan, err := c.runs("n1").Plan(c.ctx, &v1.PlanRunRequest{Request: request})
	c.must(err)
	begun, err := c.runs("n1").Start(c.ctx, &v1.StartRunRequest{Request: request, Consent: plan.Run.Digest})
	c.must(err)
	return begun.Run
}

// poll until something is so.
func (c *cutLab) poll(pause time.Duration, what func() string) {
	c.t.Helper()
	for missing := what(); missing != ""; missing = what() {
		if retry.Sleep(c.ctx, pause) != nil {
			testkit.TimedOut(c.t, "%s", missing)
		}
	}
}

const closely, leisurely = 2 * time.Millisecond, 100 * time.Millisecond

func hasEnded(run *v1.Run) bool { return run.GetState() >= v1.Run_STATE_DONE }

// end waits for that of a run.
func (c *cutLab) end(run *v1.Run) *v1.Run {
	c.t.Helper()
	id := run.Id
	c.poll(leisurely, func() string {
		got, err := c.runs("n2").Get(c.ctx, &v1.GetRunRequest{Id: id})
		if run = got.GetRun(); hasEnded(run) {
			return ""
		}
		return fmt.Sprintf("it does not end: %v, %v", run, err)
	})
	return run
}

func (c *cutLab) demandDone(run *v1.Run) {
	c.t.Helper()
	if run.State != v1.Run_STATE_DONE {
		c.t.Fatalf("it is not done: %v", run)
	}
}

// A cutStep is a step of the plan, or of the creation that such a step has begun.
type cutStep struct {
	name, title string
	isRunning   bool
	// lasts is how long it has been seen running without a cut.
	lasts time.Duration
}

// look returns a run as a node knows it, with its steps.
func (c *cutLab) look(node string, begun *v1.Run) (run *v1.Run, steps []cutStep) {
	got, _ := c.runs(node).Get(c.ctx, &v1.GetRunRequest{Id: begun.Id}) // the record may not have arrived
	add := func(prefix string, of *v1.Run) {
		for _, s := range of.GetSteps() {
			isRunning := s.State == v1.Run_STATE_RUNNING
			steps = append(steps, cutStep{name: prefix + s.Name, title: s.Title, isRunning: isRunning})
		}
	}
	add("", got.GetRun())
	if begun.Kind == "service-apply" {
		open, _ := c.runs(node).List(c.ctx, &v1.ListRunsRequest{})
		for _, inner := range open.GetRuns() {
			if inner.Kind == "service-create" {
				add("create ", inner)
			}
		}
	}
	return got.GetRun(), steps
}

func runningSteps(steps []cutStep) (names []string) {
	for _, s := range steps {
		if s.isRunning {
			names = append(names, s.name)
		}
	}
	return names
}

// begin a round, with the service on n1.
func (c *cutLab) begin() *v1.Run {
	c.round++
	ctx, cancel := context.WithTimeout(c.t.Context(), 4*time.Minute)
	c.t.Cleanup(cancel)
	c.ctx = ctx
	if c.shop().GetNode() != "n1" {
		c.script("holdfast group switch shop --to n1")
	}
	c.script("commit; " + c.op.before)
	return c.start(c.op.request(c.round))
}

// rehearse the operation without a cut, and return its steps.
func (c *cutLab) rehearse() (all []cutStep) {
	begun, last := c.begin(), time.Now()
	c.poll(closely, func() string {
		run, steps := c.look("n1", begun)
		for _, s := range steps {
			i := slices.IndexFunc(all, func(known cutStep) bool { return known.name == s.name })
			if i < 0 {
				i, all = len(all), append(all, s)
			}
			if s.isRunning {
				all[i].lasts += time.Since(last)
			}
		}
		last = time.Now()
		return unless(hasEnded(run), "the rehearsal does not end")
	})
	run := c.end(begun)
	c.demandDone(run)
	c.judge(run)
	return all
}

func unless(isSo bool, missing string) string {
	if isSo {
		return ""
	}
	return missing
}

// A step that is shorter than this may be over before the power is off.
const shortStep = 150 * time.Millisecond

// cutDuring aims at the middle of a step, where its work is half done, and then at its beginning.
func (c *cutLab) cutDuring(step cutStep) {
	delays := []time.Duration{step.lasts / 2, 0, 0}
	if step.lasts < shortStep {
		delays = []time.Duration{0, 0}
	}
	for _, delay := range delays {
		if slices.Contains(c.tryCut(step, delay), step.name) {
			return
		}
	}
	if step.lasts >= shortStep {
		c.t.Errorf("no cut has hit the step %q, which lasts %v", step.title, step.lasts)
		return
	}
	c.t.Logf("the step %q is too short to hit by polling: %v", step.title, step.lasts)
}

func (c *cutLab) countHit(steps []cutStep) (hit int) {
	for _, s := range steps {
		if slices.Contains(slices.Concat(c.landings...), s.name) {
			hit++
		}
	}
	return hit
}

// tryCut is one round. It returns the steps in which the cut has landed.
func (c *cutLab) tryCut(step cutStep, delay time.Duration) (landed []string) {
	began, begun := time.Now(), c.begin()
	if c.awaitStep(begun, step.name, delay) {
		landed = c.cut(begun)
		c.landings = append(c.landings, landed)
	}
	run := c.end(begun)
	c.t.Logf("round %d aims at %q (%s) + %v, and lands in %q: %v after %v: %s", c.round, step.name, step.title,
		delay.Round(time.Millisecond), landed, run.State, time.Since(began).Round(time.Second), run.Message)
	if run.State != v1.Run_STATE_DONE {
		run = c.followAdvice(run)
	}
	c.judge(run)
	return landed
}

// awaitStep says whether a step has been running for some time. False: the run has passed it.
func (c *cutLab) awaitStep(begun *v1.Run, name string, delay time.Duration) (isRunning bool) {
	var since time.Time
	c.poll(closely, func() string {
		run, steps := c.look("n1", begun)
		isRunning = slices.Contains(runningSteps(steps), name)
		if isRunning && since.IsZero() {
			since = time.Now()
		}
		return unless(hasEnded(run) || isRunning && time.Since(since) >= delay, "the step "+name+" does not come")
	})
	return isRunning
}

// cut the power of n1 until the others have noticed. It returns the steps that n1 has recorded last as running.
func (c *cutLab) cut(begun *v1.Run) (landed []string) {
	_, err := c.Kill("n1")
	c.must(err)
	c.poll(leisurely, func() string {
		if run, steps := c.look("n2", begun); run.GetNode() == "n1" {
			landed = runningSteps(steps)
		}
		phase := named.Find(c.status().GetNodes(), "n1").GetPhase()
		return unless(phase == v1.NodePhase_NODE_PHASE_FAULTED, "nobody misses n1")
	})
	c.must(c.Start("n1"))
	c.install("n1")
	return landed
}

// followAdvice of a run that has failed.
func (c *cutLab) followAdvice(failed *v1.Run) *v1.Run {
	c.t.Logf("it says: %s; %q", failed.NextStep, failed.Notes)
	if advice := failed.Message + failed.NextStep; !strings.Contains(advice, "repeat") {
		c.t.Errorf("it does not advise to repeat the command: %v", failed)
	}
	c.awaitSettled()
	run := c.end(c.start(c.op.request(c.round)))
	c.demandDone(run)
	return run
}

// awaitSettled waits until n1 is back, and all groups run.
func (c *cutLab) awaitSettled() {
	c.poll(leisurely, func() string { return settled([]string{"n1", "n2"})(c.status()) })
	c.poll(leisurely, func() string {
		client, err := c.Client("n1")
		c.must(err)
		s, _ := client.Status(c.ctx)
		return settled([]string{"n1", "n2"})(s)
	})
}

// judge the end of a round.
func (c *cutLab) judge(run *v1.Run) {
	var result v1.ServiceChanges
	c.must(run.Result.UnmarshalTo(&result))
	snapshot := "snapshot=" + result.Snapshot
	c.awaitSettled()
	c.poll(leisurely, func() string {
		client, err := c.Client(cmp.Or(c.shop().GetNode(), "n2"))
		c.must(err)
		v, err := client.Volume(c.ctx, "shop/data")
		return unless(v.GetState() == v1.VolumeState_VOLUME_STATE_HEALTHY, fmt.Sprintf("the mirror is %v: %v", v, err))
	})
	if left := c.leftovers(&result); len(left) > 0 {
		c.t.Errorf("it has left behind: %s\n%v", strings.Join(left, "; "), run)
	}
	c.script(shopLogin+"\n"+c.op.wanted, snapshot)
	c.script("(" + shopIsWhole + ") || { echo 'UNSAFE: these commits are lost'; exit 1; }")
	c.script(c.op.after+"\n"+deleteSnapshots, snapshot)
	if c.op.atTwoSites && c.round%2 == 0 { // the other rounds leave a copy for the next to overwrite
		c.says("n3", "holdfast service delete shop --erase --yes")
	}
}

// leftovers of a run. An open run would hold the service's lock.
func (c *cutLab) leftovers(result *v1.ServiceChanges) (left []string) {
	for _, node := range c.Nodes()[1:] {
		client, err := c.Client(node)
		c.must(err)
		s, err := client.Status(c.ctx)
		c.must(err)
		for _, g := range s.Groups {
			if g.Frozen || g.HeldOffline {
				left = append(left, "the frozen or held group "+g.Name)
			}
		}
		open, err := c.runs(node).List(c.ctx, &v1.ListRunsRequest{})
		c.must(err)
		for _, run := range open.Runs {
			if strings.HasPrefix(run.Kind, "service-") {
				left = append(left, "the open run "+run.Title)
			}
		}
	}
	services := apiclient.NewRecipeService(c.api("n2"), "http://holdfast")
	shown, err := services.ShowService(c.ctx, &v1.ShowServiceRequest{Name: "shop"})
	c.must(err)
	for _, s := range shown.Snapshots {
		if s.Name != result.Snapshot && s.Name != "monday" && !strings.HasPrefix(s.Name, "nightly") {
			left = append(left, "the snapshot "+s.Name)
		}
	}
	pool, err := services.ListPool(c.ctx, &v1.ListPoolRequest{})
	c.must(err)
	for _, node := range pool.Nodes {
		for _, disk := range node.Disks {
			for _, slice := range disk.Slices {
				if !slice.InGroup || !slices.Contains(shown.Document.Nodes, node.Node) {
					left = append(left, "the slice "+slice.Path)
				}
			}
		}
	}
	return left
}
