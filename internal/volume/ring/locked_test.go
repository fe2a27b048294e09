package ring

import (
	"bytes"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

type result struct {
	n    int
	done bool
}

func (r *result) ended(_ *op, n int) { r.n, r.done = n, true }

// Under a limit on locked memory the kernel refuses to pin a large region, and then pins a small one.
func TestRegionsThatAreNotPinned(t *testing.T) {
	runtime.LockOSThread() // for good: the thread loses a capability
	header, caps := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	if err := unix.Capget(&header, &caps[0]); err != nil {
		t.Fatal(err)
	}
	caps[0].Effective &^= 1 << unix.CAP_IPC_LOCK
	if err := unix.Capset(&header, &caps[0]); err != nil {
		t.Fatal(err)
	}
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit); err != nil {
		t.Fatal(err)
	}
	_ = unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Cur: min(limit.Cur, 8<<20), Max: limit.Max})
	defer func() { _ = unix.Setrlimit(unix.RLIMIT_MEMLOCK, &limit) }()

	memory := &arena{short: func() {}}
	if err := memory.start(16 << 20); err != nil {
		t.Fatal(err)
	}
	defer memory.unmap()
	u, err := newUring(memory, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer u.close()
	large, _ := memory.alloc(1 << 20)
	if err := memory.grow(page); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(file(t, 1<<20))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	large[0] = 1
	var read result
	u.start(&op{owner: &read, kind: opRead, fd: int(f.Fd()), data: large})
	for !read.done {
		u.wait(-1)
	}
	if read.n != len(large) || bytes.IndexByte(large, 1) >= 0 {
		t.Errorf("a read into the large region ends with %d", read.n)
	}
}
