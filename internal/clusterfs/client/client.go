// Package client is the core of a node's mount of a cluster file system. It answers the kernel's requests from its
// cache or from the server, and waits while there is none.
//
//	C1  It answers from the cache only under a token and a lease. The kernel keeps nothing longer than either.
//	C2  It stores each change before it sends it, and holds the write tokens until it has forgotten the change.
//	C3  It forgets a change only when that is durable or has failed. Each new connection gets the others again.
//	C4  It forgets a lock or token before it sends the release.
//	C5  A recall waits for requests that have their tokens, and for the kernel's pages and names only a moment.
//	C6  Requests that need several tokens take them in the order of their handles.
//	C7  A successor that has the store gives a repeated request of the kernel no second effect.
//	C8  It answers a change before the server only under a credit, and shows no attribute that it has only guessed.
//	C9  A token stays until the last piece of an append has come.
package client

import (
	"container/list"
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// Kernel is the cache above the client.
type Kernel interface {
	// ForgetAttr makes the kernel ask for a file's attributes again, and says whether it knows the file. It does not
	// block.
	ForgetAttr(fs.Handle) (known bool)
	// DropPages writes a file's changed pages back, and drops all. It blocks, and may cause requests.
	DropPages(fs.Handle)
	// Renew returns when the kernel has these attributes or newer ones. For that it may call [Client.PlainAttr].
	Renew(*fspb.Attr)
	// CacheName has the kernel look a name up through [Client.LookupToCache], and returns when it has the answer.
	CacheName(dir fs.Handle, name string)
	// DropNames has the kernel forget the names that it still has for a deleted file, which was last seen in dir.
	DropNames(h, dir fs.Handle)
	// WriteBack returns when the pages that mappings have changed until now are written.
	WriteBack()
	// PauseWrites calls [Client.BetweenWrites] while no program is within a write of a file.
	PauseWrites(fs.Handle)
	// AwaitCloses returns when [Client.Close] has run for each of a file's descriptors that is closed by now.
	AwaitCloses(fs.Handle)
}

// Caller tells what the kernel's request does not say of its program. Asking is slow.
type Caller interface {
	// Privileged says whether it may change a file without clearing the setuid and setgid bits.
	Privileged() bool
	InGroup(gid uint32) bool
	// ActsAs says whether it has the rights of a file's owner.
	ActsAs(owner uint32) bool
	// Appends says whether its write goes to the end. The call's own flags overrule those of the descriptor.
	Appends(byDescriptor bool) bool
}

// Store keeps records beyond the death of the client's process. It does not block.
type Store interface {
	// Put stores a record with a copy of data. Later records get higher numbers.
	Put(r *fspb.Record, data []byte) Stored
	Delete(number uint64)
}

// Stored is a record in a store. Its data are valid until it is deleted.
type Stored struct {
	Number uint64
	Record *fspb.Record
	Data   []byte
}

// Limits of a client's memory.
type Limits struct {
	// Files that it holds tokens for, beside those in use, and Names that it caches.
	Files, Names int
	// Unflushed bytes of changes.
	Unflushed int
	// HotLookups of a name within its lifetime let the kernel keep it, unless another node has changed its directory
	// within Restless.
	HotLookups int
	Restless   time.Duration
}

// DefaultLimits keep a client under 256 MiB.
var DefaultLimits = Limits{Files: 50_000, Names: 200_000, Unflushed: 64 << 20, HotLookups: 8, Restless: 5 * time.Second}

// Config of a client.
type Config struct {
	fs.Runtime
	Kernel  Kernel
	Store   Store
	Limits  Limits
	Session uint64
	// SyncNames makes each change of names durable before it returns.
	SyncNames bool
	// Broken tells that a file has lost changes which programs took for done. It must not wait.
	Broken func(fs.Handle, fs.Errno)
}

// Client of one file system. Its runtime makes all calls, and each request is a procedure of its own.
type Client struct {
	Config
	files map[fs.Handle]*file
	// recent orders the files that have tokens, the longest unused first.
	recent list.List
	// idle files give up their tokens as soon as no lookup is recent.
	idle   map[fs.Handle]*file
	names  int
	hot    hotNames
	spares map[ownerKey]*spares
	// descriptors are all open ones.
	descriptors map[uint64]*descriptor
	// mappable files are open for reading and writing, and dropping ones lose their pages in the background.
	mappable, dropping map[*file]bool
	// moved are the directories that the kernel may have in an old place.
	moved []fs.Handle
	// outdated are the open files whose sizes are due for a renewal.
	outdated []*file

	conn   *Conn
	calls  map[uint64]*call
	lastID uint64
	// version is that of the last server's protocol.
	version uint32
	// age is the highest that a server has told of the volume.
	age uint64
	// quietUntil is when the promises of a predecessor have ended.
	quietUntil time.Duration
	// resuming: it is a successor, and no server has heard of it yet.
	resuming bool

	// kept are the stored changes by their numbers, and unflushed is their size.
	kept      map[uint64]*change
	unflushed int
	// changedDirs counts the kept changes of names of each directory.
	changedDirs map[*file]int
	// unfinished are the changes whose requests the kernel may repeat.
	unfinished map[uint64]*change
	// abandoned are the requests whose programs were killed.
	abandoned map[uint64]bool
	// loss is the record of the first change that was lost since the last syncfs; nil: none was.
	loss *Stored
	writeBehind
}

// New starts the first client of a session.
func New(config Config) *Client {
	c := &Client{
		Config: config, files: map[fs.Handle]*file{}, idle: map[fs.Handle]*file{}, calls: map[uint64]*call{},
		kept: map[uint64]*change{}, unfinished: map[uint64]*change{}, changedDirs: map[*file]int{},
		spares: map[ownerKey]*spares{}, hot: hotNames{lookups: map[dirName]int{}, caching: map[dirName]*promise{}},
		descriptors: map[uint64]*descriptor{}, mappable: map[*file]bool{}, dropping: map[*file]bool{},
		abandoned: map[uint64]bool{}, version: fs.Version,
	}
	c.Go(c.flushOld)
	c.Go(c.releaseIdle)
	c.Go(c.releaseSpares)
	c.Go(c.writeBackMappings)
	c.Go(c.followMoves)
	c.Go(c.renewOutdated)
	return c
}

// Resume starts the successor of a client. It gets the store's records in their order. awaited says whether the kernel
// still waits for the answer to a request; those requests then come again.
func Resume(config Config, records []Stored, awaited func(request uint64) bool) *Client {
	c := New(config)
	// Nobody knows any more which attributes the kernel has. So the old tokens stay until those have expired.
	c.quietUntil, c.resuming = c.Now()+maxLifetime, true
	outcomes := map[uint64]bool{}
	for _, s := range records {
		if o := s.Record.GetOutcome(); o != nil {
			outcomes[o.GetRequest()] = true
		}
	}
	for _, s := range records {
		switch r := s.Record.GetKind().(type) {
		case *fspb.Record_Change:
			if outcomes[r.Change.GetRequest()] {
				c.Store.Delete(s.Number)
			} else {
				c.resumeChange(s, awaited(r.Change.GetRequest()))
			}
		case *fspb.Record_Outcome:
			c.resumeOutcome(s, awaited(r.Outcome.GetRequest()))
		case *fspb.Record_Opened:
			c.resumeOpen(s)
		case *fspb.Record_Locks:
			c.resumeLocks(s)
		case *fspb.Record_Broken:
			c.file(r.Broken).broken = s.Number
		case *fspb.Record_Known:
			c.resumeKnown(s)
		case *fspb.Record_Loss:
			c.loss = &s
		}
	}
	for _, f := range c.sortedFiles() {
		c.dropPagesSoon(f)
		c.renewSoon(f)
		c.releaseClosedLocks(f)
		if f.known != 0 {
			c.done(c.use(f.handle))
		}
	}
	return c
}

// Sync makes this node's changes durable. Without any, it needs no server.
func (c *Client) Sync() fs.Errno {
	if len(c.kept) == 0 {
		return fs.OK
	}
	c.Until(c.ready)
	return c.flush(c.dirtyFiles(), &fspb.Flush{})
}

// Syncfs is Sync for a program. It also tells once of a lost change, whose file may have been closed long ago.
func (c *Client) Syncfs() fs.Errno {
	errno := c.Sync()
	if c.loss != nil {
		errno = c.loss.Record.GetLoss()
		c.Store.Delete(c.loss.Number)
		c.loss = nil
	}
	return errno
}

// noteLoss keeps an error for the next syncfs.
func (c *Client) noteLoss(errno fs.Errno) {
	if c.loss == nil {
		c.loss = new(c.Store.Put(&fspb.Record{Kind: &fspb.Record_Loss{Loss: errno}}, nil))
	}
}

// Ask sends a request that needs no token, such as one for the free space.
func (c *Client) Ask(q *fspb.Request) *fspb.Reply { return c.call(nil, q) }

// AskNew is Ask for a request that a server of version 1 does not know. With such a server, the reply is ENOSYS.
func (c *Client) AskNew(q *fspb.Request) *fspb.Reply { return c.callNew(&call{request: q}) }
