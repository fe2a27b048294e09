package sitelink

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replica"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// TestOneLink: K2, whoever can dial.
func TestOneLink(t *testing.T) {
	for _, dials := range []string{"a", "b", "ab"} {
		t.Run(dials, func(t *testing.T) {
			atA, atB, dead := reserve(t, "127.0.0.1"), reserve(t, "127.0.0.1"), reserve(t, "127.0.0.1")
			silent := must(net.Listen("tcp", "127.0.0.1:0"))
			defer silent.Close()
			c := configOf(memberAt("a", dead), memberAt("b", silent.Addr().String(), dead))
			if strings.Contains(dials, "a") {
				c.Members[1].Addresses = append(c.Members[1].Addresses, atB, newRelay(t, atB).Addr().String())
			}
			if strings.Contains(dials, "b") {
				c.Members[0].Addresses = append(c.Members[0].Addresses, atA, newRelay(t, atA).Addr().String())
			}
			a, b := newMachine(t).start("a", primary, atA, c), newMachine(t).start("b", secondary, atB, c)
			a.linked(1)
			b.linked(1)
			a.carry(b, random(1, 5000), nil)
			b.carry(a, random(2, 1))
			if x, y := a.figures().Connects, b.figures().Connects; x != 1 || y != 1 {
				t.Errorf("%d and %d links", x, y)
			}
			for _, e := range []*end{a, b} {
				e.do(func() {
					if l := e.link(); len(l.lanes) != 1 || l.widening {
						t.Errorf("%s has %d connections, and dials another: %v", e.name, len(l.lanes), l.widening)
					}
				})
			}
			b.do(func() { b.conn.Close(errors.New("its log\x1b is damaged")); b.conn = nil })
			a.linked(2)
			a.do(func() {
				if a.whys[0] != "its log? is damaged" {
					t.Errorf("a has heard %q", a.whys)
				}
			})
		})
	}
}

func TestIPv6(t *testing.T) {
	at := reserve(t, "::1")
	c := configOf(memberAt("a"), memberAt("b", at))
	a, b := newMachine(t).start("a", primary, "", c), newMachine(t).start("b", secondary, at, c)
	a.linked(1)
	a.carry(b, random(1, 100))
}

// TestSharedListener: one port serves two sites, and one of them has two replicas.
func TestSharedListener(t *testing.T) {
	at, here, there := reserve(t, "127.0.0.1"), newMachine(t), newMachine(t)
	var near, far []*end
	for i, name := range []string{"b", "b", "c"} {
		c := configOf(memberAt("a"), memberAt(name, at))
		c.Id[0] = byte(i)
		near, far = append(near, here.start("a", primary, "", c)), append(far, there.start(name, secondary, at, c))
	}
	for i := range near {
		near[i].linked(1)
		near[i].carry(far[i], random(byte(i), 100))
	}
	there.do(func() { there.Set(far[2].log, nil) })
	near[2].troubled(at + ": it does not serve that site now")
	near[0].carry(far[0], random(9, 100))
	there.do(func() { there.Set(far[0].log, nil); there.Set(far[1].log, nil) })
	near[0].troubled("connection refused")
	if near[0].figures().Refused {
		t.Error("a closed port counts as an answer")
	}
}

func TestBindings(t *testing.T) {
	got := Bindings([]string{"192.0.2.1:1", "[::]:1", "192.0.2.1:2", ":3", "0.0.0.0:3"})
	if fmt.Sprint(got) != "[:1 :1 192.0.2.1:2 :3 :3]" {
		t.Error(got)
	}
}

func TestPortTaken(t *testing.T) {
	at := reserve(t, "127.0.0.1")
	taken := must(net.Listen("tcp", at))
	c := configOf(memberAt("a"), memberAt("b", at))
	b := newMachine(t).start("b", secondary, at, c)
	b.troubled("this machine can't listen on " + at)
	_ = taken.Close()
	newMachine(t).start("a", primary, "", c).linked(1)
}

// TestWrongKey: K1.
func TestWrongKey(t *testing.T) {
	at := reserve(t, "127.0.0.1")
	c := configOf(memberAt("a"), memberAt("b", at))
	a := newMachine(t).start("a", primary, "", c)
	c.Members[0].Key = keyOf("x")
	b := newMachine(t).start("b", secondary, at, c)
	a.troubled("b does not know a, with this key, as a member of the replica")
	if !a.figures().Refused {
		t.Error("a takes b for silent")
	}
	if n := b.figures().Connects; n != 0 {
		t.Errorf("UNSAFE: b has had %d links", n)
	}
	b.set(at, configOf(memberAt("a"), memberAt("b", at)))
	a.linked(1)
	b.set(at, c)
	a.troubled("b does not know a")

	other := must(NewIdentity(seedOf("x")))
	l := must(tls.Listen("tcp", "127.0.0.1:0", ServerTLS(protocol, func(string) *Identity { return other })))
	defer l.Close()
	a.set("", configOf(memberAt("a"), memberAt("b", l.Addr().String())))
	conn := must(l.Accept())
	defer conn.Close()
	if g, err := readGreeting(conn); err == nil {
		t.Errorf("UNSAFE: a has greeted a stranger: %v", g)
	}
	a.troubled(errOtherKey.Error())
}

// greet a Secondary b as member a would.
func greet(t *testing.T, lowest, highest int) (*end, *tls.Conn, *greeting) {
	at := reserve(t, "127.0.0.1")
	c := configOf(memberAt("a"), memberAt("b", at))
	b := newMachine(t).start("b", secondary, at, c)
	var raw net.Conn
	b.until("b listens", func() bool { raw, _ = net.Dial("tcp", at); return raw != nil })
	conn := tls.Client(raw, must(NewIdentity(seedOf("a"))).ClientTLS(protocol, keyOf("b"), nil))
	t.Cleanup(func() { _ = conn.Close() })
	if err := (&greeting{Lowest: lowest, Highest: highest, Replica: c.Id, From: "a", To: "b"}).write(conn); err != nil {
		t.Fatal(err)
	}
	return b, conn, must(readGreeting(conn))
}

func TestYoungerProtocol(t *testing.T) {
	if _, _, g := greet(t, 1, 7); g.Refused != "" || g.Highest != 2 {
		t.Errorf("one that also speaks version 1 gets %+v", g)
	}
	const want = "a speaks versions 3 to 4 of the replication protocol and b speaks versions 1 to 2: " +
		"upgrade Holdfast at b"
	b, _, g := greet(t, 3, 4)
	if g.Refused != want {
		t.Errorf("the refusal is %q", g.Refused)
	}
	b.troubled(want)
}

// TestEncryptedNeedsVersion2: an older member would present the ciphertext.
func TestEncryptedNeedsVersion2(t *testing.T) {
	old, c := &greeting{Lowest: 1, Highest: 1}, &replicapb.Config{Volumes: []*replicapb.Volume{{}}}
	if err := mismatch("b", lowestVersion(c), old, "a"); err != nil {
		t.Errorf("a plain replica: %v", err)
	}
	c.Volumes[0].KeyCheck = make([]byte, 16)
	err := mismatch("b", lowestVersion(c), old, "a")
	if err == nil || !strings.HasSuffix(err.Error(), "Holdfast at a") {
		t.Errorf("an encrypted replica: %v", err)
	}
}

// TestBadPieces: K4.
func TestBadPieces(t *testing.T) {
	for want, h := range map[string]header{
		"which the protocol forbids": {kind: kindPlain, length: 1 << 30, plain: 1 << 30},
		"of kind 99":                 {kind: 99},
		"can't be decompressed":      {kind: kindZstd, length: 8, plain: 100},
		"too large a frame":          {kind: kindPlain, length: 8, plain: 8},
	} {
		b, conn, _ := greet(t, 1, 1)
		bytes := append(make([]byte, 2*headerSize), "garbage!"...)
		header{kind: kindChosen}.put(bytes)
		h.put(bytes[headerSize:])
		must(conn.Write(bytes))
		b.until("b says: "+want, func() bool { return len(b.whys) == 1 && strings.Contains(b.whys[0], want) })
	}
}

// TestOrderOverLanes: K3, while one connection is held up.
func TestOrderOverLanes(t *testing.T) {
	a, b, r := pairOf(t, &replicapb.Settings{Connections: 4})
	for _, e := range []*end{a, b} {
		e.until("there are four connections", func() bool { return e.traffic().Connections == 4 })
	}
	var all [][]byte
	for i := range 40 {
		all = append(all, random(byte(i), []int{replica.MaxData, 0, 1, 4096, maxPiece, 70_001, 300}[i%7]))
	}
	r.second <- struct{}{}
	go func() {
		b.until("the other lanes wait", func() bool {
			return len(slices.DeleteFunc(slices.Clone(b.link().lanes), func(n *lane) bool { return n.receiving })) == 3
		})
		<-r.second
	}()
	a.carry(b, all...)
	b.carry(a, all...)
}

func TestCutAndMend(t *testing.T) {
	a, b, r := pairOf(t, nil)
	c := configOf(memberAt("a"), memberAt("b", r.Addr().String()))
	c.Members[1].Settings.Timeout = 200
	r.cut.Store(true)
	a.set("", c)
	a.until("a gives up", func() bool { return slices.Contains(a.whys, "a has heard nothing from b for 200ms") })
	c.Members[1].Settings.Timeout = 60_000
	a.set("", c)
	r.cut.Store(false)
	b.linked(2) // b has never noticed
	a.linked(2)
	a.carry(b, random(1, 100))
}

// TestReturnOfTheChosen: the side that chooses replaces a link that only the other side has given up.
func TestReturnOfTheChosen(t *testing.T) {
	at := reserve(t, "127.0.0.1")
	r := newRelay(t, at)
	a := newMachine(t).start("a", primary, at, configOf(memberAt("a"), memberAt("b")))
	b := newMachine(t).start("b", secondary, "", configOf(memberAt("a", r.Addr().String()), memberAt("b")))
	a.linked(1)
	b.linked(1)
	r.cut.Store(true)
	b.do(func() { b.Set(b.log, nil) })
	b.set("", configOf(memberAt("a", at), memberAt("b")))
	a.linked(2)
	a.carry(b, random(1, 100))
}

func TestCompression(t *testing.T) {
	const size = 1 << 20
	head := append([]byte("head of a batch"), make([]byte, 4081)...)
	for method := range replicapb.Compression(4) {
		t.Run(method.String(), func(t *testing.T) {
			s := &replicapb.Settings{Compression: method}
			if method == 0 {
				s.Bandwidth = 2 << 20 // scarce
			}
			a, b, _ := pairOf(t, s)
			wire := func(all ...[]byte) int64 {
				before := a.figures().SentWire
				a.carry(b, all...)
				return a.figures().SentWire - before
			}
			n, none := wire(prose(size), prose(size)), method == replicapb.Compression_COMPRESSION_NONE
			if none != (n > 2*size) || !none && n > 3*size/2 {
				t.Errorf("2 MiB of prose take %d bytes", n)
			}
			if used := b.figures().Compression; method != 0 && used != method {
				t.Errorf("the Secondary reports %v", used)
			}
			if n := wire(random(1, size/4)); n < size/4 || n > size/4*101/100 {
				t.Errorf("256 KiB of noise take %d bytes", n)
			}
			if n := wire(head, make([]byte, size)); n > 600 {
				t.Errorf("zeroes take %d bytes", n)
			}
		})
	}
}

// TestBandwidth: K5.
func TestBandwidth(t *testing.T) {
	a, b, _ := pairOf(t, &replicapb.Settings{
		Bandwidth: 4 << 20, Windows: []*replicapb.Window{{From: 8 * 60, To: 18 * 60, Bandwidth: 1}},
	})
	began := time.Now()
	a.carry(b, random(1, 1<<20), random(2, 1<<20))
	if took := time.Since(began); took < 400*time.Millisecond {
		t.Errorf("2 MiB at 4 MiB/s take %v", took)
	}
	a.hour.Store(9)
	a.until("the window opens", func() bool { return a.link().pace.rate == 1 })
	a.do(func() {
		a.conn.Send(batch(0), random(3, 100))
		a.link().traffic.RoundTrip = 0
	})
	b.until("the first piece has come", func() bool { return len(b.got) == 1 })
	a.do(func() { a.conn.Send(&replicapb.Frame{Kind: &replicapb.Frame_Ack{Ack: &replicapb.Ack{}}}, nil) })
	b.until("an ack has come", func() bool { return len(b.got) == 2 })
	a.do(func() { a.conn.Send(batch(1), random(4, 100)) })
	b.carry(a, random(5, 1<<20))
	a.until("a heartbeat has passed", func() bool { return a.traffic().RoundTrip > 0 })
	b.do(func() {
		if len(b.got) != 2 {
			t.Error("a batch has passed the limit")
		}
	})
	a.hour.Store(18)
	b.until("the window has closed", func() bool { return len(b.got) == 3 })
}

// TestNewsDoesNotWaitForTheBatchBehindIt: a Secondary must hear of a batch that the limit holds back: K5.
func TestNewsDoesNotWaitForTheBatchBehindIt(t *testing.T) {
	a, b, _ := pairOf(t, &replicapb.Settings{Bandwidth: 1})
	a.carry(b, random(1, 1000)) // this uses the limit up
	a.do(func() {
		a.conn.Send(batch(0), nil)
		a.conn.Send(batch(1), random(2, 100))
		if a.link().queue[0].bulk {
			t.Error("the limit holds the news back")
		}
	})
	b.until("the news alone has come", func() bool { return len(b.got) == 1 })
}

// TestLimitIsOnlyForThePrimary: nobody can change the limit while a takeover fetches a log: K5.
func TestLimitIsOnlyForThePrimary(t *testing.T) {
	a, b, _ := pairOf(t, &replicapb.Settings{Bandwidth: 1})
	a.do(func() {
		a.conn.Send(&replicapb.Frame{Kind: &replicapb.Frame_Hello{Hello: &replicapb.Hello{Role: secondary}}}, nil)
	})
	if limit := a.figures().Bandwidth; limit != 0 {
		t.Fatalf("two Secondaries have a limit of %d", limit)
	}
	a.carry(b, random(1, 1<<20))
}

// TestAutomaticBeginsAtTheBack: the packers get the pieces that wait longest, and nothing waits for them: K6.
func TestAutomaticBeginsAtTheBack(t *testing.T) {
	a, b, _ := pairOf(t, nil)
	a.do(func() {
		l := a.link()
		l.Send(batch(0), prose(8*maxPiece))
		l.pack()
		if first, last := l.queue[0], l.queue[7]; first.packing || !last.packing || l.awaitsPacker(last) {
			t.Errorf("the first piece is packed: %v; the last: %v", first.packing, last.packing)
		}
	})
	b.until("it has arrived", func() bool { return len(b.got) == 1 })
}

func TestWindows(t *testing.T) {
	s := &replicapb.Settings{Bandwidth: 5, Windows: []*replicapb.Window{
		{From: 22 * 60, To: 6 * 60}, {From: 5 * 60, To: 7 * 60, Bandwidth: 7},
	}}
	var got []int64
	for _, hour := range []int{0, 5, 6, 7, 21, 22} {
		got = append(got, bandwidthAt(s, time.Date(2030, 1, 1, hour, 0, 0, 0, time.UTC)))
	}
	if fmt.Sprint(got) != "[0 0 7 5 5 0]" {
		t.Error(got)
	}
}

func BenchmarkRoundTrip(t *testing.B) {
	at := reserve(t, "127.0.0.1")
	c := configOf(memberAt("a"), memberAt("b", at))
	a, b := newMachine(t).start("a", primary, "", c), newMachine(t).start("b", secondary, at, c)
	a.linked(1)
	b.linked(1)
	data, left, done := append(make([]byte, 4096), random(1, 4096)...), t.N, make(chan struct{})
	b.do(func() { b.arrived = func(f *replicapb.Frame, _ []byte) { b.conn.Send(f, nil) } })
	t.ResetTimer()
	a.do(func() {
		a.arrived = func(f *replicapb.Frame, _ []byte) {
			if left--; left == 0 {
				close(done)
			} else {
				a.conn.Send(f, data)
			}
		}
		a.conn.Send(batch(1), data)
	})
	<-done
}
