//go:build linux

package fuse

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// kernel is a Conn that asks what it was told to ask.
type kernel struct {
	asks    [][]byte
	answers [][]byte
	old     bool // cannot repeat
	gone    bool
}

func (k *kernel) Read(head, data []byte) (int, error) {
	if len(k.asks) == 0 {
		if k.gone {
			return 0, syscall.ENODEV
		}
		return 0, syscall.EAGAIN
	}
	n := copy(head, k.asks[0])
	n += copy(data, k.asks[0][n:])
	k.asks = k.asks[1:]
	return n, nil
}

func (k *kernel) Write(head, data []byte) (int, error) {
	b := slices.Concat(head, data)
	if k.old && order.Uint64(b[8:]) == 0 && order.Uint32(b[4:]) == notifyResend {
		return 0, syscall.EINVAL
	}
	k.answers = append(k.answers, b)
	return len(b), nil
}

// ask builds a request with a body of 64- and 32-bit numbers and bytes.
func ask(op uint32, unique, node uint64, body ...any) []byte {
	b := make([]byte, inHeaderSize)
	for _, v := range body {
		switch v := v.(type) {
		case uint64:
			b = order.AppendUint64(b, v)
		case uint32:
			b = order.AppendUint32(b, v)
		case string:
			b = append(b, v...)
		}
	}
	order.PutUint32(b, uint32(len(b)))
	order.PutUint32(b[4:], op)
	order.PutUint64(b[8:], unique)
	order.PutUint64(b[16:], node)
	return b
}

func read(unique, offset uint64, size uint32) []byte {
	return ask(opRead, unique, 3, uint64(1), offset, size, uint32(0), uint64(0), uint32(0), uint32(0))
}

func write(unique, offset uint64, data string, flags uint32) []byte {
	return ask(opWrite, unique, 3, uint64(1), offset, uint32(len(data)), uint32(0), uint64(0), flags, uint32(0), data)
}

func fallocate(unique, offset, length uint64, mode uint32) []byte {
	return ask(opFallocate, unique, 3, uint64(1), offset, length, mode, uint32(0))
}

func testSession(t *testing.T) (*eventLoop, *memory, *kernel, *Session) {
	l := newEventLoop()
	m := &memory{loop: l, data: make([]byte, 4<<20), info: block.Info{Size: 4 << 20, BlockSize: 512}}
	k := &kernel{}
	return l, m, k, New(l, NewPool(), k, m, State{Path: []string{"data", "vol"}})
}

// TestAnswers has one line for each kind of request and of refusal.
func TestAnswers(t *testing.T) {
	page, long := strings.Repeat("a", 4096), strings.Repeat("b", copied+512)
	for _, c := range []struct {
		name   string
		ask    []byte
		errno  syscall.Errno
		length int // of the answer's body; -1: no answer
		ops    []string
	}{
		{"init", ask(opInit, 2, 0, uint32(7), uint32(45), uint32(0), uint32(initExt|initBigWrites), uint32(initHasResend>>32), strings.Repeat("\x00", 44)), 0, initOutSize, nil},
		{"init of another protocol", ask(opInit, 2, 0, uint32(8), uint32(0), uint32(0), uint32(0)), syscall.EPROTO, 0, nil},
		{"lookup directory", ask(opLookup, 2, 1, "data\x00"), 0, entryOutSize, nil},
		{"lookup file", ask(opLookup, 2, 2, "vol\x00"), 0, entryOutSize, nil},
		{"lookup in the wrong place", ask(opLookup, 2, 1, "vol\x00"), syscall.ENOENT, 0, nil},
		{"lookup below the file", ask(opLookup, 2, 3, "vol\x00"), syscall.ENOENT, 0, nil},
		{"getattr", ask(opGetattr, 2, 3, uint32(0), uint32(0), uint64(0)), 0, attrOutSize, nil},
		{"getattr of nothing", ask(opGetattr, 2, 4, uint32(0), uint32(0), uint64(0)), syscall.ENOENT, 0, nil},
		{"truncate", ask(opSetattr, 2, 3, strings.Repeat("\x00", 88)), syscall.EPERM, 0, nil},
		{"open", ask(opOpen, 2, 3, uint32(2), uint32(0)), 0, openOutSize, nil},
		{"open directory", ask(opOpen, 2, 1, uint32(2), uint32(0)), syscall.EISDIR, 0, nil},
		{"release", ask(opRelease, 2, 3, strings.Repeat("\x00", 24)), 0, 0, nil},
		{"statfs", ask(opStatfs, 2, 1), 0, statfsOutSize, nil},
		{"forget", ask(opForget, 2, 3, uint64(1)), 0, -1, nil},
		{"interrupt", ask(opInterrupt, 3, 0, uint64(2)), syscall.ENOSYS, 0, nil},
		{"unknown", ask(99, 2, 3), syscall.ENOSYS, 0, nil},

		{"read", read(2, 4096, 8192), 0, 8192, []string{"read 4096+8192"}},
		{"read beyond the end", read(2, 4<<20, 512), syscall.EINVAL, 0, nil},
		{"read of half a block", read(2, 0, 100), syscall.EINVAL, 0, nil},
		{"write", write(2, 4096, page, 0), 0, writeOutSize, []string{"write 4096+4096"}},
		{"long write", write(2, 0, long, 0), 0, writeOutSize, []string{"write 0+66048"}},
		{"durable write", write(2, 0, page, syscall.O_DSYNC), 0, writeOutSize, []string{"write 0+4096 fua"}},
		{"write beyond the end", write(2, 4<<20, page, 0), syscall.ENOSPC, 0, nil},
		{"flush", ask(opFsync, 2, 3, uint64(1), uint32(1), uint32(0)), 0, 0, []string{"flush 0+0"}},
		{"discard", fallocate(2, 512, 1<<20, fallocPunchHole|fallocKeepSize), 0, 0, []string{"zero 512+1048576 unmap"}},
		{"zero", fallocate(2, 512, 1<<20, fallocZeroRange|fallocKeepSize), 0, 0, []string{"zero 512+1048576"}},
		{"allocate", fallocate(2, 512, 1<<20, 0), syscall.EOPNOTSUPP, 0, nil},
		{"data of a directory", ask(opFsync, 2, 2, uint64(1), uint32(1), uint32(0)), syscall.EINVAL, 0, nil},
		{"short body", ask(opRead, 2, 3, uint64(1)), syscall.EINVAL, 0, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			l, m, k, s := testSession(t)
			k.asks = [][]byte{c.ask}
			if err := s.Serve(); err != nil {
				t.Fatal(err)
			}
			l.settle()
			if !slices.Equal(m.ops, c.ops) {
				t.Errorf("the device was asked for %q, not %q", m.ops, c.ops)
			}
			if c.length < 0 {
				if len(k.answers) != 0 {
					t.Errorf("answered %x", k.answers)
				}
				return
			}
			if len(k.answers) != 1 {
				t.Fatalf("%d answers", len(k.answers))
			}
			a := k.answers[0]
			got := answered(a)
			if got != c.errno || len(a) != outHeaderSize+c.length || int(order.Uint32(a)) != len(a) || order.Uint64(a[8:]) != order.Uint64(c.ask[8:]) {
				t.Errorf("%v and %d bytes, not %v and %d: %x", got, len(a)-outHeaderSize, c.errno, c.length, a[:outHeaderSize])
			}
		})
	}
}

func TestDataGoesThrough(t *testing.T) {
	l, m, k, s := testSession(t)
	long := strings.Repeat("0123456789abcdef", 1<<16)
	k.asks = [][]byte{write(2, 512, "short"+strings.Repeat(" ", 507), 0), write(4, 1<<20, long, 0), read(6, 512, 512), read(8, 1<<20, 1<<20)}
	if err := s.Serve(); err != nil {
		t.Fatal(err)
	}
	l.settle()
	if string(m.data[512:517]) != "short" || string(m.data[1<<20:2<<20]) != long {
		t.Error("written wrongly")
	}
	if a := k.answers; len(a) != 4 || string(a[2][outHeaderSize:][:5]) != "short" || string(a[3][outHeaderSize:]) != long {
		t.Error("read wrongly")
	}
}

// A discard must not become a write of zeroes.
func TestDiscardIsFastOrRefused(t *testing.T) {
	_, m, k, s := testSession(t)
	m.held, k.asks = true, [][]byte{fallocate(2, 0, 4096, fallocPunchHole|fallocKeepSize)}
	if err := s.Serve(); err != nil || m.queue[0].Flags&block.Fast == 0 {
		t.Fatalf("flags %b, %v", m.queue[0].Flags, err)
	}
	if got := errno(block.ErrNotFast); got != syscall.EOPNOTSUPP {
		t.Errorf("the kernel is told %v", got)
	}
}

// flushCounter counts the flushes that reach a device.
type flushCounter struct {
	block.Device
	flushes int
}

func (c *flushCounter) Submit(r *block.Request) {
	if r.Op == block.Flush {
		c.flushes++
	}
	c.Device.Submit(r)
}

func TestOnlyAnUnusedFileIsNotFlushed(t *testing.T) {
	fsync := ask(opFsync, 2, 3, uint64(1), uint32(0), uint32(0))
	for name, c := range map[string]struct {
		unused  bool
		before  []byte
		flushes int
	}{
		"read":    {true, read(4, 0, 512), 0},
		"written": {true, write(4, 0, strings.Repeat(" ", 512), 0), 1},
		"zeroed":  {true, fallocate(4, 0, 512, fallocZeroRange|fallocKeepSize), 1},
		"in use":  {false, read(4, 0, 512), 1},
	} {
		l, m, k, _ := testSession(t)
		device := &flushCounter{Device: m}
		s := New(l, NewPool(), k, device, State{Path: []string{"data", "vol"}})
		s.Unused, k.asks = c.unused, [][]byte{c.before, fsync}
		err := s.Serve()
		if l.settle(); err != nil || len(k.answers) != 2 || device.flushes != c.flushes {
			t.Errorf("%s: %d answers, %d flushes, %v", name, len(k.answers), device.flushes, err)
		}
	}
}

// TestGolden: a session may be resumed by another version of this program, so what the kernel was once told must stay true.
func TestGolden(t *testing.T) {
	l, _, k, s := testSession(t)
	k.asks = [][]byte{
		ask(opInit, 2, 0, uint32(7), uint32(45), uint32(0), ^uint32(0), ^uint32(0), strings.Repeat("\x00", 44)),
		ask(opLookup, 4, 2, "vol\x00"), ask(opOpen, 6, 3, uint32(2), uint32(0)),
	}
	if err := s.Serve(); err != nil || !s.Resendable() {
		t.Fatal(err, s.Resendable())
	}
	l.settle()
	for i, want := range []string{
		"50000000000000000200000000000000" + "07000000280000000000000021804040" + "80008000000010000100000000010000" + "80000000" + strings.Repeat("00", 28),
		"90000000000000000400000000000000" + "03000000000000000000000000000000" + "00000000010000000000000001000000" + "0000000000000000" +
			"03000000000000000000400000000000" + "0020000000000000" + strings.Repeat("00", 36) + "8081000001000000" + strings.Repeat("00", 12) + "0002000000000000",
		"20000000000000000600000000000000" + "00000000000000004100000000000000",
	} {
		if got := hex.EncodeToString(k.answers[i]); got != want {
			t.Errorf("answer %d\n%s, not\n%s", i, got, want)
		}
	}
}

func TestResend(t *testing.T) {
	k := &kernel{}
	if err := Resend(k); err != nil || len(k.answers) != 1 || order.Uint32(k.answers[0][4:]) != notifyResend {
		t.Errorf("%v, after saying %x", err, k.answers)
	}
	k.old = true
	if err := Resend(k); !errors.Is(err, ErrNoResend) {
		t.Errorf("on an old kernel: %v", err)
	}
}

// TestBounds: what is beyond the limits waits in the kernel, and is fetched when there is room.
func TestBounds(t *testing.T) {
	l, m, k, s := testSession(t)
	m.held = true
	for i := range 3 * maxBackground {
		k.asks = append(k.asks, write(uint64(2*i+2), 0, strings.Repeat("x", 512), 0))
	}
	if err := s.Serve(); err != nil {
		t.Fatal(err)
	}
	l.settle()
	if s.calls != maxBackground {
		t.Fatalf("%d requests in service", s.calls)
	}
	m.release()
	l.settle()
	if len(k.answers) != 3*maxBackground || !s.Idle() || s.memory != 0 {
		t.Errorf("%d answers, %d requests and %d bytes in service", len(k.answers), s.calls, s.memory)
	}
	m.held = true
	for i := range 40 {
		k.asks = append(k.asks, write(uint64(2*i+2), 0, strings.Repeat("x", MaxWrite), 0))
	}
	if err := s.Serve(); err != nil {
		t.Fatal(err)
	}
	if s.memory > maxMemory+MaxWrite {
		t.Errorf("%d bytes in service", s.memory)
	}
	m.release()
	l.settle()
	if len(k.asks) != 0 || !s.Idle() {
		t.Errorf("%d requests left, %d in service", len(k.asks), s.calls)
	}
}

// TestPool: sessions whose devices hang never take all of the memory that they share, and whoever has nothing in
// service can always begin.
func TestPool(t *testing.T) {
	pool, longest := NewPool(), write(2, 0, strings.Repeat("x", MaxWrite), 0)
	fill := func() *Session {
		l, m, k, _ := testSession(t)
		m.held = true
		s := New(l, pool, k, m, State{Path: []string{"data", "vol"}})
		k.asks = slices.Repeat([][]byte{longest}, 40)
		if err := s.Serve(); err != nil {
			t.Fatal(err)
		}
		return s
	}
	if alone := fill(); alone.memory < maxMemory {
		t.Errorf("alone a session has %d bytes in service", alone.memory)
	}
	total := maxMemory
	for i := range 100 {
		s := fill()
		if s.memory < MaxWrite {
			t.Fatalf("session %d has to wait for others", i)
		}
		total += s.memory
	}
	if total > PoolMemory-MaxWrite+101*Memory || pool.Limit-pool.used < 128<<10 {
		t.Errorf("%d bytes in service, and %d are left", total, pool.Limit-pool.used)
	}
}

func TestFailAndEnd(t *testing.T) {
	l, m, k, s := testSession(t)
	s.Fail(block.ErrGone)
	k.asks, k.gone = [][]byte{read(2, 0, 512)}, true
	if err := s.Serve(); !errors.Is(err, ErrEnded) {
		t.Errorf("after the end: %v", err)
	}
	l.settle()
	if len(m.ops) != 0 || !s.Idle() || len(k.answers) != 1 || answered(k.answers[0]) != syscall.EIO {
		t.Errorf("%q, %x", m.ops, k.answers)
	}
	if err := s.Serve(); !errors.Is(err, ErrEnded) {
		t.Errorf("again: %v", err)
	}
}

func TestResize(t *testing.T) {
	l, m, k, s := testSession(t)
	bigger := &memory{loop: l, data: make([]byte, 8<<20), info: block.Info{Size: 8 << 20, BlockSize: 512}}
	if err := s.SetDevice(bigger); err != nil {
		t.Fatal(err)
	}
	k.asks = [][]byte{ask(opGetattr, 2, 3, uint32(0), uint32(0), uint64(0)), read(4, 7<<20, 512)}
	if err := s.Serve(); err != nil {
		t.Fatal(err)
	}
	l.settle()
	store, drop, attributes := k.answers[0], k.answers[1], k.answers[2]
	if order.Uint32(store[4:]) != notifyStore || order.Uint64(store[outHeaderSize+8:]) != 8<<20-1 ||
		order.Uint32(drop[4:]) != notifyInvalInode || order.Uint64(attributes[outHeaderSize+24:]) != 8<<20 {
		t.Errorf("%x", k.answers[:3])
	}
	if len(bigger.ops) != 1 || len(m.ops) != 0 {
		t.Errorf("asked %q and %q", m.ops, bigger.ops)
	}
}

// FuzzRequests: whatever is read, each request gets one answer or none, and nothing outside of the device is touched.
func FuzzRequests(f *testing.F) {
	f.Add(write(2, 512, strings.Repeat("a", 512), 0))
	f.Add(read(2, 0, 512))
	f.Add(fallocate(2, 0, 1<<62, fallocPunchHole|fallocKeepSize))
	f.Add(ask(opLookup, 2, 1<<63, "a"))
	f.Add([]byte{1, 2, 3})
	f.Fuzz(func(t *testing.T, b []byte) {
		l, _, k, s := testSession(nil)
		k.asks = [][]byte{b}
		if err := s.Serve(); err != nil {
			t.Fatal(err)
		}
		l.settle()
		if len(k.answers) > 1 || !s.Idle() {
			t.Errorf("%d answers", len(k.answers))
		}
	})
}

func BenchmarkWrite4K(b *testing.B) {
	l, m, k, s := testSession(nil)
	m.quiet = true
	request := write(2, 512, strings.Repeat("a", 4096), 0)
	one := repeated{request: request}
	s.conn = &one
	_ = k
	b.ReportAllocs()
	for b.Loop() {
		one.left = 1
		if err := s.Serve(); err != nil {
			b.Fatal(err)
		}
		l.settle()
	}
}

// repeated is a Conn that asks for the same again.
type repeated struct {
	request []byte
	left    int
}

func (r *repeated) Read(head, data []byte) (int, error) {
	if r.left == 0 {
		return 0, syscall.EAGAIN
	}
	r.left--
	n := copy(head, r.request)
	return n + copy(data, r.request[n:]), nil
}
func (r *repeated) Write(head, data []byte) (int, error) { return len(head) + len(data), nil }

func describe(r *block.Request) string {
	s := fmt.Sprintf("%v %d+%d", r.Op, r.Offset, r.Length)
	if r.Flags&block.FUA != 0 {
		s += " fua"
	}
	if r.Flags&block.Unmap != 0 {
		s += " unmap"
	}
	return s
}

func answered(b []byte) syscall.Errno { return syscall.Errno(-int32(order.Uint32(b[4:]))) }

// scarce is a loop with room for one of the longest requests.
type scarce struct {
	*eventLoop
	t    *testing.T
	used int
}

func (l *scarce) has(n int) bool { return l.used+n <= MaxWrite }

func (l *scarce) Alloc(n int) []byte {
	if !l.has(n) {
		l.t.Errorf("%d bytes are taken when %d are in use", n, l.used)
	}
	l.used += n
	return l.eventLoop.Alloc(n)
}

func (l *scarce) Free(b []byte) {
	l.used -= len(b)
	l.eventLoop.Free(b)
}

// TestScarceMemory: requests wait for each other, and never make the loop get more memory.
func TestScarceMemory(t *testing.T) {
	l := &scarce{eventLoop: newEventLoop(), t: t}
	m := &memory{loop: l, data: make([]byte, 4<<20), info: block.Info{Size: 4 << 20, BlockSize: 512}}
	page := strings.Repeat("a", 4096)
	k := &kernel{asks: [][]byte{write(2, 0, page, 0), write(4, 4096, page, 0), read(6, 0, 8192)}}
	s := New(l, NewPool(), k, m, State{Path: []string{"data", "vol"}})
	s.Has = l.has
	if err := s.Serve(); err != nil {
		t.Fatal(err)
	}
	l.settle()
	if len(k.answers) != 3 || string(k.answers[2][outHeaderSize:]) != page+page {
		t.Errorf("%d answers, or other data than was written", len(k.answers))
	}
}
