package serve

import (
	"bytes"
	"crypto/tls"
	"io"
	"math/rand/v2"
	"net"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// echo sends back what it receives, in buffers of random sizes.
type echo struct {
	*rand.Rand
	stream Stream
	buffer []byte
	// waits: a Receive or a Send has not been answered.
	waits  bool
	closed chan bool
}

func (e *echo) receive() {
	e.waits = true
	e.stream.Receive(e.buffer[:1+e.IntN(1<<e.IntN(21))])
}

func (e *echo) Received(n int, err error) {
	if e.waits = false; err != nil {
		e.stream.Close()
		return
	}
	var parts [][]byte
	for rest := e.buffer[:n]; len(rest) > 0; {
		length := min(len(rest), e.IntN(1<<e.IntN(18)))
		parts, rest = append(parts, rest[:length]), rest[length:]
	}
	if e.waits = !e.stream.Send(parts); !e.waits {
		e.receive()
	}
}

func (e *echo) Sent(err error) {
	if e.waits = false; err != nil {
		e.stream.Close()
		return
	}
	e.receive()
}

func (e *echo) Closed() { e.closed <- !e.waits }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// connectTLS returns both ends of a connection. The near one can be detached.
func connectTLS(t testing.TB) (near, far *tls.Conn) {
	ca := newAuthority(t, ecdsaKey)
	cert, key := ca.sign(t, "server", false)
	l := must(net.Listen("tcp", "localhost:0"))
	defer l.Close()
	far = tls.Client(must(net.Dial("tcp", l.Addr().String())), &tls.Config{RootCAs: ca.pool, ServerName: "localhost"})
	t.Cleanup(func() { far.NetConn().Close() })
	go far.Handshake()
	papers := []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key}}
	near = tls.Server(Wire(must(l.Accept())), &tls.Config{Certificates: papers})
	must(0, near.Handshake())
	return near, far
}

// startEcho returns the other end of an echo that runs in a loop.
func startEcho(t *testing.T, loop *ring.Loop) (*echo, *tls.Conn) {
	near, far := connectTLS(t)
	e := &echo{Rand: rand.New(rand.NewPCG(1, 2)), buffer: make([]byte, 1<<20), closed: make(chan bool, 1)}
	socket := must(Detach(near))
	must(0, loop.Call(func() {
		e.stream = Secure(loop, socket, near, e)
		e.receive()
	}))
	return e, far
}

func TestSecureStream(t *testing.T) {
	_, data := random(t, 24<<20)
	// Each end comes with a Receive or a Send under way, which must be answered first.
	ends := map[string]func(*ring.Loop, *echo, *tls.Conn){
		"the other side leaves":   func(_ *ring.Loop, _ *echo, far *tls.Conn) { far.Close() },
		"it sends a false record": func(_ *ring.Loop, _ *echo, far *tls.Conn) { far.NetConn().Write(data[:64<<10]) },
		"this side closes": func(loop *ring.Loop, e *echo, far *tls.Conn) {
			must(0, loop.Call(e.stream.Close))
			if _, err := far.Read(make([]byte, 1)); err != io.EOF {
				t.Errorf("the other side sees %v", err)
			}
		},
		"this side closes while nobody reads": func(loop *ring.Loop, e *echo, far *tls.Conn) {
			go func() { // the kernel's buffers may take more than one such write
				for _, err := far.Write(data); err == nil; _, err = far.Write(data) {
				}
			}()
			for full := false; !full; {
				must(0, loop.Call(func() { full = e.stream.(*secured).socketSends }))
			}
			must(0, loop.Call(e.stream.Close))
		},
		"this side closes while a job encrypts": func(loop *ring.Loop, e *echo, _ *tls.Conn) {
			must(0, loop.Call(func() {
				if e.stream.Send([][]byte{data}) || !e.stream.(*secured).jobRuns {
					t.Error("no job encrypts")
				}
				e.stream.Close()
			}))
		},
	}
	for _, plain := range []bool{false, true} {
		loop := must(ring.Start(ring.Options{Memory: 16 << 20, Plain: plain}))
		defer loop.Close()
		for name, end := range ends {
			e, far := startEcho(t, loop)
			go far.Write(data)
			back := make([]byte, len(data))
			if _, err := io.ReadFull(far, back); err != nil || !bytes.Equal(back, data) {
				t.Fatalf("other bytes come back: %v", err)
			}
			if end(loop, e, far); !<-e.closed {
				t.Errorf("%s: a call has got no answer", name)
			}
		}
	}
}
