package repo

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

var zeroChunk [ChunkSize]byte

// A builder makes the tree of one volume from the tree before. Each chunk and node has one place in a tree, so the
// builder knows how much of each pack stays in use, without looking at what has not changed.
type builder struct {
	run    *run
	source *Source
	// old are the packs of the tree before. freed has the bytes of each that the new tree does not use.
	old   table
	freed []atomic.Uint32
	// leave has the old packs on which the new tree must not rely, and leaving where their contents belong.
	leave   map[packID]bool
	leaving block.Spans
	changes *changes
	holes   block.Spans
	lanes   []*lane
}

// A lane is what one goroutine of a builder needs.
type lane struct {
	*packReader
	chunks, nodes packWriter
	encoder       *zstd.Encoder
	leaf, frame   []byte
}

func (b *builder) addLanes() error {
	for range b.run.repo.options.Lanes {
		encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false),
			zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(ChunkSize))
		if err != nil {
			return err
		}
		b.lanes = append(b.lanes, &lane{
			packReader: b.run.repo.newPackReader(b.old), encoder: encoder,
			chunks: packWriter{run: b.run}, nodes: packWriter{run: b.run, hasNodes: true},
		})
	}
	return nil
}

// build returns the new root and its packs, when all of them are durable (K3). It uses the old table up.
func (b *builder) build(ctx context.Context, oldRoot ref) (ref, table, error) {
	if err := b.addLanes(); err != nil {
		return ref{}, nil, err
	}
	b.freed = make([]atomic.Uint32, len(b.old))
	root, err := b.buildNode(ctx, b.lanes[0], height, 0, oldRoot)
	if err != nil {
		return ref{}, nil, err
	}
	err = spread(ctx, b.lanes, len(b.lanes), func(ctx context.Context, _ *lane, i int) error {
		if err := b.lanes[i].chunks.flush(ctx); err != nil {
			return err
		}
		return b.lanes[i].nodes.flush(ctx)
	})
	if err != nil {
		return ref{}, nil, err
	}
	packs, err := b.packsInUse()
	return root, packs, err
}

func (b *builder) packsInUse() (table, error) {
	packs := b.old[:0]
	for i, p := range b.old {
		freed := b.freed[i].Load()
		if freed > p.used || freed < p.used && b.leave[p.id] {
			return nil, &DamageError{Object: "the manifest before", Cause: fmt.Errorf("it miscounts %s", p)}
		}
		if p.used -= freed; p.used > 0 {
			packs = append(packs, p)
		}
	}
	for _, l := range b.lanes {
		packs = append(packs, l.chunks.sent...)
		packs = append(packs, l.nodes.sent...)
	}
	packs.sort()
	return packs, nil
}

// buildNode returns what replaces the old node, which begins at an offset of the volume.
func (b *builder) buildNode(ctx context.Context, l *lane, level int, at int64, old ref) (ref, error) {
	end := min(at+spanOf(level), b.source.Size)
	if level >= spreadLevel { // only one goroutine is at work up here
		if err := b.changes.advance(at, min(at+spanOf(spreadLevel), end)); err != nil {
			return ref{}, err
		}
	}
	if at >= end || b.stays(old, at, end) {
		return old, nil
	}
	children, err := l.readNode(ctx, level, old)
	if err != nil {
		return ref{}, err
	}
	buildChild := func(ctx context.Context, l *lane, i int) (err error) {
		children[i], err = b.buildNode(ctx, l, level-1, at+int64(i)*spanOf(level-1), children[i])
		return err
	}
	switch level {
	case 1:
		err = b.buildLeaf(ctx, l, at, &children)
	case spreadLevel:
		err = spread(ctx, b.lanes, fanOut, buildChild)
	default:
		for i := 0; i < fanOut && err == nil; i++ {
			err = buildChild(ctx, l, i)
		}
	}
	if err != nil {
		return ref{}, err
	}
	if children == (node{}) {
		return ref{}, b.free(old)
	}
	return b.replace(ctx, l, level, at, old, children.encode())
}

// stays says whether nothing below a node needs a look.
func (b *builder) stays(old ref, from, to int64) bool {
	if old.isHole() {
		return !b.changes.touch(from, to) || covers(b.holes, from, to)
	}
	return !b.changes.touch(from, to) && !touches(b.leaving, from, to)
}

// buildLeaf reads each run of chunks that may have changed, or must leave its pack.
func (b *builder) buildLeaf(ctx context.Context, l *lane, at int64, chunks *node) error {
	var wanted block.Spans
	for i, old := range chunks {
		from := at + int64(i)*ChunkSize
		to := min(from+ChunkSize, b.source.Size)
		switch {
		case from >= to, !b.changes.touch(from, to) && !b.leave[old.pack]:
		case covers(b.holes, from, to):
			chunks[i] = ref{}
			if err := b.free(old); err != nil {
				return err
			}
		default:
			wanted = wanted.With(from, to)
		}
	}
	for _, s := range wanted {
		if err := b.read(ctx, l, s); err != nil {
			return err
		}
		for from := s.From; from < s.To; from += ChunkSize {
			i := (from - at) / ChunkSize
			var err error
			if chunks[i], err = b.replace(ctx, l, 0, from, chunks[i], l.leaf[from-s.From:][:ChunkSize]); err != nil {
				return err
			}
		}
	}
	return nil
}

// read a span into the lane's buffer, with zeroes behind the volume's end.
func (b *builder) read(ctx context.Context, l *lane, s block.Span) error {
	if l.leaf == nil {
		l.leaf = make([]byte, leafSpan+ChunkSize)
	}
	length := s.To - s.From
	if n, err := b.source.Data.ReadAt(l.leaf[:length], s.From); int64(n) < length { // K2
		return fmt.Errorf("%s can't be read at byte %d: %w", b.source.Name, s.From+int64(n), err)
	}
	clear(l.leaf[length:][:ChunkSize])
	b.run.progress.Read.Add(length)
	return ctx.Err()
}

// replace an old chunk or node, unless it has this content and may stay where it is.
func (b *builder) replace(ctx context.Context, l *lane, level int, at int64, old ref, content []byte) (ref, error) {
	if bytes.Equal(content, zeroChunk[:]) {
		return ref{}, b.free(old)
	}
	name := l.namer.name(level, content)
	if name == old.name && !b.leave[old.pack] {
		return old, nil
	}
	to := &l.nodes
	if level == 0 {
		to = &l.chunks
	}
	l.frame = l.encoder.EncodeAll(content, l.frame[:0])
	place, err := to.add(ctx, l.frame, at)
	if err != nil {
		return ref{}, err
	}
	place.name = name
	return place, b.free(old)
}

func (b *builder) free(old ref) error {
	if old.isHole() {
		return nil
	}
	i, listed := b.old.index(old.pack)
	if !listed {
		return &DamageError{Object: "the manifest before", Cause: fmt.Errorf("it lacks the pack %x", old.pack)}
	}
	b.freed[i].Add(old.length)
	return nil
}

func touches(s block.Spans, from, to int64) bool {
	end, inside := s.Run(from, to)
	return inside || end < to
}

func covers(s block.Spans, from, to int64) bool {
	end, inside := s.Run(from, to)
	return inside && end >= to
}
