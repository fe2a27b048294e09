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
		defer func() { answered = k.w.now }()
		return run(c)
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
	return ask(k, k.process, func(c *client.Client, id uint64) (uint64, fs.Errno) { return id, c.Open(h, id) })
}

func (k *kernel) close(h fs.Handle, descriptor uint64) {
	k.do(func(c *client.Client, _ uint64) fs.Errno {
		c.Close(h, descriptor)
		return fs.OK
	})
}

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
	i.writing, i.locked = true, !w.Append
	if w.Append {
		w.Offset = i.size
	} else {
		i.page = overwrite(i.page, int(w.Offset), w.Data) // before the client hears of it
	}
	errno := k.do(func(c *client.Client, id uint64) fs.Errno {
		w.Request = id
		written, errno := c.Write(w)
		if errno == fs.OK && written != len(w.Data) {
			k.w.found("%d of %d bytes were written", written, len(w.Data))
		}
		return errno
	})
	if w.Append {
		k.Until(func() bool { return !i.locked })
		i.uptodate = false
	} else {
		i.locked = false
	}
	i.size = max(i.size, w.Offset+uint64(len(w.Data)))
	k.invalidate(i)
	i.writing = false
	return errno
}
