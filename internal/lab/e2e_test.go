package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// binaryDir holds the real binary, once it is built; removed after all tests.
var binaryDir string

// holdfast builds the real binary, once for all tests, unless their runner has done that.
var holdfast = sync.OnceValues(func() (string, error) {
	if binary := os.Getenv(testkit.BinaryVariable); binary != "" {
		return binary, nil
	}
	dir, err := os.MkdirTemp("", "holdfast-e2e-")
	if err != nil {
		return "", err
	}
	binaryDir = dir
	if err := os.Chmod(dir, 0o755); err != nil { // other users run it too
		return "", err
	}
	binary := filepath.Join(dir, "holdfast")
	build := exec.Command("go", "build", "-o", binary, "../../cmd/holdfast")
	if out, err := build.CombinedOutput(); err != nil {
		return binary, fmt.Errorf("build holdfast: %w\n%s", err, out)
	}
	return binary, nil
})

// A site is a lab with a cluster, the prober outside of it, and a watcher that
// sees into every node.
type site struct {
	t *testing.T
	*Lab
	prober  *Prober
	watcher *watcher
	ctx     context.Context
}

// giveUpAfter ends a test that is stuck. It judges no speed: the longest tests need three minutes, and several times
// that on a host whose other guests are busy.
const giveUpAfter = 12 * time.Minute

// newSite makes a lab and waits until its service answers.
func newSite(t *testing.T, o Options) *site {
	t.Helper()
	binary, err := holdfast()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), giveUpAfter)
	t.Cleanup(cancel)
	o.Name, o.Attached, o.Binary = testName(t), true, binary
	if o.Dir == "" {
		o.Dir = filepath.Join(t.TempDir(), "lab")
	}
	l, err := Make(ctx, o)
	if err != nil {
		t.Fatal(err)
	}
	s := &site{t: t, Lab: l, ctx: ctx}
	t.Cleanup(func() {
		s.watcher.close()
		s.watcher.report(t)
		if t.Failed() {
			s.dump()
		}
		if s.prober != nil {
			s.prober.Close()
		}
		if err := l.Down(); err != nil {
			t.Error(err)
		}
		checkNothingLeft(t, l)
	})
	is := isWeb
	if o.Sample != "" {
		is = isFront
	}
	s.watcher = watch(l, is)
	if l.Service() == "" {
		_, err := s.AwaitSettled(ctx)
		s.must(err)
		return s
	}
	// Patient, as other tests may keep the cores busy: what is refused or broken fails all the same.
	if s.prober, err = l.startProber(l.Service(), 10*time.Millisecond, time.Second); err != nil {
		t.Fatal(err)
	}
	s.settle()
	s.must(l.AddPoints(ctx))
	return s
}

// newStorageSite has the sample for volumes, and its test adds no web service. So no watcher looks for one, which
// would take a third of a processor.
func newStorageSite(t *testing.T, o Options) *site {
	t.Helper()
	o.Sample = "volumes"
	s := newSite(t, o)
	s.watcher.close()
	s.watcher = nil
	return s
}

// dump shows what the nodes have logged last of leases, decisions and trouble: of each, so that a short report has them all.
func (s *site) dump() {
	telling := regexp.MustCompile(`level=(WARN|ERROR)|msg=lease|decision: |resource`)
	for _, n := range s.rec.Plan.Nodes {
		b, _ := os.ReadFile(n.LogFile())
		var lines []string
		for line := range strings.Lines(string(b)) {
			if _, short, _ := strings.Cut(line, "T"); telling.MatchString(line) { // the day is known
				lines = append(lines, short)
			}
		}
		s.t.Logf("log of %s, what it says last:\n%s", n.Name, strings.Join(lines[max(0, len(lines)-15):], ""))
	}
}

func (s *site) must(err error) {
	s.t.Helper()
	if errors.Is(err, context.DeadlineExceeded) {
		testkit.TimedOut(s.t, "%v", err)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// settle waits until the running nodes are members and the service is steady,
// and returns who serves.
func (s *site) settle() string {
	s.t.Helper()
	_, err := s.AwaitSettled(s.ctx)
	s.must(err)
	return s.steady()
}

func (s *site) steady() string {
	s.t.Helper()
	node, err := s.prober.AwaitSteady(s.ctx, 10)
	s.must(err)
	return node
}

func (s *site) status() *v1.StatusResponse {
	s.t.Helper()
	st, err := s.AwaitStatus(s.ctx, func(st *v1.StatusResponse) string {
		if !st.GetSource().GetQuorum() {
			return "no quorum"
		}
		return ""
	})
	s.must(err)
	return st
}

// saidBy makes AwaitStatus go by one node. Each node answers from what it has applied, so another one may still tell of
// the time before a command, or already of what the next command's node does not know.
func saidBy(node string, missing func(*v1.StatusResponse) string) func(*v1.StatusResponse) string {
	last := node + " has not answered"
	return func(st *v1.StatusResponse) string {
		if st.GetSource().GetNode() == node {
			last = missing(st)
		}
		return last
	}
}

// awaitSettledOn waits until one node sees all nodes as members, and all groups online.
func (s *site) awaitSettledOn(node string) {
	s.t.Helper()
	_, err := s.AwaitStatus(s.ctx, saidBy(node, settled(s.Nodes())))
	s.must(err)
}

// awaitProbed waits until a node knows that a new group is probed everywhere. Before that an operation is refused.
func (s *site) awaitProbed(node, group string) {
	s.t.Helper()
	_, err := s.AwaitStatus(s.ctx, saidBy(node, func(st *v1.StatusResponse) string {
		for _, g := range st.GetGroups() {
			if g.GetName() == group && isProbed(g) {
				return ""
			}
		}
		return group + " is not probed"
	}))
	s.must(err)
}

func isProbed(g *v1.GroupInfo) bool {
	return !slices.ContainsFunc(g.GetNodes(), func(n *v1.GroupOnNodeInfo) bool { return !n.GetProbed() })
}

// noneFailed checks the probes since the last Take.
func (s *site) noneFailed() {
	s.t.Helper()
	probes := s.prober.Take()
	if bad := failures(probes); bad > 0 {
		s.t.Errorf("%d of %d probes failed", bad, len(probes))
	}
	for _, p := range probes {
		if !p.Good() {
			s.t.Logf("%v after the first: failed within %v", p.Begin-probes[0].Begin, p.End-p.Begin)
		}
	}
}

// others than the named nodes, in order.
func (s *site) others(not ...string) []string {
	return slices.DeleteFunc(s.Nodes(), func(n string) bool { return slices.Contains(not, n) })
}

// outage waits for the service to come back after a fault, on another node
// than the given one. That one may still answer a probe while the fault is made.
func (s *site) outage(fault time.Duration, not string) Outage {
	s.t.Helper()
	faultMade := monotonic()
	o, err := s.prober.AwaitMove(s.ctx, fault, []string{not}, 200*time.Millisecond)
	s.must(err)
	if first, recovered := outageOf(s.prober.Since(faultMade), faultMade); recovered && first.Node == not {
		s.t.Errorf("after the fault %s answers again", not)
	}
	s.t.Logf("outage %v, %d probes failed, now on %s", o.Recovery, o.Failed, o.Node)
	return o
}

// awaitGone waits until nothing of the service is on a node any more.
func (s *site) awaitGone(node string, after time.Duration) time.Duration {
	s.t.Helper()
	for {
		if at, ok := s.watcher.gone(node, after); ok {
			return at
		}
		if err := retry.Sleep(s.ctx, 5*time.Millisecond); err != nil {
			s.t.Fatalf("the service is still on %s", node)
		}
	}
}

func TestCrash(t *testing.T) {
	s := newSite(t, Options{})
	active := s.steady()
	fault, err := s.Kill(active)
	s.must(err)
	o := s.outage(fault, active)
	if out := s.cli(o.Node, "explain", "group", defaultGroup); !strings.Contains(out, active) {
		t.Errorf("the explanation does not name %s:\n%s", active, out)
	}
	s.must(s.Start(active))
	if now := s.settle(); now != o.Node {
		t.Errorf("the service went back to %s", now)
	}
	p, _ := s.rec.Plan.node(active)
	if hasServiceAddress(p) || hasProgram(p, isWeb) {
		t.Errorf("%s has something of the service after its reboot", active)
	}
}

// cli runs a command against a node and returns what it printed.
func (s *site) cli(node string, args ...string) string {
	s.t.Helper()
	p, err := s.rec.Plan.node(node)
	s.must(err)
	cmd := exec.CommandContext(s.ctx, s.rec.Binary, args...)
	cmd.Env = append(os.Environ(), apiVariable+"="+apiAddress(p))
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Errorf("holdfast %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

func TestPartition(t *testing.T) {
	s := newSite(t, Options{})
	active := s.steady()
	fault, err := s.Cut(active)
	s.must(err)
	o := s.outage(fault, active)
	stopped := s.awaitGone(active, fault)
	started, ok := s.watcher.came(o.Node, fault)
	if !ok || stopped >= started {
		t.Errorf("the cut-off side stopped %v after the cut, the other started after %v (%v)", stopped-fault, started-fault, ok)
	}
	t.Logf("stopped %v after the cut, started after %v", stopped-fault, started-fault)
	s.must(s.Heal(active))
	s.settle()
}

func TestClusterdKilled(t *testing.T) {
	s := newSite(t, Options{})
	active := s.steady()
	web, err := s.find(active, isWeb)
	s.must(err)
	s.prober.Take()
	for range 2 {
		n, at, err := s.KillProcesses(active, isDaemon("clusterd"))
		s.must(err)
		if n == 0 { // for a moment there are two if one is about to become another program
			t.Fatalf("%d processes of clusterd", n)
		}
		_, err = s.prober.Await(s.ctx, at, func(p []Probe) bool { return monotonic()-at > 1500*time.Millisecond })
		s.must(err)
		s.settle()
	}
	s.noneFailed()
	if now, _ := s.find(active, isWeb); !slices.Equal(now, web) {
		t.Errorf("the web server was started anew: %v, then %v", web, now)
	}
}

// With one restart allowed, the second death moves the service.
func TestServiceKilled(t *testing.T) {
	o := Options{Name: "x", Tune: Tuning{RestartLimit: 1}}
	s := newSite(t, o)
	active := s.steady()
	before, err := s.find(active, isWeb)
	s.must(err)
	n, _, err := s.KillProcesses(active, isWeb)
	s.must(err)
	if n < 2 {
		t.Fatalf("%d processes of nginx", n)
	}
	// It may be back so soon that no probe has failed.
	s.must(s.untilNew(active, isWeb, before))
	if now := s.settle(); now != active {
		t.Errorf("it was not restarted in place but on %s", now)
	}
	_, at, err := s.KillProcesses(active, isWeb)
	s.must(err)
	s.outage(at, active)
}

// Three nodes, two after a crash, one after a clean stop: it still serves.
func TestShrinkToOne(t *testing.T) {
	s := newSite(t, Options{Tune: Tuning{OwnWeb: true}}) // as where no nginx is installed
	first := s.steady()
	fault, err := s.Kill(first)
	s.must(err)
	second := s.outage(fault, first).Node
	s.settle()
	third := s.others(first, second)[0]
	c, err := s.Client(third)
	s.must(err)
	s.must(c.StopNode(s.ctx, second))
	if now := s.steady(); now != third {
		t.Errorf("after the stop of %s the service is on %s, not on %s", second, now, third)
	}
	epoch := s.status().Epoch
	fault = monotonic()
	_, err = s.prober.Await(s.ctx, fault, func(p []Probe) bool { return monotonic()-fault > 2*time.Second })
	s.must(err)
	if now := s.steady(); now != third || s.status().Epoch != epoch {
		t.Errorf("the last node did not stay as it was: %s serves, epoch %d then %d", now, epoch, s.status().Epoch)
	}
	s.must(s.Start(first))
	s.must(s.Start(second))
	s.settle()
}

// The last of two nodes can't know that the other is dead: it stops.
func TestLoneSurvivorStops(t *testing.T) {
	s := newSite(t, Options{Nodes: 2})
	active := s.steady()
	fault, err := s.Kill(s.others(active)[0])
	s.must(err)
	s.awaitGone(active, fault)
	if got := get(t, s.Lab, "", s.Service()); got != "-" {
		t.Errorf("%s still answers", got)
	}
	s.must(s.Start(s.others(active)[0]))
	s.settle()
}

// The switch is off for a while: nobody has a quorum, everything stops. When
// it is back the service is too, by itself, and as often as that happens.
func TestSwitchOff(t *testing.T) {
	s := newSite(t, Options{})
	for range 2 {
		active := s.steady()
		fault := monotonic()
		for _, n := range s.Nodes() {
			_, err := s.Cut(n)
			s.must(err)
		}
		s.awaitGone(active, fault)
		for _, n := range s.Nodes() {
			s.must(s.Heal(n))
		}
		s.settle()
		for _, g := range s.status().Groups {
			for _, n := range g.Nodes {
				if n.Faulted {
					t.Errorf("%s is faulted on %s: %s", g.Name, n.Node, n.Message)
				}
			}
		}
	}
}

func TestOnePairCut(t *testing.T) {
	s := newSite(t, Options{})
	active := s.steady()
	other := s.others(active)[0]
	epoch := s.status().Epoch
	s.prober.Take()
	s.must(s.CutPair(active, other, false))
	at := monotonic()
	_, err := s.prober.Await(s.ctx, at, func(p []Probe) bool { return monotonic()-at > 4*time.Second })
	s.must(err)
	s.noneFailed()
	if st := s.status(); st.Epoch != epoch {
		t.Errorf("somebody was evicted: epoch %d, then %d", epoch, st.Epoch)
	}
	s.must(s.Heal(active))
	s.settle()
	if st := s.status(); st.Epoch != epoch {
		t.Errorf("somebody was evicted after the cut was healed: epoch %d, then %d", epoch, st.Epoch)
	}
}

// A machine that is paused and wakes believes in its lease: it must stop first.
func TestPausedActiveNode(t *testing.T) {
	s := newSite(t, Options{})
	active := s.steady()
	fault := monotonic()
	s.must(s.Pause(active, false))
	o := s.outage(fault, active)
	s.must(retry.Sleep(s.ctx, fault+5*time.Second-monotonic()))
	woke := monotonic()
	s.must(s.Resume(active))
	gone := s.awaitGone(active, woke)
	t.Logf("stopped %v after it woke", gone-woke)
	// Until then two awake nodes had it: the wake-up bound that docs/design/lease.md states.
	s.watcher.forgive(woke, gone)
	if now := s.settle(); now != o.Node {
		t.Errorf("the service went back to %s", now)
	}
	// While it still had the address, old connections of it may have told others so.
	after := s.prober.Since(woke - gapLead)
	if gap := longestGap(after); gap > 2*time.Second {
		t.Errorf("the node that woke cut the service off for %v", gap)
	}
	for _, p := range after {
		if p.Begin > woke && p.Node == active {
			t.Errorf("%s answered %v after it woke", active, p.End-woke)
		}
	}
}
