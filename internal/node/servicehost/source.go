package servicehost

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
)

// A source is what --from names: a directory, a file or a block device.
type source struct {
	size        int64
	isDirectory bool
	files       int64
	// strayLink is the first symbolic link that a copy of the source would not keep within itself.
	strayLink string
	// fingerprint changes with the name, size or time of a file.
	fingerprint string
}

func lookAtSource(ctx context.Context, from string) (s source, err error) {
	if from, err = filepath.EvalSymlinks(from); err != nil {
		return s, err
	}
	sum := sha256.New()
	err = filepath.Walk(from, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		fmt.Fprintf(sum, "%q %d %d\n", path, info.Size(), info.ModTime().UnixNano())
		switch {
		case path != from:
			s.size += info.Sys().(*syscall.Stat_t).Blocks * 512 // a copy keeps the holes
			s.files++
			if s.strayLink == "" && info.Mode().Type() == fs.ModeSymlink && leadsOut(from, path) {
				s.strayLink = path
			}
		case info.IsDir():
			s.isDirectory = true
		case info.Mode().IsRegular() || info.Mode().Type() == fs.ModeDevice:
			s.size, err = lengthOf(path)
			return err
		default:
			return fmt.Errorf("%s is no directory, file or disk", path)
		}
		return ctx.Err()
	})
	s.fingerprint = fmt.Sprintf("%.16x", sum.Sum(nil))
	return s, err
}

func leadsOut(top, link string) bool {
	target, _ := os.Readlink(link) // one that has gone leads nowhere
	inside, err := filepath.Rel(top, filepath.Join(filepath.Dir(link), target))
	return filepath.IsAbs(target) || err != nil || !filepath.IsLocal(inside)
}

func lengthOf(path string) (int64, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return f.Seek(0, io.SeekEnd)
}

func (s survey) from(ctx context.Context) {
	from := s.q.GetFrom()
	if from == "" {
		return
	}
	s.FromUser = userOf(from)
	found, err := lookAtSource(ctx, from)
	// A running server may remove a file between two looks.
	if err != nil && (s.FromUser == "" || !os.IsNotExist(err)) {
		s.problem("--from can't be read: %v", err)
		found.size = -1
	}
	s.FromSize, s.FromIsDirectory = found.size, found.isDirectory
	s.FromFiles, s.FromLink = found.files, oneLine(found.strayLink)
}

// whileUnchanged copies a source that nothing uses, and returns its fingerprint. Without a source it only calls do.
func whileUnchanged(ctx context.Context, from string, do func(size int64) error) (fingerprint string, err error) {
	if from == "" {
		return "", do(0)
	}
	if user := userOf(from); user != "" {
		return "", fmt.Errorf("%s uses %s: stop it", user, from)
	}
	before, err := lookAtSource(ctx, from)
	if err != nil {
		return "", err
	}
	if err := do(before.size); err != nil {
		return "", err
	}
	after, err := lookAtSource(ctx, from)
	if err == nil && (after != before || userOf(from) != "") {
		err = fmt.Errorf("%s was used while it was copied: stop what uses it", from)
	}
	return before.fingerprint, err
}

// sameSource refuses to go on with data that are not a copy of the source as it is now. They would lack what was
// written there since.
func sameSource(ctx context.Context, from, fingerprint string) error {
	if from == "" {
		return nil
	}
	now, err := lookAtSource(ctx, from)
	if err == nil && (now.fingerprint != fingerprint || userOf(from) != "") {
		err = fmt.Errorf("the service has data already, and they are no copy of %s as that is now. Leave out --from "+
			"to go on with them, or remove them to copy again", from)
	}
	return err
}

// userOf names a process that has a file open at or below a path, or works there; "" if there is none.
func userOf(path string) string {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return ""
	}
	all, _ := procfs.AllProcs() // processes come and go meanwhile
	for _, p := range all {
		files, _ := p.FileDescriptorTargets()
		// Only a daemon counts by its directory: the user's own shell may stand there.
		if stat, err := p.Stat(); err == nil && stat.TTY == 0 {
			cwd, _ := p.Cwd()
			files = append(files, cwd)
		}
		for _, file := range files {
			if file == path || strings.HasPrefix(file, path+"/") {
				name, _ := p.Comm()
				return oneLine(fmt.Sprintf("process %d (%s)", p.PID, name))
			}
		}
	}
	return ""
}
