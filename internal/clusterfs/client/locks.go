package client

import (
	"slices"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
)

// maxRanges that one owner may lock of one file.
const maxRanges = 10_000

// owner has locks on a file.
type owner struct {
	locks.Owner
	file fs.Handle
	// descriptor took the last lock. The locks of an open file description end with it.
	descriptor uint64
	table      locks.Table
	stored     uint64
	// closed: that descriptor has ended, and the release has begun.
	closed bool
}

func (o *owner) record() *fspb.OwnerLocks {
	return &fspb.OwnerLocks{File: o.file, Locks: o.table, Descriptor_: o.descriptor}
}

func (f *file) owner(who locks.Owner) *owner {
	for _, o := range f.owners {
		if o.Owner == who {
			return o
		}
	}
	return nil
}

func (o *owner) excludes() bool {
	return slices.ContainsFunc(o.table, func(held *fspb.Lock) bool { return held.GetKind() == locks.Exclusive })
}

func (f *file) lockedForWriting() bool { return slices.ContainsFunc(f.owners, (*owner).excludes) }

// note applies a lock or unlock to what the client knows that it holds.
func (c *Client) note(f *file, descriptor uint64, l *fspb.Lock) {
	o := f.owner(locks.OwnerOf(l))
	if o == nil {
		o = &owner{Owner: locks.OwnerOf(l), file: f.handle}
		f.owners = append(f.owners, o)
	}
	if l.GetKind() != locks.Unlock {
		o.descriptor = descriptor
	}
	o.table = o.table.With(l)
	c.storeLocks(f, o)
}

func (c *Client) storeLocks(f *file, o *owner) {
	before := o.stored
	if len(o.table) > 0 {
		o.stored = c.Store.Put(&fspb.Record{Kind: &fspb.Record_Locks{Locks: o.record()}}, nil).Number
	} else {
		f.owners = slices.DeleteFunc(f.owners, func(other *owner) bool { return other == o })
	}
	if before != 0 {
		c.Store.Delete(before)
	}
}

func (c *Client) resumeLocks(s Stored) {
	held := s.Record.GetLocks()
	f, who := c.file(held.GetFile()), locks.OwnerOf(held.GetLocks()[0])
	o := f.owner(who)
	if o == nil {
		o = &owner{Owner: who, file: f.handle}
		f.owners = append(f.owners, o)
	} else {
		c.Store.Delete(o.stored) // the predecessor died before it had deleted that
	}
	o.descriptor, o.table, o.stored = held.GetDescriptor_(), held.GetLocks(), s.Number
}

// awaitResumed waits until the server knows a successor's locks. Its predecessor may have forgotten one, and died
// before it had sent the release.
func (c *Client) awaitResumed() {
	c.Until(func() bool { return !c.resuming })
}

// Lock is a request to set or release a lock.
type Lock struct {
	File       fs.Handle
	Descriptor uint64
	Lock       *fspb.Lock
	// Interrupted is nil if the request must not wait. Else it says whether a signal has ended the wait.
	Interrupted func() bool
}

// SetLock is fcntl's and flock's locking.
func (c *Client) SetLock(l Lock) fs.Errno {
	c.awaitResumed()
	f := c.use(l.File)
	defer c.done(f)
	wanted := l.Lock
	c.succeedOwner(f, l)
	o := f.owner(locks.OwnerOf(wanted))
	switch {
	case o == nil && wanted.GetKind() == locks.Unlock:
		return fs.OK
	case o == nil:
	case wanted.GetKind() == locks.Unlock, wanted.GetKind() == locks.Shared && o.table.Covers(wanted):
		c.weaken(f, o, wanted)
		return fs.OK
	case len(o.table) >= maxRanges:
		return fs.ENOLCK
	case wanted.GetFlock() && o.table[0].GetKind() == locks.Shared:
		c.unlockAll(f, o) // as on Linux; else two that convert would wait for each other
	}
	errno := c.acquireLock(f, l)
	if errno == fs.EAGAIN || errno == fs.EDEADLK {
		c.finishClosesEverywhere(l.File)
		errno = c.acquireLock(f, l)
	}
	if errno != fs.OK {
		return errno
	}
	// Another node may have written under this lock, and a mapping asks for no attributes.
	if f.pagesStale() && f.mayHavePages() {
		c.GetAttr(f.handle)
	}
	c.awaitAllDropped()
	fs.AwaitLease(c)
	return fs.OK
}

func (c *Client) acquireLock(f *file, l Lock) fs.Errno {
	set := &fspb.SetLock{Lock: l.Lock, Wait: l.Interrupted != nil}
	k := &call{request: &fspb.Request{File: f.handle, Op: &fspb.Request_SetLock{SetLock: set}}}
	k.then = func(r *fspb.Reply) {
		if r.GetErrno() == fs.OK {
			c.note(f, l.Descriptor, l.Lock)
		}
	}
	c.start(k)
	c.beginTurn(f, l.Lock)
	c.Until(func() bool { return k.reply != nil || set.Wait && l.Interrupted() })
	if k.reply == nil && c.ready() {
		c.conn.link.Send(&fspb.Request{Op: &fspb.Request_Cancel{Cancel: k.request.GetId()}})
		c.Until(func() bool { return k.reply != nil || !c.ready() })
	}
	if k.reply == nil {
		delete(c.calls, k.request.GetId()) // if a server has granted it, the next Hello takes it back
		return fs.EINTR
	}
	return k.reply.GetErrno()
}

// weaken releases a range, or makes it shared. The next holder must find all that was written under the lock, even if
// this node dies with the server.
func (c *Client) weaken(f *file, o *owner, l *fspb.Lock) {
	excluded := o.excludes()
	if excluded {
		if f.mayHavePages() {
			c.dropPages(f)
		}
		if c.mayHaveMappings(f) { // the lock may stand for other files
			c.Outside(c.Kernel.WriteBack)
		}
		f.synced()
		c.awaitFlushAhead(f)
		if len(f.kept) > 0 {
			c.flushFile(f, true)
		}
		c.flushNames() // SQLite commits by an unlink
		c.awaitAllAnswers()
	}
	c.note(f, o.descriptor, l) // C4
	k := &call{request: &fspb.Request{File: f.handle, Op: &fspb.Request_SetLock{SetLock: &fspb.SetLock{Lock: l}}}}
	k.then = func(*fspb.Reply) {
		if l.GetKind() == locks.Unlock && f.owner(o.Owner) != nil {
			c.note(f, o.descriptor, l) // another thread of the owner may have got a lock just before
		}
	}
	c.start(k)
	if excluded && f.takesTurns && len(f.owners) == 0 {
		c.giveUpSoon(f, fs.None) // the lock's next holder then needs no recall
	}
	c.Until(func() bool { return k.reply != nil })
}

func (c *Client) unlockAll(f *file, o *owner) {
	c.weaken(f, o, &fspb.Lock{Owner: o.ID, Flock: o.Flock, Last: locks.End})
}

// TestLock returns a lock that is in the way of another one; nil if none is.
func (c *Client) TestLock(h fs.Handle, l *fspb.Lock) (*fspb.Lock, fs.Errno) {
	test := &fspb.Request_TestLock{TestLock: l}
	r := c.call(nil, &fspb.Request{File: h, Op: test})
	if r.GetLock() != nil {
		c.finishClosesEverywhere(h)
		r = c.call(nil, &fspb.Request{File: h, Op: test})
	}
	return r.GetLock(), r.GetErrno()
}
