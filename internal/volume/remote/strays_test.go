package remote

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// However a write is given up, the disk opens again only when its server has ended that write: F10.
func TestNoWriteOvertakesAStray(t *testing.T) {
	submit := func(l *ring.Loop, d *Disk) {
		r := &one{Request: block.Request{Op: block.Write, Data: memory(l, "x"), Length: 4096}, done: func() {}}
		r.Owner = r
		do(l)(func(done func()) { d.Submit(&r.Request); done() })
	}
	for name, c := range map[string]struct {
		plain  bool
		giveUp func(*Disk)
	}{
		"closed":                  {false, func(d *Disk) { d.Close(func() {}) }},
		"closed without io_uring": {true, func(d *Disk) { d.Close(func() {}) }},
		"revoked":                 {false, (*Disk).Revoke},
		"abandoned":               {false, func(d *Disk) { d.Abandon(net.ErrClosed) }},
	} {
		t.Run(name, func(t *testing.T) {
			first, _, b := plainServer(t)
			first.Shut()
			l, err := ring.Start(ring.Options{Memory: 16 << 20, Plain: c.plain})
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			dropped := make(chan struct{})
			keep := func(string, int) func() { return func() { close(dropped) } }
			d, err := OpenURI(t.Context(), l, first.o.uri, DiskOptions{Keep: keep})
			if err != nil {
				t.Fatal(err)
			}
			b.stop(nil)
			submit(l, d)
			<-b.asked
			do(l)(func(done func()) { c.giveUp(d); done() })
			opensAfterTheWrite(t, l, first.o.uri, b)
			<-dropped
		})
	}
	t.Run("by a Conn", func(t *testing.T) {
		first, l, b := plainServer(t)
		conn, err := DialURI(t.Context(), first.o.uri, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		b.stop(nil)
		go func() { <-b.asked; _ = conn.conn.SetDeadline(time.Now()) }()
		if _, err := conn.WriteAt(make([]byte, 4096), 0); err == nil {
			t.Fatal("the write has ended")
		}
		opensAfterTheWrite(t, l, first.o.uri, b)
	})
	t.Run("by a former process", func(t *testing.T) {
		first, l, b := plainServer(t)
		conn, err := DialURI(t.Context(), first.o.uri, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		kept, err := socketOf(conn.conn)
		if err = errors.Join(err, unix.SetNonblock(kept, true)); err != nil {
			t.Fatal(err)
		}
		b.stop(nil)
		go func() { <-b.asked; conn.Close() }()
		_, _ = conn.WriteAt(make([]byte, 4096), 0)
		GiveUp(first.o.uri, kept, func() {})
		opensAfterTheWrite(t, l, first.o.uri, b)
	})
}

func opensAfterTheWrite(t *testing.T, l *ring.Loop, uri string, b *balky) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := OpenURI(ctx, l, uri, DiskOptions{}); !errors.Is(err, errStray) {
		t.Errorf("while the server has the write: %v", err)
	}
	b.goOn()
	d, err := OpenURI(t.Context(), l, uri, DiskOptions{})
	if err != nil {
		t.Fatal(err)
	}
	d.Shut()
}
