package pool

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

const pollEvery = 20 * time.Millisecond

// A member is a disk or a directory that was given to the pool.
type member struct {
	// Path at which it was last seen.
	Path string `json:"path"`
	// ID is the GUID of a disk. A directory has none.
	ID string `json:"id,omitempty"`
}

func (m member) open(ctx context.Context) (store, error) {
	if m.ID == "" {
		return openDirectory(m.Path)
	}
	return findDisk(ctx, m)
}

func (p Pool) file() string { return filepath.Join(p.StateDir, "pool.json") }

func (p Pool) members() (all []member, _ error) {
	text, err := os.ReadFile(p.file())
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w: remove it, and run holdfast pool add again", p.file(), err)
	}
	return all, nil
}

func (p Pool) keep(all []member) error {
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return atomicfile.Write(p.file(), text, 0o600)
}

// lock waits for a file's lock, which lasts until the file is closed.
func lock(ctx context.Context, path string, flags int) (*os.File, error) {
	f, err := os.OpenFile(path, flags, 0o600)
	if err != nil {
		return nil, err
	}
	err = while(ctx, unix.EWOULDBLOCK, func() error { return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) })
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s can't be locked: %w", path, err), f.Close())
	}
	return f, nil
}

// while repeats a call for up to a minute, as long as it fails in one way.
func while(ctx context.Context, busy error, try func() error) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		if err := try(); !errors.Is(err, busy) || retry.Sleep(ctx, pollEvery) != nil {
			return err
		}
	}
}

func (p Pool) locked(ctx context.Context, do func([]member) error) error {
	f, err := lock(ctx, filepath.Join(p.StateDir, "pool.lock"), os.O_CREATE|os.O_RDWR)
	if err != nil {
		return err
	}
	defer f.Close()
	members, err := p.members()
	if err != nil {
		return err
	}
	return do(members)
}

// Add a whole disk or a directory. One that has this node's mark keeps its slices. Any other disk is overwritten,
// unless mayErase refuses.
func (p Pool) Add(ctx context.Context, path string, dryRun bool, mayErase func() error) error {
	real, err := filepath.EvalSymlinks(path)
	if err != nil {
		return fmt.Errorf("there is no disk or directory %s: lsblk lists the disks", path)
	}
	return p.locked(ctx, func(members []member) error {
		m := member{Path: real}
		if info, statErr := os.Stat(real); statErr == nil && info.IsDir() {
			err = p.markDirectory(real, members, dryRun)
		} else {
			m.ID, err = p.markDisk(ctx, real, dryRun, mayErase)
		}
		if err != nil || dryRun {
			return err
		}
		isSame := func(other member) bool { return other == m || m.ID != "" && other.ID == m.ID }
		return p.keep(append(slices.DeleteFunc(members, isSame), m))
	})
}

// Remove a member without slices, or forget one that is missing.
func (p Pool) Remove(ctx context.Context, path string, dryRun bool) error {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	return p.locked(ctx, func(members []member) error {
		i, s := memberAt(ctx, members, path)
		switch {
		case i < 0:
			return fmt.Errorf("%s is not in the pool: see holdfast pool list", path)
		case s != nil && len(s.slices()) > 0:
			return fmt.Errorf("service %s has space on %s: take it off this node, or erase it",
				s.slices()[0].Service, path)
		case dryRun:
			return nil
		case s != nil:
			if err := s.unmark(); err != nil {
				return err
			}
		}
		return p.keep(slices.Delete(members, i, i+1))
	})
}

// memberAt prefers a missing member, which has no store: its replacement may have got its path.
func memberAt(ctx context.Context, members []member, path string) (index int, found store) {
	index = -1
	for i, m := range members {
		switch s, err := m.open(ctx); {
		case err != nil && m.Path == path:
			return i, nil
		case err == nil && s.path() == path:
			index, found = i, s
		}
	}
	return index, found
}
