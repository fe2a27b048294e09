package sim

import (
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/engine"
)

// A Tenant is what else lives on the machines of a run, beside guard and clusterd: package volumes has disks and who uses
// them. Nodes are numbered from 0.
type Tenant interface {
	// Power of a machine has come, or gone.
	Power(node int, on bool)
	// Heard: clusterd of a node has another state than before.
	Heard(node int)
	// Do a line that is not of the cluster's language.
	Do(line string) error
	// Heal all that the tenant's own faults have done: the second phase begins.
	Heal()
	// Settled says what is missing in the second phase; empty: nothing.
	Settled() string
	// End of a run in which nothing was broken.
	End()
	// Close frees what the tenant holds, after any run.
	Close()
}

// Machines are what a tenant has of a run.
type Machines struct{ c *cluster }

// RunWith a tenant on the machines. replay is how people run the seed again.
func RunWith(o Options, verbose io.Writer, replay string, tenant func(*Machines) Tenant) Result {
	return run(o, verbose, replay, tenant)
}

// Name of a node.
func (m *Machines) Name(node int) string { return m.c.nodes[node].name }

// Now is the time of the run, which no machine knows.
func (m *Machines) Now() time.Duration { return m.c.now }

// Luck of one name: a source that follows from the seed.
func (m *Machines) Luck(name string) *rand.Rand { return newRand(m.c.o.Seed, name) }

// After a while something happens, whatever the machines do.
func (m *Machines) After(d time.Duration, run func()) (cancel func()) {
	e := m.c.after(d, run)
	return func() { m.c.cancel(e) }
}

// On a machine something is done after a while: later if it is paused then, never if its power goes before.
func (m *Machines) On(node int, d time.Duration, run func()) (cancel func()) {
	if !m.c.nodes[node].up {
		return func() {}
	}
	e := m.c.nodes[node].machine.post(d, run)
	return func() { m.c.cancel(e) }
}

// Up: the machine has power.
func (m *Machines) Up(node int) bool { return m.c.nodes[node].up }

// Stopped: the machine is paused.
func (m *Machines) Stopped(node int) bool { return m.c.nodes[node].paused[""] > 0 }

// Passes says whether anything gets from one node to another now, over any link.
func (m *Machines) Passes(from, to int) bool {
	for l := range m.c.net.links {
		if m.c.net.path(from, to, l).cut == 0 {
			return true
		}
	}
	return false
}

// State as clusterd of a node has applied it; nil: it does not run. It is not changed.
func (m *Machines) State(node int) *pb.State {
	if n := m.c.nodes[node]; n.engine != nil && n.proc.alive {
		return n.engine.State()
	}
	return nil
}

// Lease that guard of a node holds, by the clock of its machine.
func (m *Machines) Lease(node int) bool {
	n := m.c.nodes[node]
	return n.guard != nil && n.guardProc.alive && n.guard.LeaseHeld(n.local())
}

// Newest state that any node has applied.
func (m *Machines) Newest() *pb.State { return m.c.check.newest }

// Ask clusterd of a node for a command. Its answer may never come.
func (m *Machines) Ask(node int, cmd *pb.Command, answer func(error)) {
	n := m.c.nodes[node]
	if n.engine == nil || !n.proc.alive || n.engine.State() == nil {
		return
	}
	m.c.tokens++
	m.c.asked[m.c.tokens] = asked{node: n, command: cmd, answer: answer}
	token := m.c.tokens
	n.proc.do(false, func() { n.step(engine.Propose{Token: token, Command: cmd}) })
}

// Tell a line of the story.
func (m *Machines) Tell(who, format string, args ...any) { m.c.tell(who, format, args...) }

// Count that something has happened.
func (m *Machines) Count(what string) { m.c.count(what) }

// Fail the run: a rule is broken.
func (m *Machines) Fail(rule, format string, args ...any) { m.c.fail(rule, format, args...) }

// Failed: a rule was broken.
func (m *Machines) Failed() bool { return m.c.failed != nil }

// nobody is the tenant of most runs.
type nobody struct{}

func (nobody) Power(int, bool)      {}
func (nobody) Heard(int)            {}
func (nobody) Do(line string) error { return fmt.Errorf("no verb in %q", line) }
func (nobody) Heal()                {}
func (nobody) Settled() string      { return "" }
func (nobody) Close()               {}
func (nobody) End()                 {}
