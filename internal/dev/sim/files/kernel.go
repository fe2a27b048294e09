package files

import (
	"maps"
	"slices"
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/client"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// kernel is Linux's FUSE driver: it caches attributes and pages, and a program takes in an answer some time after the
// client has given it. Each file is one page.
type kernel struct {
	*process
	inodes   map[fs.Handle]*cached
	requests map[uint64]*request
	names    map[entry]*cachedName
	// changingNames counts the requests that hold a directory's lock.
	changingNames int
	// version rises with each change of cached attributes. An answer that a change has overtaken is ignored.
	version uint64
}

type cached struct {
	size     uint64
	until    time.Duration
	version  uint64
	page     []byte
	uptodate bool
	// locked is the page's lock, writing the inode's.
	locked, writing bool
	// holds counts the programs that have it, and closes the last closes of which the client has not heard.
	holds, closes int
	// hugeUntil: a program has mapped so much of it that no drop of its pages ends before then.
	hugeUntil time.Duration
}

type request struct {
	run func(c *client.Client, id uint64) (takeIn func())
	// takeIn is set by the answer.
	takeIn func()
}

func newKernel(b *boot) *kernel {
	return &kernel{
		process: &process{w: b.w, boot: b}, inodes: map[fs.Handle]*cached{}, requests: map[uint64]*request{},
		names: map[entry]*cachedName{},
	}
}

// ask sends a request for a procedure of p, and waits for its answer.
func ask[T any](k *kernel, p *process, run func(c *client.Client, id uint64) (T, fs.Errno)) (result T, errno fs.Errno) {
	id := uint64(k.w.step())
	q := &request{run: func(c *client.Client, id uint64) func() {
		r, e := run(c, id)
		return func() { result, errno = r, e }
	}}
	k.requests[id] = q
	k.send(id)
	p.Until(func() bool { return q.takeIn != nil })
	p.sleep(k.w.delay())
	q.takeIn()
	return result, errno
}

// do is ask for a program's request without a result.
func (k *kernel) do(run func(c *client.Client, id uint64) fs.Errno) fs.Errno {
	_, errno := ask(k, k.process, func(c *client.Client, id uint64) (bool, fs.Errno) { return true, run(c, id) })
	return errno
}

func (k *kernel) send(id uint64) {
	c, q := k.boot.client, k.requests[id]
	c.Go(func() {
		c.sleep(k.w.delay())
		takeIn := q.run(c.core, id)
		c.sleep(k.w.delay())
		q.takeIn = takeIn
		delete(k.requests, id)
		c.sleep(k.w.delay())
		c.core.Finish(id)
	})
}

func (k *kernel) resend() {
	for _, id := range slices.Sorted(maps.Keys(k.requests)) {
		k.send(id)
	}
}

// askAttr is ask for a request whose answer has attributes.
func (k *kernel) askAttr(p *process, run func(*client.Client) (client.Entry, fs.Errno)) (*fspb.Attr, fs.Errno) {
	version := k.version
	var answered time.Duration
	e, errno := ask(k, p, func(c *client.Client, _ uint64) (client.Entry, fs.Errno) {
		hadLease := c.Lease() > 0 // here a lease that has ended never returns
		e, errno := run(c)
		if errno == fs.OK && !hadLease {
			k.w.found("%s answers with attributes after the end of its lease", k.boot.name)
		}
		answered = k.w.now
		return e, errno
	})
	if errno != fs.OK {
		return nil, errno
	}
	i := k.inode(e.Attr.GetFile())
	if i.version > version {
		k.w.seen["answer ignored"]++
		return e.Attr, fs.OK
	}
	// Linux counts the lifetime from now. A pause in between is the wake-up bound of docs/design/guarantees.md.
	k.version++
	i.version, i.until = k.version, answered+e.Lifetime
	i.size = e.Attr.GetSize()
	return e.Attr, fs.OK
}

func (k *kernel) inode(h fs.Handle) *cached {
	if k.inodes[h] == nil {
		k.inodes[h] = &cached{}
	}
	return k.inodes[h]
}

func (k *kernel) invalidate(i *cached) {
	k.version++
	i.version, i.until = k.version, 0
}

// notices are a client.Kernel.
type notices struct {
	*kernel
	client *process
}

func (k notices) ForgetAttr(h fs.Handle) bool {
	i := k.inodes[h]
	if i != nil && k.client.alive() {
		k.invalidate(i)
	}
	return i != nil
}

func (k notices) DropPages(h fs.Handle) {
	if i := k.inodes[h]; i != nil {
		k.invalidate(i)
		if k.w.IntN(20) == 0 { // a large file
			k.client.sleep(k.w.upTo(100 * time.Millisecond))
		}
		if left := i.hugeUntil - k.w.now; left > 0 {
			k.client.sleep(left)
		}
		k.client.Until(func() bool { return !i.locked })
		i.page, i.uptodate = nil, false
	}
}

func (k notices) Renew(attr *fspb.Attr) {
	h := attr.GetFile()
	for i := k.inodes[h]; i != nil && attr != nil && i.size != attr.GetSize(); {
		k.w.seen["renewal"]++
		attr, _ = k.askAttr(k.client, func(c *client.Client) (client.Entry, fs.Errno) { return c.PlainAttr(h) })
	}
}

func (k *kernel) open(h fs.Handle) (descriptor uint64, _ fs.Errno) {
	return ask(k, k.process, func(c *client.Client, id uint64) (uint64, fs.Errno) {
		return id, c.Open(&fspb.Opened{File: h, Descriptor_: id})
	})
}

// close returns before the client has heard that it was the last one.
func (k *kernel) close(h fs.Handle, descriptor uint64) {
	const process = 0
	k.do(func(c *client.Client, _ uint64) fs.Errno { return c.Flush(h, descriptor, process) })
	i := k.inode(h)
	i.closes++
	k.Go(func() {
		k.sleep(k.w.upTo(20 * k.w.slow))
		k.do(func(c *client.Client, _ uint64) fs.Errno {
			c.Close(descriptor)
			return fs.OK
		})
		i.closes--
		k.evict(h)
	})
}

// evict a deleted file that nobody has.
func (k *kernel) evict(h fs.Handle) {
	i := k.inodes[h]
	if visible, _ := k.w.disk.links(h); i == nil || visible > 0 || i.holds > 0 || i.closes > 0 {
		return
	}
	k.w.seen["evicted"]++
	delete(k.inodes, h)
	c := k.boot.client
	c.After(k.w.delay(), func() { c.core.Forget(h) })
}

func (k notices) DropNames(h, _ fs.Handle) { k.evict(h) }

// WriteBack has nothing to do, since programs here only read through their mappings.
func (k notices) WriteBack() {}

func (k notices) AwaitCloses(h fs.Handle) {
	if i := k.inodes[h]; i != nil {
		k.client.Until(func() bool { return i.closes == 0 })
	}
}

func (k notices) PauseWrites(h fs.Handle) {
	i := k.inodes[h]
	if i == nil {
		return
	}
	k.Until(func() bool { return !i.writing }) // the keeper outlives the client
	i.writing = true
	k.do(func(c *client.Client, _ uint64) fs.Errno {
		c.BetweenWrites(h)
		return fs.OK
	})
	i.writing = false
}

// caller is a client.Caller with root's rights.
type caller struct{ appends bool }

func (caller) Privileged() bool    { return true }
func (caller) InGroup(uint32) bool { return true }
func (caller) ActsAs(uint32) bool  { return true }
func (c caller) Appends(bool) bool { return c.appends }

// read returns a whole file.
func (k *kernel) read(h fs.Handle) ([]byte, fs.Errno) {
	i := k.inode(h)
	if k.w.now >= i.until {
		getAttr := func(c *client.Client) (client.Entry, fs.Errno) { return c.GetAttr(h) }
		if _, errno := k.askAttr(k.process, getAttr); errno != fs.OK {
			return nil, errno
		}
	} else {
		k.w.seen["cached attributes"]++
	}
	page, errno := k.readMapped(h)
	return page[:min(uint64(len(page)), i.size)], errno
}

// readMapped returns a file's page without asking for attributes.
func (k *kernel) readMapped(h fs.Handle) ([]byte, fs.Errno) {
	i := k.inode(h)
	k.Until(func() bool { return i.uptodate || !i.locked })
	if i.uptodate {
		k.w.seen["cached page"]++
		return slices.Clone(i.page), fs.OK
	}
	i.locked = true
	page, errno := ask(k, k.process, func(c *client.Client, _ uint64) ([]byte, fs.Errno) {
		r := c.Query(h, &fspb.Request{Op: &fspb.Request_Read{Read: &fspb.Span{}}})
		return r.GetData(), r.GetErrno()
	})
	i.page, i.uptodate, i.locked = page, errno == fs.OK, false
	return slices.Clone(page), errno
}

func (k *kernel) write(w client.Write) fs.Errno {
	i := k.inode(w.File)
	k.Until(func() bool { return !i.writing && !i.locked })
	i.writing, i.locked = true, true
	i.page = overwrite(i.page, int(w.Offset), w.Data) // before the client hears of it
	w.Caller = caller{}
	errno := k.sendWrite(w)
	i.locked = false
	k.endWrite(i, w.Offset+uint64(len(w.Data)))
	return errno
}

// appendPieces is one append. As with RWF_APPEND, its requests need not say so.
func (k *kernel) appendPieces(h fs.Handle, pieces [][]byte) (errno fs.Errno) {
	i := k.inode(h)
	k.Until(func() bool { return !i.writing && !i.locked })
	i.writing = true
	w := client.Write{File: h, Offset: i.size, Direct: true, Append: k.w.IntN(2) == 0, Caller: caller{appends: true}}
	for _, w.Data = range pieces {
		errno = max(errno, k.sendWrite(w))
		w.Offset += uint64(len(w.Data))
	}
	k.Until(func() bool { return !i.locked })
	i.uptodate = false
	k.endWrite(i, w.Offset)
	return errno
}

func (k *kernel) sendWrite(w client.Write) fs.Errno {
	return k.do(func(c *client.Client, id uint64) fs.Errno {
		w.Request = id
		written, errno := c.Write(w)
		if errno == fs.OK && written != len(w.Data) {
			k.w.found("%d of %d bytes were written", written, len(w.Data))
		}
		return errno
	})
}

func (k *kernel) endWrite(i *cached, end uint64) {
	i.size = max(i.size, end)
	k.invalidate(i)
	i.writing = false
}
