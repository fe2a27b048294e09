package fair

import (
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

func onEachModel(t *testing.T, try func(t *testing.T, m model)) {
	for _, m := range models {
		t.Run(m.name, func(t *testing.T) { try(t, m) })
	}
}

func with(l load, change func(*load)) load {
	change(&l)
	return l
}

// TestDatabaseBesideNeighbours: its 99th percentile stays within three times its value alone.
func TestDatabaseBesideNeighbours(t *testing.T) {
	// This one takes less than its share, so only its flag or its priority makes it give way.
	slow := load{size: 1 << 20, depth: 1, pause: 50 * time.Millisecond}
	neighbours := []struct {
		name  string
		loads []load
	}{
		{"one writer", []load{bulk}},
		{"two writers", []load{bulk, bulk}},
		{"a writer of high priority", []load{with(bulk, func(l *load) { l.priority = High })}},
		{"a scrub", []load{with(slow, func(l *load) { l.flags = block.Background })}},
		{"a slow writer of low priority", []load{with(slow, func(l *load) { l.priority = Low })}},
	}
	onEachModel(t, func(t *testing.T, m model) {
		usual := alone(m, database).p99()
		for _, n := range neighbours {
			r := newRig(m)
			db := r.add(database)
			for _, l := range n.loads {
				r.add(l)
			}
			r.run()
			ratio := db.p99() / usual
			t.Logf("beside %s: %.1f times as long; the neighbour has %.0f MB/s", n.name, ratio, r.loads[1].rate()/1e6)
			if ratio > 3 {
				t.Errorf("beside %s the database takes %.1f times as long", n.name, ratio)
			}
		}
	})
}

// TestModelsNeedTheQueue shows that the test above can fail.
func TestModelsNeedTheQueue(t *testing.T) {
	onEachModel(t, func(t *testing.T, m model) {
		r := newRig(m)
		db := r.addOn(r.model, database)
		r.addOn(r.model, bulk)
		r.run()
		if ratio := db.p99() / alone(m, database).p99(); ratio < 10 {
			t.Errorf("without a queue the database takes only %.1f times as long", ratio)
		}
	})
}

// TestQuietVolumeCostsLittle: who gives way still keeps the disk busy, also one with a long latency.
func TestQuietVolumeCostsLittle(t *testing.T) {
	quiet := with(database, func(l *load) { l.pause = 100 * time.Millisecond })
	small := load{size: 4 << 10, depth: 32, random: true}
	onEachModel(t, func(t *testing.T, m model) {
		for _, busy := range []load{bulk, small} {
			r := newRig(m)
			r.add(quiet)
			l := r.add(busy)
			r.run()
			kept := l.rate() / alone(m, busy).rate()
			t.Logf("requests of %d bytes keep %.2f", l.size, kept)
			if kept < 0.6 {
				t.Errorf("requests of %d bytes keep %.2f of their rate", l.size, kept)
			}
		}
	})
}

// TestShares of a disk that is too slow for all follow the priorities, and not the depths.
func TestShares(t *testing.T) {
	onEachModel(t, func(t *testing.T, m model) {
		whole := alone(m, bulk).rate()
		for _, c := range []struct {
			first, second Priority
			ratio         float64
		}{{Normal, Normal, 1}, {High, Normal, 4}, {Normal, Low, 4}, {High, Low, 16}} {
			r := newRig(m)
			first := r.add(with(bulk, func(l *load) { l.priority, l.depth = c.first, 8 }))
			second := r.add(with(bulk, func(l *load) { l.priority = c.second }))
			r.run()
			ratio, used := first.rate()/second.rate(), (first.rate()+second.rate())/whole
			t.Logf("priorities %d and %d: %.1f to 1, of %.2f of the disk", c.first, c.second, ratio, used)
			if ratio < c.ratio/1.5 || ratio > c.ratio*1.5 {
				t.Errorf("priorities %d and %d get %.1f to 1, not %.0f", c.first, c.second, ratio, c.ratio)
			}
			if used < 0.6 && m.seek == 0 {
				t.Errorf("priorities %d and %d use %.2f of the disk", c.first, c.second, used)
			}
		}
	})
}
