package lab

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
)

// TestClusterFSProjects checks the limits only if the kernel has quotas for XFS. The borders need none.
func TestClusterFSProjects(t *testing.T) {
	s := newFSSite(t)
	s.sh("n1", "mkdir -p shop/a/b shop/inner shop/many other; touch outside other/f shop/inner/f shop/many/{1..1500}")
	s.sh("n3", "head -c 1M /dev/zero > shop/a/b/old; ln -s old shop/a/b/link")

	t.Log("a node that creates from spares gets no error when its directory becomes a project")
	var made atomic.Int64
	var stop atomic.Bool
	var creator sync.WaitGroup
	defer creator.Wait()
	defer stop.Store(true)
	creator.Go(func() {
		for ; !stop.Load(); made.Add(1) {
			if err := os.WriteFile(s.on("n2", fmt.Sprint("shop/a/", made.Load())), nil, 0o644); err != nil {
				t.Error(err)
				return
			}
		}
	})
	createsGoOn := func() {
		goal := made.Load() + 50
		s.eventually("the creates go on", func() bool { return made.Load() > goal || t.Failed() })
	}
	createsGoOn()
	inner, shop := s.project("shop/inner", false), s.project("shop", false)
	createsGoOn()
	s.must(s.fs.killDaemons(s.whole(), mountdir.Server))
	createsGoOn()
	stop.Store(true)
	creator.Wait()

	t.Log("the whole tree has joined, and the next servers know it")
	next := s.others(s.whole())[0]
	s.holdfast("n1", "dg master data --to "+next)
	s.eventually("the server moves", func() bool { return s.whole() == next })
	if again := s.project("shop", false); again != shop || inner == shop {
		t.Errorf("the project was %d and is %d, and the one in it is %d", shop, again, inner)
	}
	s.moves("outside", "shop/outside", unix.EXDEV)
	s.moves("shop/inner/f", "shop/f", unix.EXDEV)
	s.moves("shop/a/b/old", "shop/inner/old", unix.EXDEV)
	s.moves("shop/a/b/old", "shop/old", nil)
	s.refused("n2", "Invalid cross-device link", "cd "+s.fs.point()+"; ln outside shop/a/b")
	s.sh("n2", "ln shop/many/* shop/a/b; mkdir shop/new; ln shop/a/[0-9]* shop/new")
	s.sh("n3", "exec 3< shop/many/1; rm shop/many/1 shop/a/b/1; cat <&3")

	t.Log("an inner project ends in the outer one, and that in none")
	s.project("shop/inner", true)
	s.moves("shop/inner/f", "shop/f", nil)
	s.project("shop", true)
	s.moves("outside", "shop/a/b/outside", nil)

	s.directoryLimits()
}

// project begins or ends one as holdfast fs quota does, and returns its number.
func (s fsSite) project(path string, end bool) uint64 {
	s.t.Helper()
	q := &fspb.Request{Op: &fspb.Request_Project{Project: &fspb.Project{Path: []byte(path), End: end}}}
	r, err := mountdir.Ask(s.ctx, mountdir.Of(s.rec.Plan.Nodes[0].RunDir(), fsVolume), q)
	if s.must(err); r.GetErrno() != 0 {
		s.t.Fatalf("the project of %s: %v", path, unix.Errno(r.GetErrno()))
	}
	return r.GetCount()
}

func (s fsSite) moves(from, to string, want error) {
	s.t.Helper()
	if err := os.Rename(s.on("n3", from), s.on("n3", to)); !errors.Is(err, want) {
		s.t.Errorf("rename %s to %s: %v, not %v", from, to, err, want)
	}
}

func (s fsSite) directoryLimits() {
	dir := s.fs.point() + "/other"
	limit := "fs quota data/home --directory " + dir
	s.declines(limit, "name a limit")
	s.declines(limit+" --user 7 --files 1", "name one of")
	s.sh("n3", "head -c 1M /dev/zero > other/f")
	out, err := s.Output(s.ctx, "n1", "bash", "-c", s.rec.Binary+" "+limit+" --space 2M --files 4")
	if err != nil && strings.Contains(string(out)+err.Error(), "has no quotas for XFS") {
		s.t.Log("the kernel has no quotas for XFS, and the refusal has changed nothing")
		s.moves("shop/f", "other/g", nil)
		return
	}
	s.must(err)
	s.prints("n2", "fs quota data/home", "directory "+dir+` 1.*M.* 2.*M.* 2 4\n`)
	s.must(s.fs.killDaemons(s.whole(), mountdir.Server))
	s.refused("n2", "No space left", "head -c 2M /dev/zero > "+dir+"/large")
	s.refused("n3", "No space left", "rm "+dir+"/large; touch "+dir+"/{1..3}")
	s.holdfast("n3", limit+" --space 0 --files 0")
	s.sh("n2", "head -c 4M /dev/zero > other/large")
}
