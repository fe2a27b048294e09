package client

import (
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// A change of names says what the names point to. The client knows that, since it holds the write tokens. So a new
// server can tell from the names alone whether the change has happened.

// again is the result of a step whose names have changed before it had its tokens.
const again fs.Errno = 1 << 16

// find returns the file that a name of a pinned directory points to; 0: none.
func (c *Client) find(dir *file, name string) (fs.Handle, fs.Errno) {
	if h, known := dir.names[name]; known || dir.complete {
		return h, fs.OK
	}
	r := c.call(dir, &fspb.Request{Op: &fspb.Request_Lookup{Lookup: []byte(name)}})
	if r.GetErrno() != fs.OK && r.GetErrno() != fs.ENOENT {
		return 0, r.GetErrno()
	}
	c.setName(dir, name, r.GetFile())
	return r.GetFile(), fs.OK
}

// peek is find for a directory that is not pinned, and about to be changed.
func (c *Client) peek(dir fs.Handle, name string) (h fs.Handle, errno fs.Errno) {
	errno = c.with(dir, fs.Write, func(d *file) (errno fs.Errno) {
		h, errno = c.find(d, name)
		return errno
	})
	return h, errno
}

func (c *Client) makeRoomForNames() {
	if c.names >= c.Limits.Names {
		for _, f := range c.files {
			c.forgetNames(f)
		}
	}
}

func (c *Client) setName(dir *file, name string, h fs.Handle) {
	c.makeRoomForNames()
	if dir.names == nil {
		dir.names = map[string]fs.Handle{}
	}
	c.names -= len(dir.names)
	if h == 0 && dir.complete {
		delete(dir.names, name)
	} else {
		dir.names[name] = h
	}
	c.names += len(dir.names)
}

func (c *Client) forgetNames(dir *file) {
	c.names -= len(dir.names)
	dir.names, dir.complete = nil, false
	c.forgetListing(dir)
}

// Lookup finds a name.
func (c *Client) Lookup(dir fs.Handle, name string) (Entry, fs.Errno) {
	e, errno := c.lookup(dir, name, func(d *file, h fs.Handle) { c.countLookup(d, name, h) })
	if c.IsCaching(dir, name) {
		e.Lifetime = 0 // so the program's next request is for the attributes, where awaitCaching holds it
	}
	return e, errno
}

// lookup calls found while the directory is pinned.
func (c *Client) lookup(dir fs.Handle, name string, found func(dir *file, h fs.Handle)) (e Entry, _ fs.Errno) {
	for gone := fs.Handle(0); ; {
		var h fs.Handle
		errno := c.with(dir, fs.Read, func(d *file) (errno fs.Errno) {
			if h, errno = c.find(d, name); h != 0 {
				found(d, h)
			}
			return errno
		})
		switch {
		case errno != fs.OK:
			return e, errno
		case h == 0:
			return e, fs.ENOENT
		case h == gone:
			return e, fs.ESTALE
		}
		errno = c.with(h, fs.Read, func(f *file) fs.Errno {
			f.parent = dir
			e = c.introduce(f)
			return fs.OK
		})
		if errno != fs.ESTALE {
			return e, errno
		}
		gone = h // it was removed between the two steps
	}
}

// introduce describes a pinned file for a lookup.
func (c *Client) introduce(f *file) Entry {
	if !f.introduced && f.losses == 1 {
		f.attrsAt = f.losses // only a recall can overtake this answer, and that counts as a loss
	}
	c.know(f)
	e := c.entry(f)
	f.introduced = true
	f.promisedUntil = max(f.promisedUntil, c.Now()+e.Lifetime)
	f.lingerUntil = c.Now() + linger
	return e
}

// Create makes a file of any type. The name must be free.
func (c *Client) Create(request uint64, dir fs.Handle, create *fspb.Create) (e Entry, _ fs.Errno) {
	if o := c.repeated(request); o != nil {
		return c.entryAfter(o)
	}
	name := string(create.GetName())
	errno := c.with(dir, fs.Write, func(d *file) fs.Errno {
		if errno := c.expect(d, name, 0); errno == again {
			return fs.EEXIST
		} else if errno != fs.OK {
			return errno
		}
		if spare := c.takeSpare(d, create); spare != nil {
			create.Spare = spare.handle
			defer c.done(spare)
		}
		o := c.change(request, &fspb.Change{File: dir, Kind: &fspb.Change_Create{Create: create}}, nil)
		if o.GetErrno() != fs.OK {
			return o.GetErrno()
		}
		c.setName(d, name, o.GetFile())
		f := c.files[o.GetFile()]
		f.complete, f.parent = fs.IsDirectory(f.attr), dir
		e = c.introduceNew(f)
		return fs.OK
	})
	return e, errno
}

// introduceNew describes a file of which the kernel has nothing yet.
func (c *Client) introduceNew(f *file) Entry {
	c.know(f)
	f.introduced, f.attrsAt, f.pagesAt = true, f.losses, f.losses
	return Entry{Attr: f.attr}
}

// expect checks what a name of a pinned directory points to.
func (c *Client) expect(dir *file, name string, expected fs.Handle) fs.Errno {
	h, errno := c.find(dir, name)
	if errno == fs.OK && h != expected {
		return again
	}
	return errno
}

// Link gives a file one more name.
func (c *Client) Link(request uint64, dir fs.Handle, name string, target fs.Handle) (e Entry, _ fs.Errno) {
	if o := c.repeated(request); o != nil {
		return c.entryAfter(o)
	}
	errno := c.withAll([]fs.Handle{dir, target}, func() fs.Errno {
		d, f := c.files[dir], c.files[target]
		if f.attr.GetLinks() == 0 && !f.unnamed {
			return fs.ENOENT
		}
		if errno := c.expect(d, name, 0); errno == again {
			return fs.EEXIST
		} else if errno != fs.OK {
			return errno
		}
		link := &fspb.Link{Name: []byte(name), Target: target}
		errno := c.changeNames(request, f, &fspb.Change{File: dir, Kind: &fspb.Change_Link{Link: link}})
		if errno == fs.OK {
			c.setName(d, name, target)
			e.Attr, f.parent = f.attr, dir
			f.unnamed = false
		}
		return errno
	})
	return e, errno
}

// changeNames gives a file a new name. It flushes the file first: if this node dies with the server, the name must not
// point to half of the file.
func (c *Client) changeNames(request uint64, named *file, what *fspb.Change) fs.Errno {
	if errno := c.flushIfKept(named); errno != fs.OK {
		return errno
	}
	return c.change(request, what, nil).GetErrno()
}

// Remove is unlink or rmdir.
func (c *Client) Remove(request uint64, dir fs.Handle, name string, directory bool) fs.Errno {
	if o := c.repeated(request); o != nil {
		return o.GetErrno()
	}
	var tried [2]fs.Handle
	for {
		victim, errno := c.peek(dir, name)
		if errno != fs.OK {
			return errno
		}
		if victim == 0 {
			return fs.ENOENT
		}
		errno = c.withAll([]fs.Handle{dir, victim}, func() fs.Errno {
			d, f := c.files[dir], c.files[victim]
			if errno := c.expect(d, name, victim); errno != fs.OK {
				return errno
			}
			remove := &fspb.Remove{Name: []byte(name), Victim: victim, Directory: directory, InUse: c.isHeld(f)}
			what := &fspb.Change{File: dir, Flush: c.SyncNames, Kind: &fspb.Change_Remove{Remove: remove}}
			o := c.change(request, what, nil)
			if o.GetErrno() == fs.OK {
				c.setName(d, name, 0)
				f.lostName()
			}
			return o.GetErrno()
		})
		if !worthAnotherTry(errno, &tried, [2]fs.Handle{victim}) {
			return errno
		}
	}
}

// lostName notes that a file has lost a name. Nobody can find a deleted one any more, so it need not linger.
func (f *file) lostName() {
	if f.attr.GetLinks() == 0 {
		f.deleted = true
		f.lingerUntil, f.promisedUntil = 0, 0
	}
}

// worthAnotherTry says whether a change has failed because another node has changed its names first.
func worthAnotherTry(errno fs.Errno, before *[2]fs.Handle, now [2]fs.Handle) bool {
	others := *before != now
	*before = now
	return errno == again || errno == fs.ESTALE && others
}

// Rename is a request to rename.
type Rename struct {
	Request       uint64
	Dir, NewDir   fs.Handle
	Name, NewName string
	// NoReplace: the new name must be free. Exchange: both files keep a name.
	NoReplace, Exchange bool
}

// Rename moves a name at once, for all nodes.
func (c *Client) Rename(r Rename) fs.Errno {
	if o := c.repeated(r.Request); o != nil {
		return o.GetErrno()
	}
	var tried [2]fs.Handle
	for {
		source, errno := c.peek(r.Dir, r.Name)
		if errno != fs.OK {
			return errno
		}
		victim, errno := c.peek(r.NewDir, r.NewName)
		if errno != fs.OK {
			return errno
		}
		files := []fs.Handle{r.Dir, r.NewDir}
		for _, h := range []fs.Handle{source, victim} {
			if h != 0 {
				files = append(files, h)
			}
		}
		errno = c.withAll(files, func() fs.Errno { return c.rename(r, source, victim) })
		if !worthAnotherTry(errno, &tried, [2]fs.Handle{source, victim}) {
			return errno
		}
	}
}

// rename runs with all its files pinned.
func (c *Client) rename(r Rename, source, victim fs.Handle) fs.Errno {
	from, to := c.files[r.Dir], c.files[r.NewDir]
	if errno := c.expect(from, r.Name, source); errno != fs.OK {
		return errno
	}
	if errno := c.expect(to, r.NewName, victim); errno != fs.OK {
		return errno
	}
	switch {
	case source == 0, victim == 0 && r.Exchange:
		return fs.ENOENT
	case victim != 0 && r.NoReplace:
		return fs.EEXIST
	case source == victim:
		return fs.OK
	}
	rename := &fspb.Rename{
		Name: []byte(r.Name), Source: source, NewDirectory: r.NewDir, NewName: []byte(r.NewName), Victim: victim,
		Exchange: r.Exchange, InUse: victim != 0 && c.inUse(c.files[victim]),
	}
	if r.Exchange {
		if errno := c.flushIfKept(c.files[victim]); errno != fs.OK {
			return errno
		}
	}
	what := &fspb.Change{File: r.Dir, Kind: &fspb.Change_Rename{Rename: rename}}
	if errno := c.changeNames(r.Request, c.files[source], what); errno != fs.OK {
		return errno
	}
	c.movePromises(from, to)
	c.movePromises(to, from)
	c.setName(from, r.Name, 0)
	c.setName(to, r.NewName, source)
	c.files[source].parent = r.NewDir
	if r.Exchange {
		c.files[victim].parent = r.Dir
		c.setName(from, r.Name, victim)
	} else if victim != 0 {
		c.files[victim].lostName()
	}
	return fs.OK
}
