package client

import (
	"maps"
	"slices"
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
)

// The kernel may keep a name that programs look up all the time. Nothing takes a name back without waiting for its
// directory's lock, so a recall waits until the name has expired. But Linux counts the lifetime from when the asking
// thread runs again, and the client can't see that of a program. So only the lookup of Kernel.CacheName gets one.

// nameLifetime is how long the kernel keeps a name, and so how long a recall waits.
const nameLifetime = 150 * time.Millisecond

type dirName struct {
	dir  fs.Handle
	name string
}

// hotNames finds the names that are worth caching.
type hotNames struct {
	// lookups counts them until countedUntil.
	lookups      map[dirName]int
	countedUntil time.Duration
	// caching are those for which Kernel.CacheName runs.
	caching map[dirName]*promise
}

// promise is a name that the kernel may have until a time.
type promise struct {
	file  fs.Handle
	until time.Duration
}

// promisedNames is what a directory's recall waits for.
type promisedNames struct {
	promises []*promise
	// restlessUntil: another node has changed the directory lately, and would have to wait again.
	restlessUntil time.Duration
}

// countLookup has the kernel cache a name of a pinned directory once that is hot.
func (c *Client) countLookup(dir *file, name string, found fs.Handle) {
	now, key := c.Now(), dirName{dir.handle, name}
	if now < dir.restlessUntil || c.hot.caching[key] != nil {
		return
	}
	if now >= c.hot.countedUntil {
		clear(c.hot.lookups)
		c.hot.countedUntil = now + nameLifetime
	}
	// The kernel forgets a name a little before its promise ends. One that is asked for in that moment is still hot.
	stillHot := slices.ContainsFunc(dir.promises, func(p *promise) bool { return p.file == found && now < p.until })
	if c.hot.lookups[key]++; c.hot.lookups[key] < c.Limits.HotLookups && !stillHot {
		return
	}
	delete(c.hot.lookups, key)
	p := &promise{file: found}
	c.hot.caching[key] = p
	c.Go(func() {
		c.Outside(func() { c.Kernel.CacheName(key.dir, key.name) })
		p.until = min(p.until, c.Now()+nameLifetime)
		maps.DeleteFunc(c.hot.caching, func(_ dirName, other *promise) bool { return other == p })
	})
}

// IsCaching says whether [Kernel.CacheName] runs for a name.
func (c *Client) IsCaching(dir fs.Handle, name string) bool {
	return c.hot.caching[dirName{dir, name}] != nil
}

// awaitCaching holds a program up for a moment while a name of a file is being cached. Its next lookup would overlap
// the one that gets a lifetime, and the kernel keeps the answer that it takes in last.
func (c *Client) awaitCaching(h fs.Handle) {
	caching := func() bool {
		for _, p := range c.hot.caching {
			if p.file == h {
				return true
			}
		}
		return false
	}
	fs.UntilWithin(c, grace, func() bool { return !caching() })
}

// LookupToCache is Lookup for the request that [Kernel.CacheName] causes.
func (c *Client) LookupToCache(dir fs.Handle, name string) (Entry, fs.Errno) {
	var until time.Duration
	e, errno := c.lookup(dir, name, func(d *file, _ fs.Handle) { until = c.Now() + c.promiseName(d, name) })
	e.NameLifetime = max(0, until-c.Now()) // it may have waited for the file's token since
	return e, errno
}

// promiseName returns how long the kernel may keep a name of a pinned directory.
func (c *Client) promiseName(dir *file, name string) time.Duration {
	p := c.hot.caching[dirName{dir.handle, name}]
	if p == nil || c.Now() < dir.restlessUntil {
		return 0
	}
	// CacheName shortens this when it returns. A recall can't wait for that: after the answer, the kernel may ask
	// again, or wait for the directory's lock.
	p.until = c.Now() + maxLifetime
	dir.promises = append(c.running(dir.promises), p)
	return max(0, min(c.Lease(), nameLifetime))
}

func (c *Client) running(promises []*promise) []*promise {
	return slices.DeleteFunc(promises, func(p *promise) bool { return p.until <= c.Now() })
}

// movePromises is for a rename, after which the kernel keeps a name in another directory for the rest of its lifetime.
func (c *Client) movePromises(from, to *file) {
	maps.DeleteFunc(c.hot.caching, func(key dirName, _ *promise) bool { return key.dir == from.handle })
	from.promises = c.running(from.promises)
	for _, p := range from.promises {
		if !slices.Contains(to.promises, p) {
			to.promises = append(c.running(to.promises), p)
		}
	}
}

// awaitNamesExpired waits until the kernel has no name of a directory whose token goes.
func (c *Client) awaitNamesExpired(dir *file) {
	for dir.promises = c.running(dir.promises); len(dir.promises) > 0; dir.promises = c.running(dir.promises) {
		fs.Sleep(c, min(dir.promises[0].until-c.Now(), nameLifetime/4))
	}
	dir.restlessUntil = c.Now() + c.Limits.Restless
}
