package errtag

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"testing"
)

func TestOf(t *testing.T) {
	for err, want := range map[error]Set{
		nil:                            0,
		errors.New("device is gone"):   0,
		IO.Errorf("/dev/fenced-disk"):  IO,
		Gone.Errorf("%w", syscall.EIO): Gone | IO,
		fmt.Errorf("a: %w", errors.Join(Fenced.Errorf("b"), &fs.PathError{Err: syscall.ENOSPC})): Fenced | NoSpace,
	} {
		if got := Of(err); got != want {
			t.Errorf("%v has the tags %b, want %b", err, got, want)
		}
	}
}

func TestTextCountsOnlyWithoutANumber(t *testing.T) {
	const text = "/dev/fenced-disk: input/output error"
	for number, want := range map[uint32]Set{0: IO | Fenced, IO.Wire(): IO, Set(0).Wire(): 0} {
		if got := FromWire(number, text); got != want {
			t.Errorf("number %d gives the tags %b, want %b", number, got, want)
		}
	}
}

func TestNumbersStay(t *testing.T) {
	for tag, want := range map[Set]uint32{
		IO: 3, Gone: 5, ReadOnly: 9, NoSpace: 17, Fenced: 33, OlderCopy: 65, Unpaired: 129, NoMessage: 257,
		SlowLink: 513, Forcible: 1025, ReplicaDown: 2049,
	} {
		if tag.Wire() != want {
			t.Errorf("the tag that was sent as %d is now sent as %d", want, tag.Wire())
		}
	}
}
