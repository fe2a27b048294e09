package sites_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
)

const (
	group = "db"
	step  = 50 * time.Millisecond
)

var (
	siteNames = []string{"east", "west", "north"}
	nodes     = []string{"n1", "n2"}
)

// world has clusters with the real state, planner, connector and replica. Their logs, agents and the network are
// models.
type world struct {
	*rand.Rand
	t     *testing.T
	now   time.Duration
	sites []*site
	cut   map[[2]string]bool
	// stormy: messages are lost, repeated and late, and logs and agents are slow.
	stormy  bool
	flights []flight
	// twiceAllowed: a person has forced the ticket while another site was up.
	twiceAllowed bool
	// arbiter is nil if the sites have none.
	arbiter *arbiter
	members []*member
	wires   []*wire
	// flushed is the number of the last flush that a Primary has answered.
	flushed uint64
	// reader is the member at which the service has started last, with the number that it has read.
	reader *member
	read   uint64
}

type flight struct {
	at     time.Duration
	arrive func()
}

type site struct {
	*world
	name      string
	s         *statepb.State
	connector *sites.Connector
	off       bool
	// log has the commands that are not applied yet.
	log     []*statepb.Command
	planned uint64
	// runs and faulted are the truth about each node.
	runs, faulted map[string]bool
	// mounted are the nodes on which a resource stays online, also without the service.
	mounted map[string]bool
	// stuck: the service does not stop.
	stuck bool
	// broken: the service does not start.
	broken bool
	// old: its news are those of a release without findings.
	old    bool
	guards map[string]*guard
	// replica and base are nil if the group has none.
	replica *member
	base    *base
}

func newWorld(t *testing.T, seed uint64, count int) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, cut: map[[2]string]bool{}}
	for _, name := range siteNames[:count] {
		s, err := state.Initial(&v1.Configuration{
			Cluster: &v1.Cluster{Name: name, Uuid: name}, Nodes: []*v1.Node{{Name: nodes[0]}, {Name: nodes[1]}},
			Types: []*v1.ResourceType{{Name: "Service", Operations: v1.Operations_OPERATIONS_ON_OFF}},
			Groups: []*v1.Group{{
				Name: group, SystemList: nodes, AutoStartList: nodes, ClusterList: siteNames[:count],
				Resources: []*v1.Resource{{Name: "server", Type: "Service"}},
			}},
		})
		if err != nil {
			t.Fatal(err)
		}
		s.Protocol = state.HealthProtocol
		x := &site{world: w, name: name, s: s, runs: map[string]bool{}, faulted: map[string]bool{}}
		x.makeKey()
		x.elect()
		x.startGuards()
		w.sites = append(w.sites, x)
	}
	for i, a := range w.sites {
		for _, b := range w.sites[:i] {
			a.join(b)
		}
	}
	return w
}

func changeSites(c *statepb.ChangeSites) *statepb.Command {
	return &statepb.Command{Change: &statepb.Command_ChangeSites{ChangeSites: c}}
}

func (x *site) makeKey() {
	seed := bytes.Repeat(fmt.Appendf(nil, "%016x", x.Uint64()), 2)
	x.apply(changeSites(&statepb.ChangeSites{What: &statepb.ChangeSites_Seed{Seed: seed}}))
}

func (x *site) join(other *site) {
	for _, pair := range [][2]*site{{x, other}, {other, x}} {
		join := &statepb.JoinSite{Name: pair[1].name, Key: state.SiteKey(pair[1].s.GetSites().GetSeed())}
		refused := pair[0].apply(changeSites(&statepb.ChangeSites{What: &statepb.ChangeSites_Join{Join: join}}))
		if refused != nil {
			x.t.Fatal(refused)
		}
	}
}

// elect gives the site a new leader. The commands of the old one may still be applied.
func (x *site) elect() { x.connector = sites.NewConnector("test", x.Uint64()) }

func (x *site) apply(c *statepb.Command) *state.Refused {
	refused := state.Apply(x.s, proto.CloneOf(c)).Refused
	x.feed(sites.Input{Changed: true})
	for _, node := range nodes {
		x.renew(node, sites.RenewerInput{})
	}
	return refused
}

func (x *site) feed(in sites.Input) (out sites.Output) {
	if x.off || x.connector == nil {
		return out
	}
	out = x.connector.Step(x.now, x.s, in)
	x.askArbiter(out.ToArbiters, func(voter string, a *arbiterpb.TicketAnswers) {
		x.feed(sites.Input{From: voter, Answers: a})
	})
	for _, call := range out.ReplicaCalls {
		x.callReplica(call)
	}
	if out.Command != nil && !x.mishap(40) {
		x.log = append(x.log, proto.CloneOf(out.Command))
	}
	for _, to := range x.sites {
		h := out.Heartbeats[to.name]
		if h == nil {
			continue
		}
		for _, vote := range h.GetVotes() {
			record := x.s.GetSites().GetTickets()[group].GetRecord()
			if vote.GetPromised().GetNumber() > record.GetPromised().GetNumber() {
				x.t.Fatalf("G2: %s tells of a promise that it has not committed", x.name)
			}
		}
		in := sites.Input{From: x.s.GetSites().GetVoter(), Heartbeat: proto.CloneOf(h)}
		if news := in.Heartbeat.GetNews().GetGroups()[group]; x.old && news != nil {
			news.Checked, news.Findings, news.Volumes, news.Formats = nil, nil, nil, nil
			news.ShouldRun, news.Remnant = false, false
		}
		x.send(x.name, to.name, func() { to.feed(in) })
	}
	return out
}

func (w *world) mishap(oneIn int) bool { return w.stormy && w.IntN(oneIn) == 0 }

// send a message between two places: sites, or the arbiter.
func (w *world) send(from, to string, arrive func()) {
	if w.cut[[2]string{from, to}] || w.mishap(15) {
		return
	}
	w.later(arrive)
	if w.mishap(20) {
		w.send(from, to, arrive)
	}
}

func (w *world) later(f func()) {
	delay := time.Duration(0)
	if w.mishap(10) {
		delay = time.Duration(w.Int64N(int64(2 * sites.Silence)))
	}
	w.flights = append(w.flights, flight{w.now + delay, f})
}

func (w *world) run(d time.Duration) {
	for end := w.now + d; w.now < end; {
		w.now += step
		flights := w.flights
		w.flights = nil
		for _, f := range flights {
			if f.at > w.now {
				w.flights = append(w.flights, f)
			} else {
				f.arrive()
			}
		}
		w.replicate()
		for _, x := range w.sites {
			x.work()
		}
		if w.t.Failed() {
			w.t.FailNow()
		}
		if serving := w.serving(); len(serving) > 1 && !w.twiceAllowed {
			w.t.Fatalf("G1: at %v it runs at %v", w.now, serving)
		}
	}
}

func (x *site) work() {
	if x.off {
		return
	}
	if x.now%sites.TickEvery == 0 {
		x.feed(sites.Input{Tick: true})
	}
	for _, node := range nodes {
		x.watchDeadline(node)
		x.obey(node)
		x.runBase(node)
	}
	x.serve()
	if x.planned != x.s.GetPlanRevision() {
		x.planned = x.s.GetPlanRevision()
		if plan, _ := planner.Plan(x.s, planner.Env{Seeded: true}); plan != nil {
			x.log = append(x.log, &statepb.Command{Change: &statepb.Command_Plan{Plan: plan}})
		}
	}
	for range len(x.log) {
		if x.mishap(3) {
			break
		}
		next := x.log[0]
		x.log = x.log[1:]
		x.apply(next)
	}
}

// obey is a node's agent. It acts only on a new order, so it does not start again what guard has stopped.
func (x *site) obey(node string) {
	on := x.s.GetGroupStatus()[group].GetNodes()[node]
	if on == nil || on.GetProbed() && on.GetReportedIntent() == on.GetIntent() || x.mishap(2) {
		return
	}
	switch want := on.GetWant(); {
	case want == v1.Want_WANT_OFFLINE && x.stuck && x.runs[node]:
		return
	case want == v1.Want_WANT_ONLINE && x.isBarred(node):
		return
	case want == v1.Want_WANT_ONLINE && x.guards[node].expired: // the order is void
	case want == v1.Want_WANT_ONLINE && x.replica.lacksRole():
		return
	case want == v1.Want_WANT_ONLINE:
		x.runs[node] = x.canStart()
		x.faulted[node] = x.faulted[node] || !x.canStart()
	case want == v1.Want_WANT_OFFLINE:
		x.runs[node] = false
	}
	x.report(node)
}

func (x *site) canStart() bool { return !x.broken && (x.replica == nil || x.replica.unattached == nil) }

func (x *site) report(node string) {
	status := &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_OFFLINE}
	if x.runs[node] {
		status.State = v1.ResourceState_RESOURCE_STATE_ONLINE
	} else if x.faulted[node] {
		status.State = v1.ResourceState_RESOURCE_STATE_FAULTED
	}
	resources := map[string]*v1.ResourceStatus{"server": status}
	if x.replica != nil {
		resources["role"] = proto.CloneOf(status)
	}
	if x.mounted[node] {
		resources["role"].State = v1.ResourceState_RESOURCE_STATE_ONLINE
	}
	x.tell(node, group, resources)
}

// tell is an agent's report.
func (x *site) tell(node, group string, resources map[string]*v1.ResourceStatus) {
	report := &statepb.GroupReport{
		Group: group, Intent: x.s.GetGroupStatus()[group].GetNodes()[node].GetIntent(), Resources: resources,
	}
	request := x.s.GetNodeStatus()[node].GetLastReport() + 1
	x.apply(&statepb.Command{Request: request, Change: &statepb.Command_Report{Report: &statepb.Report{
		Node: node, RaftId: state.MemberOf(x.s, node).GetRaftId(), Groups: []*statepb.GroupReport{report},
	}}})
}

// crash ends the service, and keeps it from starting again at this site.
func (x *site) crash() {
	x.broken = true
	for _, node := range nodes {
		if x.runs[node] {
			x.runs[node], x.faulted[node] = false, true
			x.report(node)
		}
	}
}

func (w *world) serving() (names []string) {
	for _, x := range w.sites {
		if x.runs[nodes[0]] || x.runs[nodes[1]] {
			names = append(names, x.name)
		}
	}
	return names
}

// powerOff stands for a lost quorum too: all leases end, and the state keeps its orders.
func (x *site) powerOff() {
	x.off, x.log = true, nil
	clear(x.runs)
	x.replica.crash()
}

func (x *site) powerOn() {
	if !x.off {
		return
	}
	x.apply(changeSites(&statepb.ChangeSites{What: &statepb.ChangeSites_Doubt{Doubt: true}})) // as the engine does
	for _, node := range nodes {
		x.report(node)
	}
	x.off = false
	x.replica.start()
	x.elect()
	x.startGuards()
}

// operate returns the operation as the state has it.
func (x *site) operate(kind v1.OperationKind, to string) *v1.Operation {
	return x.begin(&v1.Operation{Kind: kind, Group: group, Site: to})
}

func (x *site) begin(op *v1.Operation) *v1.Operation {
	if x.apply(&statepb.Command{Change: &statepb.Command_Operate{Operate: &statepb.Operate{Operation: op}}}) != nil {
		return nil
	}
	return x.s.Operations[len(x.s.Operations)-1]
}

func (x *site) online() *v1.Operation {
	return x.operate(v1.OperationKind_OPERATION_KIND_GROUP_ONLINE, "")
}

// move returns nil if it is refused.
func (x *site) move(to *site) *v1.Operation {
	if sites.RefuseMove(x.s, group, to.name) != "" {
		return nil
	}
	return x.operate(v1.OperationKind_OPERATION_KIND_SITE_SWITCH, to.name)
}

func (x *site) takeOver() (refused bool) {
	if x.apply(changeSites(&statepb.ChangeSites{What: &statepb.ChangeSites_Force{Force: group}})) != nil {
		return true
	}
	x.online()
	return false
}

func (w *world) split(a, b *site, cut bool) {
	w.cut[[2]string{a.name, b.name}], w.cut[[2]string{b.name, a.name}] = cut, cut
}

func (w *world) expect(what string, serving ...string) {
	w.t.Helper()
	if got := w.serving(); !slices.Equal(got, serving) {
		for _, x := range w.sites {
			w.t.Logf("%s: %+v\n%v", x.name, state.PermitOf(x.s, x.s.GetGroups()[group]), x.s.GetSites().GetTickets())
		}
		w.t.Fatalf("%s: it runs at %v, not at %v", what, got, serving)
	}
}
