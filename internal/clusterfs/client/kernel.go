package client

import (
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// The kernel caches attributes and pages. A recall makes it forget the attributes, so the next read asks
// for them, and the client drops the pages before it answers. The kernel then ignores that answer, as it does any that
// an invalidation has overtaken, and would read with the old size. So the client first has it take the attributes
// through a request of its own (Kernel.Renew).

const (
	// maxLifetime of attributes in the kernel.
	maxLifetime = 500 * time.Millisecond
	// grace is how long a recall waits for a renewal. Without it, a busy writer elsewhere would overtake each.
	grace = 5 * time.Millisecond
)

// kernelCopy is what the client knows of the kernel's cache of a file.
type kernelCopy struct {
	// losses rises whenever the token is lost. The kernel's attributes and pages are good if they are of this count.
	losses, attrsAt, pagesAt uint64
	// introduced: a lookup has told the kernel of it.
	introduced bool
	// promisedUntil is when the attributes of the last lookup expire.
	promisedUntil time.Duration
	// paged: the kernel has got pages since the last drop began. drops counts those under way.
	paged bool
	drops int
	// wasRead: the kernel may have pages of holes.
	wasRead bool
	follower
	renewals   int
	graceUntil time.Duration
	// renewed is what the last renewal has given the kernel, as long as the file is open and all since have agreed.
	renewed *fspb.Attr
}

// setAttr takes in a file's attributes; nil: they are not known.
func (f *file) setAttr(a *fspb.Attr) {
	if f.attr = a; !agree(a, f.renewed) {
		f.renewed = nil
	}
	if a == nil {
		return
	}
	f.deleted = a.GetLinks() == 0
	f.lowestEnd = min(f.lowestEnd, a.GetSize())
	if fs.IsDirectory(a) {
		f.lastAttr = a
	}
}

// agree says whether two attributes are the same in all that the kernel acts on.
func agree(a, b *fspb.Attr) bool {
	return a != nil && b != nil && a.Size == b.Size && a.Mode == b.Mode && a.Uid == b.Uid && a.Gid == b.Gid
}

// Entry is a file's attributes, and how long the kernel may keep them and the name that led to them.
type Entry struct {
	Attr                   *fspb.Attr
	Lifetime, NameLifetime time.Duration
}

func (f *file) pagesStale() bool { return len(f.opens) > 0 && f.pagesAt != f.losses }

func (f *file) mayHavePages() bool { return f.paged || f.drops > 0 }

func (f *file) kernelStale() bool { return f.attrsAt != f.losses || f.pagesStale() }

// entry describes a pinned file.
func (c *Client) entry(f *file) Entry {
	if f.isOneHole() {
		return Entry{Attr: f.withMappedBlocks()}
	}
	if f.kernelStale() || f.unanswered > 0 {
		return Entry{Attr: f.attr}
	}
	return Entry{Attr: f.attr, Lifetime: max(0, min(c.Lease(), maxLifetime))}
}

// GetAttr returns a file's attributes. Afterwards the kernel has nothing of it that is older than this call.
func (c *Client) GetAttr(h fs.Handle) (e Entry, _ fs.Errno) {
	c.awaitCaching(h)
	f := c.use(h)
	defer c.done(f)
	if errno := c.pin(f, fs.Read); errno != fs.OK {
		return c.entryOfGone(f, errno)
	}
	c.awaitAnswers(f) // C8
	if f.attr == nil {
		f.unpin()
		return e, fs.ESTALE
	}
	c.know(f)
	e = c.entry(f)
	if !f.kernelStale() {
		f.unpin()
		return e, fs.OK
	}
	losses, pages := f.losses, f.pagesStale()
	empty := f.pagesAt > 0 && !f.mayHavePages() // before the first drop, it may have pages from an earlier open
	if f.renewed != nil && (empty || !pages) {
		f.attrsAt, f.pagesAt = losses, losses
		f.unpin()
		return e, fs.OK
	}
	f.renewals++
	f.graceUntil = c.Now() + grace
	f.unpin() // C5
	c.Outside(func() {
		if pages && !empty {
			c.Kernel.DropPages(h)
		}
		c.Kernel.Renew(e.Attr)
	})
	f.renewals--
	if f.attr == e.Attr && len(f.opens) > 0 {
		f.renewed = e.Attr
	}
	f.attrsAt = max(f.attrsAt, losses)
	if pages {
		f.pagesAt = max(f.pagesAt, losses)
	}
	return e, fs.OK
}

// PlainAttr returns a file's attributes for the request that [Kernel.Renew] causes.
func (c *Client) PlainAttr(h fs.Handle) (e Entry, _ fs.Errno) {
	errno := c.with(h, fs.Read, func(f *file) fs.Errno {
		e.Attr = f.attr
		f.graceUntil = c.Now() + grace
		return fs.OK
	})
	return e, errno
}

// awaitRenewal gives the kernel a moment to take in a file's attributes.
func (c *Client) awaitRenewal(f *file) {
	if f.renewals == 0 || c.Now() >= f.graceUntil {
		return
	}
	fs.UntilWithin(c, f.graceUntil-c.Now(), func() bool { return f.renewals == 0 })
}

// forgetInKernel ends what the kernel was promised of a file whose token goes.
func (c *Client) forgetInKernel(f *file) {
	c.awaitNamesExpired(f)
	f.losses++
	// A kernel that does not know the file may be about to take in the answer to a lookup.
	for !c.Kernel.ForgetAttr(f.handle) && c.Now() < f.promisedUntil {
		fs.Sleep(c, time.Millisecond)
	}
	c.dropPagesSoon(f)
}

// distrustKernel is for a change that has not come out as the kernel thinks.
func (c *Client) distrustKernel(f *file) {
	f.losses++
	c.Kernel.ForgetAttr(f.handle)
	c.dropPagesSoon(f)
	c.renewSoon(f)
}

// dropPagesSoon is for mappings, whose readers ask for no attributes.
func (c *Client) dropPagesSoon(f *file) {
	if c.dropping[f] || !f.pagesStale() || !f.paged {
		return
	}
	c.dropping[f] = true
	f.users++
	c.Go(func() {
		for f.pagesStale() && f.paged {
			c.dropPages(f)
		}
		delete(c.dropping, f)
		c.done(f)
	})
}

func (c *Client) dropPages(f *file) {
	losses := f.losses
	f.paged = false
	f.drops++
	c.Outside(func() { c.Kernel.DropPages(f.handle) })
	f.drops--
	f.pagesAt = max(f.pagesAt, losses)
}
