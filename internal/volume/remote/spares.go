package remote

import (
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
)

// A mirror must go on when one server dies, also while the state directory is full. So a note needs no new space: it
// overwrites a spare file that was made beforehand, and the file is a spare again afterwards. Even a rename may need a
// block, so files keep their names.

const (
	// filesPerDisk and daemon: for a connection, for the one before it that is just ending, and one in reserve.
	filesPerDisk = 3
	// noteSize is what each file is padded to.
	noteSize = 4096
	// spareText begins a file that holds no note. An empty file or zeroes may be damage, so they don't count.
	spareText = `{"spare":true}`
)

var errNoSpare = errors.New("all files for notes are in use")

func isSpare(content string) bool { return strings.HasPrefix(content, spareText) }

func padded(text string) []byte {
	return []byte(text + strings.Repeat(" ", max(0, noteSize-len(text))))
}

func overwrite(f *os.File, text string) error {
	_, err := f.WriteAt(padded(text), 0)
	return err
}

func contentOf(f *os.File) (string, error) {
	content, err := io.ReadAll(io.NewSectionReader(f, 0, math.MaxInt64))
	return string(content), err
}

// ownPrefix begins the names of the files that this daemon fills for a disk. No other one does.
func (n *Notes) ownPrefix(uri string) string { return prefixOf(uri) + n.daemon + "." }

// files whose names begin so.
func (n *Notes) files(prefix string) (paths []string, _ error) {
	all, err := os.ReadDir(n.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, file := range all {
		if strings.HasPrefix(file.Name(), prefix) {
			paths = append(paths, filepath.Join(n.dir, file.Name()))
		}
	}
	return paths, nil
}

// Reserve the space for this daemon's notes of a disk, as far as there is any. A note that finds none reports that.
func (n *Notes) Reserve(uri string) {
	if n == nil {
		return
	}
	own, err := n.files(n.ownPrefix(uri))
	for have := len(own); err == nil && have < filesPerDisk; have++ {
		err = n.addSpare(uri)
	}
}

func (n *Notes) addSpare(uri string) error {
	if err := n.makeDir(); err != nil {
		return err
	}
	// It gets its name when it is whole, so nobody takes it for a damaged note.
	f, err := os.CreateTemp(n.dir, ".new")
	if err != nil {
		return err
	}
	err = errors.Join(overwrite(f, spareText), f.Sync(), f.Close())
	if err == nil {
		err = atomicfile.Rename(f.Name(), filepath.Join(n.dir, n.ownPrefix(uri)+rand.Text()))
	}
	if err != nil {
		_ = os.Remove(f.Name())
	}
	return err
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

// fillSpare makes a note of a spare. It is locked, and not yet durable.
func (n *Notes) fillSpare(uri string, text []byte) (*note, error) {
	n.taking.Lock()
	defer n.taking.Unlock()
	own, err := n.files(n.ownPrefix(uri))
	if err != nil {
		return nil, err
	}
	for _, path := range own {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		made := &note{file: f}
		// The content comes first: a lock on a stray would vouch for it.
		if content, err := contentOf(f); err != nil || !isSpare(content) || made.lock(inUse) != nil {
			_ = f.Close()
			continue
		}
		if err := overwrite(f, string(text)); err != nil {
			made.clear()
			return nil, err
		}
		return made, nil
	}
	return nil, errNoSpare
}
