package snapshot

import (
	"cmp"
	"errors"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A doubleHeader is the two copies of a header. Each change is written to both, one after the other, before anything
// relies on it. So a crash tears one at most, and either is enough.
type doubleHeader struct {
	envelope
	set    *Set
	device device
	// at is the byte at which the first copy begins.
	at int64
	// each is the room for one copy, in bytes.
	each int64
}

// read returns the body of the newer copy. Both results are nil if the volume is new.
func (t *doubleHeader) read() (body []byte, err error) {
	// A killed predecessor may have left writes that can be read and are not durable.
	if err := t.set.flush(t.device); err != nil {
		return nil, err
	}
	b := t.set.Loop.Alloc(int(t.each))
	defer t.set.Loop.Free(b)
	var fault error
	for i := range int64(2) {
		if _, err := t.checked(i, b).Choose(); err != nil {
			fault = err
			continue
		}
		switch found, sequence, err := t.open(b); {
		case errors.Is(err, errVersion):
			return nil, err
		case errors.Is(err, errBlank):
		case err != nil:
			fault = cmp.Or(fault, err)
		case body == nil || sequence > t.Sequence:
			body, t.Sequence = slices.Clone(found), sequence
		}
	}
	if body == nil {
		return nil, fault
	}
	return body, nil
}

func (t *doubleHeader) write(body []byte) error {
	b := t.set.Loop.Alloc(int(t.each))
	defer t.set.Loop.Free(b)
	for range 2 {
		next := t.envelope // after an error the same copy is written again
		next.Sequence++
		clear(b)
		n := pageCount(int64(copy(b, next.seal(body)))) * page
		at := t.at + int64(next.Sequence%2)*t.each
		if err := t.set.do(t.device, part{block.Write, block.FUA, at, n, b[:n]}); err != nil {
			return err
		}
		t.envelope = next
	}
	return nil
}

// checked is one of the two, to be read into b.
func (t *doubleHeader) checked(i int64, b []byte) block.Checked {
	return t.set.checked(t.device, b, t.at+i*t.each, func() bool {
		_, _, err := t.open(b)
		return err == nil || errors.Is(err, errVersion)
	})
}

// repair the copies that mirrors have of both, and return the pages that stay damaged.
func (t *doubleHeader) repair(pages []int64) (lost []int64, _ error) {
	b := t.set.Loop.Alloc(int(t.each))
	defer t.set.Loop.Free(b)
	for i := range int64(2) {
		its := between(pages, t.at+i*t.each, t.at+(i+1)*t.each)
		if len(its) == 0 {
			continue
		}
		sound, err := t.checked(i, b).Repair()
		if err != nil {
			return nil, err
		}
		if !sound {
			lost = append(lost, its...)
		}
	}
	return lost, nil
}
