//go:build linux

package attach

import (
	"context"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/keeper"
)

// oldKernelVariable makes the test's iod act as it does before Linux 6.9.
const oldKernelVariable = "HOLDFAST_TEST_ATTACH_OLD_KERNEL"

func init() {
	if os.Getenv(oldKernelVariable) != "" {
		mayLackResend = func() bool { return true }
	}
}

// A drained iod gets no write and no flush any more. Its successor does.
func TestDrain(t *testing.T) {
	t.Setenv(oldKernelVariable, "1")
	n := startNode(t, 16, "")
	before := mayLackResend
	mayLackResend = func() bool { return true }
	defer func() { mayLackResend = before }()
	device, err := os.OpenFile(n.device, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer device.Close()
	if _, err := DrainPredecessor(t.Context(), n.dir); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 2)
	go func() { ended <- device.Sync() }()
	go func() { _, err := device.WriteAt([]byte("x"), 0); ended <- err }()

	// The old iod still answers, but neither of the two.
	items, err := keeper.List(n.dir)
	if err != nil {
		t.Fatal(err)
	}
	for range 2000 {
		if err := unix.Fstatfs(items[0].Files[rootFile], new(unix.Statfs_t)); err != nil {
			t.Error(err)
			break
		}
	}
	_ = items[0].Close()
	if len(ended) > 0 {
		t.Error("a drained iod has got a request")
	}

	n.killIOD()
	for range 2 {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}

// The way back to a release without journals must know which devices have one.
func TestWithJournal(t *testing.T) {
	t.Setenv(journalVariable, "1")
	n := startNode(t, 16, "")
	if links, err := TooNewForRollback(t.Context(), n.dir); len(links) != 1 || err != nil {
		t.Errorf("these have a journal: %q, %v", links, err)
	}
}

// A drain that fails says so, and its iod serves on.
func TestFailedDrain(t *testing.T) {
	t.Setenv(oldKernelVariable, "1")
	n := startNode(t, 16, "")
	before := mayLackResend
	mayLackResend = func() bool { return true }
	defer func() { mayLackResend = before }()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	held, err := DrainPredecessor(ctx, n.dir)
	if err == nil || len(held.Volumes) != 1 {
		t.Fatalf("%d devices are held back: %v", len(held.Volumes), err)
	}
	if err := held.Release(); err != nil {
		t.Fatal(err)
	}
	if err := exec.Command("dd", "if=/dev/zero", "of="+n.device, "count=8", "conv=fsync").Run(); err != nil {
		t.Error(err)
	}
}

// Requests go on when the pipe of their holder closes, as it does at a SIGKILL.
func TestReleaseAtExit(t *testing.T) {
	t.Setenv(oldKernelVariable, "1")
	n := startNode(t, 16, "")
	before := mayLackResend
	mayLackResend = func() bool { return true }
	defer func() { mayLackResend = before }()
	exit, err := ReleaseAtExit(n.dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := DrainPredecessor(t.Context(), n.dir); err != nil {
		t.Error(err)
	}
	if err := exit(); err != nil {
		t.Fatal(err)
	}
	if err := exec.Command("dd", "if=/dev/zero", "of="+n.device, "count=8", "conv=fsync").Run(); err != nil {
		t.Error(err)
	}
}
