//go:build linux

package fusefs

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
)

// Each call of a program ends in [Session.answer]. So health is judged by the answers, whatever has caused a fault.

const (
	// JudgeEvery is how often to call [Session.Judge]. It counts time by its calls, so no request reads the clock.
	JudgeEvery = time.Second
	// patience is longer than a busy disk takes for a request.
	patience = 10 * time.Second
	// faultMemory lets several monitors see a single error.
	faultMemory = 10 * time.Second
)

// fault is an error that no program has caused.
type fault struct {
	errno fs.Errno
	age   time.Duration
}

func (s *Session) noteAnswer(errno fs.Errno) {
	if errno == fs.EIO || errno == fs.EUCLEAN || errno == fs.EBADMSG || errno == fs.EROFS {
		s.lastFault = fault{errno: errno}
	}
}

// Judge says how programs suffer; empty: they do not. It needs the runtime's turn.
func (s *Session) Judge() string {
	var longest time.Duration
	for _, r := range s.running { // also that of a killed program, since the next would wait as well
		if r.Opcode != opSetLockWait { // a program may hold its lock as long as it likes
			longest = max(longest, r.age)
			r.age += JudgeEvery
		}
	}
	s.lastFault.age += JudgeEvery
	switch {
	case longest >= patience:
		return fmt.Sprintf("programs wait: a call has had no answer for %v; check the server's disks", patience)
	case s.lastFault.errno != fs.OK && s.lastFault.age <= faultMemory:
		return fmt.Sprintf("programs get errors: %v; see holdfast events", unix.Errno(s.lastFault.errno))
	}
	return ""
}
