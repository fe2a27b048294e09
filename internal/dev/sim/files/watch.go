package files

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// Programs notice many a broken rule only if a second fault strikes within a millisecond. The judges of this file see
// the disk, the kernels and the wires, and ask at once what such a fault would do.

// watch is what they remember.
type watch struct {
	// carriers has the connection of each change.
	carriers map[*fspb.Change]*wire
	// lastGranted has the session that may last have read each file, and lastWriters the one that has last changed it.
	lastGranted, lastWriters map[fs.Handle]*boot
	// greeted has the last connection of each session that a server has answered.
	greeted map[*boot]*wire
}

func newWatch() watch {
	return watch{
		carriers:    map[*fspb.Change]*wire{},
		lastGranted: map[fs.Handle]*boot{},
		lastWriters: map[fs.Handle]*boot{},
		greeted:     map[*boot]*wire{},
	}
}

// watchReply sees each message of a server as it is sent.
func (w *world) watchReply(x *wire, r *fspb.Reply) {
	if x.server.Lease() <= 0 {
		w.found("server %d answers without a lease", x.server.number)
	}
	w.greeted[x.client.boot] = x
	if g := r.GetGrant(); g.GetToken() >= fs.Read {
		x.grants[g.GetFile()] = proto.CloneOf(g)
		w.watchGrant(x.client.boot, g)
		w.watchTokens(x, g)
	}
}

// watchTokens checks S1 by what the clients were told.
func (w *world) watchTokens(to *wire, g *fspb.Grant) {
	for _, b := range w.sessions {
		x := b.client.wire
		if x == nil || x.cut || x.server != to.server || b == to.client.boot {
			continue
		}
		if held := x.grants[g.GetFile()].GetToken(); held >= fs.Read && max(held, g.GetToken()) == fs.Write {
			w.found("%s gets a token that %s has not released", to.client.boot.name, b.name)
		}
	}
}

func (x *wire) watchRelease(q *fspb.Request) {
	release, last := q.GetRelease(), x.grants[q.GetFile()]
	switch {
	case release == nil || last == nil:
	case release.GetGrant() < last.GetNumber():
		x.client.w.seen["release crosses grant"]++
	default:
		last.Token = release.GetKeep()
	}
}

func (w *world) watchGrant(to *boot, g *fspb.Grant) {
	h := g.GetFile()
	w.lastGranted[h] = to
	if writer := w.lastWriters[h]; writer != to && len(w.disk.inodes[h].unflushed) > 0 {
		w.found("%s may read changes of %s that a power cut would take back", to.name, writer.name)
	}
	if g.GetToken() != fs.Write {
		return
	}
	for _, n := range w.nodes {
		if b := n.boot; b != to && !b.dead && b.kernel.trusts(h) {
			w.found("%s may change %x, while the kernel of %s trusts its cache", to.name, h, b.name)
		}
	}
}

// trusts says whether a program would get a file's attributes, or a name in it, without a request.
func (k *kernel) trusts(h fs.Handle) bool {
	for e, n := range k.names {
		if e.dir == h && k.w.now < n.until && k.changingNames == 0 {
			return true
		}
	}
	return k.inodes[h] != nil && k.w.now < k.inodes[h].until
}

// watchChange sees each change as it reaches the disk.
func (w *world) watchChange(c *fspb.Change) {
	x, h := w.carriers[c], c.GetFile()
	by := x.client.boot
	w.lastWriters[h] = by
	if newest := w.greeted[by]; newest != x {
		w.found("a change of %s comes after its next connection has begun, and may overwrite a later one", by.name)
	}
	if reader := w.lastGranted[h]; reader != nil && reader != by {
		w.found("%s changes %x, which %s may have cached", by.name, h, reader.name)
	}
	if source := w.disk.inodes[c.GetRename().GetSource()]; source != nil && len(source.unflushed) > 0 {
		w.found("%s renames a file that a power cut would leave incomplete", by.name)
	}
}

// watchSync follows an fsync that began at a step. A node that still had an earlier write could repeat it over a later
// one, and die.
func (w *world) watchSync(h fs.Handle, began int64) {
	for _, n := range w.nodes {
		records := n.boot.store.records
		for _, key := range slices.Sorted(maps.Keys(records)) {
			s := records[key]
			if n.boot.leaseEnd == forEver && s.Record.GetChange().GetChange().GetFile() == h &&
				w.hasReturned(number(s.Data, 0), began) {
				w.found("%s can repeat a write from before an fsync", n.name)
			}
		}
	}
}

func (w *world) hasReturned(value uint64, before int64) bool {
	return slices.ContainsFunc(w.operations, func(op *operation) bool {
		return op.writes && op.value == value && op.ended < before
	})
}

// watchUnlock follows the release of the exclusive lock under which a program has written a count.
func (w *world) watchUnlock(h fs.Handle, count uint64) {
	if durable := number(w.disk.inodes[h].durable, 0); durable < count {
		w.found("%d was written under the lock, but after a power cut the next holder would read %d", count, durable)
	}
}
