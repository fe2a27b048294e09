package lab

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// fsJob is one row of the table. It returns a rate.
type fsJob struct {
	name string
	run  func(fsTarget) (float64, error)
}

const (
	largeFileMiB = 256
	// jobTime is how long a job repeats its step.
	jobTime = 2 * time.Second
)

func (b *fsBench) allJobs(ctx context.Context) []fsJob {
	return []fsJob{
		{"write a large file, MiB/s", withFile(writeLarge)},
		{"read a large file, MiB/s", withFile(readLarge)},
		{"cached 4 KiB reads/s", withFile(readCached)},
		{"4 KiB writes/s", withFile(func(f *os.File) (float64, error) { return writeSmall(f, false) })},
		{"4 KiB writes with `fdatasync`/s", withFile(func(f *os.File) (float64, error) { return writeSmall(f, true) })},
		{"`tar -x`, files/s", func(t fsTarget) (float64, error) { return unpack(ctx, t, b.files) }},
		{"`stat`, three names deep, calls/s", statDeep},
		{"dbench with 2 clients, MB/s", func(t fsTarget) (float64, error) { return dbench(ctx, t) }},
		{"a lock between two nodes, turns/s", passLock},
	}
}

// repeatStep returns steps a second.
func repeatStep(step func() error) (float64, error) {
	began, count := time.Now(), 0
	for ; time.Since(began) < jobTime; count++ {
		if err := step(); err != nil {
			return 0, err
		}
	}
	return float64(count) / time.Since(began).Seconds(), nil
}

func withFile(job func(*os.File) (float64, error)) func(fsTarget) (float64, error) {
	return func(t fsTarget) (float64, error) {
		f, err := os.CreateTemp(t.dir, "file")
		if err != nil {
			return 0, err
		}
		rate, err := job(f)
		return rate, errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
}

func fillFile(f *os.File, mebibytes int) error {
	data := bytes.Repeat([]byte("holdfast"), 1<<20/8)
	for range mebibytes {
		if _, err := f.Write(data); err != nil {
			return err
		}
	}
	return f.Sync()
}

func writeLarge(f *os.File) (float64, error) {
	began := time.Now()
	err := fillFile(f, largeFileMiB)
	return largeFileMiB / time.Since(began).Seconds(), err
}

// readLarge empties the caches of all nodes first, since they share one kernel.
func readLarge(f *os.File) (float64, error) {
	if err := fillFile(f, largeFileMiB); err != nil {
		return 0, err
	}
	if err := os.WriteFile("/proc/sys/vm/drop_caches", []byte("1"), 0); err != nil {
		return 0, err
	}
	began, data := time.Now(), make([]byte, 1<<20)
	for i := range int64(largeFileMiB) {
		if _, err := f.ReadAt(data, i<<20); err != nil {
			return 0, err
		}
	}
	return largeFileMiB / time.Since(began).Seconds(), nil
}

const (
	smallFileMiB = 16
	smallIO      = 4096
)

func anyBlock() int64 { return rand.Int64N(smallFileMiB<<20/smallIO) * smallIO }

func readCached(f *os.File) (float64, error) {
	if err := fillFile(f, smallFileMiB); err != nil {
		return 0, err
	}
	if _, err := io.Copy(io.Discard, io.NewSectionReader(f, 0, smallFileMiB<<20)); err != nil {
		return 0, err
	}
	data, fd := make([]byte, smallIO), int(f.Fd())
	return repeatStep(func() error {
		_, err := unix.Pread(fd, data, anyBlock())
		return err
	})
}

func writeSmall(f *os.File, sync bool) (float64, error) {
	if err := fillFile(f, smallFileMiB); err != nil {
		return 0, err
	}
	data, fd := bytes.Repeat([]byte{1}, smallIO), int(f.Fd())
	return repeatStep(func() error {
		if _, err := unix.Pwrite(fd, data, anyBlock()); err != nil || !sync {
			return err
		}
		return unix.Fdatasync(fd)
	})
}

// writeArchive has files of 2 KiB, a hundred in each directory.
func writeArchive(to io.Writer, files int) error {
	archive, data := tar.NewWriter(to), bytes.Repeat([]byte("holdfast"), 256)
	for i := range files {
		dir := fmt.Sprintf("%d/", i/100)
		if i%100 == 0 {
			if err := archive.WriteHeader(&tar.Header{Name: dir, Mode: 0o755, Typeflag: tar.TypeDir}); err != nil {
				return err
			}
		}
		err := archive.WriteHeader(&tar.Header{Name: dir + strconv.Itoa(i), Mode: 0o644, Size: int64(len(data))})
		if err != nil {
			return err
		}
		if _, err := archive.Write(data); err != nil {
			return err
		}
	}
	return archive.Close()
}

func unpack(ctx context.Context, t fsTarget, files int) (float64, error) {
	dir, err := os.MkdirTemp(t.dir, "tar")
	if err != nil {
		return 0, err
	}
	from, to := io.Pipe()
	defer from.Close()
	go func() { to.CloseWithError(writeArchive(to, files)) }()
	cmd := exec.CommandContext(ctx, "tar", "-x", "-C", dir)
	cmd.Stdin = from
	began := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("%w: %.300s", err, out)
	}
	return float64(files) / time.Since(began).Seconds(), nil
}

func statDeep(t fsTarget) (float64, error) {
	const path = "a/b/c"
	if err := os.MkdirAll(filepath.Join(t.dir, path), 0o755); err != nil {
		return 0, err
	}
	top, err := os.Open(t.dir)
	if err != nil {
		return 0, err
	}
	defer top.Close()
	var st unix.Stat_t
	return repeatStep(func() error { return unix.Fstatat(int(top.Fd()), path, &st, 0) })
}

var dbenchResult = regexp.MustCompile(`Throughput ([0-9.]+) MB/sec`)

func dbench(ctx context.Context, t fsTarget) (float64, error) {
	dir, err := os.MkdirTemp(t.dir, "dbench")
	if err != nil {
		return 0, err
	}
	out, err := exec.CommandContext(ctx, "dbench", "-D", dir, "-t", "8", "2").CombinedOutput()
	found := dbenchResult.FindSubmatch(out)
	if err != nil || found == nil {
		return 0, fmt.Errorf("dbench has no result (%v): %s", err, out[max(0, len(out)-300):])
	}
	return strconv.ParseFloat(string(found[1]), 64)
}

// passLock lets two nodes take turns: each locks a file, counts up a number in it, and unlocks.
func passLock(t fsTarget) (float64, error) {
	if t.other == "" {
		t.other = t.dir
	}
	turn, number := 0, []byte{0}
	if err := os.WriteFile(filepath.Join(t.dir, "lock"), number, 0o644); err != nil {
		return 0, err
	}
	var files [2]*os.File
	for i, dir := range []string{t.dir, t.other} {
		f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR, 0)
		if err != nil {
			return 0, err
		}
		defer f.Close()
		files[i] = f
	}
	return repeatStep(func() error {
		f := files[turn%2]
		turn++
		errs := []error{unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLKW, &unix.Flock_t{Type: unix.F_WRLCK})}
		_, err := f.ReadAt(number, 0)
		number[0]++
		_, writeErr := f.WriteAt(number, 0)
		unlockErr := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_UNLCK})
		return errors.Join(append(errs, err, writeErr, unlockErr)...)
	})
}
