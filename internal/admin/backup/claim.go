package backup

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
)

// A claim keeps a second backup of the same volumes from deleting the first one's snapshots. Its file has the progress.
type claim struct {
	admin.Progress
	file *os.File
}

func (c claim) Show(text string) {
	c.Progress.Show(text)
	_, _ = c.file.WriteAt([]byte(text+"\n"), 0) // it is only for people
}

func (n Node) claimPath(s *subject) string {
	return filepath.Join(n.RunDir, "backup-"+s.series()+".lock")
}

// claim returns the node with a progress that other commands can see.
func (n Node) claim(ctx context.Context, s *subject) (_ Node, unlock func(), _ error) {
	if err := requireMaster(ctx, n.Session, s.group); err != nil {
		return n, nil, err
	}
	f, err := os.OpenFile(n.claimPath(s), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return n, nil, err
	}
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
		_ = f.Close()
		return n, nil, failure.Conflict("a backup or a drill of %s is under way", s.name()).
			Then("wait until it has ended; holdfast backup status shows how far it is")
	}
	_, _ = f.WriteAt([]byte("it has begun\n"), 0)
	n.Progress = claim{n.Progress, f}
	return n, func() { _ = f.Close() }, nil
}

// progressOf is empty unless a process of this machine has the claim.
func (n Node) progressOf(s *subject) string {
	f, err := os.Open(n.claimPath(s))
	if err != nil {
		return ""
	}
	defer f.Close()
	holder := &unix.Flock_t{Type: unix.F_RDLCK}
	if unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, holder) != nil || holder.Type == unix.F_UNLCK {
		return ""
	}
	text := make([]byte, 256)
	length, _ := f.Read(text)
	line, _, _ := strings.Cut(string(text[:length]), "\n")
	return line
}
