//go:build linux

package fuse

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// Roles that this test binary plays in other processes; a process must not open what it serves.
const roleVariable = "HOLDFAST_TEST_FUSE"

var liveState = State{Path: []string{"data", "vol"}}

const liveSize = 32 << 20

func TestMain(m *testing.M) {
	var err error
	switch role := os.Getenv(roleVariable); role {
	case "":
		os.Exit(m.Run())
	case "server", "resumed":
		err = server(role == "resumed")
	case "client":
		err = client()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// server serves the file system of descriptor 3 from the memory of descriptor 4.
func server(resumed bool) error {
	data, err := unix.Mmap(4, 0, liveSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	l := newEventLoop()
	m := &memory{loop: l, data: data, info: block.Info{Size: liveSize, BlockSize: 4096}, quiet: true}
	s := New(l, NewPool(), Descriptor(3), m, liveState)
	if resumed {
		if err := Resend(Descriptor(3)); err != nil {
			return err
		}
	}
	if err := l.serve(s, 3); !errors.Is(err, ErrEnded) {
		return err
	}
	return nil
}

// client writes blocks that say how often they were written, and reads them back,
// until its input ends. It writes a dot for each round, and at last how long the longest took.
func client() error {
	f, err := OpenFile(3, liveState, unix.O_RDWR|unix.O_DIRECT)
	if err != nil {
		return err
	}
	stop := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		close(stop)
	}()
	const writers = 8
	var wg sync.WaitGroup
	errs := make([]error, writers)
	longest := make([]time.Duration, writers)
	for w := range writers {
		wg.Go(func() {
			raw, err := unix.Mmap(-1, 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
			if errs[w] = err; err != nil {
				return
			}
			for round := uint64(1); errs[w] == nil; round++ {
				select {
				case <-stop:
					return
				default:
				}
				begin := time.Now()
				// Always the same few blocks: an old copy of a write would show.
				at := int64(w*4+int(round%4)) * 4096
				binary.LittleEndian.PutUint64(raw, round)
				if _, err := f.WriteAt(raw, at); err != nil {
					errs[w] = fmt.Errorf("write %d: %w", round, err)
					return
				}
				binary.LittleEndian.PutUint64(raw, 0)
				if _, err := f.ReadAt(raw, at); err != nil {
					errs[w] = fmt.Errorf("read %d: %w", round, err)
				} else if got := binary.LittleEndian.Uint64(raw); got != round {
					errs[w] = fmt.Errorf("read %d after writing %d", got, round)
				}
				if round%64 == 0 {
					errs[w] = errors.Join(errs[w], f.Sync())
				}
				longest[w] = max(longest[w], time.Since(begin))
				fmt.Print(".")
			}
		})
	}
	wg.Wait()
	fmt.Printf("the longest took %v", slices.Max(longest).Round(time.Millisecond))
	return errors.Join(errs...)
}

// play a role in a process that has these descriptors from 3 on.
func play(t *testing.T, role string, stdin io.Reader, stdout io.Writer, descriptors ...int) *exec.Cmd {
	t.Helper()
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), roleVariable+"="+role)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, stdout, os.Stderr
	cmd.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGKILL} // even if this test panics
	for _, fd := range descriptors {
		copied, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 3)
		if err != nil {
			t.Fatal(err)
		}
		f := os.NewFile(uintptr(copied), role)
		defer f.Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, f)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return cmd
}

// TestKilledServers kills the server again and again while a client works, who must not notice.
func TestKilledServers(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("mounting needs root")
	}
	m, err := Mount()
	if err != nil {
		t.Fatal(err)
	}
	shared, err := unix.MemfdCreate("volume", unix.MFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(shared)
	if err := unix.Ftruncate(shared, liveSize); err != nil {
		t.Fatal(err)
	}
	s := play(t, "server", nil, nil, int(m.Device), shared)
	stop := func() { _ = s.Process.Kill(); _ = s.Wait() }
	said, client := io.Pipe()
	input, more := io.Pipe()
	c := play(t, "client", input, client, m.Root)
	ended := make(chan error, 1)
	go func() {
		err := c.Wait()
		client.Close()
		ended <- err
	}()
	// Once nobody has the descriptor open, whatever still waits fails.
	defer func() { stop(); m.Close() }()
	const kills = 40
	for range kills {
		if _, err := io.ReadFull(said, make([]byte, 10)); err != nil {
			t.Fatal(<-ended)
		}
		stop()
		s = play(t, "resumed", nil, nil, int(m.Device), shared)
	}
	more.Close()
	report, _ := io.ReadAll(said)
	if err := <-ended; err != nil {
		t.Fatalf("after %d kills: %v", kills, err)
	}
	t.Logf("%d kills, %s", kills, bytes.TrimLeft(report, "."))
}
