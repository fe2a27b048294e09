package fscompare

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// child is a shell that has inherited a descriptor, and waits for its last command.
type child struct {
	pid int
	// hasDirectory: the descriptor is that of a directory.
	hasDirectory bool
	// talk is its input and output.
	talk *os.File
}

var lastCommands = map[string]string{
	"exit":   "exit",
	"write":  "echo from a child >&3",
	"lock":   "exec flock -n 3",
	"unlock": "exec flock -u 3",
}

func (p *program) spawn(a args) (any, error) {
	fd := p.fd(a[0])
	if fd < 0 || p.child != nil {
		return nil, unix.EBADF
	}
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	talk := os.NewFile(uintptr(ends[0]), "child")
	its := uintptr(ends[1])
	// Package exec wants an os.File, and closing that would end this process's locks.
	attributes := &syscall.ProcAttr{Dir: "/", Files: []uintptr{its, its, its, uintptr(fd)}}
	pid, err := syscall.ForkExec("/bin/sh", []string{"sh", "-c", `echo; read last; eval "$last"`}, attributes)
	unix.Close(ends[1])
	if err != nil {
		return nil, errors.Join(err, talk.Close())
	}
	p.child = &child{pid, kindOf(fd, "") == unix.S_IFDIR, talk}
	_, err = talk.Read([]byte{0}) // it has closed all other descriptors when it speaks
	return nil, err
}

func (p *program) reap(a args) (any, error) {
	c := p.child
	if c == nil {
		return nil, unix.EBADF
	}
	p.child = nil
	defer c.talk.Close()
	if _, err := c.talk.WriteString(lastCommands[a[0]] + "\n"); err != nil {
		return nil, err
	}
	var status unix.WaitStatus
	_, err := unix.Wait4(c.pid, &status, 0, nil)
	return status.ExitStatus(), err
}
