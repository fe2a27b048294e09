package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// A stray is a connection to a server that is no node, which was given up and which that server has not closed yet.
// It may still carry out a write from there, on top of a newer one: F10.
type stray struct {
	uri    string
	socket int
	closed chan struct{}
}

// strays of this process, whichever [Disk] or [Conn] has left them.
var strays struct {
	sync.Mutex
	all []*stray
}

// GiveUp a connection to the disk at uri, and take over its socket. ended is called when its server has closed it.
func GiveUp(uri string, socket int, ended func()) {
	s := addStray(uri, socket)
	go s.drain(ended)
}

func addStray(uri string, socket int) *stray {
	s := &stray{uri: uri, socket: socket, closed: make(chan struct{})}
	strays.Lock()
	defer strays.Unlock()
	strays.all = append(strays.all, s)
	return s
}

// drain returns when the server has closed the connection. Nobody else may read it any more.
func (s *stray) drain(ended func()) {
	_ = unix.Shutdown(s.socket, unix.SHUT_WR)
	_ = unix.SetNonblock(s.socket, true) // so that waiting takes no thread
	f := os.NewFile(uintptr(s.socket), s.uri)
	_, _ = io.Copy(io.Discard, f) // an error is an end, too
	_ = f.Close()
	strays.Lock()
	strays.all = slices.DeleteFunc(strays.all, func(other *stray) bool { return other == s })
	strays.Unlock()
	close(s.closed)
	ended()
}

// outwaitStrays returns nil when a disk has none.
func outwaitStrays(ctx context.Context, uri string) error {
	for {
		s := strayOf(uri)
		if s == nil {
			return nil
		}
		select {
		case <-s.closed:
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", uri, errStray)
		}
	}
}

var errStray = errors.New("its server has not closed an earlier connection, and may still write what came over that")

func strayOf(uri string) *stray {
	strays.Lock()
	defer strays.Unlock()
	if i := slices.IndexFunc(strays.all, func(s *stray) bool { return s.uri == uri }); i >= 0 {
		return strays.all[i]
	}
	return nil
}
