package client

import (
	"container/list"
	"maps"
	"slices"
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// linger is how long a file counts as open after a lookup. The open that follows must find it, although another node
// has replaced it meanwhile.
const linger = time.Second

// file is what the client knows of a file.
type file struct {
	handle fs.Handle
	// users counts the procedures that refer to it.
	users int
	place *list.Element

	token fspb.Token
	grant uint64
	// attr and names are cached under the token. An Attr is replaced, never changed. Handle 0 is a free name.
	attr  *fspb.Attr
	names map[string]fs.Handle
	// complete: names has all that exist.
	complete bool
	// listing has all entries of a small directory; nil: they are not cached.
	listing []*fspb.Entry

	// Requests pin the token: many to read, or one to change. A recall waits for them.
	readers, waiting, writersWaiting int
	changing                         bool
	// acquiring: a request asks for a token. entitled: it has got it, and pins it before any recall.
	acquiring, entitled bool
	returning           bool

	kept []*change
	// unanswered counts those that were written behind, and have no reply. Meanwhile attr has old times and blocks.
	unanswered int
	// creator is the thread whose open still has to check the rights of the new file; nil: none.
	creator *uint32
	// failingUntil is set when a server resigns over it.
	failingUntil time.Duration
	// broken is the record which says that it has lost changes; 0: it has not.
	broken uint64

	// unnamed: O_TMPFILE has made it, and it may still get its first name. That outlasts the descriptor, since
	// O_PATH may hold the file.
	unnamed bool

	opens map[uint64]*descriptor
	// readable and mappable count those of that kind.
	readable, mappable int
	lingerUntil        time.Duration
	owners             []*owner
	// closing counts the closes that still have locks to release.
	closing int

	holding
	appends
	turns
	kernelCopy
	promisedNames
	syncHabit
}

func (c *Client) file(h fs.Handle) *file {
	f := c.files[h]
	if f == nil {
		f = &file{handle: h, kernelCopy: kernelCopy{losses: 1}}
		c.files[h] = f
	}
	return f
}

func (c *Client) sortedFiles() []*file {
	files := make([]*file, 0, len(c.files))
	for _, h := range slices.Sorted(maps.Keys(c.files)) {
		files = append(files, c.files[h])
	}
	return files
}

// use keeps a file known until done.
func (c *Client) use(h fs.Handle) *file {
	f := c.file(h)
	f.users++
	return f
}

// done forgets a file that is not needed any more, or has its token released if that keeps others from deleting it.
func (c *Client) done(f *file) {
	f.users--
	if f.users > 0 || len(f.opens) > 0 || len(f.owners) > 0 {
		return
	}
	if f.broken != 0 {
		c.Store.Delete(f.broken)
		f.broken = 0
	}
	switch {
	case f.token == fs.None:
		c.letGo(f)
		delete(c.files, f.handle)
		delete(c.idle, f.handle)
	case c.worthless(f) && c.inUse(f):
		c.unlist(f)
		c.idle[f.handle] = f
	case c.worthless(f):
		c.giveUpSoon(f, fs.None)
	case f.place == nil:
		f.place = c.recent.PushBack(f)
		c.evict()
	}
}

// worthless says whether a token is that of a deleted file, or neither caches a file nor keeps it for the kernel.
func (c *Client) worthless(f *file) bool { return f.deleted || f.attr == nil && !c.isHeld(f) }

func (c *Client) inUse(f *file) bool { return c.isHeld(f) || c.Now() < f.lingerUntil }

// unlist takes a file out of those that may be evicted.
func (c *Client) unlist(f *file) {
	if f.place != nil {
		c.recent.Remove(f.place)
		f.place = nil
	}
}

// releaseIdle looks at the files again whose lookups were too recent, or which the kernel has held.
func (c *Client) releaseIdle() {
	for {
		c.Until(func() bool { return len(c.idle) > 0 })
		fs.Sleep(c, linger/2)
		for _, h := range slices.Sorted(maps.Keys(c.idle)) {
			if f := c.idle[h]; f != nil && c.Now() >= f.lingerUntil {
				delete(c.idle, h)
				c.use(h)
				c.checkHolders(f)
				c.done(f)
				// One at a time: the runtime looks at all waiting procedures after each step.
				c.Until(func() bool { return !f.returning && f.users == 0 || c.inUse(f) || !c.ready() })
			}
		}
	}
}

// granted takes in a token. The attributes count only if the client has none: its own may be newer.
func (c *Client) granted(g *fspb.Grant) {
	f := c.use(g.GetFile())
	f.token, f.grant = g.GetToken(), g.GetNumber()
	f.lingerUntil = c.Now() + linger
	if f.attr == nil && g.GetAttr() != nil {
		f.setAttr(g.GetAttr())
		f.noteTurn()
	}
	c.done(f)
}

// evict gives up the token that was unused longest, if there are too many. A file in use returns to the list later.
func (c *Client) evict() {
	if c.recent.Len() <= c.Limits.Files {
		return
	}
	f := c.recent.Remove(c.recent.Front()).(*file)
	f.place = nil
	if len(f.opens) == 0 && f.users == 0 {
		c.letGo(f)
		c.giveUpSoon(f, fs.None)
	}
}

// pin waits until the client has a token and the file's attributes, and keeps both until unpin.
func (c *Client) pin(f *file, token fspb.Token) fs.Errno {
	has := func() bool { return f.token >= token && f.attr != nil }
	free := func() bool { return !f.changing && (token == fs.Read || f.readers == 0) }
	inTurn := func() bool {
		yields := token == fs.Read && f.writersWaiting > 0 && f.token == fs.Write
		return !f.entitled && !yields && free()
	}
	f.waiting++
	defer func() { f.waiting-- }()
	if token == fs.Write {
		f.writersWaiting++
		defer func() { f.writersWaiting-- }()
	}
	for {
		fs.AwaitLease(c)
		c.Until(func() bool { return !f.returning && (has() && inTurn() || !has() && !f.acquiring) })
		if has() && c.Lease() > 0 {
			break
		}
		if has() {
			continue
		}
		wanted := token
		if f.lockedForWriting() {
			wanted = fs.Write // a write is likely to follow, and would need a second recall
		}
		f.acquiring = true
		r := c.call(f, &fspb.Request{Op: &fspb.Request_Acquire{Acquire: wanted}})
		f.acquiring = false
		if r.GetErrno() != fs.OK {
			return r.GetErrno()
		}
		if has() && !f.returning && !f.entitled {
			f.entitled = true
			c.Until(free)
			f.entitled = false
			if has() && c.Lease() > 0 {
				break
			}
		}
	}
	if token == fs.Write {
		f.changing = true
	} else {
		f.readers++
	}
	if f.place != nil {
		c.recent.MoveToBack(f.place)
	}
	return fs.OK
}

func (f *file) unpin() {
	if f.changing {
		f.changing = false
	} else {
		f.readers--
	}
}

// with calls use while a file's token is pinned.
func (c *Client) with(h fs.Handle, token fspb.Token, use func(*file) fs.Errno) fs.Errno {
	f := c.use(h)
	defer c.done(f)
	if errno := c.pin(f, token); errno != fs.OK {
		return errno
	}
	defer f.unpin()
	return use(f)
}

// withAll calls use while the write tokens of several files are pinned (C6).
func (c *Client) withAll(files []fs.Handle, use func() fs.Errno) fs.Errno {
	if len(files) == 0 {
		return use()
	}
	first := slices.Min(files)
	rest := slices.DeleteFunc(slices.Clone(files), func(h fs.Handle) bool { return h == first })
	return c.with(first, fs.Write, func(*file) fs.Errno { return c.withAll(rest, use) })
}

func (c *Client) giveUpSoon(f *file, keep fspb.Token) {
	f.users++
	c.Go(func() {
		c.giveUp(f, keep)
		c.done(f)
	})
}

// giveUp releases a token, but for keep. A file in use stays open.
func (c *Client) giveUp(f *file, keep fspb.Token) {
	if keep < fs.Read {
		c.awaitRenewal(f)
	}
	c.awaitWholeAppend(f)
	if f.token <= keep {
		return
	}
	f.returning = true
	c.Until(func() bool { return f.readers == 0 && !f.changing && !f.entitled })
	for len(f.kept) > 0 {
		c.Until(c.ready)
		c.flushFile(f, false)
	}
	if keep < fs.Read && f.token >= fs.Read {
		c.forgetInKernel(f)
		c.awaitPagesDropped(f)
	}
	// The server takes nothing between a Hello and its reply.
	c.Until(func() bool { return c.conn == nil || c.conn.stage != greeting })
	if keep < fs.Read {
		c.forgetCache(f)
		keep = fs.None
		if c.inUse(f) {
			keep = fs.Open
		}
		c.unlist(f)
		c.renewSoon(f)
	}
	f.token, f.returning = keep, false
	if c.conn != nil && c.conn.stage >= repeating {
		release := &fspb.Release{Keep: keep, Grant: f.grant}
		c.conn.link.Send(&fspb.Request{File: f.handle, Op: &fspb.Request_Release{Release: release}})
	}
}

func (c *Client) forgetCache(f *file) {
	if f.attr != nil {
		f.lastChange = f.attr.GetCtime()
	}
	f.attr, f.early = nil, nil
	c.forgetNames(f)
}
