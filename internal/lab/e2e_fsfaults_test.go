//go:build long

package lab

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/dev/sim/files"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var fsRounds = flag.Int("fs-rounds", 0, "rounds of random faults in TestClusterFSFaults; 0: each fault once")

// watchedWorker is a worker's process, and what it has told.
type watchedWorker struct {
	session uint64
	stop    func()
	ended   chan struct{}
	// lost: its node has lost its mount.
	lost bool

	mu    sync.Mutex
	steps map[uint64]fsStep
	// done counts the steps of each kind that have ended, and longest is the longest since it was last read.
	done    map[string]int
	longest time.Duration
	err     string
}

type fsFaults struct {
	fsSite
	workers map[string]*watchedWorker
	all     []*watchedWorker
}

// fsFault strikes a node. A fatal one ends its mount, and returns what brings the node back.
type fsFault struct {
	name   string
	fatal  bool
	strike func(f *fsFaults, node string) (mend func() error, _ error)
}

func killing(daemons ...string) fsFault {
	return fsFault{"kill " + strings.Join(daemons, " "), false, func(f *fsFaults, node string) (func() error, error) {
		return nil, f.fs.killDaemons(node, daemons...)
	}}
}

var fsFaultKinds = []fsFault{
	{"power", true, func(f *fsFaults, node string) (func() error, error) {
		_, err := f.Kill(node)
		return func() error { return f.Start(node) }, err
	}},
	{"pause", true, func(f *fsFaults, node string) (func() error, error) {
		return func() error { return f.Resume(node) }, f.Pause(node, false)
	}},
	{"network", true, func(f *fsFaults, node string) (func() error, error) {
		_, err := f.Cut(node)
		return func() error { return f.Heal(node) }, err
	}},
	killing(mountdir.Client),
	killing(mountdir.Server),
	killing(mountdir.Keeper),
	killing(mountdir.Client, mountdir.Server, "clusterd", "vold", "iod"),
	{"cable", false, func(f *fsFaults, node string) (func() error, error) {
		_, err := f.Cut(node, 0)
		return func() error { return f.Heal(node) }, err
	}},
	{"hang", false, func(f *fsFaults, node string) (func() error, error) {
		pids, err := f.find(node, func(argv []string) bool { return len(argv) > 1 && argv[1] == mountdir.Client })
		for _, pid := range pids {
			_ = unix.Kill(pid, unix.SIGSTOP) // another fault may have ended it
		}
		return nil, err
	}},
	{"move", false, func(f *fsFaults, node string) (func() error, error) {
		before, _ := f.server(node)
		to := slices.DeleteFunc(f.Nodes(), func(other string) bool { return other == before })[0]
		// Another fault of the round may stand in the way.
		ctx, cancel := context.WithTimeout(f.ctx, 10*time.Second)
		defer cancel()
		if f.fs.holdfast(ctx, node, "dg", "master", "data", "--to", to) == nil {
			for now := before; now != to && retry.Sleep(ctx, 20*time.Millisecond) == nil; {
				now, _ = f.server(node)
			}
		}
		return nil, nil
	}},
	{"upgrade", false, func(f *fsFaults, node string) (func() error, error) { return nil, f.upgrade(node) }},
	{"network in an errand", true, func(f *fsFaults, node string) (func() error, error) {
		if err := f.freezeInErrand(node); err != nil {
			return nil, err
		}
		return func() error { return f.Heal(node) }, f.cutWithoutAgents(node)
	}},
}

// cutWithoutAgents cuts a node's network, and waits until guard alone has ended the keeper.
func (f *fsFaults) cutWithoutAgents(node string) error {
	clusterd, errC := f.find(node, func(argv []string) bool { return len(argv) > 1 && argv[1] == "clusterd" })
	keepers, errK := f.find(node, func(argv []string) bool { return len(argv) > 1 && argv[1] == mountdir.Keeper })
	if len(clusterd) == 0 || len(keepers) == 0 {
		return cmp.Or(errC, errK, errors.New(node+" lacks clusterd or the keeper"))
	}
	if err := unix.Kill(clusterd[0], unix.SIGSTOP); err != nil {
		return err
	}
	defer func() { _ = unix.Kill(clusterd[0], unix.SIGCONT) }()
	if _, err := f.Cut(node); err != nil {
		return err
	}
	f.eventually("all threads of the keeper have ended", func() bool {
		threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", keepers[0]))
		stat, err := host.ReadStat(keepers[0])
		return err != nil || stat.Zombie && len(threads) == 1
	})
	return nil
}

// freezeInErrand stops a node's client, if it can at a moment when the keeper waits for it in the kernel. No signal
// ends such a keeper.
func (f *fsFaults) freezeInErrand(node string) error {
	clients, errC := f.find(node, func(argv []string) bool { return len(argv) > 1 && argv[1] == mountdir.Client })
	keepers, errK := f.find(node, func(argv []string) bool { return len(argv) > 1 && argv[1] == mountdir.Keeper })
	if len(clients) == 0 || len(keepers) == 0 {
		return cmp.Or(errC, errK, errors.New(node+" lacks a daemon of the mount"))
	}
	waits := func() bool {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", keepers[0]))
		return slices.ContainsFunc(threads, func(path string) bool {
			stat, _ := os.ReadFile(path)
			return strings.Contains(string(stat), ") D ")
		})
	}
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); {
		if !waits() {
			continue
		}
		if err := unix.Kill(clients[0], unix.SIGSTOP); err != nil {
			return err
		}
		// An answer that is already on its way must have time to arrive.
		if err := retry.Sleep(f.ctx, 20*time.Millisecond); err != nil || waits() {
			return err
		}
		if err := unix.Kill(clients[0], unix.SIGCONT); err != nil {
			return err
		}
	}
	f.t.Logf("the keeper on %s has not been caught in an errand", node)
	return nil
}

// upgrade gives a node a new file of the program, and waits until the mount's three daemons run it.
func (f *fsFaults) upgrade(node string) error {
	const install = `new=$(mktemp -p "$2") && cp -p "$1" $new && mount --bind $new "$1" && stat -c %i "$1"`
	inode, err := f.Output(f.ctx, node, "sh", "-c", install, "sh", f.rec.Binary, f.Dir())
	if err != nil {
		return err
	}
	if err := f.fs.killDaemons(node, "clusterd"); err != nil {
		return err
	}
	f.eventually("the daemons are replaced", func() bool {
		pids, _ := f.find(node, func(argv []string) bool { return len(argv) > 1 && strings.HasPrefix(argv[1], "fs-") })
		old := func(pid int) bool {
			var st unix.Stat_t
			return unix.Stat(fmt.Sprintf("/proc/%d/exe", pid), &st) != nil || fmt.Sprintln(st.Ino) != string(inode)
		}
		return len(pids) == 3 && !slices.ContainsFunc(pids, old)
	})
	return nil
}

// Programs on three nodes write, append, lock and rename, while nodes and daemons fail. Those on the other nodes get no
// error, and all that they are told fits one history. A node without power loses what its disk has not flushed.
func TestClusterFSFaults(t *testing.T) {
	disks := newVolatileDisks(t)
	f := &fsFaults{fsSite: newFSSiteIn(t, 512, disks.dir), workers: map[string]*watchedWorker{}}
	f.afterKill = disks.losePower
	for seed := range testkit.Seeds(1, 1) {
		random := rand.New(rand.NewPCG(seed, 0))
		longest := map[string][]time.Duration{}
		for round := range cmp.Or(*fsRounds, len(fsFaultKinds)) {
			faults := []fsFault{fsFaultKinds[round%len(fsFaultKinds)]}
			if *fsRounds > 0 {
				faults[0] = fsFaultKinds[random.IntN(len(fsFaultKinds))]
				for range random.IntN(3) {
					faults = append(faults, fsFaultKinds[3+random.IntN(4)]) // kills of daemons
				}
			}
			ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
			f.ctx = ctx
			story, pause := f.round(random, faults)
			cancel()
			t.Logf("round %d: %s; programs waited %.2f s at most", round+1, story, pause.Seconds())
			if len(faults) == 1 {
				longest[faults[0].name] = append(longest[faults[0].name], pause.Round(10*time.Millisecond))
			}
		}
		t.Logf("seed %d, pauses after single faults: %v", seed, longest)
	}
	t.Logf("power cuts have taken %d blocks back", disks.lostBlocks())
	f.ctx = t.Context()
	f.judge()
}

// round strikes the server's node first, or now and then another.
func (f *fsFaults) round(random *rand.Rand, faults []fsFault) (story string, pause time.Duration) {
	node := f.whole()
	if *fsRounds > 0 && random.IntN(3) == 0 {
		node = f.Nodes()[random.IntN(3)]
	}
	f.startWorkers()
	f.awaitWork()
	var mend func() error
	var told []string
	// A mount ends when its keeper and its client are dead at once.
	struck := map[string]string{}
	lost := ""
	for i, fault := range faults {
		if i > 0 {
			node = f.Nodes()[random.IntN(3)]
			f.must(retry.Sleep(f.ctx, time.Duration(random.IntN(1500))*time.Millisecond)) // so that they overlap
		}
		both := struck[node] + fault.name
		if node == lost || strings.Contains(both, mountdir.Keeper) && both != fault.name {
			continue
		}
		struck[node], told = both, append(told, fault.name+" on "+node)
		if fault.fatal {
			lost, f.workers[node].lost = node, true
			delete(f.workers, node)
		}
		undo, err := fault.strike(f, node)
		f.must(err)
		if undo != nil {
			mend = undo
		}
	}
	story = strings.Join(told, ", ")
	defer func() {
		if f.t.Failed() {
			f.t.Logf("in the round: %s", story)
		}
	}()
	for witness := slices.Min(slices.Collect(maps.Keys(f.workers))); lost != ""; {
		if _, mounting := f.server(witness); len(mounting) > 0 && !slices.Contains(mounting, lost) {
			break
		}
		f.must(retry.Sleep(f.ctx, 20*time.Millisecond))
	}
	pause = f.awaitWork()
	if mend != nil {
		f.must(mend())
	}
	return story, pause
}

func (f *fsFaults) startWorkers() {
	me, err := os.Executable()
	f.must(err)
	for _, node := range f.Nodes() {
		if f.workers[node] != nil {
			continue
		}
		ctx, stop := context.WithCancel(f.t.Context())
		w := &watchedWorker{
			session: uint64(len(f.all) + 1), stop: stop, ended: make(chan struct{}),
			steps: map[uint64]fsStep{}, done: map[string]int{},
		}
		f.workers[node], f.all = w, append(f.all, w)
		cmd := f.Command(ctx, me, "lab", "use-fs", f.fs.point(), fmt.Sprint(w.session))
		out, err := cmd.StdoutPipe()
		f.must(err)
		f.must(f.StartOn(node, cmd))
		go func() {
			defer close(w.ended)
			for lines, s := json.NewDecoder(out), (fsStep{}); lines.Decode(&s) == nil; {
				w.hear(s)
			}
			w.hear(fsStep{Err: fmt.Sprint("it has ended: ", cmd.Wait())})
		}()
	}
}

func (w *watchedWorker) hear(s fsStep) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s.Err != "" {
		w.err = cmp.Or(w.err, s.Kind+": "+s.Err)
		return
	}
	if w.steps[s.ID] = s; s.Ended != 0 {
		w.done[s.Kind]++
		w.longest = max(w.longest, s.Ended-s.Began)
	}
}

// awaitWork waits until each worker has taken some more steps of each kind. It returns the longest step since the last
// call.
func (f *fsFaults) awaitWork() (longest time.Duration) {
	f.t.Helper()
	for node, w := range f.workers {
		w.mu.Lock()
		before := maps.Clone(w.done)
		for _, kind := range []string{fsWrite, fsRead, fsAppend, fsCount, fsNames, fsScratch} {
			for w.done[kind] < before[kind]+3 && w.err == "" && f.ctx.Err() == nil {
				w.mu.Unlock()
				_ = retry.Sleep(f.ctx, 10*time.Millisecond)
				w.mu.Lock()
			}
		}
		err := w.err
		longest, w.longest = max(longest, w.longest), 0
		w.mu.Unlock()
		if err != "" {
			f.t.Fatalf("a program on %s has failed: %s", node, err)
		}
		f.must(f.ctx.Err())
	}
	return longest
}

func (f *fsFaults) judge() {
	f.whole()
	f.startWorkers()
	f.awaitWork()
	for _, w := range f.all {
		if w.lost {
			<-w.ended // the agent has killed it, since it may have held a lock
		}
		w.stop()
		<-w.ended
	}
	log, err := f.Output(f.ctx, "n1", "cat", f.fs.point()+"/log")
	f.must(err)
	logged := map[uint64]int{}
	for record := range slices.Chunk(log, 8) {
		logged[binary.LittleEndian.Uint64(record)]++
	}
	var cells [fsCells][]files.Access
	var counts []fsStep
	steps := 0
	for _, w := range f.all {
		var synced time.Duration
		for _, s := range w.steps {
			if s.Kind == fsSync && s.Ended != 0 {
				synced = max(synced, s.Began)
			}
		}
		steps += len(w.steps)
		for _, s := range w.steps {
			switch {
			case s.Kind == fsRead || s.Kind == fsWrite:
				cells[s.Cell] = append(cells[s.Cell], files.Access{
					Session: w.session, Began: int64(s.Began), Ended: cmp.Or(int64(s.Ended), files.Unended),
					Writes: s.Kind == fsWrite, Value: s.Value, MayBeLost: s.Ended == 0 || w.lost && s.Ended > synced,
				})
			case s.Kind == fsAppend && (logged[s.Value] > 1 || logged[s.Value] == 0 && s.Ended != 0 && !w.lost):
				f.t.Errorf("UNSAFE: the log has record %x %d times", s.Value, logged[s.Value])
			case s.Kind == fsCount && s.Ended != 0:
				counts = append(counts, s)
			}
		}
	}
	for cell, history := range cells {
		if !files.Linearizable(history) {
			f.t.Errorf("UNSAFE: the %d accesses of cell %d fit no order", len(history), cell)
		}
	}
	slices.SortFunc(counts, func(a, b fsStep) int { return cmp.Compare(a.Value, b.Value) })
	for i := 1; i < len(counts); i++ {
		if a, b := counts[i-1], counts[i]; a.Value == b.Value || b.Ended < a.Began {
			f.t.Fatalf("UNSAFE: the lock has not protected the counter: %+v and %+v", a, b)
		}
	}
	f.t.Logf("%d steps of %d programs were judged, %d of them under the lock", steps, len(f.all), len(counts))
}
