//go:build linux && vm

package blockdev

import (
	"encoding/binary"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// server is the other end of an nbd device: just enough of the protocol.
type server struct {
	sync.Mutex
	data []byte
	mute bool // takes requests and does not answer
}

// serve a socket of the kernel until the returned function is called.
func (s *server) serve(t *testing.T, socket int) func() {
	t.Helper()
	f := os.NewFile(uintptr(socket), "nbd")
	c, err := net.FileConn(f)
	if err != nil {
		t.Fatal(err)
	}
	f.Close()
	go s.run(c)
	return func() { c.Close() }
}

func (s *server) run(c net.Conn) {
	for {
		var h [28]byte
		if _, err := io.ReadFull(c, h[:]); err != nil {
			return
		}
		op, offset, length := binary.BigEndian.Uint16(h[6:]), binary.BigEndian.Uint64(h[16:]), uint64(binary.BigEndian.Uint32(h[24:]))
		answer := append(binary.BigEndian.AppendUint64(nil, 0x67446698<<32), h[8:16]...)
		s.Lock()
		switch op {
		case 0:
			answer = append(answer, s.data[offset:][:length]...)
		case 1:
			data := make([]byte, length)
			if _, err := io.ReadFull(c, data); err != nil {
				s.Unlock()
				return
			}
			if !s.mute {
				copy(s.data[offset:], data)
			}
		}
		mute := s.mute
		s.Unlock()
		if mute {
			continue
		}
		if _, err := c.Write(answer); err != nil {
			return
		}
	}
}

// TestVMReconnect is R 14.10: a server that goes away with requests that it has taken costs a pause, not an error.
func TestVMReconnect(t *testing.T) {
	if err := HasNBD(); err != nil {
		t.Fatal(err)
	}
	s := &server{data: make([]byte, 8<<20)}
	o := NBDOptions{Size: 4 << 20, BlockSize: 4096, Flags: 1 | 4, Patience: time.Minute, Backend: "data/vol"}
	device, socket, err := AddNBD(o)
	if err != nil {
		t.Fatal(err)
	}
	disconnect := s.serve(t, socket)
	if err := TuneNBD(device); err != nil {
		t.Fatal(err)
	}
	if found := FindNBD("data/vol"); found != device {
		t.Errorf("found %q, not %s", found, device)
	}
	f, err := os.OpenFile(device, os.O_RDWR|unix.O_DIRECT, 0)
	if err != nil {
		t.Fatal(err)
	}
	page, err := unix.Mmap(-1, 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	write := func(text string) error {
		copy(page, text)
		_, err := f.WriteAt(page, 4096)
		return err
	}
	if err := write("first"); err != nil {
		t.Fatal(err)
	}

	s.Lock()
	s.mute = true
	s.Unlock()
	written := make(chan error, 1)
	begin := time.Now()
	go func() { written <- write("second") }()
	time.Sleep(100 * time.Millisecond) // the server has it by then; if not, the test is easier, not wrong
	disconnect()
	s.Lock()
	s.mute = false
	s.Unlock()
	if _, err := ReconnectNBD(t.Context(), device, "other"); err == nil {
		t.Error("reconnected to another volume")
	}
	socket, err = ReconnectNBD(t.Context(), device, o.Backend)
	if err != nil {
		t.Fatal(err)
	}
	disconnect = s.serve(t, socket)
	if err := <-written; err != nil {
		t.Fatalf("the write failed: %v", err)
	}
	t.Logf("a pause of %v", time.Since(begin).Round(time.Millisecond))
	if string(s.data[4096:][:6]) != "second" {
		t.Errorf("the server has %q", s.data[4096:][:6])
	}

	if err := ResizeNBD(device, o.Backend, 8<<20); err != nil {
		t.Errorf("resize: %v", err)
	}
	if n, err := f.Seek(0, io.SeekEnd); n != 8<<20 {
		t.Errorf("%d bytes after it has grown, %v", n, err)
	}
	f.Close()
	if err := RemoveNBD(device, false); err != nil {
		t.Fatal(err)
	}
	if found := FindNBD("data/vol"); found != "" {
		t.Errorf("%s is left", found)
	}
	disconnect()
}
