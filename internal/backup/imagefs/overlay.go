package imagefs

import (
	"errors"
	"io"
	"sync"
)

const pageSize = 4096

// errFull: the overlay has its most pages.
var errFull = errors.New("more than 1 GiB was written to the backup's copy in memory")

// mostPages take 1 GiB.
const mostPages = 1 << 18

// An overlay keeps writes in memory. A file system must replay its journal even to be read.
type overlay struct {
	below io.ReaderAt
	size  int64

	mu    sync.Mutex
	pages map[int64]*[pageSize]byte
}

// read takes a range within the size.
func (o *overlay) read(b []byte, at int64) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if n, err := o.below.ReadAt(b, at); n < len(b) {
		return err
	}
	for from := at / pageSize * pageSize; from < at+int64(len(b)); from += pageSize {
		if page := o.pages[from]; page != nil {
			copy(b[max(0, from-at):], page[max(0, at-from):])
		}
	}
	return nil
}

// write takes a range within the size.
func (o *overlay) write(b []byte, at int64) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for len(b) > 0 {
		from := at / pageSize * pageSize
		page, err := o.page(from, from == at && len(b) >= pageSize)
		if err != nil {
			return err
		}
		n := copy(page[at-from:], b)
		b, at = b[n:], at+int64(n)
	}
	return nil
}

// page makes one if need be. It needs no old content if all of it is overwritten.
func (o *overlay) page(at int64, overwritten bool) (*[pageSize]byte, error) {
	if page := o.pages[at]; page != nil {
		return page, nil
	}
	if len(o.pages) == mostPages {
		return nil, errFull
	}
	page := new([pageSize]byte)
	if old := page[:min(pageSize, o.size-at)]; !overwritten {
		if n, err := o.below.ReadAt(old, at); n < len(old) {
			return nil, err
		}
	}
	o.pages[at] = page
	return page, nil
}
