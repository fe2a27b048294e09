package remote

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// A scene has a server, and a disk of it that is open.
type scene struct {
	*testing.T
	*balky
	l     *ring.Loop
	d     *Disk
	uri   string
	notes *Notes
	// relayed are the server's ends of the connections over TCP.
	relayed  chan *net.TCPConn
	listener net.Listener
}

// Kinds of servers. The hasty one hangs up as soon as its client does, as QEMU's does.
const local, overTCP, hasty = "local", "TCP", "hasty TCP"

func newScene(t *testing.T, kind string, o ring.Options) *scene {
	first, _, b := plainServer(t)
	first.Shut()
	s := &scene{T: t, balky: b, uri: first.o.uri, notes: NewNotes(t.TempDir(), "test")}
	if kind != local {
		s.relay(first.o.Addresses[0], kind == hasty)
	}
	var err error
	o.Memory = 4 << 20
	if s.l, err = ring.Start(o); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.l.Close)
	s.d = s.open()
	return s
}

func (s *scene) relay(socket string, hasty bool) {
	var err error
	if s.listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { s.listener.Close() })
	s.uri, s.relayed = "nbd://"+s.listener.Addr().String()+"/disk", make(chan *net.TCPConn, 1000)
	go func() {
		for c, err := s.listener.Accept(); err == nil; c, err = s.listener.Accept() {
			s.relayed <- c.(*net.TCPConn)
			server, err := net.Dial("unix", socket)
			if err != nil {
				return
			}
			go func() { _, _ = io.Copy(c, server); c.Close(); server.Close() }()
			go func() {
				if _, _ = io.Copy(server, c); hasty {
					c.Close()
				}
			}()
		}
	}()
}

func (s *scene) open() *Disk {
	s.Helper()
	d, err := OpenURI(s.Context(), s.l, s.uri, DiskOptions{Notes: s.notes})
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(d.Shut)
	return d
}

// hang the server on a write, whose outcome is returned.
func (s *scene) hang() <-chan error {
	s.stop(nil)
	answer := make(chan error, 1)
	r := &one{Request: block.Request{Op: block.Write, Data: memory(s.l, "x"), Length: 4096}}
	r.Owner, r.done = r, func() { answer <- r.Err }
	do(s.l)(func(done func()) { s.d.Submit(&r.Request); done() })
	<-s.asked
	return answer
}

// die as a killed process does: its note stays without a lock, and its socket is closed.
func (s *scene) die() {
	do(s.l)(func(done func()) {
		c := s.d.noted
		c.note.file.Close()
		c.note = nil
		s.d.Close(done)
	})
}

// isBlocked: the disk does not open.
func (s *scene) isBlocked() {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), 50*time.Millisecond)
	defer cancel()
	// A check may outlast the attempt that began it. It must not see what the test sets afterwards.
	notes := &Notes{dir: s.notes.dir, daemon: "test", quarantine: s.notes.quarantine, answering: map[noteID]time.Time{}}
	if _, err := OpenURI(ctx, s.l, s.uri, DiskOptions{Notes: notes}); err == nil {
		s.Error("UNSAFE: the disk opens while its server has an old write")
	}
}

// until a check ends so: with a stray that is open or not, or with none.
func (s *scene) until(want *StrayError) {
	s.Helper()
	for end := time.Now().Add(30 * time.Second); ; runtime.Gosched() {
		err := s.notes.Check(s.Context(), s.uri)
		got, _ := errors.AsType[*StrayError](err)
		if err == nil && want == nil || got != nil && want != nil && got.Open == want.Open {
			return
		}
		if time.Now().After(end) {
			s.Fatalf("the check says %v, not %v", err, want)
		}
	}
}

var stillOpen, unseen = &StrayError{Open: true}, &StrayError{}

// However a write is given up, the disk opens again only when its server has ended that write: F10.
func TestNoWriteOvertakesAStray(t *testing.T) {
	inLoop := func(giveUp func(*Disk)) func(*scene) {
		return func(s *scene) {
			s.hang()
			do(s.l)(func(done func()) { giveUp(s.d); done() })
		}
	}
	closeDisk := inLoop(func(d *Disk) { d.Close(func() {}) })
	for name, giveUp := range map[string]func(*scene){
		"closed":                  closeDisk,
		"closed without io_uring": closeDisk,
		"revoked":                 inLoop((*Disk).Revoke),
		"abandoned":               inLoop(func(d *Disk) { d.Abandon(net.ErrClosed) }),
		"by a Conn": func(s *scene) {
			conn := s.conn()
			s.stop(nil)
			go func() { <-s.asked; _ = conn.conn.SetDeadline(time.Now()) }()
			if _, err := conn.WriteAt(make([]byte, 4096), 0); err == nil {
				s.Fatal("the write has ended")
			}
		},
	} {
		for _, kind := range []string{local, overTCP} {
			t.Run(name+", "+kind, func(t *testing.T) {
				s := newScene(t, kind, ring.Options{Plain: name == "closed without io_uring"})
				s.notes.quarantine = 0 // no time helps while the connection is seen
				giveUp(s)
				s.until(stillOpen)
				s.isBlocked()
				s.notes.quarantine = time.Hour
				s.goOn()
				s.until(nil)
				s.open()
			})
		}
	}
}

func (s *scene) conn() *Conn {
	c, err := DialURI(s.Context(), s.uri, time.Minute)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(c.Close)
	c.Notes = s.notes
	return c
}

func TestLocalServerOutlivesItsClient(t *testing.T) {
	s := newScene(t, local, ring.Options{})
	s.notes.quarantine = 0
	s.hang()
	s.die()
	s.isBlocked()
	if _, err := s.conn().WriteAt(make([]byte, 4096), 0); !errors.As(err, new(*StrayError)) {
		t.Errorf("UNSAFE: a header is written: %v", err)
	}
	s.goOn()
	s.until(nil)
}

func TestRebootEndsALocalServer(t *testing.T) {
	end := here()
	if got := end.look(); got != endUnknown {
		t.Errorf("without an inode: %v", got)
	}
	if end.Boot = "another"; end.look() != endClosed {
		t.Error("a server of an earlier boot is waited for")
	}
}

// Of a connection over TCP nothing is left to see when its process has died, or its server has only hung up.
func TestUnseenConnection(t *testing.T) {
	lose := map[string]func(*scene){overTCP: (*scene).die, hasty: func(s *scene) { s.d.Shut() }}
	for kind, lose := range lose {
		t.Run(kind, func(t *testing.T) {
			s := newScene(t, kind, ring.Options{})
			s.hang()
			lose(s)
			_ = s.loop.Call(func() { s.stops = false }) // it answers all but the old write
			s.until(unseen)
			s.isBlocked()

			// Time counts only while the server answers.
			s.notes.quarantine = 0
			s.stop(block.ErrIO)
			if err := s.notes.Check(t.Context(), s.uri); err == nil || len(s.notes.answering) > 0 {
				t.Errorf("UNSAFE: while the server fails: %v, %v", err, s.notes.answering)
			}
			s.goOn()
			s.until(nil)
		})
	}
}

func TestUnblock(t *testing.T) {
	s := newScene(t, overTCP, ring.Options{})
	if n, err := s.notes.Unblock(s.uri); n != 0 || err != nil {
		t.Errorf("UNSAFE: %d notes in use are removed: %v", n, err)
	}
	s.die()
	if err := os.WriteFile(s.filled()[0], []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.until(unseen)
	if n, err := s.notes.Unblock(s.uri); n != 1 || err != nil {
		t.Errorf("%d notes are removed: %v", n, err)
	}
	s.open()
}

// What ends in order costs no time, whatever the server does with a connection that is half closed.
func TestNoNeedlessQuarantine(t *testing.T) {
	for name, end := range map[string]func(*scene){
		"closed":  func(s *scene) { s.d.Shut() },
		"retired": func(s *scene) { s.d.Retire() },
		"a Conn has written": func(s *scene) {
			s.d.Shut()
			if _, err := s.conn().WriteAt(make([]byte, 4096), 0); err != nil {
				s.Fatal(err)
			}
		},
		"asked for its size": func(s *scene) {
			answer, measured := s.hang(), make(chan error, 1)
			do(s.l)(func(done func()) { s.d.AskSize(func(err error) { measured <- err }); done() })
			s.goOn()
			if err := errors.Join(<-answer, <-measured); err != nil {
				s.Error(err)
			}
			s.d.Shut()
		},
		"the server is restarted": func(s *scene) {
			answer := s.hang()
			_ = s.loop.Call(func() { s.stops = false })
			(<-s.relayed).Close()
			if err := <-answer; err != nil {
				s.Error(err)
			}
			s.d.Shut()
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, hasty, ring.Options{})
			end(s)
			for limit := time.Now().Add(30 * time.Second); ; runtime.Gosched() {
				left := s.filled()
				if len(left) == 0 {
					return
				}
				if time.Now().After(limit) {
					t.Fatalf("notes are left: %v", left)
				}
			}
		})
	}
}

func TestNoWriteWithoutANote(t *testing.T) {
	s := newScene(t, local, ring.Options{})
	conn := s.conn()
	conn.Notes = NewNotes(filepath.Join(s.notes.dir, "broken"), "test")
	if err := unix.Symlink("nowhere", filepath.Join(s.notes.dir, "broken")); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.WriteAt(make([]byte, 4096), 0); err == nil || len(s.asked) > 0 {
		t.Errorf("UNSAFE: a write without a note: %v", err)
	} else if !strings.Contains(err.Error(), conn.Notes.dir) {
		t.Errorf("the directory is not named: %v", err)
	}
}

// filled are the files that hold a note.
func (s *scene) filled() (paths []string) {
	all, _ := filepath.Glob(s.notes.dir + "/[^.]*")
	for _, path := range all {
		if content, _ := os.ReadFile(path); !isSpare(string(content)) {
			paths = append(paths, path)
		}
	}
	return paths
}

func TestNotesInAFullDirectory(t *testing.T) {
	s := newScene(t, local, ring.Options{})
	s.d.Shut()
	dir := t.TempDir()
	if err := unix.Mount("none", dir, "tmpfs", 0, "size=64k"); err != nil {
		t.Skip("it needs to mount:", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	s.notes = NewNotes(dir, "test")
	s.d = s.open()
	if err := os.WriteFile(filepath.Join(dir, "fill"), make([]byte, 64<<10), 0o600); !errors.Is(err, unix.ENOSPC) {
		t.Fatal(err)
	}
	for range 2 * filesPerDisk {
		if _, err := s.conn().WriteAt(make([]byte, 4096), 0); err != nil {
			t.Fatal(err)
		}
		s.d.Retire()
		s.d = s.open()
	}
}

// Who is late in clearing a stray must not clear the next note in its file.
func TestClearingSparesANewerNote(t *testing.T) {
	const uri = "nbd://127.0.0.1/disk"
	notes := NewNotes(t.TempDir(), "test")
	leaveStray := func() []stray {
		made, err := notes.begin(uri, -1)
		if err != nil {
			t.Fatal(err)
		}
		made.file.Close()
		all, _ := notes.strays(uri)
		return all
	}
	old := leaveStray()[0]
	if err := notes.remove(old); err != nil {
		t.Fatal(err)
	}
	if next := leaveStray(); len(next) != 1 || next[0].path != old.path {
		t.Fatalf("the file is not used again: %d strays", len(next))
	}
	err := notes.remove(old)
	if left, _ := notes.strays(uri); len(left) != 1 || err != nil {
		t.Errorf("UNSAFE: %d strays are left: %v", len(left), err)
	}
}
