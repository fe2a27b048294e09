package files

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
)

// checkpoint holds the server's changes for a while. If the server says that the hold has lasted, a snapshot at any
// moment of it must have had all that the programs saw at its start.
func (w *world) checkpoint() {
	s := w.server
	if s == nil || s.core == nil {
		return
	}
	s.Go(func() {
		began := w.step()
		held := s.core.Hold() == fs.OK
		lacking := w.appendNotOnDisk(began)
		visible := w.disk.content(w.disk.names(), func(i *inode) []byte { return i.data })
		s.sleep(w.upTo(100 * time.Millisecond))
		durable := w.disk.content(w.disk.journal[0], func(i *inode) []byte { return i.durable })
		now := w.disk.content(w.disk.names(), func(i *inode) []byte { return i.data })
		if lasted := s.core.Resume(); !held || !lasted {
			return
		}
		w.note("checkpoint", "of server %d", s.number)
		if lacking != nil {
			w.found("a checkpoint lacks record %d of %s", lacking.value, lacking.boot.name)
		}
		if durable != visible || now != visible {
			w.found("a checkpoint does not have the files of its moment")
		}
	})
}

// appendNotOnDisk returns one that has returned before a step on a node that lives; nil if the disk has all.
func (w *world) appendNotOnDisk(step int64) *operation {
	log := w.disk.inodes[w.disk.names()[entry{fs.Root, logFile}]]
	if log == nil {
		return nil
	}
	for _, op := range w.operations {
		promised := op.file == logFile && op.writes && op.ended < step && op.boot.leaseEnd == forEver
		if promised && !bytes.Contains(log.data, encode(op.value)) {
			return op
		}
	}
	return nil
}

// content describes all files that have a name.
func (d *disk) content(n names, data func(*inode) []byte) string {
	var lines []string
	for e := range maps.Keys(n) {
		if e.dir != 0 {
			lines = append(lines, fmt.Sprintf("%x/%s %x %x", e.dir, e.name, n[e], data(d.inodes[n[e]])))
		}
	}
	slices.Sort(lines)
	return fmt.Sprint(lines)
}
