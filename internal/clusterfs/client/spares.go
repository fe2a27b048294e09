package client

import (
	"maps"
	"slices"
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// A spare is an empty, durable file without a name. A create that names one need not wait for the disks: if the server
// loses it, its repetition gives the name to the same file, which programs may have open by then.

// spareLife is how long unused spares are kept. They count in their owner's quota.
const spareLife = 2 * time.Second

// spares of one user and group.
type spares struct {
	files []*file
	// batch is how many it has asked for last. It grows as long as programs use them up.
	batch  uint32
	asking bool
	// refused: the server has given none.
	refused bool
	// expires is pushed on by each use.
	expires time.Duration
}

// ownerKey has a user's number in its upper half, and a group's in the lower.
type ownerKey uint64

// takeSpare returns a file for a create in a pinned directory, to be given to done; nil if none fits.
func (c *Client) takeSpare(dir *file, create *fspb.Create) *file {
	const special = setUID | setGID
	if c.SyncNames || dir.attr.GetBequeaths() || create.GetMode()&(fs.TypeMask|special) != fs.TypeRegular {
		return nil
	}
	uid, gid := create.GetUid(), create.GetGid()
	if dir.attr.GetMode()&setGID != 0 {
		gid = dir.attr.GetGid()
	}
	key := ownerKey(uid)<<32 | ownerKey(gid)
	s := c.spares[key]
	if s == nil { // a single create is cheaper without
		c.spares[key] = &spares{expires: c.Now() + spareLife}
		return nil
	}
	if !s.refused && !s.asking && len(s.files) <= int(s.batch)/2 {
		s.batch = min(max(4, 2*s.batch), fs.MaxSpares)
		c.askForSpares(s, &fspb.Spares{Count: s.batch, Uid: uid, Gid: gid})
	}
	c.Until(func() bool { return len(s.files) > 0 || !s.asking }) // without one, it would wait for the disks too
	if len(s.files) == 0 {
		return nil
	}
	f := s.files[0]
	s.files, s.expires = s.files[1:], c.Now()+spareLife
	return f
}

// askForSpares does not wait.
func (c *Client) askForSpares(s *spares, wanted *fspb.Spares) {
	s.asking = true
	c.start(&call{request: &fspb.Request{Op: &fspb.Request_Spares{Spares: wanted}}, then: func(r *fspb.Reply) {
		s.asking, s.refused = false, len(r.GetSpares()) == 0
		for _, g := range r.GetSpares() {
			s.files = append(s.files, c.use(g.GetFile()))
			c.granted(g)
		}
	}})
}

// releaseSpares gives up those that have expired. The server then deletes them.
func (c *Client) releaseSpares() {
	for {
		c.Until(func() bool { return len(c.spares) > 0 })
		fs.Sleep(c, spareLife/2)
		for _, key := range slices.Sorted(maps.Keys(c.spares)) {
			if s := c.spares[key]; !s.asking && c.Now() >= s.expires {
				delete(c.spares, key)
				for _, f := range s.files {
					c.done(f)
				}
			}
		}
	}
}
