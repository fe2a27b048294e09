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

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
)

// Notes say which connections of this machine to servers that are no nodes may have writes under way: F10. Each is a
// file, so it outlasts all processes and a reboot. Nil notes nothing, and knows of nothing.
type Notes struct {
	dir, daemon string
	quarantine  time.Duration

	mu sync.Mutex
	// answering has, by the file of a note, since when its server has answered without a failure.
	answering map[string]time.Time
}

// NewNotes are those in a state directory. daemon is the caller's name: one process of a name runs at a time.
func NewNotes(stateDir, daemon string) *Notes {
	return &Notes{
		dir: filepath.Join(stateDir, "volumes", "connections"), daemon: daemon, quarantine: Quarantine,
		answering: map[string]time.Time{},
	}
}

// noteText is the content of a note.
type noteText struct {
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
	path  string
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
			err = fmt.Errorf("a connection must be noted before it writes: %w", err)
		}
	}()
	e := noteText{Disk: uri, Daemon: n.daemon, PID: os.Getpid(), Local: localEndOf(socket)}
	if err := n.makeDir(); err != nil {
		return nil, err
	}
	// It gets its name when it is whole and locked, so nobody takes it for a stray.
	f, err := os.CreateTemp(n.dir, ".new")
	if err != nil {
		return nil, err
	}
	made := &note{path: filepath.Join(n.dir, prefixOf(uri)+rand.Text()), file: f, local: e.Local != nil}
	err = errors.Join(made.lock(inUse), json.NewEncoder(f).Encode(e), f.Sync())
	if err == nil {
		err = atomicfile.Rename(f.Name(), made.path)
	}
	if err != nil {
		_ = os.Remove(f.Name())
		made.clear()
		return nil, err
	}
	return made, nil
}

func (n *Notes) makeDir() error {
	if _, err := os.Stat(n.dir); err == nil {
		return nil
	}
	if err := os.MkdirAll(n.dir, 0o700); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(n.dir))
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
		_ = os.Remove(n.path)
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

// A stray is a note whose connection nobody uses any more.
type stray struct {
	noteText
	path    string
	watched bool
}

// strays of a disk.
func (n *Notes) strays(uri string) (list []stray, _ error) {
	all, err := os.ReadDir(n.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	prefix := prefixOf(uri)
	for _, file := range all {
		if !strings.HasPrefix(file.Name(), prefix) {
			continue
		}
		s, is, err := n.read(filepath.Join(n.dir, file.Name()))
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
	if json.NewDecoder(f).Decode(&s.noteText) != nil {
		s.noteText = noteText{} // damaged: nothing is known of its connection
	}
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock); err != nil {
		return s, false, err
	}
	if _, err := os.Stat(path); err != nil { // it may have been cleared since it was opened
		return s, false, err
	}
	s.path, s.watched = path, lock.Type == watched
	// The locks of a process that ends go one by one, so its successor may still see some.
	predecessor := s.Daemon == n.daemon && s.PID != os.Getpid()
	return s, lock.Type != inUse || predecessor, nil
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

func (n *Notes) remove(s stray) error {
	n.mu.Lock()
	delete(n.answering, s.path)
	n.mu.Unlock()
	if err := os.Remove(s.path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
