package diskgroup

import (
	"errors"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

// A Device is an open disk.
type Device interface {
	io.ReaderAt
	// WriteAt returns when b is durable.
	WriteAt(b []byte, at int64) (int, error)
}

// An IO is work for one disk. Its caller does one after the other on a disk, and reports each to [Machine.Done].
type IO struct {
	// Path of the device, as in [Found].
	Path string

	expect *ondisk.Header
	writes []ondisk.Write
	// size of the disk according to the header among the writes; 0: there is none.
	size int64
	done func()
}

// Size in bytes that the device must have.
func (w *IO) Size() int64 { return max(w.size, w.expect.GetSize()) }

// Disk that the work is for.
func (w *IO) Disk() ondisk.ID { return w.expect.Disk }

// ErrChanged: somebody else has written the header of a disk since it was read.
var ErrChanged = errors.New("somebody else has written to the disk")

// A ChangedError has what is there now.
type ChangedError struct{ Header *ondisk.Header }

func (e *ChangedError) Error() string {
	l := e.Header.GetLock()
	return fmt.Sprintf("%v: it is disk %v of group %q now, with a lock of host %q", ErrChanged, e.Header.Disk, e.Header.GetGroupName(), l.GetHostName())
}
func (e *ChangedError) Unwrap() error { return ErrChanged }

// Do the work on the device of size bytes. Nothing is written unless the disk is the one that it is
// meant for, with the header that was last seen there (G6).
func (w *IO) Do(d Device, size int64) error {
	h, err := ondisk.ReadIdentity(d, size)
	switch {
	case err != nil:
		return err
	case h.Disk != w.expect.Disk || !proto.Equal(h.DiskHeader, w.expect.DiskHeader):
		return &ChangedError{h}
	case size < w.size: // G10
		return &ondisk.TruncatedError{Header: h, Size: size, Needed: w.size}
	}
	for _, one := range w.writes {
		if _, err := d.WriteAt(one.Data, one.Address); err != nil {
			return err
		}
	}
	return nil
}
