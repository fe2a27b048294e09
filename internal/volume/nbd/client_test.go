package nbd

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/block/blocktest"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// wire moves bytes between a client and a session in pieces of any length, and breaks when its test wants.
type wire struct {
	t       *testing.T
	loop    *volsim.Loop
	rand    *rand.Rand
	client  *Client
	config  Config
	session *Session
	err     error
	// cut the connection after so many pieces; 0: never.
	cut int
	// inFlight are bytes that have left one side.
	toServer, toClient []byte
	timer              block.Timer
	connections        int
}

func newWire(t *testing.T, device block.Device, loop *volsim.Loop) *wire {
	w := &wire{t: t, loop: loop, rand: rand.New(rand.NewPCG(3, 4))}
	exports := []*Export{{Name: "disk", Description: "boot 1", Device: device}}
	w.config = Config{Loop: loop, Exports: func() []*Export { return exports }}
	w.client = &Client{Loop: loop, Name: "disk", Opened: func(err error) { w.err = err }}
	w.timer.Fire = w.move
	w.connect()
	return w
}

func (w *wire) connect() {
	w.connections++
	w.session, w.toServer, w.toClient = New(w.config), nil, nil
	w.client.Begin(false)
	w.loop.Set(&w.timer, w.loop.Now())
}

func (w *wire) piece(b []byte) int { return min(len(b), 1+w.rand.IntN(1<<w.rand.IntN(18))) }

func (w *wire) move() {
	if w.cut > 0 {
		if w.cut--; w.cut == 0 {
			w.cut = 1 + w.rand.IntN(200)
			w.session.Hangup()
			if space := w.client.Space(); len(space) > 0 {
				_ = w.client.Received(0)
			}
			w.client.Lost()
			// The server's duty (N6): what the last connection has left ends before anything of the next begins.
			if !w.loop.RunUntil(w.session.Done, time.Minute) {
				w.t.Error("a session does not end")
			}
			w.connect()
			return
		}
	}
	for _, part := range w.client.Output() {
		w.toServer = append(w.toServer, part...)
	}
	w.client.Sent()
	for _, part := range w.session.Output() {
		w.toClient = append(w.toClient, part...)
	}
	w.session.Sent()
	if n := w.piece(w.toServer); n > 0 {
		n = copy(w.session.Space(), w.toServer[:n])
		w.toServer = w.toServer[n:]
		w.session.Received(n)
	}
	if n := w.piece(w.toClient); n > 0 {
		n = copy(w.client.Space(), w.toClient[:n])
		w.toClient = w.toClient[n:]
		if err := w.client.Received(n); err != nil && w.err == nil {
			w.t.Errorf("the client gives up: %v", err)
		}
	}
	if w.client.Busy() || w.client.phase != clientServed {
		w.loop.Set(&w.timer, w.loop.Now()+time.Microsecond)
	}
}

// A client over a session is a device like any other, with a connection that holds and one that does not.
func TestClientIsDevice(t *testing.T) {
	for name, cut := range map[string]int{"whole": 0, "cut": 50} {
		t.Run(name, func(t *testing.T) {
			blocktest.All(t, func(t *testing.T) *blocktest.Bench {
				loop := volsim.NewLoop(time.Hour)
				disk := volsim.NewDisk(loop, rand.New(rand.NewPCG(5, 6)), "disk", 1<<20, 512)
				w := newWire(t, disk, loop)
				if !loop.RunUntil(func() bool { return w.client.phase == clientServed }, time.Minute) || w.err != nil {
					t.Fatalf("not connected: %v", w.err)
				}
				w.cut = cut
				w.client.Ready = func() { loop.Set(&w.timer, loop.Now()) }
				t.Cleanup(func() {
					if cut > 0 && w.connections < 2 {
						t.Error("the connection was never cut")
					}
				})
				return &blocktest.Bench{Loop: loop, Device: w.client, Do: func(f func(done func())) {
					ended := false
					f(func() { ended = true })
					if !loop.RunUntil(func() bool { return ended }, time.Hour) {
						t.Fatal("requests are not answered")
					}
				}}
			})
		})
	}
}

// flagsSeen notes the flags of the writes that reach a device.
type flagsSeen struct {
	block.Device
	writes []block.Flags
}

func (d *flagsSeen) Submit(r *block.Request) {
	if r.Op == block.Write {
		d.writes = append(d.writes, r.Flags&block.FUA)
	}
	d.Device.Submit(r)
}

// A write that must be durable reaches the server's disk as such, or a power cut there would lose it.
func TestClientPassesFUA(t *testing.T) {
	loop := volsim.NewLoop(time.Hour)
	disk := &flagsSeen{Device: volsim.NewDisk(loop, rand.New(rand.NewPCG(5, 6)), "disk", 1<<20, 512)}
	w := newWire(t, disk, loop)
	if !loop.RunUntil(func() bool { return w.client.phase == clientServed }, time.Minute) || w.err != nil {
		t.Fatalf("not connected: %v", w.err)
	}
	w.client.Ready = func() { loop.Set(&w.timer, loop.Now()) }
	want := []block.Flags{0, block.FUA}
	for _, flags := range want {
		answered := false
		w.client.Submit(&block.Request{Op: block.Write, Flags: flags, Length: 512, Data: make([]byte, 512),
			Owner: owner(func(*block.Request) { answered = true })})
		if !loop.RunUntil(func() bool { return answered }, time.Minute) {
			t.Fatal("a write is not answered")
		}
	}
	if !slices.Equal(disk.writes, want) {
		t.Errorf("the disk has got writes with the flags %v, want %v", disk.writes, want)
	}
}

// What a server may say instead.
func TestClientRefuses(t *testing.T) {
	loop := volsim.NewLoop(time.Hour)
	memory := &block.Memory{Loop: loop, Data: make([]byte, 1<<20)}
	open := func(c *Client, config Config) (err error) {
		err = errors.New("no answer")
		c.Opened = func(e error) { err = e }
		s := New(config)
		c.Begin(false)
		for range 10 {
			for _, part := range c.Output() {
				s.Received(copy(s.Space(), part))
			}
			c.Sent()
			for _, part := range s.Output() {
				if c.Received(copy(c.Space(), part)) != nil {
					break
				}
			}
			s.Sent()
		}
		c.Lost()
		return err
	}
	serving := func(e *Export) Config { return Config{Loop: loop, Exports: func() []*Export { return []*Export{e} }} }
	c := &Client{Loop: loop, Name: "disk"}
	if err := open(c, serving(&Export{Name: "other", Device: memory})); !errors.Is(err, ErrUnknown) {
		t.Errorf("an export that does not exist: %v", err)
	}
	if err := open(c, serving(&Export{Name: "disk", Description: "boot 1", Device: memory})); err != nil {
		t.Errorf("a good one: %v", err)
	}
	// N7
	if err := open(c, serving(&Export{Name: "disk", Description: "boot 2", Device: memory})); !errors.Is(err, block.ErrGone) {
		t.Errorf("a server that was restarted: %v", err)
	}
	if err := open(c, serving(&Export{Name: "disk", Description: "boot 1", Device: &block.Memory{Loop: loop, Data: make([]byte, 2<<20)}})); !errors.Is(err, block.ErrGone) {
		t.Errorf("another size: %v", err)
	}
	fenced := serving(&Export{Name: "look", Device: memory})
	fenced.Open = func(name string) (*Export, error) { return nil, errors.New("taken by " + name) }
	if err := open(&Client{Loop: loop, Name: "disk"}, fenced); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "taken by disk") {
		t.Errorf("a disk that another import has: %v", err)
	}
}

// Whatever a server says, the client neither panics nor loops.
func FuzzClient(f *testing.F) {
	greeting := be.AppendUint16(be.AppendUint64(be.AppendUint64(nil, magicGreeting), magicOption), 3)
	reply := func(kind uint32, data []byte) []byte {
		b := be.AppendUint32(be.AppendUint32(be.AppendUint64(nil, magicReply), optGo), kind)
		return append(be.AppendUint32(b, uint32(len(data))), data...)
	}
	export := be.AppendUint16(be.AppendUint64(be.AppendUint16(nil, infoExport), 1<<20), 0xffff)
	hello := bytes.Join([][]byte{greeting, reply(repInfo, export), reply(repAck, nil)}, nil)
	f.Add(hello)
	f.Add(append(hello, simple(nil, &request{cookie: 0}, 0)...))
	f.Add(append(hello, simple(nil, &request{cookie: 1}, 5)...))
	f.Add(append(greeting, reply(repUnknown, []byte("no"))...))
	f.Fuzz(func(t *testing.T, said []byte) {
		loop := volsim.NewLoop(time.Hour)
		ended := 0
		c := &Client{Loop: loop, Name: "disk", Opened: func(error) {}}
		c.Begin(false)
		requests := []*block.Request{{Op: block.Read, Length: 4096, Data: make([]byte, 4096)}, {Op: block.Write, Length: 512, Data: make([]byte, 512)}, {Op: block.Flush}}
		for _, r := range requests {
			r.Owner = owner(func(*block.Request) { ended++ })
			c.Submit(r)
		}
		for len(said) > 0 {
			space := c.Space()
			if len(space) == 0 {
				break
			}
			n := copy(space, said)
			said = said[n:]
			if c.Received(n) != nil {
				break
			}
			c.Output()
			c.Sent()
		}
		c.Lost()
		c.Fail(block.ErrGone)
		for loop.Step() {
		}
		if ended != len(requests) {
			t.Fatalf("%d of %d requests have ended", ended, len(requests))
		}
	})
}

type owner func(*block.Request)

func (o owner) Completed(r *block.Request) { o(r) }
