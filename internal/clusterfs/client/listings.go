package client

import (
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// endCookie follows the last entry of a directory that one answer lists. XFS has no entry there.
const endCookie = 1<<31 - 1

// EntrySize is the room that an entry takes in an answer to the kernel.
func EntrySize(e *fspb.Entry) int {
	const head, alignment = 24, 8
	return head + (len(e.GetName())+alignment-1)/alignment*alignment
}

func fits(entries []*fspb.Entry, span *fspb.Span) bool {
	size := 0
	for _, e := range entries {
		size += EntrySize(e)
	}
	return size > 0 && size <= int(span.GetLength())
}

// list reads entries of a pinned directory.
func (c *Client) list(dir *file, span *fspb.Span) *fspb.Reply {
	ask := func() *fspb.Reply { return c.call(dir, &fspb.Request{Op: &fspb.Request_List{List: span}}) }
	if span.GetOffset() == endCookie {
		return &fspb.Reply{}
	}
	durable := c.changedDirs[dir] == 0
	if span.GetOffset() == 0 {
		if fits(dir.listing, span) {
			return &fspb.Reply{Entries: dir.listing}
		}
		r := ask()
		if r.GetLastEntries() && fits(r.GetEntries(), span) {
			c.setListing(dir, r.GetEntries())
			return r
		}
		if durable {
			return r
		}
	}
	if !durable { // a repetition could give the names other cookies before the next answer
		if errno := c.flushFile(dir, false); errno != fs.OK {
			return &fspb.Reply{Errno: errno}
		}
	}
	return ask()
}

func (c *Client) setListing(dir *file, entries []*fspb.Entry) {
	c.makeRoomForNames()
	c.forgetListing(dir)
	entries[len(entries)-1].Next = endCookie
	dir.listing = entries
	c.names += len(entries)
}

func (c *Client) forgetListing(dir *file) {
	c.names -= len(dir.listing)
	dir.listing = nil
}
