package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
)

// Unfinished is the folder of the files that a directory's Put has begun.
const Unfinished = "unfinished"

// unfinishedPrefix begins the names of those files.
const unfinishedPrefix = "holdfast-"

// IsUnfinished says whether an object is such a file.
func IsUnfinished(name string) bool { return strings.HasPrefix(name, Unfinished+"/"+unfinishedPrefix) }

// A Dir is a store in a directory, which must exist.
type Dir struct {
	Path  string
	Limit *Limit
}

func (d Dir) String() string { return d.Path }

// Put implements [Store].
func (d Dir) Put(ctx context.Context, name string, data []byte, lockUntil time.Time) error {
	if !lockUntil.IsZero() {
		return d.Lock(ctx, name, lockUntil)
	}
	f, err := d.begin()
	if err != nil {
		return d.explain(err)
	}
	_, err = io.Copy(f, d.Limit.Reader(ctx, bytes.NewReader(data)))
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = d.makeFolder(path.Dir(name))
	}
	if err == nil {
		err = atomicfile.Rename(f.Name(), filepath.Join(d.Path, name))
	}
	if err == nil {
		return nil
	}
	_ = os.Remove(f.Name())             // else pruning removes it
	if errors.Is(err, fs.ErrNotExist) { // pruning has removed the file, or its empty folder
		return fmt.Errorf("%w: %w", ErrTemporary, err)
	}
	return d.explain(err)
}

func (d Dir) begin() (*os.File, error) {
	if err := d.makeFolder(Unfinished); err != nil {
		return nil, err
	}
	return os.CreateTemp(filepath.Join(d.Path, Unfinished), unfinishedPrefix)
}

// makeFolder syncs also if the folder is there: its maker may not have done that yet.
func (d Dir) makeFolder(folder string) error {
	if folder == "." {
		return nil
	}
	if err := d.makeFolder(path.Dir(folder)); err != nil {
		return err
	}
	if err := os.Mkdir(filepath.Join(d.Path, folder), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return atomicfile.SyncDir(filepath.Join(d.Path, path.Dir(folder)))
}

func (d Dir) explain(err error) error {
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return fmt.Errorf("the repository %s is full: make room there, or prune it (%w)", d, err)
	case errors.Is(err, syscall.EROFS), errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("the repository %s is read-only: check its mount and its permissions (%w)", d, err)
	}
	return err
}

// Read implements [Store].
func (d Dir) Read(ctx context.Context, name string, offset int64, into []byte) (int, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	f, err := os.Open(filepath.Join(d.Path, name))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, fmt.Errorf("%s: %w", name, ErrNotFound)
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	n, err := f.ReadAt(into, offset)
	if ended := d.Limit.wait(ctx, n); ended != nil {
		return 0, ended
	}
	switch {
	case err == io.EOF:
		return n, nil
	case errors.Is(err, syscall.EIO):
		return n, fmt.Errorf("%s: %w", name, ErrUnreadable)
	}
	return n, err
}

// List implements [Store].
func (d Dir) List(ctx context.Context, folder string, each func(Object)) error {
	f, err := os.Open(filepath.Join(d.Path, folder))
	if errors.Is(err, fs.ErrNotExist) {
		_, err = os.Stat(d.Path)
		return err
	}
	if err != nil {
		return err
	}
	defer f.Close()
	for ctx.Err() == nil {
		entries, err := f.ReadDir(1000)
		if err == io.EOF || errors.Is(err, fs.ErrNotExist) { // the folder was empty, and has gone
			return nil
		}
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if err := d.listEntry(ctx, path.Join(folder, entry.Name()), each); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

func (d Dir) listEntry(ctx context.Context, name string, each func(Object)) error {
	info, err := os.Stat(filepath.Join(d.Path, name))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.IsDir():
		return d.List(ctx, name, each)
	}
	each(Object{Name: name, Size: info.Size(), Stored: info.ModTime()})
	return nil
}

// Delete implements [Store].
func (d Dir) Delete(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	file := filepath.Join(d.Path, name)
	err := os.Remove(file)
	if err == nil || errors.Is(err, fs.ErrNotExist) { // who has removed it may not have synced yet
		err = atomicfile.SyncDir(filepath.Dir(file))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return d.explain(err)
	}
	if strings.Count(name, "/") > 1 {
		_ = os.Remove(filepath.Dir(file)) // only an empty folder goes
	}
	return nil
}

// Lock implements [Store]. It always fails.
func (d Dir) Lock(context.Context, string, time.Time) error {
	return fmt.Errorf("%s is a directory, and can't lock objects: use a bucket with Object Lock", d)
}

// Now implements [Store]. A file server stamps files by its own clock.
func (d Dir) Now(context.Context) (time.Time, error) {
	f, err := d.begin()
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) { // pruning must work then
		return time.Now(), nil
	}
	if err != nil {
		return time.Time{}, d.explain(err)
	}
	defer os.Remove(f.Name())
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return time.Time{}, err
	}
	return info.ModTime(), nil
}
