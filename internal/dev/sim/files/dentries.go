package files

import (
	"maps"
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/client"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// cachedName is a name in the kernel. It has no attributes until its first lookup is answered.
type cachedName struct {
	attr  *fspb.Attr
	until time.Duration
}

func (k *kernel) lookup(dir fs.Handle, name string) (*fspb.Attr, fs.Errno) {
	if n := k.names[entry{dir, name}]; n != nil && k.w.now < n.until && k.changingNames == 0 {
		k.w.seen["cached name"]++
		return n.attr, fs.OK
	}
	return k.askAttr(k.process, func(c *client.Client) (client.Entry, fs.Errno) { return c.Lookup(dir, name) })
}

func (k notices) CacheName(dir fs.Handle, name string) {
	// A thread that waits longer for a processor is paused, for which docs/design/guarantees.md has a bound.
	const latest = 250 * time.Millisecond
	k.client.Until(func() bool { return k.changingNames == 0 })
	key := entry{dir, name}
	if k.names[key] == nil {
		k.names[key] = &cachedName{}
	}
	n := k.names[key]
	var lifetime, limit time.Duration
	attr, errno := k.askAttr(k.process, func(c *client.Client) (client.Entry, fs.Errno) {
		e, errno := c.LookupToCache(dir, name)
		if e.NameLifetime > max(0, c.Lease()) && k.boot.leaseEnd == forEver {
			k.w.found("a name would outlive the lease of %s", k.boot.name)
		}
		lifetime, limit = e.NameLifetime, k.w.now+min(e.NameLifetime+latest, c.Lease())
		return e, errno
	})
	if errno == fs.OK && (n.attr == nil || n.attr.GetFile() == attr.GetFile()) {
		n.attr, n.until = attr, min(k.w.now+lifetime, limit) // it counts from now, not from the answer
	} else {
		*n = cachedName{}
	}
}

// changeNames is do for a change of names. After it, adapt does to the cached names what the change has done.
func (k *kernel) changeNames(run func(*client.Client, uint64) fs.Errno, adapt func()) fs.Errno {
	overlapped := k.changingNames > 0
	k.changingNames++
	errno := k.do(run)
	k.changingNames--
	// Linux's locks keep other changes, and the first lookup of a name, from overlapping this one. Programs here do
	// overlap, to try the client harder, and so lose the names that are in doubt.
	overlapped = overlapped || k.changingNames > 0
	maps.DeleteFunc(k.names, func(_ entry, n *cachedName) bool { return overlapped || n.attr == nil })
	if errno == fs.OK {
		adapt()
	}
	return errno
}

func (k *kernel) remove(dir fs.Handle, name string) fs.Errno {
	return k.changeNames(func(c *client.Client, id uint64) fs.Errno { return c.Remove(id, dir, name, false) }, func() {
		delete(k.names, entry{dir, name})
	})
}

// rename takes a cached name along, with the rest of its lifetime.
func (k *kernel) rename(r client.Rename) fs.Errno {
	from, to := entry{r.Dir, r.Name}, entry{r.NewDir, r.NewName}
	return k.changeNames(func(c *client.Client, id uint64) fs.Errno {
		r.Request = id
		return c.Rename(r)
	}, func() {
		source, victim := k.names[from], k.names[to]
		delete(k.names, from)
		delete(k.names, to)
		if source != nil {
			k.names[to] = source
		}
		if victim != nil && r.Exchange {
			k.names[from] = victim
		}
	})
}
