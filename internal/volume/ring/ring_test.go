package ring

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	_ "github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/block/blocktest"
)

// machines runs a test on both kinds of loop.
func machines(t *testing.T, test func(t *testing.T, l *Loop)) {
	for name, o := range map[string]Options{"uring": {}, "sleeping": {Spin: -1}, "plain": {Plain: true}} {
		t.Run(name, func(t *testing.T) { test(t, start(t, o)) })
	}
}

func start(t testing.TB, o Options) *Loop {
	t.Helper()
	if o.Memory == 0 {
		o.Memory = 8 << 20
	}
	l, err := Start(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	if _, plain := l.machine.(*plain); plain && !o.Plain {
		t.Fatalf("no io_uring: %q", l.Conditions())
	}
	return l
}

func file(t testing.TB, size int64) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "disk")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, size); err != nil {
		t.Fatal(err)
	}
	return path
}

func open(t testing.TB, l *Loop, path string, o DiskOptions) *Disk {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	d, err := l.Open(ctx, path, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeDisk(t, l, d) })
	return d
}

func closeDisk(t testing.TB, l *Loop, d *Disk) {
	done := make(chan struct{})
	if err := l.Do(func() {
		if d.fd < 0 {
			close(done)
			return
		}
		d.Close(func() { close(done) })
	}); err != nil {
		t.Error(err)
		return
	}
	<-done
}

// do for blocktest.
func do(t testing.TB, l *Loop) func(func(func())) {
	return func(f func(func())) {
		done := make(chan struct{})
		if err := l.Do(func() { f(func() { close(done) }) }); err != nil {
			t.Error(err)
			return
		}
		<-done
	}
}

func TestDisk(t *testing.T) {
	for _, size := range []int{0, 4096} {
		machines(t, func(t *testing.T, l *Loop) {
			blocktest.All(t, func(t *testing.T) *blocktest.Bench {
				d := open(t, l, file(t, 8<<20), DiskOptions{BlockSize: size})
				return &blocktest.Bench{Loop: l, Device: d, Do: do(t, l)}
			})
		})
	}
}

// TestZeroByWriting where the disk can do nothing better.
func TestZeroByWriting(t *testing.T) {
	l := start(t, Options{})
	blocktest.All(t, func(t *testing.T) *blocktest.Bench {
		d := open(t, l, file(t, 8<<20), DiskOptions{})
		d.noPunch, d.noZeroRange, d.info.FastZero = true, true, false
		return &blocktest.Bench{Loop: l, Device: d, Do: do(t, l)}
	})
}

// TestLock: a disk has one user, and its successor waits for it.
func TestLock(t *testing.T) {
	l := start(t, Options{})
	path := file(t, 1<<20)
	first := open(t, l, path, DiskOptions{})
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := l.Open(ctx, path, DiskOptions{}); !errors.Is(err, ErrInUse) {
		t.Errorf("a second one: %v", err)
	}
	got := make(chan error)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		d, err := l.Open(ctx, path, DiskOptions{})
		if err == nil {
			closeDisk(t, l, d)
		}
		got <- err
	}()
	closeDisk(t, l, first)
	if err := <-got; err != nil {
		t.Errorf("after the first has gone: %v", err)
	}
}

func TestBadDisks(t *testing.T) {
	l := start(t, Options{})
	dir := t.TempDir()
	empty := filepath.Join(dir, "empty")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{filepath.Join(dir, "none"), dir, empty, "/dev/null"} {
		if d, err := l.Open(context.Background(), path, DiskOptions{}); err == nil {
			t.Errorf("%s was opened: %+v", path, d.Info())
		}
	}
}

// TestErrors of the kernel have their class.
func TestErrors(t *testing.T) {
	machines(t, func(t *testing.T, l *Loop) {
		path := file(t, 1<<20)
		d := open(t, l, path, DiskOptions{})
		if err := os.Truncate(path, 4096); err != nil {
			t.Fatal(err)
		}
		if err := request(t, l, d, block.Read, 8192, 4096); !errors.Is(err, block.ErrGone) {
			t.Errorf("a read of what was cut off: %v", err)
		}
		ro := open(t, l, file(t, 1<<20), DiskOptions{ReadOnly: true})
		if err := request(t, l, ro, block.Write, 0, 4096); !errors.Is(err, block.ErrGone) {
			t.Errorf("a write to a disk that was opened for reading: %v", err)
		}
	})
}

type waiter struct {
	block.Request
	done chan error
}

func (w *waiter) Completed(r *block.Request) { w.done <- r.Err }

func request(t testing.TB, l *Loop, d block.Device, op block.Op, offset, length int64) error {
	w := &waiter{done: make(chan error, 1)}
	w.Op, w.Offset, w.Length, w.Owner = op, offset, length, w
	if err := l.Do(func() {
		w.Data = l.Alloc(int(length))
		d.Submit(&w.Request)
	}); err != nil {
		t.Fatal(err)
	}
	err := <-w.done
	_ = l.Do(func() { l.Free(w.Data) })
	return err
}

// TestTimers fire in order, not before their time, and not after Stop.
func TestTimers(t *testing.T) {
	machines(t, func(t *testing.T, l *Loop) {
		const n = 200
		var fired []int
		timers := make([]block.Timer, n)
		done := make(chan struct{})
		order := rand.Perm(n)
		_ = l.Do(func() {
			begin := l.Now()
			at := func(i int) time.Duration { return begin + time.Duration(i)*50*time.Microsecond }
			for _, i := range order {
				timers[i].Fire = func() {
					if l.Now() < at(i) {
						t.Errorf("timer %d is early", i)
					}
					fired = append(fired, i)
					if i == n-1 {
						close(done)
					}
				}
				l.Set(&timers[i], begin)
				l.Set(&timers[i], at(i))
			}
			for i := 0; i < n; i += 3 {
				l.Stop(&timers[i])
				l.Stop(&timers[i])
			}
		})
		<-done
		last := -1
		for _, i := range fired {
			if i <= last || i%3 == 0 {
				t.Fatalf("fired: %d", fired)
			}
			last = i
		}
		if len(fired) != n-(n+2)/3 {
			t.Errorf("%d of %d have fired", len(fired), n)
		}
	})
}

// TestTimeOfEvents: what comes after a long wait is told the time then, not that of the turn before: who waits for a disk until a
// time would give it up too early.
func TestTimeOfEvents(t *testing.T) {
	machines(t, func(t *testing.T, l *Loop) {
		const wait = 50 * time.Millisecond
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		timer := block.Timer{Fire: func() {}}
		told := make(chan time.Duration, 1)
		var begin time.Duration
		_ = l.Call(func() {
			begin = l.Now()
			l.Set(&timer, begin+time.Hour) // the loop has to know the time before it waits
			l.Watch(int(r.Fd()), func() bool { told <- l.Now(); return false })
		})
		time.Sleep(wait) // what is measured is time that passes
		_ = w.Close()
		if now := <-told; now < begin+wait {
			t.Errorf("an event after %v is told that %v have passed", wait, now-begin)
		}
		_ = l.Call(func() { l.Stop(&timer) })
	})
}

// TestCalls of other goroutines come in order, and none is lost.
func TestCalls(t *testing.T) {
	machines(t, func(t *testing.T, l *Loop) {
		const goroutines, calls = 4, 2000
		last := [goroutines]int{}
		done := make(chan struct{})
		for g := range goroutines {
			go func() {
				for i := range calls {
					_ = l.Do(func() {
						if last[g] != i {
							t.Errorf("call %d of goroutine %d after %d", i, g, last[g]-1)
						}
						last[g] = i + 1
					})
				}
				_ = l.Call(func() {})
				done <- struct{}{}
			}()
		}
		for range goroutines {
			<-done
		}
		if last != [goroutines]int{calls, calls, calls, calls} {
			t.Errorf("done: %d", last)
		}
		l.Close()
		if err := l.Do(func() { t.Error("called after Close") }); !errors.Is(err, ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
}

// TestMemory: blocks never overlap, are aligned, and all of them come back.
func TestMemory(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a := arena{short: func() {}}
		if err := a.start(4 << 20); err != nil {
			t.Fatal(err)
		}
		defer a.unmap()
		var have [][]byte
		for i := range rapid.IntRange(1, 400).Draw(t, "steps") {
			if len(have) > 0 && rapid.IntRange(0, 2).Draw(t, "free") > 0 {
				n := rapid.IntRange(0, len(have)-1).Draw(t, "which")
				b := have[n]
				if b[0] != b[len(b)-1] || b[0] != byte(len(b)/512) {
					t.Fatal("somebody else has written to this block")
				}
				a.free(b)
				have = append(have[:n], have[n+1:]...)
				continue
			}
			b, err := a.alloc(512 << rapid.IntRange(0, 11).Draw(t, "size"))
			if err != nil {
				t.Fatal(err)
			}
			if uintptr(unsafe.Pointer(&b[0]))%block.Align != 0 {
				t.Fatalf("block %d begins at %p", i, &b[0])
			}
			b[0], b[len(b)-1] = byte(len(b)/512), byte(len(b)/512)
			have = append(have, b)
		}
		for _, b := range have {
			a.free(b)
		}
		regions := len(a.regions)
		if b, err := a.alloc(4 << 20); err != nil || len(a.regions) != regions {
			t.Fatalf("after all was given back there is no room for %d bytes", len(b))
		}
	})
}

// echo sends back what it receives.
type echo struct {
	s      *Stream
	buffer []byte
	loop   *Loop
	closed chan struct{}
}

func (e *echo) Received(n int, err error) {
	if err != nil {
		e.s.Close()
		return
	}
	if e.s.Send([][]byte{e.buffer[:n/2], nil, e.buffer[n/2 : n]}) {
		e.s.Receive(e.buffer)
	}
}
func (e *echo) Sent(err error) {
	if err != nil {
		e.s.Close()
		return
	}
	e.s.Receive(e.buffer)
}
func (e *echo) Closed() {
	e.loop.Free(e.buffer)
	close(e.closed)
}

func TestStream(t *testing.T) {
	machines(t, func(t *testing.T, l *Loop) {
		fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		e := &echo{loop: l, closed: make(chan struct{})}
		_ = l.Call(func() {
			e.buffer = l.Alloc(1 << 20)
			e.s = l.Stream(fds[0], e)
			e.s.Receive(e.buffer)
		})
		client := os.NewFile(uintptr(fds[1]), "client")
		defer client.Close()
		sent := make([]byte, 8<<20) // more than a socket holds: the echo has to wait for us
		for i := range sent {
			sent[i] = byte(rand.Uint32())
		}
		go func() { _, _ = client.Write(sent) }()
		got := make([]byte, len(sent))
		for n := 0; n < len(got); {
			m, err := client.Read(got[n:])
			if err != nil {
				t.Fatal(err)
			}
			n += m
		}
		if !bytes.Equal(got, sent) {
			t.Error("other bytes have come back")
		}
		client.Close()
		<-e.closed
	})
}

// TestStreamIsClosedFromHere while it waits for the client.
func TestStreamIsClosedFromHere(t *testing.T) {
	machines(t, func(t *testing.T, l *Loop) {
		fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Close(fds[1])
		e := &echo{loop: l, closed: make(chan struct{})}
		_ = l.Call(func() {
			e.buffer = l.Alloc(4096)
			e.s = l.Stream(fds[0], e)
			e.s.Receive(e.buffer)
		})
		_ = l.Call(func() { e.s.Close() })
		<-e.closed
	})
}

// TestIdle: a loop that has nothing to do takes no processor time: R4.
func TestIdle(t *testing.T) {
	l := start(t, Options{})
	var before, after unix.Rusage
	usage := func(u *unix.Rusage) { _ = l.Call(func() { _ = unix.Getrusage(unix.RUSAGE_THREAD, u) }) }
	usage(&before)
	time.Sleep(300 * time.Millisecond) // what is measured is time that passes
	usage(&after)
	used := time.Duration(after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano())
	if used > 5*time.Millisecond {
		t.Errorf("an idle loop has used %v in 300 ms", used)
	}
}

// TestCollector of garbage stops all of Go for a moment: a loop that waits, busily or not, lets it.
func TestCollector(t *testing.T) {
	l := start(t, Options{})
	for range 20 {
		_ = l.Call(func() {}) // now it waits as a busy loop does
		begin := time.Now()
		runtime.GC()
		if took := time.Since(begin); took > 5*time.Second {
			t.Fatalf("a collection took %v", took)
		}
	}
}

// TestNoAllocations: R5. Each request also does what the loop does only now and then, so that the speed of the
// machine does not decide what is counted.
func TestNoAllocations(t *testing.T) {
	l := start(t, Options{})
	d := open(t, l, file(t, 1<<20), DiskOptions{})
	_ = request(t, l, d, block.Write, 0, 1<<20)
	s := &series{d: d, done: make(chan struct{})}
	run := func() {
		s.left = 200
		_ = l.Do(s.next)
		<-s.done
	}
	_ = l.Call(func() { s.Data = l.Alloc(4096) })
	s.Op, s.Length, s.Owner = block.Read, 4096, s
	run()
	if n := testing.AllocsPerRun(5, run); n > 5 {
		t.Errorf("%v allocations in 200 requests", n)
	}
}

type series struct {
	block.Request
	d    *Disk
	left int
	done chan struct{}
}

func (s *series) next() {
	s.d.end.seen = 0 // the file is measured again
	s.d.Submit(&s.Request)
	s.d.loop.look()
}

func (s *series) Completed(*block.Request) {
	if s.left--; s.left == 0 {
		s.done <- struct{}{}
		return
	}
	s.next()
}

// TestCourtesy is kept where it pays, and tried more rarely where it does not.
func TestCourtesy(t *testing.T) {
	runtime.LockOSThread() // for good: the thread ends with the test
	c := newCourtesy()
	c.close()
	never := filepath.Join(t.TempDir(), "schedstat") // this machine may be busy
	if err := os.WriteFile(never, []byte("1 0 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var err error
	if c.stat, err = unix.Open(never, unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
		t.Fatal(err)
	}
	defer c.close()
	turns := func(windows, requests int) {
		for range windows * courtesyWindow {
			c.turn(requests)
		}
	}
	class := func() uintptr {
		policy, _, _ := unix.RawSyscall(unix.SYS_SCHED_GETSCHEDULER, 0, 0, 0)
		return policy
	}
	turns(1, 1)
	if class() != schedBatch {
		t.Fatal("it is never tried")
	}
	turns(100, 20)
	if class() != schedBatch {
		t.Error("it was given up although a turn does 20 times as much")
	}
	turns(1, 1)
	if class() != schedOther {
		t.Error("it was kept although a turn does no more")
	}
	tries := 0
	for range 1000 {
		turns(1, 1)
		if c.batch {
			tries++
		}
	}
	if tries < 3 || tries > 20 {
		t.Errorf("in 1000 windows it was tried %d times in vain", tries)
	}
}

// What a stream has sent is the collector's, and nothing that is left in the loop's own memory leads there. It used to, and
// the runtime ended the process: "found pointer to free object".
func TestCollectorAndStreams(t *testing.T) {
	machines(t, func(t *testing.T, l *Loop) {
		pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		closed := make(chan struct{})
		var s *Stream
		if err := l.Call(func() { s = l.Stream(pair[0], quiet(closed)) }); err != nil {
			t.Fatal(err)
		}
		collecting := make(chan struct{})
		go func() {
			defer close(collecting)
			for range 30 {
				runtime.GC()
			}
		}()
		into := make([]byte, 64<<10)
		for done := false; !done; {
			select {
			case <-collecting:
				done = true
			default:
			}
			sent := 0
			_ = l.Call(func() {
				var parts [][]byte
				for range 50 {
					parts = append(parts, bytes.Repeat([]byte("x"), 100))
				}
				if s.Send(parts) {
					sent = 5000
				}
			})
			for sent > 0 {
				n, err := unix.Read(pair[1], into)
				if err != nil {
					t.Fatal(err)
				}
				sent -= n
			}
		}
		_ = l.Do(s.Close)
		<-closed
		_ = unix.Close(pair[1])
	})
}

type quiet chan struct{}

func (quiet) Received(int, error) {}
func (quiet) Sent(error)          {}
func (q quiet) Closed()           { close(q) }
