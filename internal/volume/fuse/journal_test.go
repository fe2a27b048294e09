//go:build linux

package fuse

import (
	"encoding/hex"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// strictKernel knows which requests wait for an answer, and repeats none.
type strictKernel struct {
	kernel
	waiting map[uint64]bool
	results map[uint64]syscall.Errno
	// dying ends the server right after its next answer.
	dying bool
}

func newStrictKernel() *strictKernel {
	return &strictKernel{waiting: map[uint64]bool{}, results: map[uint64]syscall.Errno{}}
}

func (k *strictKernel) Read(head, data []byte) (int, error) {
	n, err := k.kernel.Read(head, data)
	if err == nil {
		k.waiting[parseHeader(head).unique] = true
	}
	return n, err
}

func (k *strictKernel) Write(head, data []byte) (int, error) {
	unique := order.Uint64(head[8:])
	switch {
	case !k.waiting[unique&^interruptBit]:
		return 0, syscall.ENOENT
	case unique&interruptBit != 0:
		return 0, syscall.EINVAL
	}
	delete(k.waiting, unique)
	k.results[unique] = answered(head)
	if k.dying {
		k.dying = false
		panic(ErrEnded)
	}
	return len(head) + len(data), nil
}

// successor opens a journal again, as the next server does.
func successor(t *testing.T, k Conn, j *Journal) *Journal {
	file, err := unix.Dup(j.File())
	if err == nil {
		err = j.Close()
	}
	if err == nil {
		j, err = OpenJournal(k, file)
	}
	if err != nil {
		t.Fatal(err)
	}
	return j
}

// Servers die with writes in service, and between an answer and its note. Each write is answered once, with its data.
func TestJournalOutlivesServers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	k := newStrictKernel()
	j, err := NewJournal(k)
	if err != nil {
		t.Fatal(err)
	}
	disk, want := make([]byte, 6<<20), make([]byte, 6<<20)
	requests := 0
	for at := 0; at < len(disk)-MaxWrite; requests++ {
		size := 512 << random.IntN(4)
		if random.IntN(40) == 0 {
			size = MaxWrite >> random.IntN(2)
		}
		data := strings.Repeat(string(rune('a'+requests%26)), size)
		k.asks = append(k.asks, write(uint64(2*requests+2), uint64(at), data, 0))
		at += copy(want[at:], data)
	}
	for len(k.results) < requests {
		l, m, _, s := testSession(t)
		m.data, m.info.Size, m.held = disk, int64(len(disk)), true
		s = New(l, NewPool(), k, m, s.state)
		s.Record(j)
		l.settle()
		if s.Idle() {
			t.Fatalf("stuck after %d of %d answers", len(k.results), requests)
		}
		if random.IntN(3) > 0 {
			k.dying = true
			func() {
				defer func() { _ = recover() }()
				m.release()
				l.settle()
			}()
		}
		j = successor(t, k, j)
		if len(j.left) != len(k.waiting) {
			t.Fatalf("the journal has %d requests, and the kernel waits for %d", len(j.left), len(k.waiting))
		}
	}
	for unique, errno := range k.results {
		if errno != 0 {
			t.Errorf("request %d: %v", unique, errno)
		}
	}
	if !slices.Equal(disk, want) {
		t.Error("the disk does not have what was written")
	}
	_ = j.Close()
}

func TestJournalGolden(t *testing.T) {
	k := newStrictKernel()
	j, err := NewJournal(k)
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	k.asks = [][]byte{write(6, 512, "data", 0)}
	request := hex.EncodeToString(k.asks[0][:writeHeader])
	if _, err := j.Read(make([]byte, writeHeader), make([]byte, MaxWrite)); err != nil {
		t.Fatal(err)
	}
	const lastSlot = 128 + 127*128
	if string(j.memory[:8]) != "HFFUSEJ1" || len(j.memory) != 3178496 || string(j.memory[32768:][:4]) != "data" ||
		hex.EncodeToString(j.memory[lastSlot:][:84]) != request+"00800000" {
		t.Errorf("%q, %d bytes, %x", j.memory[:8], len(j.memory), j.memory[lastSlot:][:84])
	}
}

func TestOrphansFail(t *testing.T) {
	l, m, _, s := testSession(t)
	k := newStrictKernel()
	k.waiting[10], k.asks = true, [][]byte{read(500, 0, 512)}
	s = New(l, NewPool(), k, m, s.state)
	s.FailOrphans()
	_ = s.Serve()
	l.settle()
	if len(k.waiting) > 0 || k.results[10] != syscall.EIO || k.results[500] != 0 {
		t.Errorf("answers: %v, still waiting: %v", k.results, k.waiting)
	}
}
