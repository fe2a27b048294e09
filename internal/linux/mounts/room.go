package mounts

import "golang.org/x/sys/unix"

// HasLessRoom says whether a directory's file system is known to lack so many bytes, or to have no inode left.
func HasLessRoom(dir string, bytes uint64) bool {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil {
		return false
	}
	return fs.Blocks > 0 && fs.Bfree*uint64(fs.Bsize) < bytes || fs.Files > 0 && fs.Ffree == 0
}
