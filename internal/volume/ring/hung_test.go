package ring

import (
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// frozen are a file and a loop device on a file system that takes no writes until the test thaws it: disks that hang.
func frozen(t *testing.T) (file, device string, hang func(bool)) {
	t.Helper()
	mount, hang := testkit.Freezable(t, "32M")
	run := func(args ...string) string {
		t.Helper()
		out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	file = filepath.Join(mount, "disk")
	for _, f := range []string{file, file + "2"} {
		run("dd", "if=/dev/zero", "of="+f, "bs=1M", "count=4", "conv=fsync", "status=none")
	}
	device = run("losetup", "--find", "--show", file+"2")
	t.Cleanup(func() { run("losetup", "--detach", device) })
	t.Cleanup(func() { hang(false) })
	return file, device, hang
}

// TestHungDiskIsAlone: whatever the loop has asked of a disk that hangs, others are served.
func TestHungDiskIsAlone(t *testing.T) {
	for name, o := range map[string]Options{"uring": {}, "plain": {Plain: true}} {
		t.Run(name, func(t *testing.T) {
			path, device, hang := frozen(t)
			l := start(t, o)
			hung := []*Disk{open(t, l, path, DiskOptions{}), open(t, l, device, DiskOptions{})}
			good := open(t, l, file(t, 1<<20), DiskOptions{})
			t.Cleanup(func() { hang(false) }) // before they are closed
			hang(true)
			const asked = 24 // of each disk
			answers := make(chan error, 2*asked)
			var until [4]time.Duration // of each disk one is due, and one does not wait for its time then
			if err := l.Call(func() {
				for i := range 2 * asked {
					r := &asking{done: answers, Request: block.Request{Op: block.Write,
						Offset: int64(i/2) * block.Align, Data: l.Alloc(block.Align)}}
					if r.Length, r.Owner = block.Align, r; i < len(until) { // the others have no other disk, and wait
						until[i] = l.Now() + time.Duration(i/2)*time.Hour
						r.Until = &until[i]
					}
					hung[i%2].Submit(&r.Request)
				}
			}); err != nil {
				t.Fatal(err)
			}
			limit := time.After(10 * time.Second)
			others := make(chan error, 1)
			for range 20 {
				if err := l.Call(func() {
					r := &asking{done: others, Request: block.Request{Op: block.Flush}}
					r.Owner = r
					good.Submit(&r.Request)
				}); err != nil {
					t.Fatal(err)
				}
				select {
				case err := <-others:
					if err != nil {
						t.Fatal(err)
					}
				case <-limit:
					t.Fatal("a disk waits for one that hangs")
				}
			}
			for range until {
				select {
				case err := <-answers:
					if !errors.Is(err, block.ErrGone) {
						t.Fatalf("a disk that hangs has answered: %v", err)
					}
				case <-limit:
					t.Fatal("a request was not given back at its time")
				}
			}
			hang(false)
			for range 2*asked - len(until) {
				if err := <-answers; err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// asking is a request that a test waits for.
type asking struct {
	block.Request
	done chan error
}

func (a *asking) Completed(*block.Request) { a.done <- a.Err }

// TestCancelledCallIsRepeated: the kernel cancels calls that wait for a thread when it can't start one.
func TestCancelledCallIsRepeated(t *testing.T) {
	path, _, hang := frozen(t)
	l := start(t, Options{})
	d := open(t, l, path, DiskOptions{})
	t.Cleanup(func() { hang(false) }) // before it is closed
	hang(true)
	const writes = 64 // more than the kernel has threads for one file
	answers := make(chan error, writes)
	for _, step := range []func(){
		func() {
			for i := range int64(writes) {
				r := &asking{done: answers}
				r.Request = block.Request{Op: block.Zero, Offset: i * block.Align, Length: block.Align, Owner: r}
				d.Submit(&r.Request)
			}
		},
		func() {
			for _, o := range l.machine.appendPending(nil) {
				if o.ofDisk {
					l.machine.cancel(o)
				}
			}
		},
		func() {}, // by the next turn the kernel has seen that
	} {
		if err := l.Call(step); err != nil {
			t.Fatal(err)
		}
	}
	hang(false)
	for range writes {
		if err := <-answers; err != nil {
			t.Fatal(err)
		}
	}
}
