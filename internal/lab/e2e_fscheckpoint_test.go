package lab

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

func TestClusterFSCheckpoints(t *testing.T) {
	s := newFSSite(t)
	point, checkpoint := s.fs.point(), s.rec.Binary+" fs checkpoint "

	t.Log("a checkpoint with an unreplayed log mounts, and its mounts end when it breaks")
	s.holdfast("n1", "snapshot cache create data/small --size 32M --limit 32M --mirrors 3")
	s.sh("n2", "head -c 48M /dev/urandom > large; sync large")
	s.holdfast("n1", "snapshot create data/home --name raw --no-freeze --read-only --cache small")
	s.holdfast("n2", "fs checkpoint mount data/home raw --mount "+point+"-raw")
	s.sh("n3", "cmp large "+point+"-raw/large")
	s.sh("n2", "dd if=/dev/urandom of=large bs=1M count=48 conv=notrunc,fsync")
	s.eventually("the way out is shown", func() bool {
		return strings.Contains(s.holdfast("n1", "fs show data/home.raw"), "checkpoint unmount data/home raw")
	})
	s.holdfast("n1", "fs checkpoint unmount data/home raw")
	s.holdfast("n1", "fs checkpoint delete data/home raw")
	s.holdfast("n1", "snapshot cache set data/small --limit 256M")
	s.sh("n2", "rm large")

	t.Log("a checkpoint has one moment of all nodes' writes, synced or not")
	// One program counts in two files in turn, through two nodes. At any moment the first is ahead by one at most.
	var files []*os.File
	for _, node := range []string{"n2", "n3"} {
		f, err := os.Create(s.on(node, node))
		s.must(err)
		files = append(files, f)
	}
	var count atomic.Int64
	var stop atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		for ; !stop.Load(); count.Add(1) {
			for _, f := range files {
				if _, err := f.WriteAt(fmt.Appendf(nil, "%10d\n", count.Load()+1), 0); err != nil {
					t.Error(err)
					return
				}
			}
		}
	})
	s.eventually("the program writes", func() bool { return count.Load() > 100 })
	before := count.Load()
	s.holdfast("n2", "fs checkpoint create data/home --name monday")
	after := count.Load()
	s.eventually("the program goes on", func() bool { return count.Load() > after+100 })
	stop.Store(true)
	writer.Wait()
	for _, f := range files {
		s.must(f.Close())
	}
	s.holdfast("n3", "fs checkpoint mount "+point+" monday --mount "+point+"-monday")
	kept := s.sh("n2", "cd "+point+"-monday; cat n2 n3")
	var first, second int64
	if _, err := fmt.Sscan(kept, &first, &second); err != nil || second < before || first-second > 1 || first < second {
		t.Errorf("the checkpoint was taken between %d and %d, and has:\n%s", before, after, kept)
	}
	s.refused("n1", "Read-only", "touch "+point+"-monday/x")
	if list := s.holdfast("n1", "fs checkpoint list data/home"); !strings.Contains(list, point+"-monday") {
		t.Errorf("the list lacks the mount:\n%s", list)
	}

	t.Log("bad input changes nothing")
	for args, words := range map[string]string{
		"delete data/home monday":        "checkpoint unmount data/home monday",
		"restore data/home monday":       "is mounted on",
		"restore data/home friday":       "friday",
		"create data/home --name monday": "monday",
		"create data/home --every 1h":    "--keep",
	} {
		s.refused("n1", words, checkpoint+args)
	}

	t.Log("a restore brings the files back, and keeps the state before")
	s.holdfast("n1", "fs checkpoint unmount data/home monday")
	s.sh("n1", "rm n2; touch later")
	s.holdfast("n1", "fs unmount data/home")
	s.holdfast("n2", "fs checkpoint restore data/home monday")
	s.holdfast("n1", "fs mount data/home")
	if got := s.sh("n3", "cat *"); got != kept {
		t.Errorf("the restored file system has:\n%s", got)
	}

	t.Log("a schedule goes on by itself")
	s.holdfast("n1", "fs checkpoint create data/home --name hourly --every 1h --keep 2")
	s.eventually("the first checkpoint of the schedule", func() bool {
		list := s.holdfast("n1", "fs checkpoint list data/home")
		return strings.Contains(list, "hourly-") && strings.Contains(list, "undo-")
	})
	if events := s.holdfast("n1", "events"); strings.Contains(events, "snapshot.unfrozen") {
		t.Errorf("a hold has not lasted:\n%s", events)
	}
}
