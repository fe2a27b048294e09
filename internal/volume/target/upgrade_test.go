package target

import (
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// leftStale is a mirror as an older program could leave it: one plex has old checksums, and counts as having all.
func leftStale(t *testing.T, plex int) (b *bench, table *tablepb.Table, want []byte) {
	t.Helper()
	b, table, _ = summedBench(t)
	stale := b.disks[diskID(plex)].Save()[3<<20:]
	want = b.fill(t, 2<<40)
	b.crash(true)
	for i := range 2 {
		disk := b.disks[diskID(i)].Save()
		if i == plex {
			copy(disk[3<<20:], stale)
		}
		olderMaps(t, disk[2<<20:], MapLength(lackSize, region), ID(table.Root.GetMirror().Id))
		b.disks[diskID(i)].PutBack(disk)
	}
	return b, table, want
}

// TestFirstStart after an older program repairs old checksums without a scrub, whatever the good disk does meanwhile.
func TestFirstStart(t *testing.T) {
	unreadable := func(from, to int64) func(*testing.T, *bench, *tablepb.Table) {
		return func(_ *testing.T, b *bench, table *tablepb.Table) {
			for i := range 2 {
				b.disk(i).fails(func(r *block.Request) bool {
					return reads(r) && from <= r.Offset && r.Offset < to && (i == 1 || from == 0)
				})
			}
			b.load(table)
		}
	}
	for name, start := range map[string]func(*testing.T, *bench, *tablepb.Table){
		"plain":              func(_ *testing.T, b *bench, table *tablepb.Table) { b.load(table) },
		"unreadable data":    unreadable(0, lackSize),
		"unreadable journal": unreadable(3<<20, 3<<20+sumsJournal),
		"unreadable pages":   unreadable(3<<20+sumsJournal, 8<<20),
		"late": func(t *testing.T, b *bench, table *tablepb.Table) {
			b.load(next(table, active, detached))
			if b.do(block.Read, 0, page, make([]byte, page)) == nil {
				t.Fatal("the checksums are not old")
			}
			b.load(next(table, active, returning))
			b.comesBack(t, table)
		},
		"removed at once": func(t *testing.T, b *bench, table *tablepb.Table) {
			b.load(table)
			one := next(table)
			one.Root.GetMirror().Plexes = one.Root.GetMirror().Plexes[:1]
			if b.prepare(one) == nil {
				t.Fatal("the only plex with the right checksums may go")
			}
			b.loop.RunFor(time.Minute)
			b.load(one)
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, table, want := leftStale(t, 0)
			start(t, b, table)
			b.loop.RunFor(time.Minute)
			if n := b.volume.State().Mirrors[0].Lost; n != 0 {
				t.Errorf("%d blocks count as damaged", n)
			}
			for i := range 2 {
				b.disk(i).fails(nil)
				b.alone(t, table, i, want)
			}
		})
	}
}

// olderMaps makes the maps of a disk those of a program that did not know who has got them, nor compared checksums.
func olderMaps(t *testing.T, disk []byte, length int64, mirror ID) {
	t.Helper()
	changed := false
	for slot := range uint64(2) {
		im, err := parseImage(disk[:length], mirror, slot)
		if err != nil {
			continue
		}
		im.written, im.checked, im.begun = 0, 0, [maxPlexes]uint64{}
		b := make([]byte, im.length())
		im.encode(b)
		for at := int64(0); at < int64(len(b)); at += imageChunk {
			copy(disk[im.place(at):], b[at:min(at+imageChunk, int64(len(b)))])
		}
		changed = true
	}
	if !changed {
		t.Fatal("there are no maps")
	}
}

// TestOldChecksumsHeal: an older program has left a plex with old checksums, and says that it has all. They are found
// at the first start, whichever plex it is, also while it returns, and one that has rotten is mended by the other one.
func TestOldChecksumsHeal(t *testing.T) {
	for old := range 2 {
		for _, state := range []tablepb.PlexState{active, returning} {
			b, table, want := leftStale(t, old)
			if state == active {
				b.disks[diskID(old)].Rot(5 * page)
			}
			if state == returning {
				table = next(table, active, returning)
				b.load(table)
				table = b.comesBack(t, table)
			} else {
				b.load(table)
				b.loop.RunFor(time.Minute)
			}
			if err := b.do(block.Read, 0, lackSize, make([]byte, lackSize)); err != nil {
				t.Errorf("plex %d, %s: %v", old, state, err)
			}
			b.scrub()
			for i := range 2 {
				b.alone(t, table, i, want)
			}
		}
	}
}

// TestFirstStartKeepsJournals: checksums whose page was never written still find a rotten block.
func TestFirstStartKeepsJournals(t *testing.T) {
	b, table, want := leftStale(t, 0)
	for _, d := range b.disks {
		clear(d.Bytes()[3<<20+sumsJournal:])
	}
	b.disks[diskID(0)].Rot(5 * page)
	b.load(table)
	b.scrub()
	b.alone(t, table, 0, want)
}
