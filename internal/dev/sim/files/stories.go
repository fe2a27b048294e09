package files

import (
	"fmt"
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/client"
)

// These stories follow the faults of a run. They arrange what random programs hardly meet.

// crossReleaseAndGrant has a client release a file for which it has no room, while a lookup's new grant is on its way.
// Then another node wants the file.
func (w *world) crossReleaseAndGrant() {
	const moreThanFit = 24
	name := func(i int) string { return fmt.Sprint("many", i) }
	w.start(w.nodes[0].boot, func(p *program) {
		for i := range moreThanFit {
			p.must("create", p.create(fs.Root, name(i), fs.TypeDirectory, 0))
		}
		if x := p.boot.client.wire; x != nil {
			x.down.stalledUntil = w.now + 2*time.Second
		}
		_, errno := p.lookup(fs.Root, name(0))
		p.must("lookup", errno)
	})
	w.awaitPrograms("the lookups with late answers")
	w.start(w.nodes[1].boot, func(p *program) {
		dir, errno := p.lookup(fs.Root, name(0))
		p.must("lookup", errno)
		p.must("create", p.create(dir.GetFile(), "new", fs.TypeRegular, 0))
	})
	w.awaitPrograms("the changes after late answers")
}

// repeatUnlinkEarly has a new server hear of an unlink before it hears that another node has the file open.
func (w *world) repeatUnlinkEarly() {
	const name = "doomed"
	user := w.nodes[0].boot
	var h fs.Handle
	w.start(user, func(p *program) {
		p.must("create", p.create(fs.Root, name, fs.TypeRegular, 0))
		attr, errno := p.lookup(fs.Root, name)
		p.must("lookup", errno)
		h = attr.GetFile()
		_, errno = p.open(h)
		p.must("open", errno)
	})
	w.awaitPrograms("the opens before an unlink")
	w.start(w.nodes[1].boot, func(p *program) { p.must("unlink", p.remove(fs.Root, name)) })
	w.awaitPrograms("the unlinks of an open file")
	if len(w.findings) > 0 {
		return
	}
	w.endServer(w.server)
	user.killClient() // its successor reports late
	w.start(user, func(p *program) {
		_, errno := p.read(h)
		p.must("read of an open file", errno)
	})
	w.awaitPrograms("the reads of a deleted file")
}

// lockDuringDrop has a program take a lock while its kernel still drops the pages that another node has overwritten.
func (w *world) lockDuringDrop() {
	w.start(w.nodes[0].boot, func(p *program) {
		p.openFiles()
		h := p.files[lockedFile]
		data, errno := p.read(h)
		p.must("read", errno)
		p.inode(h).hugeUntil = w.now + 3*time.Second // no recall waits that long
		next := number(data, 0) + 1
		w.start(w.nodes[1].boot, func(writer *program) {
			writer.openFiles()
			writer.must("write", writer.write(client.Write{File: h, Data: encode(next)}))
			w.count = next
		})
		p.Until(func() bool { return w.count == next })
		p.lock()
	})
	w.awaitPrograms("the locks of a huge mapping")
}
