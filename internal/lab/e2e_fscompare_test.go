package lab

import (
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/fscompare"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

var (
	fsCalls   = flag.String("fs-calls", "", "a file with calls that TestClusterFSEqualsXFS makes instead of its seeds")
	fsWithout = flag.String("fs-without", "", "TestClusterFSEqualsXFS draws no calls that match this expression")
)

// Random system calls have the same results on two nodes as on plain XFS.
func TestClusterFSEqualsXFS(t *testing.T) {
	const enoughFailures = 3
	comparison := newComparison(t)
	if *fsCalls != "" {
		replayCalls(t, comparison, *fsCalls)
		return
	}
	known, _ := filepath.Glob("testdata/calls/*.txt") // the pattern is a good one
	for _, file := range known {
		replayCalls(t, comparison, file)
	}
	passed, failed := 0, 0
	for seed := range testkit.Seeds(1, 60) {
		failure := comparison.Seed(seed)
		if failure == nil {
			passed++
			continue
		}
		t.Errorf("seed %d fails. Repeat it with -seed %[1]d, or put these lines into a file for -fs-calls:\n%v",
			seed, comparison.Shorten(failure, 20*time.Second))
		if failed++; failed == enoughFailures || comparison.Broken() != nil {
			break
		}
	}
	t.Logf("%d seeds have passed; calls without an error: %v", passed, comparison.Succeeded)
}

func replayCalls(t *testing.T, comparison *fscompare.Comparison, file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	calls, err := fscompare.Parse(string(text))
	if err != nil {
		t.Fatal(err)
	}
	if failure := comparison.Replay(calls); failure != nil {
		t.Errorf("%s fails:\n%v", file, failure)
	}
}

// comparedFileSystems are small, so that they fill quickly. One copy is enough, since no node fails.
const comparedFileSystems = `cd %[2]q
	%[1]q disk init --create 400M $PWD/disk
	%[1]q disk share $PWD/disk
	%[1]q dg create data --shared d1=$PWD/disk
	%[1]q fs create data/home --size 300M --mount $PWD/home
	truncate -s 300M plain.img
	mkfs.xfs -q plain.img
	mkdir plain
	mount -o loop,%[3]s plain.img plain`

func newComparison(t *testing.T) *fscompare.Comparison {
	site := newStorageSite(t, Options{Nodes: 2, Tune: Tuning{PeerInact: 30 * time.Second}})
	s := fsSite{site, fsLab{stage{w: io.Discard, lab: site.Lab}}}
	script := fmt.Sprintf(comparedFileSystems, s.rec.Binary, s.Dir(), fscompare.XFSOptions)
	_, err := s.Output(s.ctx, "n1", "sh", "-ec", script)
	s.must(err)
	s.whole()
	plain := s.callers(filepath.Join(s.Dir(), "plain"), "n1", "n1")
	comparison, err := fscompare.Start(plain, s.callers(s.fs.point(), "n2", "n1"))
	s.must(err)
	t.Cleanup(func() {
		comparison.Close()
		s.must(comparison.Broken())
	})
	if *fsWithout != "" {
		comparison.Without, err = regexp.Compile(*fsWithout)
		s.must(err)
	}
	return comparison
}

func (s fsSite) callers(mount string, nodes ...string) fscompare.Starter {
	self, err := os.Executable()
	s.must(err)
	return func(node int, in, out *os.File) (*exec.Cmd, error) {
		cmd := s.Command(s.t.Context(), self, "lab", "make-calls", mount)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = in, out, os.Stderr
		return cmd, s.StartOn(nodes[node], cmd)
	}
}

func makeCalls(mount string) {
	if err := fscompare.Serve(mount); err != nil {
		log.Fatal(err)
	}
}
