package bootimage

import (
	"bufio"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// Archive is an initramfs: a cpio archive of the form newc, gzipped. Its first error stays.
type Archive struct {
	f    *os.File
	buf  *bufio.Writer
	zip  *gzip.Writer
	at   int
	next int
	dirs map[string]bool
	err  error
}

// NewArchive begins one in a file.
func NewArchive(name string) (*Archive, error) {
	f, err := os.Create(name)
	if err != nil {
		return nil, err
	}
	a := &Archive{f: f, buf: bufio.NewWriter(f), dirs: map[string]bool{".": true}}
	a.zip, err = gzip.NewWriterLevel(a.buf, gzip.BestSpeed)
	return a, err
}

func (a *Archive) write(b []byte) {
	if a.err == nil {
		_, a.err = a.zip.Write(b)
		a.at += len(b)
	}
}

func (a *Archive) pad() { a.write(make([]byte, (4-a.at%4)%4)) }

func (a *Archive) entry(name string, mode uint32, content []byte) {
	for dir := path.Dir(name); !a.dirs[dir]; dir = path.Dir(name) {
		a.directory(dir)
	}
	a.next++
	header := fmt.Sprintf("070701%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x",
		a.next, mode, 0, 0, 1, 0, len(content), 0, 0, 0, 0, len(name)+1, 0)
	a.write([]byte(header + name + "\x00"))
	a.pad()
	a.write(content)
	a.pad()
}

func (a *Archive) directory(name string) {
	if !a.dirs[path.Dir(name)] {
		a.directory(path.Dir(name))
	}
	a.dirs[name] = true
	a.entry(name, 0o40755, nil)
}

// Bytes adds a file with this content.
func (a *Archive) Bytes(name string, content []byte, mode uint32) {
	a.entry(name, 0o100000|mode, content)
}

// Tree adds the files below a directory, for their owner only.
func (a *Archive) Tree(name, from string) error {
	return filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			a.File(name+strings.TrimPrefix(path, from), path, 0o600)
		}
		return err
	})
}

// File adds a copy of a file.
func (a *Archive) File(name, from string, mode uint32) {
	content, err := os.ReadFile(from)
	if err != nil && a.err == nil {
		a.err = err
	}
	a.Bytes(name, content, mode)
}

// Program adds a copy of a program, and the libraries of this machine that it loads.
func (a *Archive) Program(ctx context.Context, name, from string) {
	a.File(name, from, 0o755)
	libraries, err := run(ctx, "", "ldd", from)
	if err != nil && a.err == nil && !strings.Contains(err.Error(), "not a dynamic executable") {
		a.err = err
	}
	for word := range strings.FieldsSeq(libraries) {
		if filepath.IsAbs(word) {
			a.File(word[1:], word, 0o755)
		}
	}
}

// Link adds a symbolic link.
func (a *Archive) Link(name, to string) { a.entry(name, 0o120777, []byte(to)) }

// Close completes the archive, and returns its first error.
func (a *Archive) Close() error {
	a.entry("TRAILER!!!", 0, nil)
	return errors.Join(a.err, a.zip.Close(), a.buf.Flush(), a.f.Close())
}
