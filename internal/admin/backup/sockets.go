package backup

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

const (
	// connections to one volume, one for each lane of a repository.
	connections = 4
	// socketPatience is for one request.
	socketPatience = 5 * time.Minute
)

// sockets reach a volume that this machine serves, from several goroutines.
type sockets struct {
	all  []*remote.Conn
	idle chan *remote.Conn
}

func (n Node) dial(ctx context.Context, v *v1.VolumeInfo) (*sockets, error) {
	s := &sockets{idle: make(chan *remote.Conn, connections)}
	for range connections {
		c, err := n.dialOnce(ctx, v)
		if err != nil {
			s.close()
			return nil, fmt.Errorf("this machine does not serve %s/%s: %w", v.GetGroup(), v.GetName(), err)
		}
		s.all = append(s.all, c)
		s.idle <- c
	}
	return s, nil
}

// dialOnce tries both places of a socket: one whose path would be too long has the volume's identity as its name.
func (n Node) dialOnce(ctx context.Context, v *v1.VolumeInfo) (_ *remote.Conn, failed error) {
	for _, name := range []string{v.GetGroup() + "/" + v.GetName(), v.GetId()} {
		uri := "nbd+unix:///?socket=" + url.QueryEscape(filepath.Join(n.RunDir, "nbd", name))
		c, err := remote.DialURI(ctx, uri, socketPatience)
		if err == nil && c.Size() == v.GetSize() {
			return c, nil
		}
		if err == nil {
			c.Close()
			err = errors.New("its socket has another size")
		}
		if failed == nil {
			failed = err
		}
	}
	return nil, failed
}

func (s *sockets) ReadAt(b []byte, at int64) (int, error) {
	c := <-s.idle
	defer func() { s.idle <- c }()
	return c.ReadAt(b, at)
}

// WriteAt returns when b is durable.
func (s *sockets) WriteAt(b []byte, at int64) (int, error) {
	c := <-s.idle
	defer func() { s.idle <- c }()
	return c.WriteAt(b, at)
}

func (s *sockets) holes() (block.Spans, error) { return s.all[0].Holes() }

// close may be repeated.
func (s *sockets) close() {
	for _, c := range s.all {
		c.Close()
	}
}
