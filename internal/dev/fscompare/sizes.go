package fscompare

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// usesCachedSize says whether Linux makes a call without asking for the file's size; see lateSizes.
func usesCachedSize(c Call) bool {
	switch c.Op {
	case "splice-from", "sendfile", "copy_file_range", "fionread", "load", "store":
		return true
	case "setlk", "getlk":
		return c.has("SEEK_END")
	case "reap": // nobody can correct the child's position afterwards
		return c.has("write")
	}
	return false
}

// refresh asks for the attributes of each file that the program holds.
func (p *program) refresh(args) (any, error) {
	for _, fd := range p.fds {
		statOf(fd, "")
	}
	for _, m := range p.mappings {
		statOf(m.file, "")
	}
	return nil, nil
}

// sizesOf returns those of the regular files whose descriptors a call uses.
func (p *program) sizesOf(c Call) (sizes []int64) {
	for _, fd := range p.descriptorsOf(c) {
		if st := statOf(fd, ""); st.Mode&unix.S_IFMT == unix.S_IFREG {
			sizes = append(sizes, st.Size)
		}
	}
	return sizes
}

func (p *program) positionAfterAppend(c Call) int64 {
	if c.Op != "write" && c.Op != "writev" && c.Op != "pwritev2" {
		return 0
	}
	fd := p.fd(c.Args[0])
	if !hasFlag(fd, unix.O_APPEND) && !c.has("RWF_APPEND") {
		return 0
	}
	position, _ := unix.Seek(fd, 0, unix.SEEK_CUR) // the call itself has reported a bad descriptor
	return position
}

// correctPosition follows an append, whose end Linux works out from its cached size; see latePositions.
func (s *sequence) correctPosition(c Call, onXFS answer) {
	if onXFS.AfterAppend > 0 && s.lag.hasOldSize[c.Program] {
		s.chore(byRoot(c.Program, "lseek", c.Args[0], fmt.Sprint(onXFS.AfterAppend), "SEEK_SET"))
	}
}
