package repo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/backup/store"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// testKeyText guards nothing.
const testKeyText = "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX"

var testKey = sync.OnceValue(func() *Key { return must(ParseKey(testKeyText)) })

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

type memoryObject struct {
	data           []byte
	stored, locked time.Time
}

// A memory is a store with a clock that tests set.
type memory struct {
	mu      sync.Mutex
	objects map[string]memoryObject
	now     time.Time
	// read has the names that were read.
	read map[string]bool
}

func newMemory() *memory {
	return &memory{objects: map[string]memoryObject{}, read: map[string]bool{},
		now: time.Date(2027, 1, 4, 2, 0, 0, 0, time.UTC)}
}

func (m *memory) String() string { return "memory" }

func (m *memory) Put(_ context.Context, name string, data []byte, lockUntil time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now = m.now.Add(time.Millisecond)
	m.objects[name] = memoryObject{bytes.Clone(data), m.now, lockUntil}
	return nil
}

func (m *memory) Read(_ context.Context, name string, offset int64, into []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o, exists := m.objects[name]
	if !exists {
		return 0, store.ErrNotFound
	}
	m.read[name] = true
	return copy(into, o.data[min(offset, int64(len(o.data))):]), nil
}

func (m *memory) names(folder string) []string {
	isElsewhere := func(name string) bool { return !strings.HasPrefix(name, folder+"/") }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.objects)), isElsewhere)
}

func (m *memory) List(_ context.Context, folder string, each func(store.Object)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range m.names(folder) {
		each(store.Object{Name: name, Size: int64(len(m.objects[name].data)), Stored: m.objects[name].stored})
	}
	return nil
}

func (m *memory) Delete(_ context.Context, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.objects[name].locked.After(m.now) {
		return store.ErrLocked
	}
	delete(m.objects, name)
	return nil
}

func (m *memory) Lock(_ context.Context, name string, until time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	o, exists := m.objects[name]
	if !exists {
		return store.ErrNotFound
	}
	if until.After(o.locked) {
		o.locked = until
	}
	m.objects[name] = o
	return nil
}

func (m *memory) Now(context.Context) (time.Time, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now, nil
}

func (m *memory) bytes(folder string) (n int) {
	for _, name := range m.names(folder) {
		n += len(m.objects[name].data)
	}
	return n
}

const pageSize = 4096

// A disk is a sparse volume. Pages never change, so a clone is a snapshot.
type disk struct {
	size  int64
	pages map[int64][]byte
	// bad is a page that can't be read; 0: none.
	bad int64
}

func newDisk(size int64) *disk { return &disk{size: size, pages: map[int64][]byte{}} }

func (d *disk) clone() *disk { return &disk{size: d.size, pages: maps.Clone(d.pages)} }

func (d *disk) ReadAt(b []byte, at int64) (int, error) {
	clear(b)
	for done := 0; done < len(b); done += pageSize {
		if d.bad != 0 && d.bad == at+int64(done) {
			return done, errors.New("a bad block")
		}
		copy(b[done:], d.pages[at+int64(done)])
	}
	return len(b), nil
}

func (d *disk) holes() (block.Spans, error) {
	var used block.Spans
	for _, at := range slices.Sorted(maps.Keys(d.pages)) {
		used = used.With(at, at+pageSize)
	}
	return used.Gaps(0, d.size), nil
}

// since answers in pages of so many ranges.
func (d *disk) since(old *disk, perPage int) Diff {
	var changed []block.Span
	for _, pages := range []map[int64][]byte{d.pages, old.pages} {
		for at := range pages {
			if !bytes.Equal(d.pages[at], old.pages[at]) {
				changed = append(changed, block.Span{From: at, To: at + pageSize})
			}
		}
	}
	all := block.Joined(changed)
	return func(offset int64) (block.Spans, int64, error) {
		rest := all.Within(offset, d.size)
		if len(rest) <= perPage {
			return rest, 0, nil
		}
		return rest[:perPage], rest[perPage].From, nil
	}
}

func (d *disk) source(name string) Source {
	return Source{Volume: Volume{Name: name, Size: d.size}, Data: d, Holes: d.holes}
}

// A comparer takes a restore, and compares it with a disk.
type comparer struct {
	want *disk

	mu      sync.Mutex
	written map[int64]bool
}

func (c *comparer) WriteAt(b []byte, at int64) (int, error) {
	want := make([]byte, len(b))
	if _, _ = c.want.ReadAt(want, at); !bytes.Equal(b, want) || at+int64(len(b)) > c.want.size {
		return 0, fmt.Errorf("other bytes from %d on", at)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for done := 0; done < len(b); done += pageSize {
		c.written[at+int64(done)] = true
	}
	return len(b), nil
}

// restoresAs fails unless a volume of a backup has exactly the content of a disk.
func restoresAs(ctx context.Context, r *Repository, b Backup, volume string, want *disk) error {
	m, err := r.Manifest(ctx, b)
	if err != nil {
		return err
	}
	image, err := r.Image(m, volume)
	if err != nil {
		return err
	}
	c := &comparer{want: want, written: map[int64]bool{}}
	if err := image.CopyTo(ctx, c, nil); err != nil {
		return err
	}
	for at, page := range want.pages {
		if !c.written[at] && !bytes.Equal(page, zeroChunk[:len(page)]) {
			return fmt.Errorf("zeroes at byte %d", at)
		}
	}
	if image.Size != want.size {
		return fmt.Errorf("the size %d instead of %d", image.Size, want.size)
	}
	return nil
}

func newRepository(t testing.TB, s store.Store, lockDays int, o Options) *Repository {
	t.Helper()
	r, err := Init(t.Context(), s, testKey(), lockDays, o)
	if err != nil {
		t.Fatal(err)
	}
	return r
}
