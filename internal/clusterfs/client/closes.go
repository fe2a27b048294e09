package client

import (
	"slices"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
)

// A lock of flock or F_OFD_SETLK ends with the last close of its descriptor. Linux tells of that close only after it
// has returned, and may have given the owner's number to another descriptor by then.

// releaseLocksOf a process that closes the file.
func (c *Client) releaseLocksOf(f *file, process uint64) {
	o := f.owner(locks.Owner{ID: process})
	if o != nil { // a killed process does not wait, so a successor must find these locks without a descriptor
		o.closed, o.descriptor = true, 0
		c.storeLocks(f, o)
	}
	f.closing++
	c.awaitResumed()
	if o != nil {
		c.unlockAll(f, o)
	}
	f.closing--
}

// releaseClosedLocks begins to release the locks whose descriptors have ended.
func (c *Client) releaseClosedLocks(f *file) {
	for _, o := range f.owners {
		if o.closed || f.opens[o.descriptor] != nil {
			continue
		}
		o.closed = true
		f.closing++
		f.users++
		c.Go(func() {
			c.awaitResumed()
			c.unlockAll(f, o)
			f.closing--
			c.done(f)
		})
	}
}

// succeedOwner keeps a close from releasing a new lock whose owner has got the same number.
func (c *Client) succeedOwner(f *file, l Lock) {
	who := locks.OwnerOf(l.Lock)
	if o := f.owner(who); o != nil && o.descriptor != l.Descriptor {
		c.finishCloses(f.handle)
	}
	c.Until(func() bool { return f.closing == 0 })
	if l.Lock.GetExported() { // nfsd unlocks through any client's descriptor, whose close must leave the other ranges
		return
	}
	// Now it is a process with two descriptors. Should it be a very late close after all, the locks only stay longer.
	if o := f.owner(who); o != nil && o.descriptor != l.Descriptor {
		o.descriptor = l.Descriptor
		c.storeLocks(f, o)
	}
}

// finishCloses waits until this node has released the locks of a file's descriptors that are closed by now.
func (c *Client) finishCloses(h fs.Handle) {
	f := c.use(h)
	defer c.done(f)
	inDoubt := func(o *owner) bool { return f.opens[o.descriptor] != nil && f.opens[o.descriptor].mayBeClosed }
	if slices.ContainsFunc(f.owners, inDoubt) {
		c.Outside(func() { c.Kernel.AwaitCloses(h) })
	}
	c.Until(func() bool { return f.closing == 0 })
}

// finishClosesEverywhere comes before a program is told that a lock is in its way.
func (c *Client) finishClosesEverywhere(h fs.Handle) {
	q := &fspb.Request{File: h, Op: &fspb.Request_FinishCloses{FinishCloses: &fspb.Empty{}}}
	if c.AskNew(q).GetErrno() == fs.ENOSYS {
		c.finishCloses(h)
	}
}
