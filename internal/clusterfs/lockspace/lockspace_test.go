package lockspace_test

import (
	"slices"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/lockspace"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/plock"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// judge runs a story, and fails the test at its first violation.
func judge(t *testing.T, seed uint64, story func()) {
	t.Helper()
	defer func() {
		if r := recover(); r != nil {
			if _, ours := r.(violation); !ours {
				panic(r)
			}
			t.Fatalf("seed %d: %s", seed, r)
		}
	}()
	story()
}

func TestSimulation(t *testing.T) {
	seen := map[string]int{}
	for seed := range testkit.Seeds(1, 60) {
		judge(t, seed, func() {
			w := newWorld(seed, 3+int(seed%2), seen)
			calm := []int{10, 40, 200}[seed%3]
			for range 6000 {
				if w.IntN(calm) == 0 {
					w.strike()
				}
				w.step()
			}
			w.heal()
			w.requireFreeLocks()
		})
	}
	t.Log(seen)
	for _, what := range []string{"eviction", "reboot", "reset", "replay", "unmount", "cancel", "refusal"} {
		if seen[what] == 0 && testkit.Replayed() == 0 {
			t.Errorf("no run has had a %s", what)
		}
	}
}

// TestLockSimulation keeps all nodes up and busy with locks, while connections break and masters change.
func TestLockSimulation(t *testing.T) {
	seen := map[string]int{}
	for seed := range testkit.Seeds(1, 30) {
		judge(t, seed, func() {
			w := newWorld(seed, 3, seen)
			w.heal()
			for range 20000 {
				m, other := w.machines[w.IntN(3)], w.machines[w.IntN(3)]
				switch choice := w.IntN(2000); {
				case choice == 0:
					m.unmount(onVolume)
				case choice < 60:
					delete(w.pipes, [2]int{m.index, other.index})
				case choice < 300:
					w.step()
				case choice < 500:
					w.connect(m, other)
				case choice < 1400:
					w.deliver(m, other)
				default:
					m.runProgram(onVolume)
					m.passOp(onVolume)
				}
			}
			w.heal()
			w.requireFreeLocks()
		})
	}
	t.Log(seen)
}

// requireFreeLocks ends all programs. No lock may stay, and each node's unlock must free the way for the next (P2).
func (w *world) requireFreeLocks() {
	for _, name := range names {
		for _, m := range w.machines {
			s := m.spaces[name]
			for _, p := range slices.Clone(s.programs) {
				if p.in != nil && !p.in.Wait {
					violate("a program on %s hangs in %+v", m.name, *p.in)
				}
				s.kill(p)
			}
		}
		for range 4 {
			w.calm()
		}
		for _, m := range w.machines {
			for inode := range uint64(files) {
				p := m.spaces[name].spawn()
				w.complete(m, name, p, plock.Op{Kind: plock.Lock, Exclusive: true, Inode: inode, Last: bytes - 1})
				if p.has[inode][0] != exclusive {
					violate("P2: nobody has a lock, and %s gets none", m.name)
				}
				next := w.machines[(m.index+1)%len(w.machines)]
				reader := next.spaces[name].spawn()
				w.complete(m, name, p, plock.Op{Kind: plock.Lock, Inode: inode, Last: bytes - 1})
				w.complete(next, name, reader, plock.Op{Kind: plock.Lock, Inode: inode, Last: bytes - 1})
				if reader.has[inode][0] != shared {
					violate("P2: the lock of %s is shared now, and %s gets none", m.name, next.name)
				}
				w.complete(next, name, reader, plock.Op{Kind: plock.Unlock, Inode: inode, Last: bytes - 1})
				w.complete(m, name, p, plock.Op{Kind: plock.Unlock, Inode: inode, Last: bytes - 1})
			}
		}
	}
}

// complete a call, and deliver no more messages than that needs.
func (w *world) complete(m *machine, name string, p *program, op plock.Op) {
	m.spaces[name].call(p, op)
	m.passOp(name)
	for p.in != nil {
		moved := false
		for _, other := range w.machines {
			moved = w.deliver(other, m) || moved
			moved = p.in != nil && w.deliver(m, other) || moved
		}
		if !moved {
			violate("a program on %s hangs in %+v", m.name, op)
		}
	}
}

// TestPausedNodeHoldsUpItsDisk: time frees a volume, but only a fence frees a disk.
func TestPausedNodeHoldsUpItsDisk(t *testing.T) {
	judge(t, 1, func() {
		w := newWorld(1, 3, map[string]int{})
		w.heal()
		paused, others := w.machines[0], w.machines[1:]
		paused.paused = true
		for _, step := range []struct {
			do      func()
			running []string
		}{
			{func() { w.evict(paused) }, nil},
			{w.dismiss, nil},
			{func() { w.prove(paused, statepb.Proof_PROOF_TIME) }, names[:1]},
			{func() { w.prove(paused, statepb.Proof_PROOF_POWER) }, names},
		} {
			step.do()
			for range 5 {
				w.calm()
			}
			for _, name := range names {
				if slices.Contains(step.running, name) {
					w.requireRunning(name, others)
				} else if others[0].spaces[name].running {
					violate("%s runs too early", name)
				}
			}
		}
	})
}

// TestCutLinkCostsItsOwnNode: each node of a cluster may be the one without a first link, also the first to complain.
func TestCutLinkCostsItsOwnNode(t *testing.T) {
	for cut := range 3 {
		judge(t, uint64(cut), func() {
			w := newWorld(1, 3, map[string]int{})
			w.heal()
			w.cut = w.machines[cut]
			ticks := int(lockspace.Patience / lockspace.TickEvery)
			for tick := range 3 * ticks {
				w.calm()
				if w.cut.off && tick < ticks-2 {
					violate("%s is reset after %d ticks", w.cut.name, tick)
				}
			}
			for _, m := range w.machines {
				if m.off != (m == w.cut) {
					violate("the link of %s is cut; %s is off: %v", w.cut.name, m.name, m.off)
				}
			}
		})
	}
}
