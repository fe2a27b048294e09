//go:build linux

package keeper

import (
	"errors"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/peercred"
	"github.com/holdfast-ha/holdfast/internal/node/keeper/keeperpb"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
)

// maxItems bounds what a daemon may leave here.
const maxItems = 4096

// store is what is kept.
type store struct {
	log      *slog.Logger
	listener *net.UnixListener

	mu    sync.Mutex
	items map[string]Item
	conns map[packets]struct{}
}

func listen(runDir string, log *slog.Logger) (*store, error) {
	path := socketPath(runDir)
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	l, err := net.ListenUnix("unixpacket", &net.UnixAddr{Name: path, Net: "unixpacket"})
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o600); err != nil {
		l.Close()
		return nil, err
	}
	s := &store{log: log, listener: l, items: map[string]Item{}, conns: map[packets]struct{}{}}
	go s.accept()
	return s, nil
}

func (s *store) accept() {
	for {
		c, err := s.listener.AcceptUnix()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			s.log.Warn("a connection to the keeper has failed", "error", err)
			continue
		}
		p := packets{c}
		s.mu.Lock()
		if s.items == nil {
			c.Close()
		} else {
			s.conns[p] = struct{}{}
			go s.serve(p)
		}
		s.mu.Unlock()
	}
}

func (s *store) serve(p packets) {
	defer func() {
		s.mu.Lock()
		delete(s.conns, p)
		s.mu.Unlock()
		p.Close()
	}()
	if !sameUser(p.UnixConn) {
		s.log.Warn("the keeper has refused another user's process")
		return
	}
	for {
		var r keeperpb.Request
		files, err := p.receive(&r)
		if err != nil {
			return
		}
		done := new(keeperpb.Done)
		if err := s.request(p, &r, files); err != nil {
			done.Error = err.Error()
		}
		if err := p.send(&keeperpb.Answer{Kind: &keeperpb.Answer_Done{Done: done}}, nil); err != nil {
			return
		}
	}
}

// sameUser: what is kept is as good as the volumes themselves.
func sameUser(c *net.UnixConn) bool {
	peer, err := peercred.Of(c)
	return err == nil && int(peer.Uid) == os.Geteuid()
}

// request takes over the files.
func (s *store) request(p packets, r *keeperpb.Request, files []int) error {
	given := Item{Name: r.GetKeep().GetName(), Data: r.GetKeep().GetData(), Files: files}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.items == nil {
		_ = given.Close()
		return errors.New("the keeper ends")
	}
	switch r.Kind.(type) {
	case *keeperpb.Request_Keep:
		err := given.check()
		if _, known := s.items[given.Name]; err == nil && !known && len(s.items) >= maxItems {
			err = errors.New("the keeper is full")
		}
		if err != nil {
			_ = given.Close()
			return err
		}
		s.forget(given.Name)
		s.items[given.Name] = given
		return nil
	case *keeperpb.Request_Drop:
		s.forget(r.GetDrop().GetName())
	case *keeperpb.Request_Take:
		for _, name := range slices.Sorted(maps.Keys(s.items)) {
			i := s.items[name]
			if err := p.send(&keeperpb.Answer{Kind: &keeperpb.Answer_Item{Item: message(i)}}, i.Files); err != nil {
				return err
			}
		}
	default:
		_ = given.Close()
		return errors.New("the keeper does not know this request")
	}
	return given.Close() // there should be none
}

// forget an item. Closing the last descriptor of a file system can take a while.
func (s *store) forget(name string) {
	if i, ok := s.items[name]; ok {
		delete(s.items, name)
		go i.Close()
	}
}

// leave: the daemons have what is kept, and give it to the next keeper.
func (s *store) leave() {
	s.listener.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range s.conns {
		p.Close()
	}
	for _, i := range s.items {
		_ = i.Close()
	}
	s.items = nil
}

// close everything that is kept, and say how many block devices were among it: all but the sockets of clients. Sessions are aborted:
// if iod could not be ended, it still has their descriptors.
func (s *store) close() int {
	s.listener.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range s.conns {
		p.Close()
	}
	n := 0
	for _, i := range s.items {
		isSocket := func(fd int) bool { _, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE); return err == nil }
		if !slices.ContainsFunc(i.Files, isSocket) {
			n++
		}
		for _, fd := range i.Files {
			if device, err := fuse.DeviceOf(fd); err == nil && unix.Major(device) == 0 {
				if err := fuse.Abort(device); err != nil {
					s.log.Warn("a block device may hang", "item", i.Name, "error", err)
				}
			}
		}
		_ = i.Close()
	}
	s.items = nil
	return n
}
