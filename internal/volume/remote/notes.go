package remote

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Notes say which connections of this machine to servers that are no nodes may have writes under way: F10. Each is in a
// file, so it outlasts all processes and a reboot. Nil notes nothing, and knows of nothing.
type Notes struct {
	dir, daemon string
	quarantine  time.Duration

	// taking is held while a spare is chosen and filled.
	taking sync.Mutex

	mu sync.Mutex
	// answering has, by note, since when its server has answered without a failure.
	answering map[noteID]time.Time
}

// NewNotes are those in a state directory. daemon is the caller's name: one process of a name runs at a time.
func NewNotes(stateDir, daemon string) *Notes {
	return &Notes{
		dir: filepath.Join(stateDir, "volumes", "connections"), daemon: daemon, quarantine: Quarantine,
		answering: map[noteID]time.Time{},
	}
}

// noteText is the content of a note.
type noteText struct {
	// ID tells it from other notes that its file has held.
	ID     string `json:"id"`
	Disk   string `json:"disk"`
	Daemon string `json:"daemon"`
	PID    int    `json:"pid"`
	// Local is set if the server runs on this machine.
	Local *localEnd `json:"local,omitempty"`
}

// The lock on a note says who vouches for it. The kernel drops it with its process.
const (
	// inUse: a process uses the connection, and orders its writes itself.
	inUse = unix.F_WRLCK
	// watched: a process has given the connection up, and waits for its answers.
	watched = unix.F_RDLCK
)

// A note is one that this process has made. Its methods do nothing if it is nil.
type note struct {
	file  *os.File
	local bool
}

// begin a note for a connection whose server has greeted. It is durable when this returns.
func (n *Notes) begin(uri string, socket int) (_ *note, err error) {
	if n == nil {
		return nil, nil
	}
	defer func() {
		if err != nil {
			err = &NoteError{Dir: n.dir, Cause: err}
		}
	}()
	e := noteText{ID: rand.Text(), Disk: uri, Daemon: n.daemon, PID: os.Getpid(), Local: localEndOf(socket)}
	text, err := json.Marshal(e)
	if err != nil {
		return nil, err
	}
	n.Reserve(uri)
	made, err := n.fillSpare(uri, text)
	if errors.Is(err, errNoSpare) {
		if err = n.addSpare(uri); err == nil {
			made, err = n.fillSpare(uri, text)
		}
	}
	if err != nil {
		return nil, err
	}
	made.local = e.Local != nil
	if err := unix.Fdatasync(int(made.file.Fd())); err != nil {
		made.clear()
		return nil, err
	}
	return made, nil
}

// A NoteError says that a disk is not written to because of this machine, not because of its server.
type NoteError struct {
	Dir   string
	Cause error
}

func (e *NoteError) Error() string {
	why := e.Cause.Error()
	if errors.Is(e.Cause, unix.ENOSPC) { // the kernel's words would be taken for those of a full disk
		why = "that file system is full; make room there"
	}
	return fmt.Sprintf("its connection must be noted in %s before it writes: %s", e.Dir, why)
}

// prefixOf the names of a disk's notes. It tells whose a note is even if that can't be read.
func prefixOf(uri string) string {
	network, address, name, _ := parseURI(uri)
	sum := sha256.Sum256([]byte(network + "\n" + address + "\n" + name))
	return fmt.Sprintf("%x.", sum[:8])
}

func (n *note) lock(how int16) error {
	return unix.FcntlFlock(n.file.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: how})
}

// giveUp keeps others from the disk from now on. It never waits.
func (n *note) giveUp() {
	if n != nil {
		_ = n.lock(watched) // nobody else locks it
	}
}

// clear the note: its writes have ended. If that fails or is lost, the disk only waits without need.
func (n *note) clear() {
	if n != nil {
		_ = overwrite(n.file, spareText)
		_ = n.file.Close()
	}
}

// remains of a connection that has ended here.
type remains struct {
	// owed is how many bytes the server must still send to have answered all writes.
	owed int64
	// byServer: the server has ended it, unasked.
	byServer bool
	// socket, from which nobody else reads any more; -1: there is none.
	socket int
}

// end clears the note if its writes have ended, and else leaves it to [Notes.Check]. It waits as long as the
// connection is open.
func (n *note) end(r remains) {
	if r.socket >= 0 {
		_ = unix.SetNonblock(r.socket, true) // so that waiting takes no thread
		socket := os.NewFile(uintptr(r.socket), "given up")
		defer socket.Close()
		if n != nil && r.owed > 0 {
			_ = unix.Shutdown(r.socket, unix.SHUT_WR)
			got, _ := io.CopyN(io.Discard, socket, r.owed) // only answers count: QEMU hangs up before its writes end
			r.owed -= got
		}
	}
	switch {
	case n == nil:
	case r.owed <= 0, r.byServer && !n.local: // of a local server the kernel knows better
		n.clear()
	default:
		_ = n.file.Close()
	}
}

// noteID is a note's file, and what that holds.
type noteID struct{ path, content string }

// A stray is a note whose connection nobody uses any more.
type stray struct {
	noteText
	noteID
	watched bool
}

// strays of a disk.
func (n *Notes) strays(uri string) (list []stray, _ error) {
	all, err := n.files(prefixOf(uri))
	if err != nil {
		return nil, err
	}
	for _, path := range all {
		s, is, err := n.read(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if is {
			list = append(list, s)
		}
	}
	return list, nil
}

// read a note, and say whether it is a stray.
func (n *Notes) read(path string) (s stray, is bool, _ error) {
	f, err := os.Open(path)
	if err != nil {
		return s, false, err
	}
	defer f.Close()
	content, lock, err := contentAndLock(f)
	if err != nil || isSpare(content) {
		return s, false, err
	}
	if json.NewDecoder(strings.NewReader(content)).Decode(&s.noteText) != nil {
		s.noteText = noteText{} // damaged: nothing is known of its connection
	}
	s.noteID, s.watched = noteID{path, content}, lock == watched
	// The locks of a process that ends go one by one, so its successor may still see some.
	predecessor := s.Daemon == n.daemon && s.PID != os.Getpid()
	return s, lock != inUse || predecessor, nil
}

// contentAndLock of a file, both of one moment: a note may be cleared, and its file used again, while it is read.
func contentAndLock(f *os.File) (string, int16, error) {
	for {
		before, err := contentOf(f)
		if err != nil {
			return "", 0, err
		}
		lock := unix.Flock_t{Type: unix.F_WRLCK}
		if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock); err != nil {
			return "", 0, err
		}
		if after, err := contentOf(f); err != nil || after == before {
			return after, lock.Type, err
		}
	}
}

// Unblock a disk on an administrator's word that its server has no old write any more. It returns how many connections
// had blocked it.
func (n *Notes) Unblock(uri string) (int, error) {
	if _, _, _, err := parseURI(uri); err != nil {
		return 0, err
	}
	all, err := n.strays(uri)
	for _, s := range all {
		err = errors.Join(err, n.remove(s))
	}
	return len(all), err
}

// remove a stray, unless somebody else has: its file may hold a newer note by now.
func (n *Notes) remove(s stray) error {
	n.mu.Lock()
	delete(n.answering, s.noteID)
	n.mu.Unlock()
	f, err := os.OpenFile(s.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	busy := (&note{file: f}).lock(watched) // nobody can take the file while this is held
	if content, err := contentOf(f); err != nil || content != s.content {
		return err
	}
	if busy != nil {
		return fmt.Errorf("%s is still locked: %w", s.path, busy)
	}
	return overwrite(f, spareText)
}
