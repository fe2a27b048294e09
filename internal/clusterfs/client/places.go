package client

import (
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// LookupHandle finds a file without a name, as an NFS server does.
func (c *Client) LookupHandle(h fs.Handle) (e Entry, _ fs.Errno) {
	if f := c.files[h]; f != nil && f.deleted && !c.isHeld(f) { // also a spare, which must stay unused
		return e, fs.ESTALE
	}
	errno := c.with(h, fs.Read, func(f *file) fs.Errno {
		e = c.introduce(f)
		return fs.OK
	})
	return e, errno
}

// LookupParent finds the directory that a directory is in.
func (c *Client) LookupParent(dir fs.Handle) (Entry, fs.Errno) {
	r := c.placeOf(dir)
	if r.GetErrno() != fs.OK {
		return Entry{}, unlessOldServer(r.GetErrno())
	}
	return c.LookupHandle(r.GetFile())
}

func (c *Client) placeOf(dir fs.Handle) *fspb.Reply {
	return c.AskNew(&fspb.Request{File: dir, Op: &fspb.Request_Place{Place: &fspb.Empty{}}})
}

// followMoves has the kernel look up the directories that other nodes have moved. Linux never asks for "..", but
// moves a directory that it finds under a new name.
func (c *Client) followMoves() {
	for {
		c.Until(func() bool { return len(c.moved) > 0 })
		dir := c.moved[0]
		c.moved = c.moved[1:]
		if !c.Kernel.ForgetAttr(dir) {
			continue
		}
		r := c.placeOf(dir)
		if r.GetErrno() == fs.OK && len(r.GetData()) > 0 {
			c.Outside(func() { c.Kernel.CacheName(r.GetFile(), string(r.GetData())) })
		}
	}
}

// recheckDirectories is for a new connection, since notices are lost with the one before.
func (c *Client) recheckDirectories() {
	for _, f := range c.sortedFiles() {
		if f.directory && f.token == fs.Open {
			c.moved = append(c.moved, f.handle)
		}
	}
}
