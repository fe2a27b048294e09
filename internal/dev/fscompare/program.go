package fscompare

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"

	"golang.org/x/sys/unix"
)

// program is the state of one process that makes calls.
type program struct {
	// mount is where the file system is, and top the directory of the sequence.
	mount, top string
	topInode   uint64
	// number is the program's in the current call.
	number   int
	fds      map[string]int
	mappings map[string]*mapping
	child    *child
}

type request struct {
	Call Call
	// IsReference: the program is on XFS, and first looks whether the call is comparable.
	IsReference bool
}

type answer struct {
	Result string
	Failed bool
	// LeftOut: the call was not made.
	LeftOut bool
	// Resized: the call may have changed the size of a file. Only XFS tells that, and the next.
	Resized bool
	// AfterAppend is the descriptor's position if the call has appended, or else 0.
	AfterAppend int64
}

// Serve makes the calls that come from the standard input, in the file system at mount.
func Serve(mount string) error {
	runtime.LockOSThread() // only this thread changes its user
	debug.SetPanicOnFault(true)
	p := &program{mount: mount, fds: map[string]int{}, mappings: map[string]*mapping{}}
	requests := gob.NewDecoder(os.Stdin)
	answers := gob.NewEncoder(os.Stdout)
	for {
		var r request
		if err := requests.Decode(&r); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := answers.Encode(p.answer(r)); err != nil {
			return err
		}
	}
}

func (p *program) answer(r request) answer {
	c := r.Call
	if !r.IsReference {
		return p.carryOut(c)
	}
	if !p.isComparable(c) {
		return answer{Result: "left out", LeftOut: true}
	}
	before := p.sizesOf(c)
	a := p.carryOut(c)
	a.Resized = c.has("truncate", "O_TRUNC", "reap") || c.Op != "close" && !slices.Equal(before, p.sizesOf(c))
	a.AfterAppend = p.positionAfterAppend(c)
	return a
}

func (p *program) carryOut(c Call) answer {
	p.number = c.Program
	if c.User != "root" {
		users[c.User].become()
		defer users["root"].become()
	}
	value, err := operationsByName[c.Op].run(p, c.Args)
	return answer{Result: describe(value, err), Failed: err != nil}
}

func describe(value any, err error) string {
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		return unix.ErrnoName(errno)
	}
	switch {
	case err != nil:
		return err.Error()
	case value == nil:
		return "ok"
	}
	return fmt.Sprint(value)
}

// chores are the calls that the comparison makes by itself.
var chores = []operation{
	{"begin", 0, "name", (*program).begin},
	{"end", 0, "", (*program).end},
	{"clear", 0, "", func(p *program, _ args) (any, error) { return nil, os.RemoveAll(p.top) }},
	{"tree", 0, "", func(p *program, _ args) (any, error) { return describeTree(p.top) }},
	{"publish", 0, "msync,unlock", (*program).publish},
	{"refresh", 0, "", (*program).refresh},
	{"result", 0, "", (*program).result},
}

func (p *program) begin(a args) (any, error) {
	p.top = filepath.Join(p.mount, a[0])
	unix.Umask(0)
	if err := os.MkdirAll(p.top, 0o777); err != nil {
		return nil, err
	}
	p.topInode = statOf(unix.AT_FDCWD, p.top).Ino
	return nil, unix.Chdir(p.top)
}

// end gives up all that the program holds.
func (p *program) end(args) (any, error) {
	errs := []error{unix.Chdir("/")}
	if p.child != nil {
		_, err := p.reap(args{"exit"})
		errs = append(errs, err)
	}
	for name := range p.mappings {
		errs = append(errs, p.unmap(name))
	}
	for name := range p.fds {
		errs = append(errs, p.close(name))
	}
	return nil, errors.Join(errs...)
}
