package store

import (
	"bytes"
	"encoding/hex"
	"maps"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/client"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	_ "github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

type tester interface {
	Fatal(...any)
	Cleanup(func())
}

func newFile(t tester) int {
	fd, err := unix.MemfdCreate("store", unix.MFD_CLOEXEC)
	if err == nil {
		err = unix.Ftruncate(fd, int64(Size))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	return fd
}

func open(t tester, fd int) (*Store, []client.Stored) {
	s, records, err := Open(fd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Munmap(s.memory) })
	return s, records
}

func record(n uint64) *fspb.Record { return &fspb.Record{Kind: &fspb.Record_Broken{Broken: n}} }

func TestSuccessorFindsAllInOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fd := newFile(t)
		s, _ := open(t, fd)
		model := map[uint64][]byte{}
		t.Repeat(map[string]func(*rapid.T){
			"put": func(*rapid.T) {
				size := rapid.SampledFrom([]int{0, 200, 240, 4096, 5000, 70_000, 1 << 20}).Draw(t, "size")
				data := bytes.Repeat([]byte{byte(len(model) + 1)}, size)
				model[s.Put(record(uint64(size)), data).Number] = data
			},
			"delete": func(*rapid.T) {
				if numbers := slices.Sorted(maps.Keys(model)); len(numbers) > 0 {
					number := rapid.SampledFrom(numbers).Draw(t, "number")
					s.Delete(number)
					delete(model, number)
				}
			},
			"cool": func(*rapid.T) { s.cool() },
			"die": func(*rapid.T) {
				var records []client.Stored
				s, records = open(t, fd)
				var numbers []uint64
				for _, r := range records {
					numbers = append(numbers, r.Number)
					if !bytes.Equal(r.Data, model[r.Number]) || r.Record.GetBroken() != uint64(len(r.Data)) {
						t.Fatalf("record %d has changed", r.Number)
					}
				}
				if want := slices.Sorted(maps.Keys(model)); !slices.Equal(numbers, want) {
					t.Fatalf("the successor finds %v, not %v", numbers, want)
				}
			},
		})
	})
}

func TestBytes(t *testing.T) {
	fd := newFile(t)
	s, _ := open(t, fd)
	write := &fspb.Change{File: 0x83, Kind: &fspb.Change_Write{Write: 4096}}
	s.Put(&fspb.Record{Kind: &fspb.Record_Change{Change: &fspb.Pending{Request: 6, Change: write}}}, []byte("data"))
	testkit.GoldenFormat(t, "testdata/store-1.txt", hex.Dump(s.memory[:32])+hex.Dump(s.memory[region:][:48]))
	s.memory[len(magic)-1]++
	if _, _, err := Open(fd); err == nil {
		t.Error("a store of another version was opened")
	}
}
