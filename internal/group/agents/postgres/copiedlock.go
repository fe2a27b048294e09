package postgres

import (
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// lockFile begins with three lines: the server's process, its data directory, and the time of its start.
const lockFile = "postmaster.pid"

// dropCopiedLock lets data start that were copied from a server which still runs on this node, as a restored backup
// is. PostgreSQL would take that server for their own. A lock goes only if the directory that it names has its twin:
// then it is certain that the server works there, and not here under another path.
func dropCopiedLock(dataDir string) error {
	head, own := readLock(dataDir)
	if head == nil {
		return nil
	}
	twinHead, twin := readLock(head[1])
	if !slices.Equal(head, twinHead) || os.SameFile(own, twin) {
		return nil
	}
	root, err := os.OpenRoot(dataDir)
	if err != nil {
		return err
	}
	defer root.Close()
	return root.Remove(lockFile)
}

// readLock returns nil for one that is missing or incomplete. PostgreSQL judges those.
func readLock(dataDir string) (head []string, _ os.FileInfo) {
	f, err := os.OpenFile(dataDir+"/"+lockFile, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, nil
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil, nil
	}
	text, err := io.ReadAll(io.LimitReader(f, 8<<10))
	lines := strings.Split(string(text), "\n")
	if err != nil || len(lines) <= 3 {
		return nil, nil
	}
	return lines[:3], info
}
