package nvram

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// Suffix turns the name of a guest's first volume into that of its state volume. By this name the volume manager
	// adds it to the disk's snapshots and replicas.
	Suffix = ".nvram"
	// VolumeSize has room for two copies of the state.
	VolumeSize = 2 * slotSize

	slotSize  = 1 << 20
	blockSize = 4096
)

// ErrEmpty says that nothing was ever written to a volume.
var ErrEmpty = errors.New("it is empty")

// A Store is an open state volume. Each save writes both of its slots, one after the other. So a power cut tears at
// most one, and either has all that was acknowledged (S2).
type Store struct {
	f *os.File
	// buffer is aligned for direct I/O.
	buffer []byte
	// first is the slot that a save begins with: never the only one that is known to be good.
	first int
}

// Open a block device or file. A device can be open only once on a node.
func Open(path string) (*Store, error) {
	// The page cache would not show what another node has written.
	f, err := os.OpenFile(path, os.O_RDWR|unix.O_EXCL|unix.O_DIRECT, 0)
	if errors.Is(err, unix.EINVAL) {
		f, err = os.OpenFile(path, os.O_RDWR|unix.O_EXCL, 0)
	}
	if err != nil {
		return nil, err
	}
	buffer, err := unix.Mmap(-1, 0, slotSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &Store{f: f, buffer: buffer}, nil
}

// Close the store. All that was saved is durable already.
func (s *Store) Close() {
	_ = unix.Munmap(s.buffer)
	_ = s.f.Close()
}

// Load the state. Save it before a guest boots with it: the other slot may have another one.
func (s *Store) Load() (State, error) {
	var errs [2]error
	for slot := range errs {
		state, err := s.read(slot)
		if err == nil || errors.Is(err, errNewer) {
			s.first = 1 - slot
			return state, err
		}
		errs[slot] = err
	}
	if errors.Is(errs[0], ErrEmpty) && errors.Is(errs[1], ErrEmpty) {
		return State{}, ErrEmpty
	}
	return State{}, fmt.Errorf("it has no usable state (first copy: %v; second copy: %v)", errs[0], errs[1])
}

func (s *Store) read(slot int) (State, error) {
	if _, err := s.f.ReadAt(s.buffer, int64(slot)*slotSize); err != nil {
		return State{}, err
	}
	return decode(s.buffer)
}

// Save the state durably.
func (s *Store) Save(state State) error {
	b, err := state.encode()
	if err != nil {
		return err
	}
	blocks := s.buffer[:(len(b)+blockSize-1)/blockSize*blockSize]
	clear(blocks[copy(blocks, b):])
	for _, slot := range []int{s.first, 1 - s.first} {
		if _, err := s.f.WriteAt(blocks, int64(slot)*slotSize); err != nil {
			return err
		}
		if err := s.f.Sync(); err != nil {
			return err
		}
	}
	return nil
}

// ErrUsed says that a volume has the state of a guest.
var ErrUsed = errors.New("it has the state of a guest already")

// Format gives a volume its first state. It overwrites nothing that a guest has stored, and can be repeated.
func Format(path string, state State) error {
	s, err := Open(path)
	if err != nil {
		return err
	}
	defer s.Close()
	switch old, err := s.Load(); {
	case err != nil && !errors.Is(err, ErrEmpty):
		return err
	case len(old.Variables)+len(old.TPM) > 0:
		return ErrUsed
	}
	return s.Save(state)
}

// ForgetVariables removes them from a volume, and keeps the TPM.
func ForgetVariables(path string) error {
	s, err := Open(path)
	if err != nil {
		return err
	}
	defer s.Close()
	old, err := s.Load()
	if err != nil {
		return err
	}
	return s.Save(State{TPM: old.TPM})
}
