package repo

import (
	"context"
	"io"
	"sync"

	"github.com/holdfast-ha/holdfast/internal/base/failure"
)

// An Image is a volume of a backup. It checks each byte that it returns.
type Image struct {
	Volume
	repo  *Repository
	root  ref
	packs table
}

// Image returns the volume of that name.
func (r *Repository) Image(m *Manifest, volume string) (*Image, error) {
	i := m.volumeIndex(volume)
	if i < 0 {
		var names []string
		for _, v := range m.Volumes {
			names = append(names, v.Name)
		}
		return nil, failure.NotThere("volume", volume, names)
	}
	root, err := parseRef(m.Volumes[i].Root)
	return &Image{Volume: m.Volumes[i], repo: r, root: root, packs: m.tables[i]}, err
}

// Stored is the number of bytes that it takes in its packs.
func (m *Image) Stored() (bytes int64) {
	for _, p := range m.packs {
		bytes += int64(p.used)
	}
	return bytes
}

// A copier passes an image on.
type copier struct {
	image    *Image
	to       io.WriterAt
	progress *Progress
	lanes    []*copyLane
}

type copyLane struct {
	*packReader
	leaf []byte
}

// CopyTo writes all but the holes, from several goroutines and in any order. The progress counts stored bytes.
func (m *Image) CopyTo(ctx context.Context, to io.WriterAt, progress *Progress) error {
	c := &copier{image: m, to: to, progress: progress}
	if progress == nil {
		c.progress = &Progress{}
	}
	c.progress.Total.Add(m.Stored())
	for range m.repo.options.Lanes {
		c.lanes = append(c.lanes, &copyLane{packReader: m.repo.newPackReader(m.packs)})
	}
	return c.copyNode(ctx, c.lanes[0], height, 0, m.root)
}

func (c *copier) copyNode(ctx context.Context, l *copyLane, level int, at int64, place ref) error {
	if place.isHole() || at >= c.image.Size {
		return nil
	}
	children, err := l.readNode(ctx, level, place)
	if err != nil {
		return err
	}
	c.progress.Read.Add(int64(place.length))
	if level == 1 {
		return c.copyLeaf(ctx, l, at, &children)
	}
	lanes := []*copyLane{l}
	if level == spreadLevel {
		lanes = c.lanes
	}
	return spread(ctx, lanes, fanOut, func(ctx context.Context, l *copyLane, i int) error {
		return c.copyNode(ctx, l, level-1, at+int64(i)*spanOf(level-1), children[i])
	})
}

func (c *copier) copyLeaf(ctx context.Context, l *copyLane, at int64, chunks *node) error {
	if l.leaf == nil {
		l.leaf = make([]byte, leafSpan)
	}
	for from := 0; from < fanOut; from++ {
		to := from
		for ; to < fanOut && !chunks[to].isHole(); to++ {
			c.progress.Read.Add(int64(chunks[to].length))
		}
		offset := at + int64(from)*ChunkSize
		if to == from || offset >= c.image.Size {
			continue
		}
		content := l.leaf[:(to-from)*ChunkSize]
		if err := l.readChunks(ctx, chunks[from:to], content); err != nil {
			return err
		}
		if _, err := c.to.WriteAt(content[:min(int64(len(content)), c.image.Size-offset)], offset); err != nil {
			return err
		}
		from = to
	}
	return nil
}

// mostCachedNodes of a reader take 4 KiB each.
const mostCachedNodes = 2048

// A randomReader fetches what is asked for.
type randomReader struct {
	ctx   context.Context
	image *Image

	mu     sync.Mutex
	reader *packReader
	nodes  map[ref]*node
	leaf   []byte
}

// Reader reads parts of the image until ctx ends.
func (m *Image) Reader(ctx context.Context) io.ReaderAt {
	r := &randomReader{ctx: ctx, image: m, reader: m.repo.newPackReader(m.packs), leaf: make([]byte, leafSpan)}
	return io.NewSectionReader(r, 0, m.Size)
}

func (r *randomReader) ReadAt(b []byte, at int64) (done int, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for done < len(b) {
		offset := at + int64(done)
		chunks, err := r.leafAt(offset)
		if err != nil {
			return done, err
		}
		inLeaf := int(offset % leafSpan)
		from := inLeaf / ChunkSize
		to := min(fanOut, (inLeaf+len(b)-done+ChunkSize-1)/ChunkSize)
		if err := r.reader.readChunks(r.ctx, chunks[from:to], r.leaf[from*ChunkSize:to*ChunkSize]); err != nil {
			return done, err
		}
		done += copy(b[done:], r.leaf[inLeaf:to*ChunkSize])
	}
	return done, nil
}

func (r *randomReader) leafAt(offset int64) (n *node, _ error) {
	place := r.image.root
	for level := height; level > 0; level-- {
		if n = r.nodes[place]; n == nil {
			read, err := r.reader.readNode(r.ctx, level, place)
			if err != nil {
				return nil, err
			}
			if r.nodes == nil || len(r.nodes) == mostCachedNodes {
				r.nodes = map[ref]*node{}
			}
			n, r.nodes[place] = &read, &read
		}
		place = n[offset/spanOf(level-1)%fanOut]
	}
	return n, nil
}
