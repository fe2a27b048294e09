package multipath

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

const (
	page   = ondisk.PageSize
	public = ondisk.MinPrivate
)

// A medium is the pages of a disk. They are replaced, never changed.
type medium map[int64][]byte

func newMedium(t testing.TB, id ondisk.ID) medium {
	layout, err := ondisk.Plan(2*public, 0)
	if err != nil {
		t.Fatal(err)
	}
	header := &recordpb.DiskHeader{Sequence: 1, Size: 2 * public, BlockSize: page, Regions: layout.Regions()}
	writes, err := (&ondisk.Header{Disk: id, DiskHeader: header}).Writes()
	if err != nil {
		t.Fatal(err)
	}
	return medium{writes[0].Address: writes[0].Data, writes[1].Address: writes[1].Data}
}

func (m medium) do(r *block.Request) {
	for at := r.Offset; at < r.End(); at += page {
		switch r.Op {
		case block.Read:
			clear(r.Data[at-r.Offset:][:page])
			copy(r.Data[at-r.Offset:], m[at])
		case block.Write:
			m[at] = bytes.Clone(r.Data[at-r.Offset:][:page])
		case block.Zero:
			delete(m, at)
		}
	}
	if r.Op == block.Status {
		r.Extents = append(r.Extents, block.Extent{Length: r.Length})
	}
}

// A cable is a path. While it hangs it gives requests back, and carries them out later nevertheless.
type cable struct {
	w       *world
	to      medium
	latency time.Duration
	hung    bool
	fault   func(*block.Request) error
	// grown is the bytes that its device has gained since it was opened.
	grown int64

	open           bool
	opens, carried int
	flight         int
	closed         func()
}

func (c *cable) Info() block.Info {
	return block.Info{Size: 2 * public, BlockSize: page, FastZero: true}
}

func (c *cable) PresentSize() int64 { return 2*public + c.grown }

func (c *cable) ShareCache()   {}
func (c *cable) Gone() bool    { return false }
func (c *cable) Revoke()       { c.cut(block.ErrGone) }
func (c *cable) cut(err error) { c.fault = func(*block.Request) error { return err } }
func (c *cable) mend()         { c.fault, c.hung, c.to = nil, false, c.w.medium }

func (c *cable) Submit(r *block.Request) {
	if !c.open || c.closed != nil {
		c.w.t.Fatalf("a closed path is asked to %v", r.Op)
	}
	c.flight++
	c.carried++
	loop, given := c.w.loop, false
	var step func()
	step = func() {
		if c.hung {
			if !given && *r.Until != 0 && *r.Until <= loop.Now() {
				own := *r
				own.Data = bytes.Clone(r.Data)
				loop.Complete(r, block.ErrGone)
				r, given = &own, true
			}
			c.w.after(100*time.Millisecond, step)
			return
		}
		var err error
		if c.fault != nil {
			err = c.fault(r)
		}
		if err == nil {
			c.to.do(r)
		}
		if !given {
			loop.Complete(r, err)
		}
		c.flight--
		c.Close(c.closed)
	}
	c.w.after(c.latency+c.w.upTo(c.latency), step)
}

func (c *cable) Close(done func()) {
	if c.closed = done; done != nil && c.flight == 0 {
		c.w.after(time.Millisecond, func() { c.open, c.closed = false, nil; done() })
	}
}

type world struct {
	*Disk
	t        testing.TB
	loop     *volsim.Loop
	rand     *rand.Rand
	medium   medium
	cables   []*cable
	settings Settings
}

var diskID = ondisk.ID{1}

// wire a world whose paths are called a, b, and so on.
func wire(t testing.TB, seed uint64, paths int) *world {
	w := &world{t: t, loop: volsim.NewLoop(time.Hour), rand: rand.New(rand.NewPCG(seed, 0))}
	w.medium = newMedium(t, diskID)
	for range paths {
		w.plug()
	}
	return w
}

func (w *world) plug() {
	w.settings.Paths = append(w.settings.Paths, Path{Device: string(rune('a' + len(w.cables)))})
	w.cables = append(w.cables, &cable{w: w, to: w.medium, latency: time.Millisecond})
}

func (w *world) start(stamp uint64) (err error) {
	open, ready := map[string]Device{}, false
	for i, c := range w.cables {
		open[w.settings.Paths[i].Device], c.open = c, true
	}
	reopen := func(device string, done func(Device, error)) {
		c := w.cables[device[0]-'a']
		if c.open {
			w.t.Fatalf("path %s is opened twice", device)
		}
		c.open, c.opens = true, c.opens+1
		w.after(time.Millisecond, func() { done(c, nil) })
	}
	config := Config{Loop: w.loop, ID: diskID, Name: "disk", Stamp: stamp, Open: reopen}
	told := stamp
	config.Stamped = func(stamp uint64) { told = max(told, stamp) }
	config.CopySeen = func(stamp uint64) {
		if stamp >= told {
			w.t.Errorf("a copy has stamp %d, and the disk is said to have %d", stamp, told)
		}
	}
	w.Disk = New(config, w.settings, open, func(e error) { ready, err = true, e })
	w.until("it is ready", func() bool { return ready })
	w.loop.RunFor(100 * time.Millisecond)
	return err
}

// pair of paths, of which the first gets all requests.
func pair(t testing.TB) (w *world, a, b *cable) {
	w = wire(t, 1, 2)
	w.settings.Policy = ActivePassive
	if err := w.start(0); err != nil {
		t.Fatal(err)
	}
	w.shows("active standby")
	return w, w.cables[0], w.cables[1]
}

func (w *world) after(d time.Duration, f func())    { w.loop.Set(&block.Timer{Fire: f}, w.loop.Now()+d) }
func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.rand.Int64N(int64(d))) }

func (w *world) until(what string, so func() bool) {
	w.t.Helper()
	if !w.loop.RunUntil(so, time.Minute) {
		w.t.Fatalf("waited in vain until %s: %v", what, w.Status())
	}
}

func (w *world) states() string {
	var all []string
	for _, s := range w.Status() {
		all = append(all, string(s.State))
	}
	return strings.Join(all, " ")
}

func (w *world) shows(want string) {
	w.t.Helper()
	if w.states() != want {
		w.t.Fatalf("paths are %v, want %s", w.Status(), want)
	}
}

func (w *world) becomes(want string) {
	w.t.Helper()
	w.until(want, func() bool { return w.states() == want })
}

func (w *world) shut() {
	w.t.Helper()
	closed := false
	w.Close(func() { closed = true })
	w.until("it is closed", func() bool { return closed })
	if slices.ContainsFunc(w.cables, func(c *cable) bool { return c.open }) {
		w.t.Fatal("a path has stayed open")
	}
}

type call struct {
	block.Request
	until time.Duration
	done  bool
	then  func()
}

func (c *call) Completed(*block.Request) {
	if c.done {
		panic("completed twice")
	}
	if c.done = true; c.then != nil {
		c.then()
	}
}

// begin a request for one page of the public region, whose first byte is value.
func (w *world) begin(op block.Op, nr int, value byte) *call {
	c := &call{}
	if c.Op, c.Owner, c.Until = op, c, &c.until; op != block.Flush {
		c.Offset, c.Length, c.Data = public+int64(nr)*page, page, make([]byte, page)
		c.Data[0] = value
	}
	w.Submit(&c.Request)
	return c
}

func (w *world) await(c *call) error {
	w.t.Helper()
	w.until(fmt.Sprintf("a %v ends", c.Op), func() bool { return c.done })
	return c.Err
}

// does a request without an error. A read must find the value.
func (w *world) does(op block.Op, nr int, value byte) (took time.Duration) {
	w.t.Helper()
	began, c := w.loop.Now(), w.begin(op, nr, value)
	if err := w.await(c); err != nil {
		w.t.Fatalf("%v: %v", op, err)
	}
	if op == block.Read && c.Data[0] != value {
		w.t.Fatalf("UNSAFE: page %d has %d, want %d", nr, c.Data[0], value)
	}
	return w.loop.Now() - began
}
