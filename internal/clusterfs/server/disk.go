package server

import (
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// Disk is the local file system. Its calls block, and run side by side. A handle of a file that is gone gives ESTALE.
type Disk interface {
	// Stat does not count a hidden link.
	Stat(fs.Handle) (*fspb.Attr, fs.Errno)
	Lookup(dir fs.Handle, name []byte) (fs.Handle, fs.Errno)
	// Query answers a request that changes nothing which a client caches: read, list, space and the like.
	Query(*fspb.Request) *fspb.Reply
	// Apply makes a change, and returns how many bytes it has written.
	Apply(c *fspb.Change, data []byte) (uint64, fs.Errno)
	// Flush makes all changes of files durable; of all files if it names none. It passes over those that are gone.
	// A flush of the top directory also covers the space that has been freed.
	Flush(files []fs.Handle, dataOnly bool) fs.Errno
	// Hide gives a file a link that no client sees, unless it has one. Unhide removes that link.
	Hide(fs.Handle) fs.Errno
	Unhide(fs.Handle) fs.Errno
	// MakeSpares makes durable files that have only a hidden link. IsSpare says whether one has not got a name since.
	MakeSpares(*fspb.Spares) ([]fs.Handle, fs.Errno)
	IsSpare(fs.Handle) bool
	// MakeUnnamed makes a durable file as if in a directory, but with only a hidden link.
	MakeUnnamed(dir fs.Handle, c *fspb.Create) (fs.Handle, fs.Errno)
	// Free returns the free bytes, and whether a change may be refused in spite of them, as by a quota.
	Free() (bytes int64, limited bool)
	// SetAge stores a number durably.
	SetAge(uint64) fs.Errno
	// Path of a file, for people; nil if it is not known.
	Path(fs.Handle) []byte
}

// onDisk lets a procedure use the disk. After the end of the service it waits for ever.
func (s *Server) onDisk(use func()) {
	s.Until(func() bool { return !s.stopped })
	s.working++
	s.Outside(use)
	s.working--
}

func (s *Server) stat(h fs.Handle) (attr *fspb.Attr, errno fs.Errno) {
	s.onDisk(func() { attr, errno = s.Disk.Stat(h) })
	return attr, errno
}

func (s *Server) flush(files []fs.Handle, dataOnly bool) (errno fs.Errno) {
	s.onDisk(func() { errno = s.Disk.Flush(files, dataOnly) })
	return errno
}
