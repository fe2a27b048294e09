package diskgroup

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// node is a host of the chaos test.
type node struct {
	Host
	m *Machine
	// work that disks have not answered.
	work []*IO
	// pending is the value that is being committed; "": none.
	pending   string
	importing bool
}

// chaos is a world with a model: which values an import may find.
type chaos struct {
	*world
	nodes   []*node
	allowed []string
	next    int
	trace   []string
	counts  map[string]int
}

func (c *chaos) say(format string, args ...any) {
	c.trace = append(c.trace, fmt.Sprintf(format, args...))
}

// TestChaos is R 1.06 better, R 1.10, R 9.06 and R 10.15's part of disk groups: hosts crash, disks fail and return with what
// they had, requests are late. Then
//   - a decided configuration is found by every later import, one that was withdrawn by none;
//   - no two hosts have the group, unless an administrator has cleared the lock of one that runs, which nobody does here;
//   - once all disks are back the group can be imported without force.
func TestChaos(t *testing.T) {
	counts := map[string]int{}
	const count = 100
	for seed := range fixedseed.Seeds(count) {
		c := &chaos{world: newWorld(seed, 6), counts: counts, allowed: []string{""}}
		if err := c.play(seed); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, strings.Join(c.trace[max(0, len(c.trace)-150):], "\n"))
		}
	}
	t.Log(counts)
	if testkit.SeedCount(count) >= count {
		for _, what := range []string{"decided", "undecided", "unknown", "crash", "imported", "refused in use", "refused missing", "deported", "copies changed", "cleared", "let go"} {
			if counts[what] == 0 {
				t.Errorf("no schedule had: %s", what)
			}
		}
	}
}

// A disk that was taken out returns to its group, and a crash tears the first record that it gets. It still votes.
func TestReturningDiskSurvivesATornWrite(t *testing.T) {
	const seed = 238987821648054
	c := &chaos{world: newWorld(seed, 6), counts: map[string]int{}, allowed: []string{""}}
	if err := c.play(seed); err != nil {
		t.Fatal(err)
	}
}

func (c *chaos) play(seed uint64) error {
	disks := []string{"d1", "d2", "d3", "d4"}[:1+seed%4]
	m, err := c.create(disks...)
	if err != nil {
		return err
	}
	for _, name := range []string{"a", "b"} {
		c.nodes = append(c.nodes, &node{Host: host(name)})
	}
	c.add("record-b", "b", m.Config().GetId()...)
	c.nodes[0].m = m
	for range 300 {
		if err := c.step(); err != nil {
			return err
		}
	}
	// Everything is whole again, and one host starts.
	for _, n := range c.nodes {
		c.crash(n)
	}
	for _, d := range c.disks {
		d.off = false
	}
	m, err = c.importGroup(host("a"), ImportOptions{Clear: true, Destroyed: true})
	if err != nil {
		return fmt.Errorf("with all disks: %w", err)
	}
	return c.found(m.Config())
}

func (c *chaos) found(g *recordpb.Group) error {
	v := ""
	if len(g.GetVolumes()) > 0 {
		v = g.GetVolumes()[0].GetComment()
	}
	if !slices.Contains(c.allowed, v) {
		return fmt.Errorf("an import has found %q; it may find %q", v, c.allowed)
	}
	c.allowed = []string{v}
	return nil
}

// crash a host. What it had asked of disks is done, in part, or not at all.
func (c *chaos) crash(n *node) {
	if n.m == nil {
		return
	}
	c.counts["crash"]++
	c.say("%s crashes with %d requests under way, pending %q", n.Name, len(n.work), n.pending)
	for _, w := range n.work {
		c.budget = c.rng.IntN(6)
		_ = w.Do(c.disk(w.Path), simSize) // whatever it says, nobody hears it
		c.budget, c.cut = -1, false
	}
	if n.pending != "" {
		c.allowed = append(c.allowed, n.pending)
	}
	*n = node{Host: n.Host}
}

func (c *chaos) step() error {
	n := c.nodes[c.rng.IntN(len(c.nodes))]
	switch x := c.rng.IntN(100); {
	case x < 4:
		d := c.disks[c.rng.IntN(len(c.disks))]
		d.off = !d.off && d.own == ""
		c.say("%s off: %v", d.path, d.off)
	case x < 6:
		c.crash(n)
	case x < 9 && n.m != nil && n.m.Busy():
		c.say("%s expires", n.Name)
		n.work = append(n.work, n.m.Expire()...)
	case len(n.work) > 0:
		i := c.rng.IntN(len(n.work))
		w := n.work[i]
		n.work = slices.Delete(n.work, i, i+1)
		err := w.Do(c.disk(w.Path), simSize)
		c.say("%s: %s: %v", n.Name, w.Path, err)
		n.work = append(n.work, n.m.Done(w, err)...)
	case n.m == nil:
		return c.begin(n)
	case n.m.Locked():
		c.say("%s adopts", n.Name)
		n.work = append(n.work, n.m.Adopt()...)
	case !n.m.Busy() && !n.m.Ended():
		return c.act(n)
	}
	return c.settle(n)
}

// settle what an operation has come to.
func (c *chaos) settle(n *node) error {
	if n.m == nil || n.m.Busy() || n.m.Locked() {
		return nil
	}
	err := n.m.Outcome()
	switch {
	case n.importing && n.m.Config() != nil && !n.m.Ended():
		n.importing = false
		c.counts["imported"]++
		c.say("%s has imported %q, generation %d", n.Name, n.m.Config().GetVolumes(), n.m.Config().GetGeneration())
		for _, o := range c.nodes {
			if o != n && o.m != nil && !o.m.Ended() && o.m.phase != releasing {
				return fmt.Errorf("%s and %s both have the group", n.Name, o.Name)
			}
		}
		return c.found(n.m.Config())
	case n.pending != "":
		switch {
		case err == nil:
			c.allowed = []string{n.pending}
			c.counts["decided"]++
		case errors.Is(err, ErrUndecided):
			c.counts["undecided"]++
		case errors.Is(err, ErrUnknown):
			c.allowed = append(c.allowed, n.pending)
			c.counts["unknown"]++
		default:
			return fmt.Errorf("%s: %w", n.Name, err)
		}
		c.say("%s: %q: %v", n.Name, n.pending, err)
		n.pending = ""
		for _, path := range n.m.Left() {
			c.say("%s lets go of %s", n.Name, path)
			c.counts["let go"]++
		}
	}
	if n.m.Ended() && len(n.work) == 0 {
		c.say("%s has ended: %v", n.Name, err)
		*n = node{Host: n.Host}
	}
	return nil
}

func (c *chaos) begin(n *node) error {
	f := c.find(n.Host)
	if f == nil {
		return nil
	}
	others := slices.ContainsFunc(c.nodes, func(o *node) bool { return o != n && o.m != nil })
	if others && slices.ContainsFunc(c.nodes, func(o *node) bool { return o != n && o.m != nil && o.importing }) {
		return nil // the time that a lock settles
	}
	p, err := f.Plan(n.Host, ImportOptions{Clear: !others, Destroyed: true}, c.id)
	switch {
	case errors.Is(err, ErrInUse):
		c.counts["refused in use"]++
		return nil
	case errors.Is(err, ErrMissing), errors.Is(err, ErrNoConfig):
		c.counts["refused missing"]++
		return nil
	case err != nil:
		return err
	}
	if !others && ondisk.IDOf(f.Lock.GetHost()) != n.ID {
		c.counts["cleared"]++
	}
	c.say("%s begins to import generation %d, decided: %v", n.Name, f.Config.GetGeneration(), f.Decided)
	n.importing = true
	n.m, n.work = Start(p)
	return nil
}

// act on the group: change it, change its disks, look for disks that are back, or give it back.
func (c *chaos) act(n *node) error {
	switch x := c.rng.IntN(20); {
	case x < 6:
		for _, f := range c.seen(n.Host) {
			if !n.m.Takes(f) {
				work, err := n.m.Appeared(f)
				c.say("%s: %s is back: %v", n.Name, f.Path, err)
				n.work = append(n.work, work...)
			}
		}
		return nil
	case x < 7:
		c.say("%s deports", n.Name)
		c.counts["deported"]++
		work, err := n.m.Release([]recordpb.LockState{recordpb.LockState_LOCK_STATE_FREE, recordpb.LockState_LOCK_STATE_DESTROYED}[c.rng.IntN(2)], Host{}, &recordpb.Cause{})
		n.work = append(n.work, work...)
		return err
	}
	c.next++
	value := fmt.Sprint(c.next)
	g := with(n.m.Config(), value)
	if c.rng.IntN(4) == 0 {
		c.otherDisks(n, g)
	}
	work, err := n.m.Commit(g, &recordpb.Cause{})
	if errors.Is(err, ErrMissing) {
		return nil // a disk that is off was to be added, or none would be left
	}
	if err != nil {
		return err
	}
	if !equalCopies(n.m.next0().GetCopies(), n.m.Config().GetCopies()) {
		c.counts["copies changed"]++
	}
	c.say("%s commits %q, generation %d, copies %d", n.Name, value, n.m.highest, len(n.m.next0().GetCopies()))
	n.pending, n.work = value, append(n.work, work...)
	return nil
}

// next0 is what is being decided, or was just decided.
func (m *Machine) next0() *ondisk.Config {
	if m.next != nil {
		return m.next
	}
	return m.config
}

func (c *chaos) otherDisks(n *node, g *recordpb.Group) {
	if len(g.Disks) > 1 && c.rng.IntN(2) == 0 {
		i := c.rng.IntN(len(g.Disks))
		c.say("%s takes %s out", n.Name, g.Disks[i].GetName())
		g.Disks = slices.Delete(g.Disks, i, i+1)
		return
	}
	for _, d := range shuffled(c.rng, c.disks) {
		if d.own != "" || d.off || slices.ContainsFunc(g.Disks, func(r *recordpb.Disk) bool { return r.GetName() == d.path }) {
			continue
		}
		f := c.seen(n.Host)
		i := slices.IndexFunc(f, func(f *Found) bool { return f.Path == d.path })
		if !f[i].GroupID().IsZero() {
			continue
		}
		if !n.m.Takes(f[i]) {
			work, err := n.m.Appeared(f[i])
			if err != nil {
				continue
			}
			n.work = append(n.work, work...)
		}
		c.say("%s takes %s in", n.Name, d.path)
		g.Disks = append(g.Disks, c.record(d.path))
		return
	}
}

func shuffled(rng *rand.Rand, disks []*simDisk) []*simDisk {
	disks = slices.Clone(disks)
	rng.Shuffle(len(disks), func(i, j int) { disks[i], disks[j] = disks[j], disks[i] })
	return disks
}
