package repo

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/backup/store"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const fullPack = 16 << 20

// pretended are the packs of a full volume. They are listed, and have no content.
type pretended struct {
	store.Dir
	count uint32
}

func pretendedPack(i uint32) pack {
	p := pack{size: fullPack, used: fullPack, first: i * 16, last: i*16 + 15}
	binary.BigEndian.PutUint32(p.id[idSize:], i)
	return p
}

func (s pretended) List(ctx context.Context, folder string, each func(store.Object)) error {
	for i := uint32(0); i < s.count && folder == packsFolder; i++ {
		each(store.Object{Name: pretendedPack(i).String(), Size: fullPack})
	}
	return s.Dir.List(ctx, folder, each)
}

// pretendFull makes the backup of a volume without holes. Only the nodes above the spans exist.
func pretendFull(ctx context.Context, r *Repository, s pretended, spans block.Spans) {
	u := &run{repo: r, id: r.randomID(), progress: &Progress{}}
	b := &builder{run: u}
	must(0, b.addLanes())
	size, random, l := int64(s.count)*fullPack, rand.NewChaCha8([32]byte{}), b.lanes[0]
	var build func(level int, at int64) ref
	build = func(level int, at int64) (place ref) {
		switch {
		case at >= size:
		case level == 0 || !touches(spans, at, at+spanOf(level)):
			place = ref{pack: pretendedPack(uint32(at / fullPack)).id, offset: uint32(at % fullPack), length: ChunkSize}
			must(random.Read(place.name[:]))
		default:
			var children node
			for i := range children {
				children[i] = build(level-1, at+int64(i)*spanOf(level-1))
			}
			place = must(b.replace(ctx, l, level, at, ref{}, children.encode()))
		}
		return place
	}
	root := build(height, 0)
	must(0, l.nodes.flush(ctx))
	packs := l.nodes.sent
	for i := range s.count {
		packs = append(packs, pretendedPack(i))
	}
	packs.sort()
	v := Volume{Name: "data", Size: size, Snapshot: "one", Root: root.text(), Packs: len(packs)}
	must(u.finish(ctx, &Manifest{Summary: Summary{Volumes: []Volume{v}}, tables: []table{packs}}))
}

// noise is a volume that does not compress.
type noise struct{}

func (noise) ReadAt(b []byte, at int64) (int, error) {
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], uint64(at))
	return rand.NewChaCha8(seed).Read(b)
}

// writtenNoise can be read only where it was written. A backup that reads more would go on until the disk is full.
type writtenNoise struct{ spans block.Spans }

func (w writtenNoise) ReadAt(b []byte, at int64) (int, error) {
	if !touches(w.spans, at, at+int64(len(b))) {
		return 0, errors.New("nothing has changed there, so this backup is no increment")
	}
	return noise{}.ReadAt(b, at)
}

// BenchmarkIncrement follows 100 MiB of scattered writes of 8 KiB, at multiples of 4 KiB, to a full volume.
func BenchmarkIncrement(b *testing.B) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(MemoryGoal))
	for _, tebibytes := range []int64{1, 16} {
		b.Run(fmt.Sprint(tebibytes, "TiB"), func(b *testing.B) {
			size, random := tebibytes<<40, rand.New(rand.NewPCG(1, 1))
			// By chance the root may get a pack of its own. That counts as sparse, so the backup looks at the first
			// leaf. A write there makes the nodes above it exist.
			writes := []block.Span{{From: 0, To: 2 * pageSize}}
			for len(writes) < 12800 {
				at := random.Int64N(size/pageSize-1) * pageSize
				writes = append(writes, block.Span{From: at, To: at + 2*pageSize})
			}
			spans, s := block.Joined(writes), pretended{store.Dir{Path: b.TempDir()}, uint32(size / fullPack)}
			r := newRepository(b, s, 0, Options{})
			pretendFull(b.Context(), r, s, spans)
			source := Source{Volume: Volume{Name: "data", Size: size}, Data: writtenNoise{spans}}
			source.Since = func(string) Diff {
				return func(int64) (block.Spans, int64, error) { return spans, 0, nil }
			}
			debug.FreeOSMemory()
			must(0, os.WriteFile("/proc/self/clear_refs", []byte("5"), 0)) // forget the peak so far
			b.ResetTimer()
			made := must(r.Backup(b.Context(), Request{Sources: []Source{source}}))
			sent := float64(made.Sent+made.manifest.Size) / (1 << 20)
			b.ReportMetric(sent, "MiB-sent")
			b.ReportMetric(peakMemory(), "MiB-resident")
			if tebibytes == 1 && sent > 400 || peakMemory() > 256 {
				b.Errorf("it has sent %.0f MiB, and used %.0f MiB", sent, peakMemory())
			}
		})
	}
}

func peakMemory() (mebibytes float64) {
	_, rest, _ := strings.Cut(string(must(os.ReadFile("/proc/self/status"))), "VmHWM:")
	must(fmt.Sscan(rest, &mebibytes))
	return mebibytes / 1024
}
