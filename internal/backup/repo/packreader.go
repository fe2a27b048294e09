package repo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
)

const (
	// mostOpen packs of one reader take 64 KiB each.
	mostOpen = 96
	// ageSlack covers what age adds around a range: a piece of 64 KiB at each end.
	ageSlack = 2 * (64<<10 + 16)
)

// decoder is made at first use, since the daemons share this program and never need it.
var decoder = sync.OnceValue(func() *zstd.Decoder {
	d, err := zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderMaxMemory(1<<20))
	if err != nil {
		panic(err) // the options are constant
	}
	return d
})

// A packReader reads chunks and nodes of one volume. One goroutine uses it.
type packReader struct {
	repo  *Repository
	packs table
	namer namer
	// open has the most recently used pack last.
	open   []*openPack
	stored []byte

	// age asks for 64 KiB at a time, and passes no context. These fields let one request of the store serve many.
	ctx context.Context
	// ahead is how many bytes the next request asks for.
	ahead int
	// window is the last answer: a part of the pack windowOf, from windowAt on.
	window   []byte
	windowOf packName
	windowAt int64
	// failed is the store's error. Any other one of age means damage.
	failed error
}

type openPack struct {
	reader *packReader
	name   packName
	size   int64
	plain  io.ReaderAt
	// plainSize includes the pack's identity at its start.
	plainSize int64
}

func (r *Repository) newPackReader(packs table) *packReader {
	return &packReader{repo: r, packs: packs, namer: r.key.namer()}
}

// ReadAt gives age the bytes of the object.
func (p *openPack) ReadAt(b []byte, at int64) (int, error) {
	r := p.reader
	if r.windowOf != p.name || at < r.windowAt || at+int64(len(b)) > r.windowAt+int64(len(r.window)) {
		length := int(min(int64(max(len(b), r.ahead)), p.size-at))
		window := slices.Grow(r.window[:0], length)[:length]
		r.window = window[:0]
		n, err := r.repo.store.Read(r.ctx, p.name.String(), at, window)
		if err != nil {
			r.failed = asDamage(p.name.String(), err)
			return 0, err
		}
		r.window, r.windowOf, r.windowAt = window[:n], p.name, at
	}
	if n := copy(b, r.window[at-r.windowAt:]); n < len(b) {
		return n, errors.New("it is shorter than it was written")
	}
	return len(b), nil
}

func (r *packReader) blame(name packName, err error) error {
	if r.failed != nil {
		return r.failed
	}
	return &DamageError{Object: name.String(), Cause: err}
}

func (r *packReader) openPack(ctx context.Context, id packID) (*openPack, error) {
	r.ctx, r.failed = ctx, nil
	if i := slices.IndexFunc(r.open, func(p *openPack) bool { return p.name.id == id }); i >= 0 {
		p := r.open[i]
		r.open = append(slices.Delete(r.open, i, i+1), p)
		return p, nil
	}
	i, listed := r.packs.index(id)
	if !listed {
		return nil, &DamageError{Object: "the manifest", Cause: fmt.Errorf("it lacks the pack %x", id)}
	}
	p := &openPack{reader: r, name: r.packs[i].packName, size: int64(r.packs[i].size)}
	r.ahead = ageSlack
	var err error
	if p.plain, p.plainSize, err = age.DecryptReaderAt(p, p.size, r.repo.key.identity); err != nil {
		return nil, r.blame(p.name, err)
	}
	if len(r.open) == mostOpen {
		r.open = slices.Delete(r.open, 0, 1)
	}
	r.open = append(r.open, p)
	return p, nil
}

// read a range of a pack's content. It is valid until the next call.
func (r *packReader) read(p *openPack, offset int64, length int) ([]byte, error) {
	r.stored = slices.Grow(r.stored[:0], length)[:length]
	r.ahead = length + length/1024 + ageSlack
	if n, err := p.plain.ReadAt(r.stored, offset); n < length {
		return nil, r.blame(p.name, err)
	}
	return r.stored, nil
}

// readRun reads chunks or nodes that follow each other in one pack, and checks their names. into has their size.
func (r *packReader) readRun(ctx context.Context, level int, run []ref, into []byte) error {
	p, err := r.openPack(ctx, run[0].pack)
	if err != nil {
		return err
	}
	length := 0
	for _, x := range run {
		if x.length > mostStored {
			return r.blame(p.name, errors.New("a reference to it is invalid"))
		}
		length += int(x.length)
	}
	stored, err := r.read(p, int64(run[0].offset), length)
	if err != nil {
		return err
	}
	size := len(into) / len(run)
	for i, x := range run {
		// Some spare room lets zstd take its fast path. The next chunk overwrites it.
		place := into[i*size:]
		content, err := decoder().DecodeAll(stored[:x.length], place[:0:min(len(place), size+64)])
		if err != nil || len(content) != size || r.namer.name(level, content) != x.name {
			return r.blame(p.name, fmt.Errorf("its content at byte %d is not what was written", x.offset))
		}
		copy(place, content)
		stored = stored[x.length:]
	}
	return nil
}

// readNode returns one without children for a hole.
func (r *packReader) readNode(ctx context.Context, level int, at ref) (node, error) {
	if at.isHole() {
		return node{}, nil
	}
	content := make([]byte, nodeSize)
	if err := r.readRun(ctx, level, []ref{at}, content); err != nil {
		return node{}, err
	}
	return decodeNode(content), nil
}

// readChunks fills into with the content of chunks that are neighbours in the volume.
func (r *packReader) readChunks(ctx context.Context, chunks []ref, into []byte) error {
	for from := 0; from < len(chunks); {
		to := from + 1
		if chunks[from].isHole() {
			clear(into[from*ChunkSize : to*ChunkSize])
			from = to
			continue
		}
		for to < len(chunks) && follows(chunks[to-1], chunks[to]) {
			to++
		}
		if err := r.readRun(ctx, 0, chunks[from:to], into[from*ChunkSize:to*ChunkSize]); err != nil {
			return err
		}
		from = to
	}
	return nil
}

func follows(a, b ref) bool { return !b.isHole() && a.pack == b.pack && a.offset+a.length == b.offset }
