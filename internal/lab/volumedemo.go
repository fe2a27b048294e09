package lab

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// VolumeDemo shows volumes on this machine: a mirrored, striped volume on three disks that are files, with ext4 on it and
// files written all the time, while its daemons are killed and a disk fails and is replaced. In the end all files are compared
// with what was written, and everything is removed. self is the program.
func VolumeDemo(ctx context.Context, w io.Writer, self string) (err error) {
	dir, err := os.MkdirTemp("", "holdfast-volumes-")
	if err != nil {
		return err
	}
	d := &volumeDemo{ctx: ctx, w: w, self: self, dir: dir}
	defer func() { err = errors.Join(err, d.close()) }()
	return d.show()
}

type volumeDemo struct {
	ctx    context.Context
	w      io.Writer
	self   string
	dir    string
	ending []func() error // in reverse order
}

func (d *volumeDemo) path(name string) string { return filepath.Join(d.dir, name) }

func (d *volumeDemo) atEnd(f func() error) { d.ending = append(d.ending, f) }

func (d *volumeDemo) close() (err error) {
	for i := len(d.ending) - 1; i >= 0; i-- {
		err = errors.Join(err, d.ending[i]())
	}
	if err != nil {
		return fmt.Errorf("%w\nwhat is left stands in %s", err, d.dir)
	}
	return os.RemoveAll(d.dir)
}

func (d *volumeDemo) say(format string, args ...any) { fmt.Fprintf(d.w, "\n== "+format+"\n", args...) }

// holdfast runs a command as a person would, and shows it.
func (d *volumeDemo) holdfast(args ...string) error {
	fmt.Fprintf(d.w, "\n# holdfast %s\n", strings.ReplaceAll(strings.Join(args, " "), d.dir+"/", ""))
	return d.command(d.self, args...)
}

func (d *volumeDemo) prepare(name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(d.ctx, name, args...)
	cmd.Env = append(os.Environ(), "HOLDFAST_API="+d.path("run/api.sock"))
	return cmd
}

func (d *volumeDemo) command(name string, args ...string) error {
	cmd := d.prepare(name, args...)
	cmd.Stdout, cmd.Stderr = d.w, d.w
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s %s: %w", filepath.Base(name), strings.Join(args, " "), err)
	}
	return nil
}

func (d *volumeDemo) show() error {
	if err := d.start(); err != nil {
		return err
	}
	d.say("Three disks: files here, devices elsewhere. One lies on a file system of its own, which will fail")
	failing, err := d.failingDisk()
	if err != nil {
		return err
	}
	const device = "/dev/holdfast/demo/web"
	for _, args := range [][]string{
		{"disk", "init", "--create", "512M", d.path("disk1"), d.path("disk2"), failing},
		{"dg", "create", "demo", d.path("disk1"), d.path("disk2"), failing},
		{"volume", "create", "demo/web", "--size", "300M", "--mirrors", "2", "--columns", "3"},
		{"dg", "draw", "demo"},
		{"volume", "attach", "demo/web"},
	} {
		if err := d.holdfast(args...); err != nil {
			return err
		}
	}
	mount := d.path("mounted")
	if err := errors.Join(os.Mkdir(mount, 0o700), d.command("mkfs.ext4", "-q", device), d.command("mount", device, mount)); err != nil {
		return err
	}
	mounted := true
	d.atEnd(func() error {
		if mounted {
			return unix.Unmount(mount, unix.MNT_DETACH)
		}
		return nil
	})

	load := startWriting(mount)
	defer load.stop()
	d.say("ext4 is on it, and files are written and flushed all the time. The daemons are killed with -9 meanwhile")
	for _, name := range []string{"vold", "iod"} {
		if err := load.more(5); err != nil {
			return err
		}
		load.slowest()
		if err := d.kill(name); err != nil {
			return err
		}
		if err := errors.Join(load.more(10), d.awaitVold()); err != nil {
			return err
		}
		fmt.Fprintf(d.w, "%s killed: no error; the slowest file took %v\n", name, load.slowest().Round(time.Millisecond))
	}

	d.say("Disk demo03 fails: each request to it ends with an error from now on")
	if err := shutdownFileSystem(filepath.Dir(failing)); err != nil {
		return err
	}
	if err := load.more(10); err != nil {
		return err
	}
	fmt.Fprintf(d.w, "no error; the slowest file took %v\n", load.slowest().Round(time.Millisecond))
	if err := errors.Join(
		d.holdfast("volume", "show", "demo/web"),
		d.holdfast("disk", "init", "--create", "512M", d.path("disk4")),
		d.holdfast("volume", "set", "demo/web", "--copy-rate", "20M"),
		d.holdfast("dg", "replace-disk", "demo", "demo03", d.path("disk4")),
	); err != nil {
		return err
	}
	for _, name := range []string{"iod", "vold"} {
		if err := errors.Join(d.kill(name), load.more(2), d.awaitVold()); err != nil {
			return err
		}
	}
	fmt.Fprintln(d.w, "iod and vold killed while the new disk is copied to: no error, and the copy goes on")
	if err := d.holdfast("task", "watch"); err != nil {
		return err
	}

	if err := load.stop(); err != nil {
		return err
	}
	d.say("Unmounted, checked, mounted again: every file is compared with what was written")
	if err := errors.Join(d.command("umount", mount), d.command("e2fsck", "-fn", device), d.command("mount", device, mount)); err != nil {
		return err
	}
	if err := load.verify(); err != nil {
		return err
	}
	fmt.Fprintf(d.w, "%d files of %d written are there, and all are right\n", len(load.sums), load.written)
	if err := d.holdfast("volume", "list"); err != nil {
		return err
	}
	err = errors.Join(d.command("umount", mount), d.holdfast("dg", "deport", "demo"))
	mounted = err != nil
	return err
}

// start the daemons, and wait until they answer.
func (d *volumeDemo) start() error {
	log, err := os.Create(d.path("log"))
	if err != nil {
		return err
	}
	defer log.Close()
	daemon := exec.Command(d.self, "volumed", "--state-dir", d.path("state"), "--run-dir", d.path("run"))
	daemon.Stdout, daemon.Stderr = log, log
	daemon.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // an interrupt is ours to pass on
	if err := daemon.Start(); err != nil {
		return err
	}
	d.atEnd(func() error {
		_ = daemon.Process.Signal(unix.SIGINT)
		return daemon.Wait()
	})
	return d.awaitVold()
}

// awaitVold returns when it answers. Files are written without it, so they don't tell whether it is back.
func (d *volumeDemo) awaitVold() error {
	for end := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		if d.prepare(d.self, "task", "list").Run() == nil {
			return nil
		}
		if time.Now().After(end) || d.ctx.Err() != nil {
			return fmt.Errorf("the daemons did not start; %s says more", d.path("log"))
		}
	}
}

// kill a daemon as nobody should.
func (d *volumeDemo) kill(name string) error {
	out, err := exec.CommandContext(d.ctx, "pgrep", "-f", fmt.Sprintf("^%s %s .*%s", d.self, name, d.path("run"))).Output()
	if err != nil {
		return fmt.Errorf("%s does not run: %w", name, err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(strings.SplitN(string(out), "\n", 2)[0]))
	if err != nil {
		return err
	}
	return unix.Kill(pid, unix.SIGKILL)
}

// failingDisk is the path for a disk on a file system of its own.
func (d *volumeDemo) failingDisk() (string, error) {
	image, dir := d.path("disk3.fs"), d.path("disk3")
	f, err := os.Create(image)
	if err != nil {
		return "", err
	}
	if err := errors.Join(f.Truncate(640<<20), f.Close(), os.Mkdir(dir, 0o700), d.command("mkfs.ext4", "-q", "-O", "^has_journal", image), d.command("mount", "-o", "loop", image, dir)); err != nil {
		return "", err
	}
	d.atEnd(func() error { return unix.Unmount(dir, unix.MNT_DETACH) })
	return filepath.Join(dir, "disk"), nil
}

// shutdownFileSystem has every request to its files fail, as those to a broken disk do.
func shutdownFileSystem(dir string) error {
	const shutdown = 0x8004587d // EXT4_IOC_SHUTDOWN
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.IoctlSetPointerInt(int(f.Fd()), shutdown, 2) // at once, without flushing
}

// writing puts files on a file system of random bytes, one after another, and remembers what is in them.
type writing struct {
	dir  string
	end  chan struct{}
	done chan struct{}
	once sync.Once

	mu      sync.Mutex
	sums    map[string][sha256.Size]byte
	written int
	worst   time.Duration
	err     error
}

// keptFiles bounds what the load takes: then it writes them again.
const keptFiles = 40

func startWriting(dir string) *writing {
	l := &writing{dir: dir, end: make(chan struct{}), done: make(chan struct{}), sums: map[string][sha256.Size]byte{}}
	go l.run()
	return l
}

func (l *writing) run() {
	defer close(l.done)
	data := make([]byte, 2<<20)
	for i := 0; ; i++ {
		select {
		case <-l.end:
			return
		default:
		}
		_, _ = rand.Read(data) // never fails
		name := filepath.Join(l.dir, strconv.Itoa(i%keptFiles))
		begin := time.Now()
		err := writeSynced(name, data)
		l.mu.Lock()
		l.worst = max(l.worst, time.Since(begin))
		l.sums[name] = sha256.Sum256(data)
		l.written++
		l.err = err
		l.mu.Unlock()
		if err != nil {
			return
		}
	}
}

func writeSynced(name string, data []byte) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

// more waits until n more files are written.
func (l *writing) more(n int) error {
	l.mu.Lock()
	want := l.written + n
	l.mu.Unlock()
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(time.Millisecond) {
		l.mu.Lock()
		have, err := l.written, l.err
		l.mu.Unlock()
		switch {
		case err != nil:
			return fmt.Errorf("a file could not be written: %w", err)
		case have >= want:
			return nil
		case time.Now().After(end):
			return errors.New("files are not written any more: requests hang")
		}
	}
}

// slowest file since the last call.
func (l *writing) slowest() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	worst := l.worst
	l.worst = 0
	return worst
}

func (l *writing) stop() error {
	l.once.Do(func() { close(l.end) })
	<-l.done
	return l.err
}

// verify that each file has what was written last.
func (l *writing) verify() error {
	for name, sum := range l.sums {
		data, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		if sha256.Sum256(data) != sum {
			return fmt.Errorf("%s is not what was written", filepath.Base(name))
		}
	}
	return nil
}
