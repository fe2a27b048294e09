package replica

import (
	"fmt"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// makeThin gives the volumes of some sites holes, between what they have.
func (w *world) makeThin(sites ...*site) {
	w.thin = true
	for _, s := range sites {
		for _, d := range s.disks[1:] {
			d.Thin()
			for at := int64(0); at < diskSize; at += page * w.rand.Int64N(4) {
				n := min(diskSize-at, page*w.rand.Int64N(20))
				d.Put(make([]byte, n), at)
				at += n
			}
		}
	}
}

// useThinly discards much of a volume, or takes its holes for a read that has found zeroes.
func (s *site) useThinly(v *replicapb.Volume) {
	w, r, at, term := s.w, s.reign, s.w.tick(), s.term
	offset := w.rand.Int64N(v.Length/sector/2) * sector
	q := &block.Request{Op: block.Status, Offset: offset, Length: v.Length - offset}
	if w.rand.IntN(3) == 0 {
		q.Op, q.Flags = block.Zero, block.Unmap
		s.write(int(v.Number), q, func(error) {})
		return
	}
	s.submit(int(v.Number), q, func(err error) {
		if err != nil || !s.leads() || s.core().Header().Term != term {
			return
		}
		holes, _ := block.Holes(int64(v.Number-1)*diskSize+offset, q.Extents)
		for _, h := range holes {
			w.holes++
			for n := int(h.From / sector); n < int(h.To/sector) && judged(n); n++ {
				if err := w.fits(r, n, zeroPage[:], func(x *write) bool { return x.acknowledged < at }); err != nil {
					w.t.Errorf("UNSAFE: %s calls sector %d a hole: %v", s.name, n, err)
					return
				}
			}
		}
	})
}

// TestSimulationWithHoles: in a third of the worlds the second site can't tell its holes.
func TestSimulationWithHoles(t *testing.T) {
	holes := 0
	for seed := range testkit.Seeds(1, 12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			holes += simulateWith(t, seed, func(w *world) {
				w.makeThin(w.sites[0])
				w.makeThin(w.sites[2:]...)
				if seed%3 != 0 {
					w.makeThin(w.sites[1])
				}
			}).holes
		})
	}
	if holes == 0 {
		t.Error("no hole was told")
	}
}

// TestFirstCopyOfHoles leaves no leftovers. A member that has not offered to take holes gets none.
func TestFirstCopyOfHoles(t *testing.T) {
	for _, older := range []bool{false, true} {
		holes, compared := 0, 0
		w := newWorld(t, 1, options{change: func(w *world) {
			w.makeThin(w.sites...)
			w.wires[0].tamper = func(f *replicapb.Frame, _ []byte) {
				if ack := f.GetAck(); ack != nil && older {
					ack.LongestHole = 0
				}
				if f.GetPatch().GetHole() {
					holes++
				}
				if f.GetCompare() != nil {
					compared++
				}
			}
		}})
		w.converge()
		if compared > 0 || (holes == 0) != older {
			t.Errorf("an older member: %t; %d holes were sent, and %d chunks compared", older, holes, compared)
		}
	}
}
