package kit

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/term"

	"github.com/holdfast-ha/holdfast/internal/linux/proc"
)

// Typed reports whether a person has typed this command at a terminal. A script that was started there has the
// terminal, too, and must not stop at a question that it never had.
func Typed() bool {
	if !term.IsTerminal(int(os.Stdin.Fd())) || !term.IsTerminal(int(os.Stderr.Fd())) {
		return false
	}
	return !inScript(os.Getpid(), readProcess)
}

// A process as far as it could be read.
type process struct {
	parent int
	args   []string
	input  string
	// forked: it still runs its parent's program. So does a shell for a script without "#!".
	forked bool
}

// forkNoExec is the kernel's PF_FORKNOEXEC.
const forkNoExec = 0x40

func readProcess(pid int) process {
	stat, _ := proc.ReadStat(pid)
	args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	input, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/0", pid))
	words := strings.Split(strings.TrimSuffix(string(args), "\x00"), "\x00")
	return process{stat.PPID, words, input, stat.Flags&forkNoExec != 0}
}

var (
	interpreter = regexp.MustCompile(
		`^-?((a|ba|da|k|mk|z|c|tc|fi)?sh|python|perl|ruby|node|php|lua|tclsh|[gm]?awk)[\d.]*$`)
	commandFlag = regexp.MustCompile(`^-[a-z]*c[a-z]*$`)
)

// inScript reports whether the nearest interpreter above a process, on the same terminal, runs a file. It looks
// through programs such as sudo, timeout and sh -c.
func inScript(pid int, read func(pid int) process) bool {
	p := read(pid)
	for terminal := p.input; p.parent > 0; {
		p = read(p.parent)
		switch name := filepath.Base(p.args[0]); {
		case name == "sudo": // it gives its command another terminal
			terminal = p.input
		case p.input != terminal:
			return false
		case name == "make":
			return true
		case interpreter.MatchString(name):
			if file, command := interpreted(p.args[1:]); !command {
				return file || p.forked
			}
		}
	}
	return false
}

// interpreted says what an interpreter with these arguments runs. With neither, it reads what a person types.
func interpreted(args []string) (file, command bool) {
	for _, arg := range args {
		switch {
		case commandFlag.MatchString(arg):
			return false, true
		case arg == "--rcfile", arg == "--init-file", arg == "-i":
			return false, false
		case !strings.HasPrefix(arg, "-"):
			return true, false
		}
	}
	return false, false
}
