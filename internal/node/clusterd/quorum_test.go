//go:build linux

package clusterd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterd"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/lockdisk/device"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/witness"
	"github.com/holdfast-ha/holdfast/internal/cluster/witness/witnesspb"
	"github.com/holdfast-ha/holdfast/internal/node/health"
	"github.com/holdfast-ha/holdfast/internal/node/points"
)

func (m *machine) quorum() v1.QuorumServiceClient {
	return v1.NewQuorumServiceClient(m.client(), "http://node")
}

// anArbiter serves on this machine until stop is called.
type anArbiter struct {
	t    *testing.T
	dir  string
	stop func()
}

func newArbiter(t *testing.T) *anArbiter {
	t.Helper()
	a := &anArbiter{t: t, dir: t.TempDir() + "/arbiter"}
	address := fmt.Sprintf("127.23.%d.1:7947", claimNet(t))
	if _, err := arbiterd.Make(arbiterd.Init{Dir: a.dir, Listen: address}); err != nil {
		t.Fatal(err)
	}
	a.start()
	t.Cleanup(func() { a.stop() })
	return a
}

func (a *anArbiter) start() {
	a.t.Helper()
	s, err := arbiterd.Open(arbiterd.Options{Dir: a.dir})
	if err != nil {
		a.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(ctx) }()
	a.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			a.t.Error(err)
		}
	})
}

func (a *anArbiter) token() string {
	a.t.Helper()
	m, err := arbiterd.Ask(a.t.Context(), a.dir, &arbiterpb.ToControl{Body: &arbiterpb.ToControl_MakeToken{MakeToken: &arbiterpb.MakeToken{ValidSeconds: 3600}}})
	if err != nil {
		a.t.Fatal(err)
	}
	return m.GetTokenMade().GetToken()
}

func byToken(name, token string) *v1.PointSpec {
	return &v1.PointSpec{Name: name, Kind: &v1.PointSpec_ArbiterToken{ArbiterToken: token}}
}

// follow a change until the points are in use.
func (m *machine) follow(begun *v1.ChangeQuorumResponse) *v1.WatchQuorumResponse {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), patience)
	defer cancel()
	stream, err := m.quorum().Watch(ctx, connect.NewRequest(&v1.WatchQuorumRequest{BaseRegister: begun.GetBaseRegister()}))
	if err != nil {
		m.t.Fatal(err)
	}
	defer stream.Close()
	for stream.Receive() {
		if stream.Msg().GetDone() {
			return stream.Msg()
		}
	}
	m.t.Fatalf("the change did not end: %v", stream.Err())
	return nil
}

// sees waits until a node's view of the points is as wanted: "arb1 reachable".
func (m *machine) sees(want string) *v1.ShowQuorumResponse {
	m.t.Helper()
	var got string
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		q, err := try(m.t, m.quorum().Show, &v1.ShowQuorumRequest{})
		if err != nil {
			continue
		}
		var parts []string
		for _, p := range q.GetPoints() {
			parts = append(parts, p.GetPoint().GetName()+map[bool]string{true: " reachable", false: " away"}[p.GetReachable()])
		}
		if got = strings.Join(parts, ", "); got == want {
			return q
		}
	}
	m.t.Fatalf("%s sees %q, not %q", m.name, got, want)
	return nil
}

// Two real nodes take an arbiter, go on when one of them dies, and put another in its place.
func TestArbiterIsAddedAndReplaced(t *testing.T) {
	ms := cluster(t, nil, "n1", "n2")
	n1, n2 := ms["n1"], ms["n2"]
	for _, m := range ms {
		m.start()
	}
	n1.until("a healthy cluster", healthy(2, ""))
	n2.until("a healthy cluster", healthy(2, ""))
	first := newArbiter(t)
	token := first.token()
	add := &v1.ChangeQuorumRequest{Add: []*v1.PointSpec{byToken("arb1", token)}}
	begun := ask(t, n1.quorum().Change, add)
	if done := n1.follow(begun); !done.GetVotes() || len(done.GetPoints()) != 1 {
		t.Fatalf("in use: %v", done)
	}
	if again := ask(t, n1.quorum().Change, add); !again.GetUnchanged() {
		t.Errorf("added again: %v", again)
	}
	for _, m := range ms {
		q := m.sees("arb1 reachable")
		if got := q.GetSurvives(); len(got) == 0 || got[0] != "Either node, or the arbiter arb1, but not both at once." || q.GetMajority() != 2 || q.GetVoters() != 3 {
			t.Errorf("%s: %v", m.name, q)
		}
	}
	if _, err := try(t, n2.quorum().Change, &v1.ChangeQuorumRequest{Add: []*v1.PointSpec{byToken("a", token), byToken("b", token)}}); err == nil {
		t.Error("one arbiter is taken for two points")
	}

	// The arbiter dies: nothing stops, and another takes its place.
	first.stop()
	n2.sees("arb1 away")
	second := newArbiter(t)
	begun = ask(t, n2.quorum().Change, &v1.ChangeQuorumRequest{Remove: []string{"arb1"}, Add: []*v1.PointSpec{byToken("arb2", second.token())}})
	n2.follow(begun)
	n1.sees("arb2 reachable")
	n1.follow(begun) // until it has heard of the end of the change, n1 needs n2 or the dead arbiter
	n2.sees("arb2 reachable")

	// A node dies: the other one goes on, with the arbiter's help.
	_ = n2.guard.Process.Kill()
	for _, pid := range n2.clusterd() {
		_ = exec.Command("kill", "-9", fmt.Sprint(pid)).Run()
	}
	n1.until("the end of n2", ended(n2.name))
	// Points can't be tried by a node that is down; force goes on without it.
	third := newArbiter(t)
	change := &v1.ChangeQuorumRequest{Remove: []string{"arb2"}, Add: []*v1.PointSpec{byToken("arb3", third.token())}}
	if _, err := try(t, n1.quorum().Change, change); err == nil {
		t.Error("a node that is down has tried an arbiter")
	}
	change.Force = true
	begun = ask(t, n1.quorum().Change, change)
	if got := begun.GetNotAsked(); len(got) != 1 || got[0] != n2.name {
		t.Errorf("not asked: %v", got)
	}
	if done := n1.follow(begun); done.GetVotes() {
		t.Error("the points vote beside one member")
	}
}

// A lock disk is added once all nodes have proven that it is the same one; a
// copy of it and another one are found out.
func TestLockDiskIsAdded(t *testing.T) {
	ms := cluster(t, nil, "n1", "n2")
	n1, n2 := ms["n1"], ms["n2"]
	for _, m := range ms {
		m.start()
	}
	n1.until("a healthy cluster", healthy(2, ""))
	n2.until("a healthy cluster", healthy(2, ""))
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	for _, name := range []string{"lock", "other"} {
		if _, err := device.Format(path(name), device.FormatOptions{Create: true}); err != nil {
			t.Fatal(err)
		}
	}
	byPath := func(own, others string) *v1.ChangeQuorumRequest {
		d := &v1.LockDiskSpec{Path: own}
		if others != "" {
			d.Paths = map[string]string{n2.name: others}
		}
		return &v1.ChangeQuorumRequest{Force: true, Add: []*v1.PointSpec{{Name: "lock", Kind: &v1.PointSpec_LockDisk{LockDisk: d}}}}
	}
	for _, c := range [][2]string{{"nothing", "no such file"}, {"other", "leads to the lock disk"}, {"copy", "is a copy of the lock disk"}} {
		if c[0] == "copy" { // of a disk on which the cluster has its slot by now
			raw, err := os.ReadFile(path("lock"))
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path("copy"), raw, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		_, err := try(t, n1.quorum().Change, byPath(path("lock"), path(c[0])))
		if err == nil {
			t.Fatalf("%s is taken for %s", c[0], path("lock"))
		}
		if got := faults(err); !strings.HasPrefix(got, "node "+n2.name+", point lock: ") || !strings.Contains(got, c[1]) || strings.Count(got, "\n") != 1 {
			t.Errorf("%s: %s", c[0], got)
		}
	}
	if _, err := try(t, n1.quorum().Change, byPath(path("nothing"), "")); err == nil || !strings.Contains(faults(err), "point lock: ") {
		t.Errorf("a disk that is not there: %v\n%s", err, faults(err))
	}
	n1.follow(ask(t, n1.quorum().Change, byPath(path("lock"), "")))
	for _, m := range ms {
		if got := m.sees("lock reachable").GetSurvives(); got[0] != "Either node, or the lock disk lock, but not both at once." {
			t.Errorf("%s: %s", m.name, got)
		}
	}
	if again := ask(t, n2.quorum().Change, byPath(path("lock"), "")); !again.GetUnchanged() {
		t.Errorf("added again: %v", again)
	}
	// Another way to the disk, while it votes; one that leads elsewhere is refused.
	if err := os.Link(path("lock"), path("way")); err != nil {
		t.Fatal(err)
	}
	for _, wrong := range []string{"nothing", "other", "copy"} {
		if _, err := try(t, n1.quorum().SetPaths, &v1.SetPointPathsRequest{Point: "lock", Paths: map[string]string{n2.name: path(wrong)}}); err == nil || !strings.HasPrefix(faults(err), "node "+n2.name) {
			t.Errorf("%s is taken for the lock disk: %v", wrong, err)
		}
	}
	ask(t, n1.quorum().SetPaths, &v1.SetPointPathsRequest{Point: "lock", Path: path("way"), Paths: map[string]string{"later": "/dev/later"}})
	for _, m := range ms {
		m.until("the other path", func(*v1.StatusResponse) bool {
			p := ask(t, m.quorum().Show, &v1.ShowQuorumRequest{}).GetPoints()[0]
			return p.GetReachable() && strings.Contains(p.GetWhere(), path("way"))
		})
	}
	if err := os.Remove(path("lock")); err != nil {
		t.Fatal(err)
	}
	// Two arbiters come beside it; the disk is in the set before and in the new one.
	n1.follow(ask(t, n1.quorum().Change, &v1.ChangeQuorumRequest{Add: []*v1.PointSpec{byToken("arb1", newArbiter(t).token()), byToken("arb2", newArbiter(t).token())}}))
	for _, m := range ms {
		m.sees("lock reachable, arb1 reachable, arb2 reachable")
	}
	// A node dies: the other one goes on, with the help of the points.
	_ = n2.guard.Process.Kill()
	for _, pid := range n2.clusterd() {
		_ = exec.Command("kill", "-9", fmt.Sprint(pid)).Run()
	}
	n1.until("the end of n2", ended(n2.name))
}

// ended: a node was evicted, and there is a quorum.
func ended(name string) func(*v1.StatusResponse) bool {
	return func(s *v1.StatusResponse) bool {
		for _, n := range s.GetNodes() {
			if n.GetName() == name {
				return n.GetPhase() == v1.NodePhase_NODE_PHASE_FAULTED && s.GetSource().GetQuorum()
			}
		}
		return false
	}
}

// faults that a call was refused for, one line each.
func faults(err error) string {
	var b strings.Builder
	var e *connect.Error
	if errors.As(err, &e) {
		for _, d := range e.Details() {
			if v, err := d.Value(); err == nil {
				for _, f := range v.(*v1.ErrorDetail).GetFaults() {
					fmt.Fprintf(&b, "%s: %s\n", f.GetPath(), f.GetProblem())
				}
			}
		}
	}
	return b.String()
}

// The authority is replaced: arbiters hear of it before nodes show certificates
// of the new one, and a rotation waits for an arbiter that is away.
func TestArbiterFollowsTheAuthority(t *testing.T) {
	ms := cluster(t, nil, "n1", "n2")
	n1, n2 := ms["n1"], ms["n2"]
	for _, m := range ms {
		m.start()
	}
	n1.until("a healthy cluster", healthy(2, ""))
	n2.until("a healthy cluster", healthy(2, ""))
	a := newArbiter(t)
	n1.follow(ask(t, n1.quorum().Change, &v1.ChangeQuorumRequest{Add: []*v1.PointSpec{byToken("arb1", a.token())}}))
	n1.sees("arb1 reachable")
	n2.sees("arb1 reachable")
	authority := func(want uint64) {
		t.Helper()
		n1.until(fmt.Sprint("authority ", want), func(*v1.StatusResponse) bool {
			s := ask(t, n1.clusters().Security, &v1.SecurityRequest{})
			for _, n := range s.GetNodes() {
				if n.GetAuthority() != want {
					return false
				}
			}
			return len(s.GetNodes()) == 2 && s.GetAuthority().GetProgress() == ""
		})
	}
	authority(1)
	a.stop()
	ask(t, n1.clusters().Rotate, &v1.RotateRequest{What: v1.Rotatable_ROTATABLE_AUTHORITY})
	for _, m := range ms {
		m.until("the rotation to wait for the arbiter", func(s *v1.StatusResponse) bool {
			for _, c := range s.GetConditions() {
				if c.GetCode() == "rotation-fault" && strings.Contains(c.GetMessage(), "arb1 does not know") {
					return true
				}
			}
			return false
		})
	}
	a.start()
	authority(2)
	// A new connection, on which the arbiter sees the new certificates.
	a.stop()
	n1.sees("arb1 away")
	n2.sees("arb1 away")
	a.start()
	n1.sees("arb1 reachable")
	n2.sees("arb1 reachable")
}

// Another node than the one that is asked for is not believed, whatever its certificate.
func TestAPIOfANodeIsThatNodes(t *testing.T) {
	ms := cluster(t, nil, "n1", "n2")
	for _, m := range ms {
		m.start()
	}
	ms["n1"].until("a healthy cluster", healthy(2, ""))
	ms["n2"].until("a healthy cluster", healthy(2, ""))
	id, err := identity.Load(ms["n1"].state)
	if err != nil {
		t.Fatal(err)
	}
	n := &node{id: id}
	s := &statepb.State{Nodes: map[string]*v1.Node{}}
	for _, one := range id.Nodes {
		s.Nodes[one.GetName()] = one
	}
	point := &v1.CoordinationPoint{Name: "x", Kind: &v1.CoordinationPoint_Arbiter{Arbiter: &v1.ArbiterPoint{Address: "127.0.0.1:1", KeyFingerprint: strings.Repeat("0", 2*arbiter.FingerprintSize), Instance: "x"}}}
	tryOn := func(name string) (*v1.TryPointResponse, error) {
		c, err := n.apiOf(s, name)
		if err != nil {
			return nil, err
		}
		defer c.CloseIdleConnections()
		return try(t, v1.NewQuorumServiceClient(c, "https://"+apiHost).TryPoint, &v1.TryPointRequest{Point: point, Register: 9})
	}
	if r, err := tryOn(ms["n2"].name); err != nil || !strings.Contains(r.GetProblem(), "can't be reached") {
		t.Errorf("%v, %v", r, err)
	}
	s.Nodes[ms["n2"].name].Links, s.Nodes[ms["n1"].name].Links = s.Nodes[ms["n1"].name].GetLinks(), nil
	if _, err := tryOn(ms["n2"].name); err == nil || !strings.Contains(err.Error(), "answers at the address of") {
		t.Errorf("another node answers: %v", err)
	}
	if _, err := tryOn("n9"); err == nil {
		t.Error("there is no such node")
	}
}

// A node that is about to go on alone hears from the points that the other one lives.
func TestPointsTellWhoLives(t *testing.T) {
	ms := cluster(t, nil, "n1", "n2")
	n1, n2 := ms["n1"], ms["n2"]
	for _, m := range ms {
		m.start()
	}
	n1.until("a healthy cluster", healthy(2, ""))
	n2.until("a healthy cluster", healthy(2, ""))
	arb := newArbiter(t)
	path := filepath.Join(t.TempDir(), "disk")
	if _, err := device.Format(path, device.FormatOptions{Create: true}); err != nil {
		t.Fatal(err)
	}
	third := newArbiter(t)
	n1.follow(ask(t, n1.quorum().Change, &v1.ChangeQuorumRequest{Add: []*v1.PointSpec{byToken("arb1", arb.token()),
		{Name: "disk1", Kind: &v1.PointSpec_LockDisk{LockDisk: &v1.LockDiskSpec{Path: path}}}, byToken("arb2", third.token())}}))
	n2.sees("arb1 reachable, disk1 reachable, arb2 reachable")
	third.stop()
	n2.destroy()
	n1.until("the end of n2", ended(n2.name))
	id, s, err := identity.LastKnown(n2.state)
	if err != nil {
		t.Fatal(err)
	}
	told := points.OthersAlive(t.Context(), id, s)
	if signs := told.Signs; len(signs) != 2 || signs[0].Point != "arb1" || signs[0].Node != n1.name || signs[1].Point != "disk1" || signs[1].Node != n1.name ||
		len(told.Unasked) != 1 || told.Unasked[0].Point != "arb2" {
		t.Errorf("while n1 lives: %+v", told)
	}
	if !slices.Equal(told.Suspecting, []string{"arb1", "disk1"}) { // n1 could go on only by these two
		t.Errorf("sided against n2: %v", told.Suspecting)
	}
	n1.destroy()
	arb.stop()
	arb.start()
	// Nobody is there, and an arbiter that was started a moment ago can't know it.
	if told = points.OthersAlive(t.Context(), id, s); len(told.Signs) != 0 || len(told.Unasked) != 2 || !strings.Contains(told.Unasked[0].Err.Error(), "was started") {
		t.Errorf("nobody lives: %+v", told)
	}
}

// A lock disk that becomes two copies while it is in use goes on changing on each side for that side only.
func TestNotSeen(t *testing.T) {
	s := &statepb.State{View: &statepb.View{}, Witness: &statepb.Witness{RaftId: 9, Points: []*v1.CoordinationPoint{{Name: "lock"}}}, Standings: map[string]*statepb.Standing{}}
	for i, n := range []string{"n1", "n2", "n3", "n4", "n5"} {
		s.View.Members = append(s.View.Members, &statepb.Member{Node: n, RaftId: uint64(i + 1)})
	}
	s.Standings["n5"] = &statepb.Standing{RaftId: 5, WitnessRaftId: 9, Points: []*statepb.PointTrouble{{Point: "lock", Kind: statepb.PointTrouble_KIND_UNREACHABLE}}}
	seen := []*witnesspb.Seen{
		{Node: "n2", Age: durationpb.New(time.Second)},
		{Node: "n3", Age: durationpb.New(time.Minute)}, // it wrote here once
		{Node: "n4", Age: durationpb.New(time.Minute)}, // dead
		{Node: "n5", Age: durationpb.New(time.Minute)}, // it says itself that it can't
	}
	if got := notSeen(s, "n1", "lock", seen, time.Second, func(n string) bool { return n != "n4" }); !slices.Equal(got, []string{"n3"}) {
		t.Errorf("%v", got)
	}
	// One that has just joined is given time.
	p := &pointsInUse{}
	for _, c := range []struct {
		at      time.Duration
		members []string
		want    int
	}{
		{0, []string{"n3"}, 0}, {lockDiskGrace - 1, []string{"n3"}, 0}, {lockDiskGrace, []string{"n3", "n4"}, 1}, {lockDiskGrace + 1, nil, 0}, {lockDiskGrace + 2, []string{"n3"}, 0},
	} {
		if got := p.forLong(c.at, "lock", c.members); len(got) != c.want {
			t.Errorf("at %v: %v", c.at, got)
		}
	}
}

// pointed is an engine with coordination points in a certain state.
type pointed struct {
	*switcher
	status []witness.PointStatus
}

func (e *pointed) PointStatus() []witness.PointStatus { return e.status }

// A point that can't be used is told of after the grace, in the words of its beginning.
func TestPointsThatCantBeUsedAreTold(t *testing.T) {
	n, e := fencer(t, goodAgent)
	p := &pointed{switcher: e}
	n.engine, n.peers = p, fakePeers{}
	now := 100 * time.Second
	n.now = func() time.Duration { return now }
	look := func(status ...witness.PointStatus) string {
		p.status = status
		n.pointsStand()
		var out []string
		for _, t := range n.life.troubles {
			out = append(out, t.GetPoint()+" "+t.GetWhy())
		}
		return strings.Join(out, ", ")
	}
	away := witness.PointStatus{Name: "arb1", Kind: witness.Arbiter, Known: true, Since: now, Error: "no route"}
	if got := look(away); got != "" || n.life.wake != now+health.PointGrace {
		t.Errorf("at once: %q, looked at again at %v", got, n.life.wake)
	}
	now += health.PointGrace
	if got := look(away); got != "arb1 no route" {
		t.Errorf("after the grace: %q", got)
	}
	away.Error = "refused"
	if got := look(away); got != "arb1 no route" {
		t.Errorf("other words for the same: %q", got)
	}
	if got := look(witness.PointStatus{Name: "arb1", Known: true, Reachable: true}); got != "" {
		t.Errorf("it is back: %q", got)
	}
}
