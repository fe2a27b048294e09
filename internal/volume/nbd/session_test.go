package nbd

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	_ "github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// ledger is a loop that knows what memory is out.
type ledger struct {
	*volsim.Loop
	out map[*byte]int
}

func (l *ledger) Alloc(n int) []byte {
	b := l.Loop.Alloc(n)
	l.out[&b[0]] = n
	return b
}

func (l *ledger) Free(b []byte) {
	if l.out[&b[0]] != len(b) {
		panic(fmt.Sprintf("%d bytes are freed that are not out", len(b)))
	}
	delete(l.out, &b[0])
	for i := range min(len(b), 64) {
		b[i] = 0xdd // whoever still looks at it sees that
	}
	l.Loop.Free(b)
}

// faulty fails what its test wants.
type faulty struct {
	block.Device
	loop block.Loop
	err  func(*block.Request) error
	hold []*block.Request
	held bool
}

func (f *faulty) Submit(r *block.Request) {
	if f.held {
		f.hold = append(f.hold, r)
		return
	}
	if f.err != nil {
		if err := f.err(r); err != nil {
			f.loop.Complete(r, err)
			return
		}
	}
	f.Device.Submit(r)
}

func (f *faulty) letGo() {
	f.held = false
	for _, r := range f.hold {
		f.Submit(r)
	}
	f.hold = nil
}

type bench struct {
	loop    *ledger
	memory  *block.Memory
	device  *faulty
	session *Session
	config  Config
}

func newBench() *bench {
	b := &bench{loop: &ledger{volsim.NewLoop(time.Hour), map[*byte]int{}}}
	b.memory = &block.Memory{Loop: b.loop, Data: make([]byte, 1<<20)}
	b.device = &faulty{Device: b.memory, loop: b.loop}
	exports := []*Export{{Name: "web", Description: "data of web", Device: b.device}, {Name: "old", Device: b.device, ReadOnly: true}}
	b.config = Config{Loop: b.loop, Exports: func() []*Export { return exports }}
	b.session = New(b.config)
	return b
}

// send bytes in pieces, and return what comes back.
func (b *bench) send(data []byte, piece int) (back []byte) {
	collect := func() {
		for b.loop.Step() {
		}
		for out := b.session.Output(); len(out) > 0; out = b.session.Output() {
			for _, part := range out {
				back = append(back, part...)
			}
			b.session.Sent()
			for b.loop.Step() {
			}
		}
	}
	collect()
	for len(data) > 0 {
		space := b.session.Space()
		if len(space) == 0 {
			return back
		}
		n := copy(space[:min(len(space), piece)], data)
		data = data[n:]
		b.session.Received(n)
		collect()
	}
	return back
}

// move the session to another process while the client sends data.
func (b *bench) move(t *rapid.T, data []byte, piece int) (back, rest []byte) {
	b.session.Part()
	back = b.send(nil, piece)
	for !b.session.Parted() {
		n := min(len(data), piece, len(b.session.Space()))
		if n == 0 {
			t.Fatal("N6: a session wants nothing, and does not part")
		}
		back, data = append(back, b.send(data[:n], piece)...), data[n:]
	}
	s, err := Resume(b.config, b.session.Export(), b.session.State())
	if err != nil {
		t.Fatal(err)
	}
	b.session = s
	return back, data
}

// hello up to the transmission phase.
func (b *bench) hello(options ...uint32) {
	hello := be.AppendUint32(nil, flagFixedNewstyle|flagNoZeroes)
	for _, o := range options {
		hello = append(hello, option(o, nil)...)
	}
	context := append(str("web"), 0, 0, 0, 1)
	hello = append(hello, option(optSetContext, append(context, str(allocation)...))...)
	b.send(append(hello, option(optGo, append(str("web"), 0, 0))...), 1<<20)
	if b.session.Export() == nil {
		panic("the session does not begin")
	}
}

func str(s string) []byte { return append(be.AppendUint32(nil, uint32(len(s))), s...) }

func option(number uint32, data []byte) []byte {
	b := be.AppendUint32(be.AppendUint64(nil, magicOption), number)
	return append(be.AppendUint32(b, uint32(len(data))), data...)
}

func command(extended bool, flags, command uint16, cookie, offset, length uint64, payload []byte) []byte {
	magic := uint32(magicRequest)
	if extended {
		magic = magicExtended
	}
	b := be.AppendUint16(be.AppendUint16(be.AppendUint32(nil, magic), flags), command)
	b = be.AppendUint64(be.AppendUint64(b, cookie), offset)
	if extended {
		b = be.AppendUint64(b, length)
	} else {
		b = be.AppendUint32(b, uint32(length))
	}
	return append(b, payload...)
}

// TestConversations are bytes, as they are on the wire.
func TestConversations(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		b := newBench()
		extended := false
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			number := func(key string) (n uint64) {
				if d.HasArg(key) {
					var text string
					d.ScanArgs(t, key, &text)
					var err error
					if n, err = strconv.ParseUint(text, 0, 64); err != nil {
						d.Fatalf(t, "%v", err)
					}
				}
				return n
			}
			var out []byte
			switch d.Cmd {
			case "connect":
				b = newBench()
				b.session.NeedTLS = d.HasArg("tls")
				extended = false
				out = b.send(nil, 1)
			case "secured":
				if !b.session.StartsTLS() {
					d.Fatalf(t, "the session does not want TLS")
				}
				b.session = Secured(b.session, b.config)
			case "raw":
				raw, err := hex.DecodeString(strings.Join(strings.Fields(d.Input), ""))
				if err != nil {
					d.Fatalf(t, "%v", err)
				}
				out = b.send(raw, 1<<20)
			case "option":
				var data []byte
				for _, a := range d.CmdArgs[1:] {
					switch a.Key {
					case "string":
						data = append(data, str(a.Vals[0])...)
					case "text":
						data = append(data, a.Vals[0]...)
					case "u16":
						data = be.AppendUint16(data, uint16(number("u16")))
					case "u32":
						data = be.AppendUint32(data, uint32(number("u32")))
					}
				}
				n, err := strconv.Atoi(d.CmdArgs[0].Key)
				if err != nil {
					d.Fatalf(t, "%v", err)
				}
				extended = extended || n == optExtended
				out = b.send(option(uint32(n), data), 1<<20)
			case "command":
				n, err := strconv.Atoi(d.CmdArgs[0].Key)
				if err != nil {
					d.Fatalf(t, "%v", err)
				}
				payload := bytes.Repeat([]byte{byte(number("byte"))}, int(number("payload")))
				out = b.send(command(extended, uint16(number("flags")), uint16(n), number("cookie"), number("offset"), number("length"), payload), 1000)
			default:
				d.Fatalf(t, "no verb %q", d.Cmd)
			}
			text := dump(out)
			if err := b.session.Err(); err != nil {
				text += "error: " + err.Error() + "\n"
			}
			if b.session.Done() {
				text += "closed\n"
			}
			return text
		})
	})
}

// dump of bytes: 32 a line, long runs of one value by their number.
func dump(b []byte) string {
	var s strings.Builder
	for len(b) > 0 {
		run := len(b) - len(bytes.TrimLeft(b, string(b[:1])))
		if b[0] >= 0x80 { // no rune
			for run = 0; run < len(b) && b[run] == b[0]; run++ {
			}
		}
		if run > 64 {
			fmt.Fprintf(&s, "%02x × %d\n", b[0], run)
			b = b[run:]
			continue
		}
		n := min(32, len(b))
		fmt.Fprintf(&s, "%x\n", b[:n])
		b = b[n:]
	}
	return s.String()
}

// TestPieces: however the bytes of a client are cut, and whichever process gets them, the answers are the same.
func TestPieces(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		extended := rapid.Bool().Draw(t, "extended")
		var all []byte
		count := rapid.IntRange(1, 20).Draw(t, "commands")
		for i := range count {
			kind := rapid.SampledFrom([]uint16{cmdRead, cmdWrite, cmdFlush, cmdTrim, cmdCache, cmdWriteZeroes, cmdBlockStatus, 77}).Draw(t, "command")
			offset := uint64(rapid.IntRange(0, 2049).Draw(t, "offset")) * 512
			length := uint64(rapid.IntRange(0, 300).Draw(t, "length")) * 512
			flags := rapid.SampledFrom([]uint16{0, 0, 0, cmdFUA, cmdNoHole, cmdFast, cmdOne, cmdDF}).Draw(t, "flags")
			var payload []byte
			if kind == cmdWrite {
				payload = bytes.Repeat([]byte{byte(i + 1)}, int(length))
				if extended {
					flags |= cmdPayload * uint16(i%2) // some clients leave it out
				}
			}
			all = append(all, command(extended, flags, kind, uint64(i), offset, length, payload)...)
		}
		var back [2]map[uint64]string
		var left [2][]byte
		for i, piece := range []int{1 << 20, rapid.IntRange(1, 40_000).Draw(t, "piece")} {
			b := newBench()
			if extended {
				b.hello(optExtended)
			} else {
				b.hello(optStructured)
			}
			var answers []byte
			rest := all
			if i == 1 {
				at := rapid.IntRange(0, len(all)).Draw(t, "moves at")
				answers = b.send(all[:at], piece)
				back, unsent := b.move(t, all[at:], piece)
				answers, rest = append(answers, back...), unsent
			}
			back[i] = replies(t, append(answers, b.send(rest, piece)...))
			left[i] = b.memory.Data
			if err := b.session.Err(); err != nil || len(back[i]) != count {
				t.Fatalf("N1: %d replies to %d requests: %v", len(back[i]), count, err)
			}
			if len(b.loop.out) != 0 {
				t.Fatalf("%d pieces of memory are still out", len(b.loop.out))
			}
		}
		if !maps.Equal(back[0], back[1]) || !bytes.Equal(left[0], left[1]) {
			t.Fatal("the pieces make a difference")
		}
	})
}

// replies by cookie. They come in any order: what is refused does not wait for the device.
func replies(t *rapid.T, b []byte) map[uint64]string {
	all := map[uint64]string{}
	for len(b) > 0 {
		n := 16
		switch be.Uint32(b) {
		case magicSimple:
		case magicStructured:
			n = 20 + int(be.Uint32(b[16:]))
		case magicChunk:
			n = 32 + int(be.Uint64(b[24:]))
		default:
			t.Fatalf("a reply begins with %x", b[:4])
		}
		cookie := be.Uint64(b[8:])
		if all[cookie] != "" {
			t.Fatalf("N1: request %d has two replies", cookie)
		}
		all[cookie], b = string(b[:n]), b[n:]
	}
	return all
}

// TestBounds: N2. A client that takes no replies is soon read no further, and goes on when it takes them.
func TestBounds(t *testing.T) {
	for name, c := range map[string]struct {
		length  uint64
		command uint16
		flags   uint16
	}{"many": {512, cmdRead, 0}, "large": {1 << 20, cmdRead, 0}, "flushes": {0, cmdFlush, 0}} {
		t.Run(name, func(t *testing.T) {
			b := newBench()
			b.hello()
			sent, replies := 0, 0
			one := command(false, c.flags, c.command, 1, 0, c.length, nil)
			for range 100_000 {
				space := b.session.Space()
				if len(space) < len(one) {
					break
				}
				b.session.Received(copy(space, one))
				sent++
				for b.loop.Step() {
				}
			}
			bytes := 0
			for _, n := range b.loop.out {
				bytes += n
			}
			if sent == 100_000 || b.session.requests > mostRequests || bytes > mostBytes+1<<20 {
				t.Fatalf("%d requests were taken, %d are kept with %d bytes", sent, b.session.requests, bytes)
			}
			for out := b.session.Output(); len(out) > 0; out = b.session.Output() {
				for _, part := range out {
					replies += len(part)
				}
				b.session.Sent()
				for b.loop.Step() {
				}
			}
			if want := sent * (16 + int(c.length)*(1-int(c.command)/cmdFlush)); replies != want {
				t.Errorf("%d bytes of replies to %d requests, want %d", replies, sent, want)
			}
		})
	}
}

// TestNoMemory is an error for one request.
func TestNoMemory(t *testing.T) {
	b := newBench()
	none := false
	b.config.Alloc = func(n int) []byte {
		if none {
			return nil
		}
		return b.loop.Alloc(n)
	}
	b.session = New(b.config)
	b.hello()
	for _, none = range []bool{true, false} {
		want := uint32(0)
		if none {
			want = errMemory
		}
		back := b.send(command(false, 0, cmdWrite, 7, 0, 8192, make([]byte, 8192)), 5000)
		if len(back) != 16 || be.Uint32(back[4:]) != want {
			t.Errorf("without memory %t: answer %x", none, back)
		}
	}
}

// TestErrors of the device reach the client as what they are, and later requests work.
func TestErrors(t *testing.T) {
	for _, o := range []uint32{0, optStructured, optExtended} {
		b := newBench()
		if o == 0 {
			b.hello()
		} else {
			b.hello(o)
		}
		for err, want := range map[error]uint32{
			block.ErrIO: errIO, block.ErrGone: errIO, block.ErrFenced: errIO, block.ErrNoSpace: errNoSpace,
			block.ErrReadOnly: errPermission, fmt.Errorf("disk a: %w", block.ErrNotFast): errUnsupported, errors.New("odd"): errIO,
		} {
			b.device.err = func(*block.Request) error { return err }
			got := b.send(command(o == optExtended, 0, cmdRead, 5, 0, 512, nil), 100)
			if !bytes.Contains(got, be.AppendUint32(nil, want)) || len(got) > 60 {
				t.Errorf("%v came as %x", err, got)
			}
		}
		b.device.err = nil
		if got := b.send(command(o == optExtended, 0, cmdRead, 6, 0, 512, nil), 100); len(got) < 512 {
			t.Errorf("after errors a read brings %x", got)
		}
	}
}

// TestVanish: whenever a client goes, its requests are completed and its memory comes back.
func TestVanish(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := newBench()
		b.hello()
		b.device.held = true
		var all []byte
		for i := range 10 {
			if i%2 == 0 {
				all = append(all, command(false, 0, cmdWrite, uint64(i), 0, 200<<10, make([]byte, 200<<10))...)
			} else {
				all = append(all, command(false, 0, cmdRead, uint64(i), 0, 8192, nil)...)
			}
		}
		b.send(all[:rapid.IntRange(0, len(all)).Draw(t, "sent")], rapid.SampledFrom([]int{1 << 20, 50_000}).Draw(t, "piece"))
		lent := len(b.session.Space()) > 0
		orderly, told := rapid.Bool().Draw(t, "orderly"), false
		b.session.Ready = func() { told = true }
		if orderly {
			b.session.Close()
		} else {
			b.session.Hangup()
		}
		held := len(b.device.hold) > 0
		if held && b.session.Done() {
			t.Fatal("done while the device has requests")
		}
		b.session.Output()
		b.session.Sent()
		told = false
		b.device.letGo()
		b.loop.RunFor(time.Second)
		if held && !told {
			t.Fatal("nobody is told that the last request has ended")
		}
		b.send(nil, 1)
		if !b.session.Done() {
			t.Fatal("not done")
		}
		if lent {
			b.session.Received(0)
		}
		if len(b.loop.out) != 0 {
			t.Fatalf("%d pieces of memory are still out", len(b.loop.out))
		}
	})
}

// FuzzSession: no bytes make it panic, forget memory, or write where nobody asked to.
func FuzzSession(f *testing.F) {
	hello := be.AppendUint32(nil, flagFixedNewstyle|flagNoZeroes)
	f.Add(append(hello, option(optList, nil)...), false, 7)
	f.Add(append(append(hello, option(optStructured, nil)...), option(optGo, append(str("web"), 0, 0))...), false, 100)
	f.Add(command(false, 0, cmdWrite, 1, 0, 512, make([]byte, 512)), true, 20)
	f.Add(command(false, 0, cmdBlockStatus, 1, 0, 512, nil), true, 1000)
	f.Fuzz(func(t *testing.T, data []byte, greeted bool, piece int) {
		b := newBench()
		if greeted {
			b.hello(optStructured)
		}
		b.send(data, max(1, piece))
		b.session.Hangup()
		b.send(nil, 1)
		if !b.session.Done() {
			t.Error("not done")
		}
		b.session.Received(0)
		if len(b.loop.out) != 0 {
			t.Errorf("%d pieces of memory are still out", len(b.loop.out))
		}
	})
}

// BenchmarkRead is what the protocol costs: parse, submit, reply.
func BenchmarkRead(b *testing.B) {
	bench := newBench()
	loop := bench.loop.Loop
	bench.session.Loop, bench.memory.Loop, bench.device.loop = loop, loop, loop
	bench.hello()
	const batch = 32
	var commands []byte
	for i := range batch {
		commands = append(commands, command(false, 0, cmdRead, uint64(i), uint64(i)*4096, 4096, nil)...)
	}
	b.ReportAllocs()
	b.SetBytes(4096)
	for i := 0; b.Loop(); i++ {
		if i%batch != 0 {
			continue
		}
		bench.session.Received(copy(bench.session.Space(), commands))
		for loop.Step() {
		}
		if len(bench.session.Output()) == 0 {
			b.Fatal("no reply")
		}
		bench.session.Sent()
	}
}
