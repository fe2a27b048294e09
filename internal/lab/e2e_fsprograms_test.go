package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/linux/kernel"
)

// TestClusterFSForPrograms has what a comparison of single calls can't show: races, waits and space.
func TestClusterFSForPrograms(t *testing.T) {
	s := newFSSite(t)
	s.holdfast("n1", "dg master data --to n1")
	s.eventually("the server follows the master", func() bool { return s.whole() == "n1" })
	for _, check := range []func(){
		s.locksEndWithTheClose, s.appendsStayWhole, s.mappingsReachOthers, s.heldFilesStay, s.directoriesMove,
		s.deletedTreesAreFreed, s.copiesShareBlocks, s.allocatesLittleAhead, s.keepsAllThatFits,
		s.repeatsLargeAllocation, s.waitersCanBeKilled, s.hungKeeperIsReplaced, s.syncIsDurable,
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		s.ctx = ctx
		check()
		cancel()
	}
}

// open returns a descriptor that Go's poller does not know.
func (s fsSite) open(node, name string) int {
	fd, err := unix.Open(s.on(node, name), unix.O_RDWR|unix.O_CREAT|unix.O_CLOEXEC, 0o644)
	s.must(err)
	return fd
}

func (s fsSite) content(node, name string) []byte {
	data, err := os.ReadFile(s.on(node, name))
	s.must(err)
	return data
}

func (s fsSite) freeMiB() int64 {
	var st unix.Statfs_t
	s.must(unix.Statfs(s.on("n1", "."), &st))
	return int64(st.Bavail) * st.Bsize >> 20
}

// atOnce runs two programs on n2, and one on n3.
func (s fsSite) atOnce(program func(number int, node string) error) {
	var all sync.WaitGroup
	nodes := []string{"n2", "n2", "n3"}
	errs := make([]error, len(nodes))
	for i, node := range nodes {
		all.Go(func() { errs[i] = program(i, node) })
	}
	all.Wait()
	s.must(errors.Join(errs...))
}

func (s fsSite) locksEndWithTheClose() {
	const turns = 30
	for name, lock := range map[string]func(fd int) error{
		"flock": func(fd int) error { return unix.Flock(fd, unix.LOCK_EX) },
		"ofd": func(fd int) error {
			return unix.FcntlFlock(uintptr(fd), unix.F_OFD_SETLKW, &unix.Flock_t{Type: unix.F_WRLCK})
		},
	} {
		s.atOnce(func(_ int, node string) error {
			for range turns {
				fd, count := s.open(node, name), []byte{0}
				lockErr := lock(fd)
				_, readErr := unix.Pread(fd, count, 0)
				_, writeErr := unix.Pwrite(fd, []byte{count[0] + 1}, 0)
				if err := errors.Join(lockErr, readErr, writeErr, unix.Close(fd)); err != nil {
					return err
				}
			}
			return nil
		})
		if got := s.content("n1", name); got[0] != 3*turns {
			s.t.Errorf("UNSAFE: the counter under a lock of the kind %s is %d of %d", name, got[0], 3*turns)
		}
	}
}

func (s fsSite) appendsStayWhole() {
	const records = 8
	for _, c := range []struct{ size, piece int }{{5000, 5000}, {3000, 3}, {3<<20 + 1, 1 << 20}} {
		name := fmt.Sprint("log", c.size)
		s.atOnce(func(number int, node string) error {
			fd := s.open(node, name)
			_, err := unix.FcntlInt(uintptr(fd), unix.F_SETFL, unix.O_APPEND)
			record := bytes.Repeat([]byte{byte(1 + number)}, c.size)
			for i := 0; i < records && err == nil; i++ {
				_, err = unix.Writev(fd, slices.Collect(slices.Chunk(record, c.piece)))
			}
			return errors.Join(err, unix.Close(fd))
		})
		var whole [4]int
		for record := range slices.Chunk(s.content("n3", name), c.size) {
			if bytes.Count(record, record[:1]) == c.size {
				whole[record[0]]++
			}
		}
		if whole != [4]int{0, records, records, records} {
			s.t.Errorf("UNSAFE: of %d appends of %d bytes by each program, %v are whole", records, c.size, whole[1:])
		}
		s.must(os.Remove(s.on("n3", name)))
	}
}

func (s fsSite) mappingsReachOthers() {
	const turns = 10
	s.sh("n1", "truncate -s 4096 mapped")
	var pages [][]byte
	var locks []int
	for _, node := range []string{"n2", "n3"} {
		fd, lock := s.open(node, "mapped"), s.open(node, "mapped.lock")
		defer unix.Close(lock)
		page, err := unix.Mmap(fd, 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		s.must(errors.Join(err, unix.Close(fd)))
		defer unix.Munmap(page)
		pages, locks = append(pages, page), append(locks, lock)
	}
	for turn := range turns {
		s.must(unix.Flock(locks[turn%2], unix.LOCK_EX))
		pages[turn%2][0]++
		s.must(unix.Flock(locks[turn%2], unix.LOCK_UN))
	}
	if got := s.content("n1", "mapped")[0]; got != turns {
		s.t.Errorf("UNSAFE: the mapped counter under a lock file is %d of %d", got, turns)
	}
	pages[0][1] = 1
	s.eventually("a store without a lock reaches another mapping", func() bool { return pages[1][1] == 1 })
}

func (s fsSite) heldFilesStay() {
	const size = 100
	s.sh("n1", fmt.Sprintf("fallocate -l %dM held; fallocate -l %[1]dM cached; mkfifo fifo", size))
	s.sh("n2", "stat cached")
	held, err := unix.Open(s.on("n2", "held"), unix.O_PATH|unix.O_CLOEXEC, 0)
	s.must(err)
	fifo := s.open("n2", "fifo")
	defer unix.Close(fifo)
	s.must(s.fs.killDaemons("n2", mountdir.Client))
	s.sh("n2", "ls")
	before := s.freeMiB()
	s.sh("n3", "rm held fifo cached")
	s.eventually("a file that is only cached is freed", func() bool { return s.freeMiB() > before+size*9/10 })
	for _, fd := range []int{held, fifo} {
		var st unix.Stat_t
		if err := unix.Fstat(fd, &st); err != nil || st.Nlink != 0 {
			s.t.Errorf("a deleted file that a program holds has %d links: %v", st.Nlink, err)
		}
	}
	s.must(unix.Close(held))
	s.eventually("the held file is freed", func() bool { return s.freeMiB() > before+size*19/10 })
}

func (s fsSite) directoriesMove() {
	s.sh("n1", "mkdir -p old/job new/below; touch new/below/sign")
	job, err := unix.Open(s.on("n2", "old/job"), unix.O_PATH|unix.O_CLOEXEC, 0)
	s.must(err)
	defer unix.Close(job)
	s.sh("n3", "mv old/job new/below")
	var st unix.Stat_t
	s.eventually("the directory has its new parent", func() bool { return unix.Fstatat(job, "../sign", &st, 0) == nil })
	s.sh("n3", "rmdir new/below/job")
	if err := unix.Mkdirat(job, "x", 0o755); !errors.Is(err, unix.ENOENT) {
		s.t.Errorf("a mkdir in a deleted directory gives: %v", err)
	}
}

// deletedTreesAreFreed, although no path leads to the file's name in the kernel any more.
func (s fsSite) deletedTreesAreFreed() {
	s.sh("n1", "mkdir tree; fallocate -l 100M tree/file")
	fd := s.open("n2", "tree/file")
	before := s.freeMiB()
	s.sh("n3", "rm -r tree")
	s.sh("n2", "test ! -e tree")
	s.must(unix.Close(fd))
	s.eventually("the file of a deleted tree is freed", func() bool { return s.freeMiB() > before+90 })
}

// allocatesLittleAhead: a credit does not count such blocks, and a later size would make them stay.
func (s fsSite) allocatesLittleAhead() {
	s.sh("n2", "fallocate -l 32M ahead; echo x >>ahead; truncate -s 1G ahead")
	var st unix.Stat_t
	s.must(unix.Stat(s.on("n2", "ahead"), &st))
	if taken := st.Blocks * 512; taken > 33<<20 {
		s.t.Errorf("two bytes after 32 MiB take %d bytes with them", taken)
	}
	s.sh("n2", "rm ahead")
}

func (s fsSite) copiesShareBlocks() {
	s.sh("n2", "head -c 16M /dev/urandom >original; sync original")
	before := s.freeMiB()
	s.sh("n3", "for i in 1 2 3; do cp original copy$i; done; echo x >>copy1")
	if taken := before - s.freeMiB(); taken >= 32 {
		s.t.Errorf("three copies of 16 MiB take %d MiB", taken)
	}
	s.sh("n2", "cmp original copy3; rm original copy?")
}

// keepsAllThatFits: each write either fails or is stored, although the first ones return before the server has them.
func (s fsSite) keepsAllThatFits() {
	s.sh("n1", fmt.Sprintf("fallocate -l %dM ballast", s.freeMiB()-68))
	var taken [3]int
	s.atOnce(func(number int, node string) error {
		fd := s.open(node, fmt.Sprint("part", number))
		for block := bytes.Repeat([]byte{1}, 64<<10); ; {
			n, err := unix.Write(fd, block)
			if errors.Is(err, unix.ENOSPC) {
				return errors.Join(unix.Fsync(fd), unix.Close(fd))
			} else if err != nil {
				return err
			}
			taken[number] += n
		}
	})
	for number, want := range taken {
		if got := bytes.Count(s.content("n1", fmt.Sprint("part", number)), []byte{1}); got != want {
			s.t.Errorf("UNSAFE: a full file system has taken %d bytes, and stored %d", want, got)
		}
	}
	s.sh("n1", "rm ballast; fallocate -l 100M next; rm next part?") // a deletion makes room at once
}

// repeatsLargeAllocation, although the space that is left would not do for a second one.
func (s fsSite) repeatsLargeAllocation() {
	fd := s.open("n2", "most")
	s.must(unix.Fallocate(fd, 0, 0, s.freeMiB()<<20*9/10))
	s.must(s.fs.killDaemons("n2", mountdir.Client))
	if err := errors.Join(unix.Fsync(fd), unix.Close(fd)); err != nil {
		s.t.Errorf("after fallocate and the death of fs-client: %v", err)
	}
	s.sh("n2", "rm most")
}

func (s fsSite) waitersCanBeKilled() {
	s.sh("n1", "echo before >awaited")
	// With its keeper, the server stays away.
	daemons, err := s.find("n1", func(argv []string) bool {
		return len(argv) > 1 && (argv[1] == mountdir.Server || argv[1] == mountdir.Keeper)
	})
	s.must(err)
	signal := func(signal unix.Signal) {
		for _, pid := range daemons {
			if err := unix.Kill(pid, signal); !errors.Is(err, unix.ESRCH) { // after 6 s, it is killed as hung
				s.must(err)
			}
		}
	}
	signal(unix.SIGSTOP)
	defer signal(unix.SIGCONT)
	for _, name := range []string{"TERM", "ABRT"} {
		s.refused("n2", "exit status 124", "ulimit -c 0; timeout -s "+name+" 0.3 cat "+s.fs.point()+"/awaited")
	}
}

func (s fsSite) hungKeeperIsReplaced() {
	s.sh("n2", "echo old >renewed")
	keepers, err := s.find("n2", func(argv []string) bool { return len(argv) > 1 && argv[1] == mountdir.Keeper })
	s.must(err)
	s.must(unix.Kill(keepers[0], unix.SIGSTOP))
	s.sh("n3", "echo new >>renewed")
	s.sh("n2", "timeout 60 grep new renewed") // only a keeper can give the kernel the new size
}

func (s fsSite) syncIsDurable() {
	server := s.whole()
	fd := s.open(server, "synced")
	_, err := unix.Write(fd, []byte("durable"))
	s.must(err)
	if kernel.IsBefore(6, 18) {
		s.must(unix.Fsync(fd)) // such a kernel does not pass syncfs on
	}
	s.must(errors.Join(unix.Syncfs(fd), unix.Close(fd)))
	_, err = s.Kill(server)
	s.must(err)
	other := slices.DeleteFunc(s.Nodes(), func(node string) bool { return node == server })[0]
	if got := s.content(other, "synced"); string(got) != "durable" {
		s.t.Errorf("UNSAFE: after syncfs and a power cut, the file has %q", got)
	}
}
