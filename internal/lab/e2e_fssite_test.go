package lab

import (
	"io"
	"testing"
)

// fsSite is a lab whose nodes all mount one file system.
type fsSite struct {
	*site
	fs fsLab
}

func newFSSite(t *testing.T) fsSite { return newFSSiteOf(t, 512) }

func newFSSiteOf(t *testing.T, mebibytes int) fsSite { return newFSSiteIn(t, mebibytes, "") }

// newFSSiteIn has its disks in a directory; empty: the lab's.
func newFSSiteIn(t *testing.T, mebibytes int, disks string) fsSite {
	s := newStorageSite(t, Options{DiskDir: disks})
	f := fsSite{s, fsLab{stage{w: io.Discard, lab: s.Lab}}}
	s.must(f.fs.create(s.ctx, mebibytes))
	f.whole()
	return f
}

func (s fsSite) whole() (server string) {
	s.t.Helper()
	server, err := s.fs.whole(s.ctx)
	s.must(err)
	return server
}

// server asks a node who serves, and which nodes have sessions.
func (s fsSite) server(node string) (server string, mounting []string) {
	client, err := s.Client(node)
	s.must(err)
	fs, _ := client.ClusterFS(s.ctx, fsVolume) // clusterd may be restarting
	for _, m := range fs.GetMounts() {
		if m.GetSession() != 0 {
			mounting = append(mounting, m.GetNode())
		}
	}
	return fs.GetServer(), mounting
}
