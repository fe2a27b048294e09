package ondisk

import (
	"bytes"
	"compress/flate"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// MaxConfig is the length of the longest configuration, encoded and not compressed.
const MaxConfig = 128 << 20

// ErrFull: a configuration does not fit into the slots of a disk.
var ErrFull = errors.New("the configuration does not fit into the private region")

// A Config is a group's configuration together with its encoded form, so that it is
// encoded once for all disks.
type Config struct {
	*recordpb.Group
	// Digest is the SHA-256 of the encoded group.
	Digest [sha256.Size]byte

	length int
	stored []byte
}

// writers are large, and used again.
var writers = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.BestSpeed) // the level is one that there is
	return w
}}

// Encode a configuration. The caller no longer changes g.
func Encode(g *recordpb.Group) (*Config, error) {
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(g)
	if err != nil {
		return nil, err
	}
	if len(raw) > MaxConfig {
		return nil, fmt.Errorf("%w: it has %d bytes, %d are possible", ErrFull, len(raw), MaxConfig)
	}
	var b bytes.Buffer
	w := writers.Get().(*flate.Writer)
	defer writers.Put(w)
	w.Reset(&b)
	_, err = w.Write(raw)
	if err := errors.Join(err, w.Close()); err != nil {
		return nil, err // never into memory
	}
	return &Config{Group: g, Digest: sha256.Sum256(raw), length: len(raw), stored: b.Bytes()}, nil
}

// Stored is how many bytes of [Layout.Capacity] it takes.
func (c *Config) Stored() int64 { return int64(len(c.stored)) }

// WriteTo a slot of a disk. It is one write; sequence is above all that the disk has had.
func (c *Config) WriteTo(disk ID, l Layout, slot int, sequence uint64) ([]Write, error) {
	if c.Stored() > l.Capacity() {
		return nil, fmt.Errorf("%w: it takes %d bytes, there are %d", ErrFull, c.Stored(), l.Capacity())
	}
	at := l.Slots[slot].Offset
	head, err := place{slotMagic, slot, disk, at}.seal(&recordpb.SlotHeader{
		Group: c.GetId(), Lineage: c.GetLineage(), Epoch: c.GetEpoch(), Generation: c.GetGeneration(),
		Digest: c.Digest[:], Length: uint32(c.length), Stored: uint32(len(c.stored)), Sum: crc32.Checksum(c.stored, castagnoli), Sequence: sequence,
	})
	if err != nil {
		return nil, err
	}
	b := Aligned(PageSize + (len(c.stored)+PageSize-1)&^(PageSize-1))
	copy(b, head)
	copy(b[PageSize:], c.stored)
	return []Write{{at, b}}, nil
}

// readSlot of a disk.
func readSlot(r io.ReaderAt, h *Header, slot int) (c *Config, sequence uint64, err error) {
	at := h.Layout.Slots[slot].Offset
	page := Aligned(PageSize)
	if _, err := r.ReadAt(page, at); err != nil {
		return nil, 0, fmt.Errorf("can't be read: %w", err)
	}
	head := &recordpb.SlotHeader{}
	if _, err := (place{slotMagic, slot, h.Disk, at}).unseal(page, head); err != nil {
		return nil, 0, err
	}
	switch {
	case !bytes.Equal(head.GetGroup(), h.GetGroup()):
		return nil, head.GetSequence(), fmt.Errorf("%w: group %x", ErrForeign, head.GetGroup())
	case int64(head.GetStored()) > h.Layout.Capacity() || head.GetLength() > MaxConfig || len(head.GetDigest()) != sha256.Size || head.GetSequence() == 0:
		return nil, 0, fmt.Errorf("%w: a configuration of %d bytes, %d stored", ErrContents, head.GetLength(), head.GetStored())
	}
	if max(head.GetSequence(), head.GetEpoch(), head.GetGeneration()) > maxCount {
		return nil, 0, fmt.Errorf("%w: generation %d.%d, sequence %d", ErrContents, head.GetEpoch(), head.GetGeneration(), head.GetSequence())
	}
	b := Aligned((int(head.GetStored()) + PageSize - 1) &^ (PageSize - 1))
	if len(b) > 0 {
		if _, err := r.ReadAt(b, at+PageSize); err != nil {
			return nil, 0, fmt.Errorf("can't be read: %w", err)
		}
	}
	c, err = decodeConfig(head, b[:head.GetStored()])
	return c, head.GetSequence(), err
}

// recent are configurations that were decoded last: all copies of one are alike, and each look at the disks reads them again.
var recent struct {
	sync.Mutex
	configs [8]*Config
	next    int
}

// decodeConfig that a slot holds. What it returns may be shared.
func decodeConfig(head *recordpb.SlotHeader, stored []byte) (*Config, error) {
	if crc32.Checksum(stored, castagnoli) != head.GetSum() {
		return nil, ErrSum
	}
	recent.Lock()
	defer recent.Unlock()
	for _, c := range recent.configs {
		if c != nil && bytes.Equal(c.stored, stored) && bytes.Equal(c.Digest[:], head.GetDigest()) && c.named(head) {
			return c, nil
		}
	}
	raw, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(stored)), int64(head.GetLength())+1))
	if err != nil || len(raw) != int(head.GetLength()) || sha256.Sum256(raw) != [sha256.Size]byte(head.GetDigest()) {
		return nil, fmt.Errorf("%w: its contents do not match its header", ErrContents)
	}
	g := &recordpb.Group{}
	if err := proto.Unmarshal(raw, g); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrContents, err)
	}
	c := &Config{Group: g, Digest: [sha256.Size]byte(head.GetDigest()), length: len(raw), stored: stored}
	if !c.named(head) {
		return nil, fmt.Errorf("%w: its head names another configuration", ErrContents)
	}
	recent.configs[recent.next] = c
	recent.next = (recent.next + 1) % len(recent.configs)
	return c, nil
}

// named: the head of a slot tells of this configuration.
func (c *Config) named(head *recordpb.SlotHeader) bool {
	return bytes.Equal(c.GetId(), head.GetGroup()) && bytes.Equal(c.GetLineage(), head.GetLineage()) && c.GetEpoch() == head.GetEpoch() && c.GetGeneration() == head.GetGeneration()
}

// MarkWrite says that c, which the disk holds under the sequence, is decided.
func (c *Config) MarkWrite(disk ID, sequence uint64) ([]Write, error) {
	twin := int(sequence % 2)
	b, err := place{markMagic, twin, disk, MarkAddress(twin)}.seal(&recordpb.Mark{
		Group: c.GetId(), Lineage: c.GetLineage(), Epoch: c.GetEpoch(), Generation: c.GetGeneration(), Digest: c.Digest[:], Cause: c.GetCause(), Sequence: sequence,
	})
	if err != nil {
		return nil, err
	}
	return []Write{{MarkAddress(twin), b}}, nil
}

// A View is all that stands in the private region of a disk, maps excepted.
type View struct {
	*Header
	// Configs in the two slots, and what is wrong where there is none.
	Configs    [2]*Config
	Sequences  [2]uint64
	ConfigErrs [2]error
	Marks      [2]*recordpb.Mark
	MarkErrs   [2]error

	marked uint64 // highest sequence of the marks, whatever group they are of
}

// Read the private region of a device of size bytes. An error means that its header can't be used.
func Read(r io.ReaderAt, size int64) (*View, error) {
	h, err := ReadIdentity(r, size)
	if err != nil {
		return nil, err
	}
	return readRecords(r, h), nil
}

// readRecords that stand where the header says.
func readRecords(r io.ReaderAt, h *Header) *View {
	v := &View{Header: h}
	for i := range v.Configs {
		v.Configs[i], v.Sequences[i], v.ConfigErrs[i] = readSlot(r, h, i)
		page, m := Aligned(PageSize), &recordpb.Mark{}
		if _, err := r.ReadAt(page, MarkAddress(i)); err != nil {
			v.MarkErrs[i] = fmt.Errorf("can't be read: %w", err)
		} else if _, err := (place{markMagic, i, h.Disk, MarkAddress(i)}).unseal(page, m); err != nil {
			v.MarkErrs[i] = err
		} else if max(m.GetSequence(), m.GetEpoch(), m.GetGeneration()) > maxCount {
			v.MarkErrs[i] = fmt.Errorf("%w: generation %d.%d, sequence %d", ErrContents, m.GetEpoch(), m.GetGeneration(), m.GetSequence())
		} else {
			v.marked = max(v.marked, m.GetSequence())
			if bytes.Equal(m.GetGroup(), h.GetGroup()) {
				v.Marks[i] = m
			} else {
				v.MarkErrs[i] = fmt.Errorf("%w: group %x", ErrForeign, m.GetGroup())
			}
		}
	}
	return v
}

// Slot that holds what the disk was given last; -1: it has nothing.
func (v *View) Slot() int {
	slot := -1
	for i, c := range v.Configs {
		if c != nil && (slot < 0 || v.Sequences[i] > v.Sequences[slot]) {
			slot = i
		}
	}
	return slot
}

// SlotToKeep is the slot that the next write must spare; -1: none. A free disk that returns to its group gets its old
// mark back. It would count as damaged if a crash tore the record that this mark names.
func (v *View) SlotToKeep() int {
	if slot := v.Slot(); slot >= 0 || v.marked == 0 {
		return slot
	}
	return slices.Index(v.Sequences[:], v.marked)
}

// Mark is the last one, or nil.
func (v *View) Mark() (last *recordpb.Mark) {
	for _, m := range v.Marks {
		if m != nil && m.GetSequence() > last.GetSequence() {
			last = m
		}
	}
	return last
}

// Sequence is the highest one that the disk is known to have had, in this group or before it. A disk that
// comes back to a group must not begin again below its old marks.
func (v *View) Sequence() uint64 { return max(v.Sequences[0], v.Sequences[1], v.marked) }

// Lost says why what the disk holds is not what it was given last; nil: it is.
func (v *View) Lost() error {
	// A crash leaves a torn slot; that is none of these.
	for i, err := range v.ConfigErrs {
		if err != nil && !errors.Is(err, ErrEmpty) && !errors.Is(err, ErrMagic) && !errors.Is(err, ErrSum) && !errors.Is(err, ErrForeign) {
			return fmt.Errorf("slot %d %w", i, err)
		}
	}
	slot, mark := v.Slot(), v.Mark()
	if mark == nil || slot >= 0 && v.Sequences[slot] >= mark.GetSequence() {
		return nil
	}
	return fmt.Errorf("its newest configuration, generation %d, is damaged: slot 0 %w, slot 1 %w", mark.GetGeneration(), why(v.ConfigErrs[0]), why(v.ConfigErrs[1]))
}

var errOlder = errors.New("holds an older one")

func why(err error) error {
	if err == nil {
		return errOlder
	}
	return err
}
