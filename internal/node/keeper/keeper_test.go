//go:build linux

package keeper

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

// The test binary is iod and vold, too: each says in a pipe when it starts, with what the keeper had for it, and when it ends in order.
const roleVariable = "HOLDFAST_TEST_KEEPER"

var quiet = slog.New(slog.NewTextHandler(io.Discard, nil))

func TestMain(m *testing.M) {
	if dir := os.Getenv(roleVariable); dir != "" {
		if err := daemon(dir, os.Args[1]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

func daemon(dir, name string) error {
	ctx, stop := supervise.Signals(context.Background())
	defer stop()
	lock, err := supervise.Lock(filepath.Join(dir, name+".lock"))
	if err != nil {
		return err
	}
	defer lock.Close()
	pipe, err := os.OpenFile(filepath.Join(dir, "pipe"), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	had := 0
	if name == "iod" {
		c, items, err := Connect(dir, quiet)
		if err != nil {
			return err
		}
		had = len(items)
		if err := c.Keep(Item{Name: fmt.Sprint("start ", had), Files: []int{1}}); err != nil {
			return err
		}
	}
	fmt.Fprintln(pipe, name, os.Getpid(), had)
	<-ctx.Done()
	fmt.Fprintln(pipe, name, 0, 0)
	return nil
}

// pipe with a descriptor to keep, which is closed here.
func pipe(t *testing.T) (r *os.File, w int) {
	t.Helper()
	var fds [2]int
	if err := unix.Pipe2(fds[:], unix.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	r = os.NewFile(uintptr(fds[0]), "pipe")
	t.Cleanup(func() { r.Close() })
	return r, fds[1]
}

func store1(t *testing.T, dir string) *store {
	t.Helper()
	s, err := listen(dir, quiet)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.close() })
	return s
}

func connect(t *testing.T, dir string, want ...string) (*Client, []Item) {
	t.Helper()
	c, items, err := Connect(dir, quiet)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, i := range items {
		names = append(names, i.Name)
	}
	if !slices.Equal(names, want) {
		t.Errorf("the keeper has %q, not %q", names, want)
	}
	return c, items
}

// TestItems outlive the process that has them kept, and the keeper too.
func TestItems(t *testing.T) {
	dir := t.TempDir()
	s := store1(t, dir)
	first, _ := connect(t, dir)
	r, w := pipe(t)
	if err := first.Keep(Item{Name: "vol", Data: []byte("old")}); err != nil {
		t.Fatal(err)
	}
	if err := first.Keep(Item{Name: "vol", Data: []byte("data"), Files: []int{w}}); err != nil {
		t.Fatal(err)
	}
	unix.Close(w)
	if err := first.Keep(Item{Name: "large", Data: make([]byte, MaxData+1)}); err == nil {
		t.Error("more is kept than there is room for")
	}
	first.Close()

	second, items := connect(t, dir, "vol")
	if string(items[0].Data) != "data" {
		t.Errorf("kept %q", items[0].Data)
	}
	if _, err := unix.Write(items[0].Files[0], []byte("alive")); err != nil {
		t.Error(err)
	}
	if b := make([]byte, 5); func() bool { _, err := io.ReadFull(r, b); return err != nil || string(b) != "alive" }() {
		t.Errorf("read %q", b)
	}
	_ = items[0].Close()

	s.close() // the keeper ends, and another comes
	store1(t, dir)
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) {
		if err := second.Keep(Item{Name: "more"}); err == nil {
			break
		} else if !errors.Is(err, ErrAlone) || time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
	second.Close()
	third, items := connect(t, dir, "more", "vol")
	_ = items[1].Close()
	if err := third.Drop("vol"); err != nil {
		t.Fatal(err)
	}
	_ = r.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := r.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("somebody still has the descriptor: %v", err)
	}
	third.Close()
	last, _ := connect(t, dir, "more")
	last.Close()
}

// TestDevicesAreCounted: whoever stops for good is told of devices that fail, not of sockets that nobody uses.
func TestDevicesAreCounted(t *testing.T) {
	dir := t.TempDir()
	s := store1(t, dir)
	c, _ := connect(t, dir)
	defer c.Close()
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range []Item{{Name: "nbd listener x", Files: pair[:1]}, {Name: "device"}} {
		if err := c.Keep(i); err != nil {
			t.Fatal(err)
		}
	}
	_ = errors.Join(unix.Close(pair[0]), unix.Close(pair[1]))
	if n := s.close(); n != 1 {
		t.Errorf("%d block devices", n)
	}
}

func TestRun(t *testing.T) {
	dir := t.TempDir()
	if err := unix.Mkfifo(filepath.Join(dir, "pipe"), 0o600); err != nil {
		t.Fatal(err)
	}
	said, err := os.OpenFile(filepath.Join(dir, "pipe"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer said.Close()
	hear := func() (name string, pid, had int) {
		t.Helper()
		_ = said.SetReadDeadline(time.Now().Add(30 * time.Second))
		if _, err := fmt.Fscanln(said, &name, &pid, &had); err != nil {
			t.Fatal(err)
		}
		return name, pid, had
	}
	t.Setenv(roleVariable, dir)
	o := Options{RunDir: dir, Iod: []string{"/proc/self/exe", "iod"}, Vold: []string{"/proc/self/exe", "vold"}, Log: quiet}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, o) }()
	pids := map[string]int{}
	for range 2 {
		name, pid, _ := hear()
		pids[name] = pid
	}
	if err := Run(t.Context(), o); !errors.Is(err, supervise.ErrRunning) {
		t.Errorf("a second keeper: %v", err)
	}
	for kills := 1; kills <= 2; kills++ {
		if err := unix.Kill(pids["iod"], unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		name, pid, had := hear()
		if name != "iod" || had != kills {
			t.Errorf("after kill %d: %s started with %d items", kills, name, had)
		}
		pids["iod"] = pid
	}
	if err := unix.Kill(pids["vold"], unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if name, _, _ := hear(); name != "vold" {
		t.Errorf("%s started after the death of vold", name)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	for _, want := range []string{"vold", "iod"} {
		if name, pid, _ := hear(); name != want || pid != 0 {
			t.Errorf("%s (%d) ended when it was the turn of %s", name, pid, want)
		}
	}
}

func TestListTakesNothing(t *testing.T) {
	dir := t.TempDir()
	if _, err := List(dir); err == nil {
		t.Error("a list without a keeper")
	}
	store1(t, dir)
	c, _ := connect(t, dir)
	defer c.Close()
	if err := c.Keep(Item{Name: "a"}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if items, err := List(dir); err != nil || len(items) != 1 || items[0].Name != "a" {
			t.Errorf("%v, %v", items, err)
		}
	}
}
