package client

import (
	"math/bits"

	"google.golang.org/protobuf/proto"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// Linux can hold a file without an open that the client sees: as a FIFO, a mount, a working directory, or by O_PATH.
// So the client keeps the open token of each file that the kernel knows, and the server tells it what becomes of them.

// holding is what the client knows of such a file.
type holding struct {
	// known is the record which says that the kernel may have the file; 0: it has not.
	known     uint64
	directory bool
	deleted   bool
	// parent is the directory in which the kernel has found it last.
	parent fs.Handle
	// checks counts how often the kernel still had the deleted file.
	checks uint
	// lastAttr of a directory outlasts it, since no hidden link can keep one.
	lastAttr *fspb.Attr
}

// know notes that the kernel has a pinned file.
func (c *Client) know(f *file) {
	if f.known == 0 && f.handle != fs.Root {
		f.directory = fs.IsDirectory(f.attr)
		known := &fspb.Known{File: f.handle, Directory: f.directory, Parent: f.parent}
		f.known = c.Store.Put(&fspb.Record{Kind: &fspb.Record_Known{Known: known}}, nil).Number
	}
}

func (c *Client) resumeKnown(s Stored) {
	f := c.file(s.Record.GetKnown().GetFile())
	f.known, f.directory = s.Number, s.Record.GetKnown().GetDirectory()
	f.parent = s.Record.GetKnown().GetParent()
	f.token = max(f.token, fs.Open)
	f.lingerUntil = c.Now() + linger // the answer to a lookup may be on its way
}

func (c *Client) letGo(f *file) {
	if f.known != 0 {
		c.Store.Delete(f.known)
		f.known = 0
	}
}

// isHeld says whether a file must outlast its names. An old server would not tell of its deletion.
func (c *Client) isHeld(f *file) bool {
	return len(f.opens) > 0 || f.known != 0 && c.version >= fs.Version
}

func (c *Client) noteDeleted(h fs.Handle) {
	if f := c.files[h]; f != nil && f.attr == nil {
		f.deleted = true
		c.done(c.use(h))
	}
}

// checkHolders finds out whether the kernel has a deleted file only in its cache.
func (c *Client) checkHolders(f *file) {
	if !f.deleted || f.known == 0 || len(f.opens) > 0 {
		return
	}
	f.checks++
	if bits.OnesCount(f.checks) == 1 && c.Kernel.ForgetAttr(f.handle) { // ever more seldom, since it takes tokens
		parent := f.parent
		c.Outside(func() { c.Kernel.DropNames(f.handle, parent) })
	}
	c.letGoIfForgotten(f)
}

// Forget tells that the kernel may have dropped a file. It does not wait.
func (c *Client) Forget(h fs.Handle) {
	if f := c.files[h]; f != nil && f.deleted && c.Now() >= f.lingerUntil {
		c.use(h)
		c.letGoIfForgotten(f)
		c.done(f)
	}
}

func (c *Client) letGoIfForgotten(f *file) {
	if len(f.opens) > 0 || c.Kernel.ForgetAttr(f.handle) {
		return
	}
	c.letGo(f)
	f.lostName()
	for _, q := range c.unsent {
		if remove := q.GetChange().GetRemove(); remove.GetVictim() == f.handle {
			remove.InUse = false // that saves the hidden link
		}
	}
	c.discardIfUnused(f)
}

// discardIfUnused frees a deleted file at once. Its token has to stay until the deletion is durable.
func (c *Client) discardIfUnused(f *file) {
	busy := c.inUse(f) || f.unanswered > 0 || f.readers > 0 || f.changing
	if busy || !f.deleted || f.attr == nil || len(f.kept) == 0 || !c.ready() {
		return
	}
	f.setAttr(nil)
	release := &fspb.Release{Keep: fs.Write, Discard: true}
	c.send(&fspb.Request{File: f.handle, Op: &fspb.Request_Release{Release: release}})
}

// entryOfGone describes a deleted directory. For all else it returns the error of its token.
func (c *Client) entryOfGone(f *file, errno fs.Errno) (Entry, fs.Errno) {
	if errno != fs.ESTALE || f.lastAttr == nil {
		return Entry{}, errno
	}
	f.deleted = true
	attr := proto.CloneOf(f.lastAttr)
	attr.Links = 0
	return Entry{Attr: attr}, fs.OK
}

// IsDeleted says whether a file is known to have lost its last name.
func (c *Client) IsDeleted(h fs.Handle) bool { return c.files[h] != nil && c.files[h].deleted }
