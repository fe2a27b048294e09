//go:build linux

package fusefs

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/proc"
)

// A request is its own client.Caller. Its thread waits for the answer, so /proc shows it within its call. A thread
// from outside this PID namespace has the number 0, and shows nothing.

// Flags of a thread, from linux/sched.h.
const (
	exiting      = 0x4
	ioWorker     = 0x10
	kernelThread = 0x200000
)

func (r *request) procPath(name string) string { return fmt.Sprintf("/proc/%d/%s", r.Pid, name) }

// status returns the words of a line of the thread's status.
func (r *request) status(key string) []string {
	all, _ := os.ReadFile(r.procPath("status"))
	_, rest, _ := strings.Cut(string(all), "\n"+key+":")
	line, _, _ := strings.Cut(rest, "\n")
	return strings.Fields(line)
}

func (r *request) statusMask(key string) uint64 {
	mask, _ := strconv.ParseUint(strings.Join(r.status(key), ""), 16, 64)
	return mask
}

// hasFlag must not be asked of a thread that may be within execve: its stat would wait for that.
func (r *request) hasFlag(flags uint) bool {
	stat, err := proc.ReadStat(int(r.Pid))
	return err == nil && stat.Flags&flags != 0
}

// isDying says whether the program will never run again. A process that exits gives up its memory before it closes its
// files.
func (r *request) isDying() bool {
	if r.Opcode == opFlush && len(r.status("VmSize")) == 0 && r.hasFlag(exiting) {
		return true
	}
	fatal := r.statusMask("SigPnd") | r.statusMask("ShdPnd")
	fatal &^= r.statusMask("SigBlk") | r.statusMask("SigIgn") | r.statusMask("SigCgt")
	for _, harmless := range []unix.Signal{
		unix.SIGCHLD, unix.SIGCONT, unix.SIGURG, unix.SIGWINCH, unix.SIGSTOP, unix.SIGTSTP, unix.SIGTTIN, unix.SIGTTOU,
	} {
		fatal &^= 1 << (harmless - 1)
	}
	return fatal != 0
}

// hasCapability says whether it has any of some. A thread of the kernel acts for a user, and does not show as whom.
func (r *request) hasCapability(mask uint64) bool {
	return r.statusMask("CapEff")&mask != 0 && !r.hasFlag(kernelThread)
}

// Privileged is CAP_FSETID. A user namespace does not give it.
func (r *request) Privileged() bool {
	if r.Opcode == opWrite {
		return r.writeFlags&fuse.WRITE_KILL_SUIDGID == 0
	}
	theirs, _ := os.Readlink(r.procPath("ns/user"))
	ours, _ := os.Readlink("/proc/self/ns/user")
	return theirs == ours && r.hasCapability(1<<unix.CAP_FSETID)
}

// InGroup counts the further groups too.
func (r *request) InGroup(gid uint32) bool {
	return r.Gid == gid || slices.Contains(r.status("Groups"), strconv.FormatUint(uint64(gid), 10))
}

// ActsAs leaves it to the kernel which capability the call needs.
func (r *request) ActsAs(owner uint32) bool {
	return r.Uid == owner || r.Uid == 0 || r.hasCapability(1<<unix.CAP_FOWNER|1<<unix.CAP_CHOWN)
}

// Appends looks for the flags of pwritev2.
func (r *request) Appends(byDescriptor bool) bool {
	number, flags := r.systemCall()
	if number != unix.SYS_PWRITEV2 || r.hasFlag(ioWorker) {
		return byDescriptor
	}
	return flags&unix.RWF_APPEND != 0 || byDescriptor && flags&unix.RWF_NOAPPEND == 0
}

// changesOwner says whether the call is one of the chown family.
func (r *request) changesOwner() bool {
	const chown, lchown = 92, 94 // newer processors have only the other two
	number, _ := r.systemCall()
	isOld := runtime.GOARCH == "amd64" && (number == chown || number == lchown)
	return isOld || number == unix.SYS_FCHOWN || number == unix.SYS_FCHOWNAT
}

// systemCall returns the number of the thread's call, or -1, and its sixth argument.
func (r *request) systemCall() (number int, sixth uint64) {
	// The thread may have lost its processor before it fell asleep.
	for pause := 20 * time.Microsecond; pause < time.Second; pause *= 2 {
		text, _ := os.ReadFile(r.procPath("syscall"))
		if string(text) == "running\n" {
			_ = unix.Nanosleep(new(unix.NsecToTimespec(int64(pause))), nil) // time.Sleep takes a millisecond
			continue
		}
		var other uint64
		if _, err := fmt.Sscan(string(text), &number, &other, &other, &other, &other, &other, &sixth); err != nil {
			break
		}
		return number, sixth
	}
	return -1, 0
}
