package main

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// A wire is the network between two sites: a relay with a delay and a bandwidth, which can be cut.
type wire struct {
	net.Listener
	// delay each way. rate in bytes a second, each way; 0: no limit.
	delay time.Duration
	rate  int64
	// carried counts the bytes of both ways.
	carried atomic.Int64

	mu    sync.Mutex
	down  bool
	conns []net.Conn
}

// open the wire to an address, and return its own.
func (w *wire) open(to string) (_ string, err error) {
	if w.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		return "", err
	}
	go func() {
		for {
			in, err := w.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", to)
			if err != nil {
				_ = in.Close()
				continue
			}
			w.mu.Lock()
			w.conns = append(w.conns, in, out)
			w.drop()
			w.mu.Unlock()
			go w.carry(in, out)
			go w.carry(out, in)
		}
	}()
	return w.Addr().String(), nil
}

func (w *wire) cut(down bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.down = down
	w.drop()
}

func (w *wire) drop() {
	for ; w.down && len(w.conns) > 0; w.conns = w.conns[1:] {
		_ = w.conns[0].Close()
	}
}

func (w *wire) carry(from, to net.Conn) {
	type packet struct {
		data []byte
		due  time.Time
	}
	// A router's queue is short. Left alone, the kernel would take all that a replica has on its way.
	_ = from.(*net.TCPConn).SetReadBuffer(256 << 10)
	line := make(chan packet, 32)
	go func() {
		defer to.Close()
		for p := range line {
			// Go's timers are a millisecond coarse.
			if wait := unix.NsecToTimespec(int64(time.Until(p.due))); wait.Nano() > 0 {
				_ = unix.Nanosleep(&wait, nil)
			}
			n, _ := to.Write(p.data) // the other direction notices the end
			w.carried.Add(int64(n))
		}
	}()
	defer close(line)
	var free time.Time
	for buffer := make([]byte, 32<<10); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		if now := time.Now(); free.Before(now) {
			free = now // time in which a wire was idle is lost
		}
		if w.rate > 0 {
			free = free.Add(time.Duration(int64(n) * int64(time.Second) / w.rate))
		}
		line <- packet{append([]byte(nil), buffer[:n]...), free.Add(w.delay)}
	}
}
