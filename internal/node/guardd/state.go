//go:build linux

package guardd

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/wire"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard"
	"github.com/holdfast-ha/holdfast/internal/node/guardclient"
)

// maxState bounds guard.state, in bytes.
const maxState = 1 << 20

// kept is what an earlier guard has left.
type kept struct {
	saved *guard.Saved
	// A guard has run before in this boot, whether or not what it left can be read.
	sameBoot bool
}

// loadState reads R/guard.state. It is a line with the boot's id, and a frame. A
// file of another boot counts as none.
func loadState(dir string) (kept, error) {
	raw, err := os.ReadFile(filepath.Join(dir, "guard.state"))
	if errors.Is(err, os.ErrNotExist) {
		return kept{}, nil
	}
	if err != nil {
		return kept{sameBoot: true}, err
	}
	boot, frame, ok := bytes.Cut(raw, []byte("\n"))
	if !ok {
		return kept{sameBoot: true}, fmt.Errorf("guard.state: no boot id in its first line")
	}
	if string(boot) != bootID() {
		return kept{}, nil
	}
	s := new(guard.Saved)
	if err := wire.ReadFrame(bufio.NewReader(bytes.NewReader(frame)), s, maxState); err != nil {
		return kept{sameBoot: true}, fmt.Errorf("guard.state: %w", err)
	}
	return kept{saved: s, sameBoot: true}, nil
}

func saveState(dir string, s *guard.Saved) error {
	content, err := wire.AppendFrame([]byte(bootID()+"\n"), s)
	if err != nil {
		return err
	}
	// Not durable on purpose: it must not survive a reboot.
	return atomicfile.WriteVolatile(filepath.Join(dir, "guard.state"), content, 0o600)
}

// detachedName is a file in the state directory, which nobody tidies up: what was left running by a detach
// must be known to the next guard of this boot even if the run directory has gone with the daemons.
const detachedName = "guard.detached"

// saveDetached keeps what goes on without a lease, durably, or that nothing does.
func saveDetached(dir string, s *guard.Saved) error {
	path := filepath.Join(dir, detachedName)
	if len(s.GetDetached()) == 0 {
		if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil
	}
	part := &guard.Saved{Boot: s.GetBoot(), Incarnation: s.GetIncarnation(), Detached: s.GetDetached()}
	content, err := wire.AppendFrame([]byte(bootID()+"\n"), part)
	if err != nil {
		return err
	}
	// It counts for this boot only, and heartbeats must not wait for the disk.
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, content) {
		return nil
	}
	return atomicfile.WriteVolatile(path, content, 0o600)
}

// loadDetached adds to what was kept in the run directory what is only in the state directory any more. An error means
// that it is not known what runs here.
func loadDetached(dir string, k kept) (kept, error) {
	path := filepath.Join(dir, detachedName)
	raw, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) || err == nil && !bytes.HasPrefix(raw, []byte(bootID()+"\n")) {
		return k, nil // of another boot: nothing of that runs
	}
	s := new(guard.Saved)
	if err == nil {
		_, frame, _ := bytes.Cut(raw, []byte("\n"))
		err = wire.ReadFrame(bufio.NewReader(bytes.NewReader(frame)), s, maxState)
	}
	if err != nil {
		return k, fmt.Errorf("guardd: it is not known what was left running here when this node was detached: %w; restart the machine, or stop that and remove %s", err, path)
	}
	if k.saved == nil {
		k = kept{saved: s, sameBoot: true}
	}
	return k, nil
}

// recordName is a file in the state directory: what was measured counts over restarts of the machine.
const recordName = "guard.record"

// loadRecord that guards before this one have kept. One that can't be read is as good as none: peerinact stays long for
// a day.
func loadRecord(dir string, log *slog.Logger) *guard.Record {
	raw, err := os.ReadFile(filepath.Join(dir, recordName))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	r := new(guard.Record)
	if err == nil {
		err = wire.ReadFrame(bufio.NewReader(bytes.NewReader(raw)), r, maxState)
	}
	if err != nil {
		log.Warn("what guard has measured before is lost; an automatic peerinact stays long for a day", "error", err)
		return nil
	}
	return r
}

func saveRecord(dir string, r *guard.Record) error {
	content, err := wire.AppendFrame(nil, r)
	if err != nil {
		return err
	}
	return atomicfile.WriteVolatile(filepath.Join(dir, recordName), content, 0o600)
}

func bootID() string {
	raw, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(raw))
}

// leasePage is R/guard.lease, mapped: the end of the lease is written with a store,
// not a system call, and outlives this process.
type leasePage struct {
	mem []byte
}

// openLeasePage maps the file; keep its value only if it is of this boot.
func openLeasePage(dir string, sameBoot bool) (*leasePage, error) {
	return openPage(filepath.Join(dir, guardclient.LeaseName), sameBoot)
}

func openPage(path string, keepValue bool) (*leasePage, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("guardd: %w", err)
	}
	defer f.Close()
	// In a full file system, the first store into a hole would kill guard. So this allocates the block.
	if _, err := f.WriteAt([]byte{0}, guardclient.LeaseSize-1); err != nil {
		return nil, fmt.Errorf("guardd: %w", err)
	}
	mem, err := unix.Mmap(int(f.Fd()), 0, guardclient.LeaseSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("guardd: map %s: %w", f.Name(), err)
	}
	p := &leasePage{mem: mem}
	if !keepValue || string(mem[:len(guardclient.LeaseMagic)]) != guardclient.LeaseMagic {
		p.set(0, false)
	}
	copy(mem, guardclient.LeaseMagic)
	return p, nil
}

// until is the end of the lease as it stands; 0: none.
func (p *leasePage) until() time.Duration { return time.Duration(p.get(guardclient.LeaseOffset)) }

func (p *leasePage) get(offset int) uint64 { return binary.LittleEndian.Uint64(p.mem[offset:]) }

func (p *leasePage) put(offset int, value uint64) {
	if value == p.get(offset) {
		return
	}
	var b [8]byte
	binary.LittleEndian.PutUint64(b[:], value)
	atomic.StoreInt64((*int64)(unsafe.Pointer(&p.mem[offset])), *(*int64)(unsafe.Pointer(&b)))
}

// set the end of the lease, and whether all that it allowed must end. Nobody sees a lease that lasts and is over.
func (p *leasePage) set(until time.Duration, over bool) {
	if over {
		p.put(guardclient.LeaseOffset, uint64(until))
		p.put(guardclient.OverOffset, 1)
		return
	}
	p.put(guardclient.OverOffset, 0)
	p.put(guardclient.LeaseOffset, uint64(until))
}

func (p *leasePage) close() {
	if p.mem != nil {
		_ = unix.Munmap(p.mem)
		p.mem = nil
	}
}
