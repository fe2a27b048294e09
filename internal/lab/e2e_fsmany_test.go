//go:build long

package lab

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"
)

var fsFiles = flag.Int("fs-files", 10_000, "entries of the directory in TestClusterFSWithManyFiles")

// A client must list, find and delete the entries of a huge directory in a bounded memory.
func TestClusterFSWithManyFiles(t *testing.T) {
	const memoryLimit, parts = 256, 5
	s := newFSSiteOf(t, 512+*fsFiles/300)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute+time.Duration(*fsFiles)*3*time.Millisecond)
	defer cancel()
	s.ctx = ctx
	s.fillAsPlainXFS(fmt.Sprintf("mkdir many; cd many; seq %d | xargs touch", *fsFiles))
	client := "n1"
	if s.whole() == client {
		client = "n2"
	}
	path := s.on(client, "many")
	dir, err := os.Open(path)
	s.must(err)
	defer dir.Close()
	began := time.Now()
	names, err := dir.Readdirnames(0)
	if s.must(err); len(names) != *fsFiles {
		t.Fatalf("%d of %d names are listed", len(names), *fsFiles)
	}
	t.Logf("the listing took %.1f s", time.Since(began).Seconds())
	each := func(what string, step func(file string) error) {
		var rates []int
		for part := range parts {
			began, first, end := time.Now(), part**fsFiles/parts, (part+1)**fsFiles/parts
			for i := first; i < end; i++ {
				s.must(step(path + "/" + strconv.Itoa(i+1)))
			}
			rates = append(rates, int(float64(end-first)/time.Since(began).Seconds()))
		}
		t.Logf("%s a second, in each fifth: %v", what, rates)
	}
	each("stats", func(file string) error { _, err := os.Stat(file); return err })
	each("unlinks", os.Remove)
	s.sh("n3", "rmdir many")
	mebibytes, err := s.fs.peakOfClient(client)
	t.Logf("the client has needed %d MiB", mebibytes)
	if s.must(err); mebibytes >= memoryLimit {
		t.Errorf("that is not under %d MiB", memoryLimit)
	}
}

// fillAsPlainXFS runs a script in the file system without its clients, which is many times faster.
func (s fsSite) fillAsPlainXFS(script string) {
	point := s.fs.point()
	s.holdfast("n1", "fs unmount data/home")
	s.holdfast("n1", "fs delete data/home --keep-volume")
	s.holdfast("n1", "volume attach data/home --here")
	s.sh("n1", fmt.Sprintf("cd /; mount -o nouuid /dev/holdfast/data/home %[1]s; (cd %[1]s; %[2]s); umount %[1]s",
		point, script))
	s.holdfast("n1", "volume detach data/home --here")
	s.holdfast("n1", "fs create data/home --adopt --mount "+point)
}
