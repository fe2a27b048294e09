package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestClusterFSTellsItsHealth wants a report whenever programs fail on a mount that works, and a way to end each.
func TestClusterFSTellsItsHealth(t *testing.T) {
	s := newFSSite(t)
	for _, check := range []func(){s.tellsOfWaits, s.tellsOfDamage, s.tellsOfReadOnly, s.tellsOfLostWrites} {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		s.ctx = ctx
		check()
		s.awaitWords("n1", "fs list", "served")
		cancel()
	}
}

// tellsOfWaits blocks the server's XFS, while all daemons and connections work.
func (s fsSite) tellsOfWaits() {
	server := s.whole()
	s.sh(server, "mkdir /run/xfs; mount /dev/holdfast/data/home /run/xfs; fsfreeze -f /run/xfs")
	made := make(chan error, 1)
	dir := s.on("n3", "late")
	go func() { made <- unix.Mkdir(dir, 0o755) }()
	defer func() {
		_, err := s.Output(s.t.Context(), server, "sh", "-ec", "fsfreeze -u /run/xfs; umount /run/xfs")
		s.must(err)
		s.must(<-made)
	}()
	s.awaitWords("n1", "status", "programs wait: a call has had no answer")
}

func (s fsSite) tellsOfDamage() {
	inode := strings.TrimSpace(s.sh("n1", "mkdir bad; touch bad/file{1..50}; stat -c %i bad"))
	s.holdfast("n1", "fs unmount data/home")
	s.holdfast("n2", "volume attach data/home --here")
	s.sh("n2", "xfs_db -x -c 'inode "+inode+"' -c 'dblock 0' -c 'write -c bhdr.hdr.magic 0' /dev/holdfast/data/home")
	s.holdfast("n2", "volume detach data/home --here")
	s.holdfast("n1", "fs mount data/home")
	if _, err := unix.Open(s.on("n3", "bad/file1"), unix.O_RDONLY, 0); !errors.Is(err, unix.EUCLEAN) &&
		!errors.Is(err, unix.EBADMSG) {
		s.t.Errorf("a damaged directory gives: %v", err)
	}
	s.awaitWords("n1", "status", "XFS is damaged")
	s.awaitWords("n1", "fs show data/home", "holdfast fs check data/home")
	s.holdfast("n1", "fs unmount data/home")
	s.holdfast("n1", "fs check data/home --repair")
	s.holdfast("n1", "fs mount data/home")
	s.sh("n3", "ls bad")
}

func (s fsSite) tellsOfReadOnly() {
	s.sh("n2", "mount -i -o remount,ro "+s.fs.point())
	cure := "mount -i -o remount,rw " + s.fs.point()
	s.awaitWords("n1", "status", "somebody has made it read-only")
	s.awaitWords("n1", "fs show data/home", cure)
	s.sh("n2", cure+"; touch writable")
}

func (s fsSite) tellsOfLostWrites() {
	const size = 8 << 20
	s.sh("n2", fmt.Sprintf("truncate -s %d mapped; fallocate -l %dM ballast", size, s.freeMiB()-2))
	fd := s.open("n2", "mapped")
	pages, err := unix.Mmap(fd, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	s.must(errors.Join(err, unix.Close(fd)))
	copy(pages, bytes.Repeat([]byte{1}, size))
	s.must(unix.Munmap(pages))
	const cure = "resource action fs-data-home acknowledge --node n2"
	s.awaitWords("n1", "fs list", "impaired on n2")
	s.awaitWords("n1", "status", cure)
	if said := s.holdfast("n1", cure); !strings.Contains(said, "has lost writes") {
		s.t.Errorf("the action does not say which warning it has ended: %s", said)
	}
}
