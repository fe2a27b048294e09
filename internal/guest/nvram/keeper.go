package nvram

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// KeeperCommand is the hidden one that runs [Keep]. Its arguments are the device, and swtpm's program or nothing.
const KeeperCommand = "guest-state-keeper"

// Files in a guest's run directory.
const (
	// VariablesFile is QEMU's flash memory, and TPMSocket leads to its TPM.
	VariablesFile = "variables.fd"
	TPMSocket     = "tpm"
	// ReadyFile appears when QEMU may start.
	ReadyFile = "keeper.ready"
	// ReceivedFile tells the keeper that a migration has ended with the guest and its volume on this node.
	ReceivedFile = "keeper.received"

	tpmDir  = "swtpm"
	tpmFile = tpmDir + "/tpm2-00.permall"
)

// Unpack writes the parts that the state has to a guest's run directory.
func (s State) Unpack(dir string) error {
	if err := os.MkdirAll(filepath.Join(dir, tpmDir), 0o700); err != nil {
		return err
	}
	for name, content := range map[string][]byte{VariablesFile: s.Variables, tpmFile: s.TPM} {
		if len(content) == 0 {
			continue
		}
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// A keeper saves the files of its working directory.
type keeper struct {
	hasVariables, hasTPM bool
	// answered: the TPM has served the guest here, and no migration has read or written its state since.
	answered atomic.Bool

	mu    sync.Mutex
	store *Store
	// saved also has the parts that the guest now runs without. They are there when it gets them back.
	saved State
}

// Keep saves the files that [State.Unpack] has left in the working directory whenever the guest changes them. With
// swtpm it also serves the guest's TPM. It returns when ctx or the TPM ends, or a save fails.
func Keep(ctx context.Context, device, swtpm string) error {
	store, err := Open(device)
	if err != nil {
		return err
	}
	k := &keeper{store: store, hasTPM: swtpm != ""}
	if k.saved, err = store.Load(); err != nil {
		return fmt.Errorf("%s: %w", device, err)
	}
	ended := make(chan error, 4) // for each goroutine that reports
	if err := k.watchVariables(ended); err != nil {
		return err
	}
	if k.hasTPM {
		stop, err := serveTPM(swtpm, relay{save: k.saveAnswered, migrating: k.migrating, ended: ended})
		if err != nil {
			return err
		}
		defer stop()
	}
	if err := os.WriteFile(ReadyFile, nil, 0o600); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
	case err = <-ended:
	}
	return errors.Join(err, k.saveVariables(), k.saveLastTPM())
}

// watchVariables saves them after each change. The guest does not wait for that: OVMF writes them byte by byte, and
// with a flush for each, a large update would stop it for minutes.
func (k *keeper) watchVariables(ended chan<- error) error {
	variables, err := os.ReadFile(VariablesFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	// The source of a migration may have saved newer ones meanwhile. That is no change by this guest (S4).
	k.hasVariables, k.saved.Variables = true, variables
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err == nil {
		_, err = unix.InotifyAddWatch(fd, VariablesFile, unix.IN_MODIFY)
	}
	if err != nil {
		return fmt.Errorf("%s can't be watched: %w; see the limits in sysctl fs.inotify", VariablesFile, err)
	}
	go func() {
		events, buffer := os.NewFile(uintptr(fd), "inotify"), make([]byte, 4096)
		var err error
		for err == nil {
			if _, err = events.Read(buffer); err == nil {
				err = k.saveVariables()
			}
		}
		ended <- err
	}()
	return nil
}

func (k *keeper) saveVariables() error {
	if !k.hasVariables {
		return nil
	}
	return k.saveIfChanged(VariablesFile, &k.saved.Variables)
}

// saveAnswered saves what a command has changed. QEMU's probe is none of the guest's, and finds an arriving TPM without
// a file.
func (k *keeper) saveAnswered() error {
	k.answered.Store(exists(tpmFile))
	return k.saveIfChanged(tpmFile, &k.saved.TPM)
}

// migrating notes that the guest may go on elsewhere.
func (k *keeper) migrating() error {
	k.answered.Store(false)
	return os.RemoveAll(ReceivedFile)
}

// saveLastTPM saves the TPM2_Shutdown that swtpm 0.8 and later gives a TPM when QEMU quits. Without it the next start
// may count towards a lockout. A copy that a migration has left or not completed must never be saved (S2, S4).
func (k *keeper) saveLastTPM() error {
	isOurs := k.answered.Load() || exists(ReceivedFile)
	if !k.hasTPM || !isOurs {
		return nil
	}
	return k.saveIfChanged(tpmFile, &k.saved.TPM)
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// saveIfChanged saves all parts if a file differs from its part of the saved state.
func (k *keeper) saveIfChanged(file string, part *[]byte) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	// QEMU probes the TPM before it switches that on, and a new or arriving one has no file until then.
	content, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) && file == tpmFile || err == nil && bytes.Equal(content, *part) {
		return nil
	}
	next, err := k.current()
	if err == nil {
		err = k.store.Save(next)
	}
	if err != nil {
		return fmt.Errorf("the guest's UEFI variables and TPM can't be saved: %w", err)
	}
	k.saved = next
	return nil
}

func (k *keeper) current() (s State, err error) {
	s = k.saved
	if k.hasVariables {
		if s.Variables, err = readSettled(VariablesFile); err != nil {
			return s, err
		}
		if hasFlashHeader(k.saved.Variables) && !hasFlashHeader(s.Variables) { // S5
			s.Variables = k.saved.Variables
		}
	}
	if k.hasTPM {
		s.TPM, err = os.ReadFile(tpmFile) // swtpm replaces it whole
	}
	return s, err
}

// readSettled returns a file as it was at one moment, although QEMU may be writing it. The firmware recovers from such
// a moment as from a power cut, if the file has its header.
func readSettled(file string) ([]byte, error) {
	for {
		first, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		second, err := os.ReadFile(file)
		if err != nil || bytes.Equal(first, second) {
			return second, err
		}
		time.Sleep(time.Millisecond)
	}
}
