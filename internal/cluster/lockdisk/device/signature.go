package device

import (
	"bytes"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/cluster/lockdisk"
	"github.com/holdfast-ha/holdfast/internal/linux/disksig"
)

// detect says what is on a disk: a signature, or the first byte that is not
// zero among those that a lock disk of so many bytes takes, and at the end,
// where some keep their metadata. "": nothing.
func detect(f *file, bytesUsed int64) (string, error) {
	if h, _, err := lockdisk.ReadHeader(f.page); err == nil {
		return f.describeLockDisk(h), nil
	} else if h.Disk != (lockdisk.ID{}) {
		return fmt.Sprintf("a lock disk, %v, whose formatting was interrupted", h.Disk), nil
	}
	head := make([]byte, min(f.size, disksig.HeadBytes)&^(lockdisk.PageSize-1))
	if err := f.load(head, 0); err != nil {
		return "", err
	}
	if what := disksig.Find(head); what != "" {
		return what, nil
	}
	const tail = 1 << 20
	spans := [][2]int64{{0, min(bytesUsed, f.size)}}
	if from := max(bytesUsed, f.size-tail) &^ (lockdisk.PageSize - 1); from < f.size {
		spans = append(spans, [2]int64{from, f.size})
	}
	chunk := make([]byte, tail)
	for _, span := range spans {
		for at := span[0]; at+lockdisk.PageSize <= span[1]; at += tail {
			b := chunk[:min(tail, span[1]-at)&^(lockdisk.PageSize-1)]
			if err := f.load(b, at); err != nil {
				return "", err
			}
			if i := firstNonZero(b); i >= 0 {
				return fmt.Sprintf("data of an unknown kind (at byte %d)", at+int64(i)), nil
			}
		}
	}
	return "", nil
}

func firstNonZero(b []byte) int {
	rest := bytes.TrimLeft(b, "\x00")
	if len(rest) == 0 {
		return -1
	}
	return len(b) - len(rest)
}

func (f *file) describeLockDisk(h lockdisk.Header) string {
	used := 0
	for slot := range h.Slots {
		if lockdisk.ViewSlot(f.page, h.Disk, slot) != nil {
			used++
		}
	}
	switch used {
	case 0:
		return fmt.Sprintf("a lock disk, %v, that no cluster uses", h.Disk)
	case 1:
		return fmt.Sprintf("a lock disk, %v, with a slot that a cluster uses", h.Disk)
	}
	return fmt.Sprintf("a lock disk, %v, with slots that %d clusters use", h.Disk, used)
}

// load fills b, whose length is of whole pages, from at.
func (f *file) load(b []byte, at int64) error {
	buffer := f.aligned(len(b))
	if err := f.pread(buffer, at); err != nil {
		return err
	}
	copy(b, buffer)
	return nil
}
