package repo

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/backup/store"
)

const (
	packIDSize = idSize + 4
	packSize   = packIDSize + 2 + 4*4
)

// A packID is the random number of the run that has made a pack, and a counter.
type packID [packIDSize]byte

// A packName is that of an object. Each try to send a pack has its own (K3).
type packName struct {
	id  packID
	try uint8
}

func (n packName) String() string {
	return fmt.Sprintf("%s/%x/%x-%d", packsFolder, n.id[:idSize], n.id[idSize:], n.try)
}

func (n packName) run() [idSize]byte { return [idSize]byte(n.id[:]) }

func (n packName) compare(other packName) int {
	if order := bytes.Compare(n.id[:], other.id[:]); order != 0 {
		return order
	}
	return int(n.try) - int(other.try)
}

func parsePackName(text string) (n packName, ok bool) {
	digits, tryText, _ := strings.Cut(idOf(text), "-")
	id, idErr := hex.DecodeString(strings.Replace(digits, "/", "", 1))
	try, tryErr := strconv.ParseUint(tryText, 10, 8)
	if idErr != nil || tryErr != nil || len(id) != packIDSize {
		return n, false
	}
	n = packName{packID(id), uint8(try)}
	return n, n.String() == text
}

// MarshalText implements encoding.TextMarshaler.
func (n packName) MarshalText() ([]byte, error) { return []byte(n.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (n *packName) UnmarshalText(text []byte) error {
	var ok bool
	if *n, ok = parsePackName(string(text)); !ok {
		return fmt.Errorf("%q is no name of a pack", text)
	}
	return nil
}

// A packSet has packs without an order.
type packSet map[packName]bool

func (s packSet) sorted() []packName {
	all := make([]packName, 0, len(s))
	for name := range s {
		all = append(all, name)
	}
	slices.SortFunc(all, packName.compare)
	return all
}

// A pack is what a manifest says of one. It has chunks or nodes, of one volume.
type pack struct {
	packName
	hasNodes bool
	// size is that of the object, and used the bytes in it to which the volume's tree refers.
	size, used uint32
	// Each chunk or node in it begins in a leaf from first to last.
	first, last uint32
}

func (p pack) appendTo(b []byte) []byte {
	b = append(b, p.id[:]...)
	b = append(b, p.try, 0)
	if p.hasNodes {
		b[len(b)-1] = 1
	}
	for _, n := range []uint32{p.size, p.used, p.first, p.last} {
		b = binary.LittleEndian.AppendUint32(b, n)
	}
	return b
}

func decodePack(b []byte) pack {
	number := func(i int) uint32 { return binary.LittleEndian.Uint32(b[packIDSize+2+4*i:]) }
	return pack{
		packName: packName{packID(b), b[packIDSize]}, hasNodes: b[packIDSize+1] == 1,
		size: number(0), used: number(1), first: number(2), last: number(3),
	}
}

// A table has the packs of a volume, sorted.
type table []pack

func (t table) index(id packID) (int, bool) {
	return slices.BinarySearchFunc(t, id, func(p pack, id packID) int { return bytes.Compare(p.id[:], id[:]) })
}

func (t table) sort() {
	slices.SortFunc(t, func(a, b pack) int { return a.compare(b.packName) })
}

func (r *Repository) listPacks(ctx context.Context, each func(packName, store.Object)) error {
	return r.store.List(ctx, packsFolder, func(o store.Object) {
		if name, ok := parsePackName(o.Name); ok {
			each(name, o)
		}
	})
}

// absent returns those of the packs that the store lacks, or has with another size.
func (r *Repository) absent(ctx context.Context, tables ...table) (packSet, error) {
	found := make([][]bool, len(tables))
	for i, t := range tables {
		found[i] = make([]bool, len(t))
	}
	err := r.listPacks(ctx, func(name packName, o store.Object) {
		for i, t := range tables {
			if j, ok := t.index(name.id); ok && t[j].try == name.try && int64(t[j].size) == o.Size {
				found[i][j] = true
			}
		}
	})
	if err != nil {
		return nil, err
	}
	lacking := packSet{}
	for i, t := range tables {
		for j, p := range t {
			if !found[i][j] {
				lacking[p.packName] = true
			}
		}
	}
	return lacking, nil
}
