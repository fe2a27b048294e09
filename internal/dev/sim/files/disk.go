package files

import (
	"maps"
	"slices"
	"strconv"
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// disk is a journalling file system. A crash keeps a prefix of the changes of names, and any of the others.
type disk struct {
	w      *world
	inodes map[fs.Handle]*inode
	// journal has the names after each change; the first is durable, the last is current.
	journal []names
	// mounts rises with each server. Earlier ones are fenced.
	mounts int
	age    uint64
	// fullUntil: until then it has room only for changes that were not written behind.
	fullUntil time.Duration
	// refuses: it has room for no change, whatever it has promised. So losses are to be expected.
	refuses bool
}

const diskSize = 1 << 30

type entry struct {
	dir  fs.Handle
	name string
}

// names of all directories. Hidden links are in directory 0.
type names map[entry]fs.Handle

type inode struct {
	mode          uint32
	data, durable []byte
	unflushed     []func([]byte) []byte
	// named is the length of the journal after the last change of its names.
	named int
	// writes stands for the time of its last change.
	writes int64
}

func newDisk(w *world) *disk {
	return &disk{w: w, inodes: map[fs.Handle]*inode{fs.Root: {mode: fs.TypeDirectory}}, journal: []names{{}}}
}

func (d *disk) names() names { return d.journal[len(d.journal)-1] }

func (d *disk) changeNames(change func(names), touched ...fs.Handle) {
	next := maps.Clone(d.names())
	change(next)
	d.journal = append(d.journal, next)
	for _, h := range touched {
		d.inodes[h].named = len(d.journal)
	}
}

func (d *disk) commit(length int) {
	if length <= 1 {
		return
	}
	d.journal = d.journal[length-1:]
	for _, i := range d.inodes {
		i.named = max(0, i.named-(length-1))
	}
}

func (d *disk) links(h fs.Handle) (visible, hidden uint32) {
	if h == fs.Root {
		return 1, 0
	}
	for e, target := range d.names() {
		if target == h && e.dir == 0 {
			hidden++
		} else if target == h {
			visible++
		}
	}
	return visible, hidden
}

func (d *disk) exists(h fs.Handle) bool {
	visible, hidden := d.links(h)
	return visible+hidden > 0
}

func (d *disk) hidden() (files []fs.Handle) {
	for e, h := range d.names() {
		if e.dir == 0 {
			files = append(files, h)
		}
	}
	slices.Sort(files)
	return files
}

// mount the disk after a crash.
func (d *disk) mount(p *process) *mounted {
	d.mounts++
	before := d.names()
	d.journal = []names{d.journal[d.w.IntN(len(d.journal))]}
	if !maps.Equal(before, d.names()) {
		d.w.seen["lost name"]++
	}
	for _, h := range slices.Sorted(maps.Keys(d.inodes)) {
		i := d.inodes[h]
		for _, change := range i.unflushed {
			if d.w.IntN(2) == 0 {
				i.durable = change(i.durable)
			} else {
				d.w.seen["lost write"]++
			}
		}
		i.data, i.unflushed, i.named = slices.Clone(i.durable), nil, 0
	}
	return &mounted{disk: d, p: p, number: d.mounts}
}

// mounted is a server.Disk.
type mounted struct {
	*disk
	p      *process
	number int
	failed bool
}

// enter takes time, so that a server can die between any two calls.
func (m *mounted) enter(files ...fs.Handle) fs.Errno {
	m.p.sleep(m.w.delay() / 4)
	if m.failed || m.number != m.mounts {
		return fs.EIO
	}
	for _, h := range files {
		if !m.exists(h) {
			return fs.ESTALE
		}
	}
	return fs.OK
}

func (m *mounted) Stat(h fs.Handle) (*fspb.Attr, fs.Errno) {
	if errno := m.enter(h); errno != fs.OK {
		return nil, errno
	}
	i := m.inodes[h]
	links, _ := m.links(h)
	ctime := &fspb.Time{Seconds: i.writes}
	return &fspb.Attr{File: h, Mode: i.mode, Size: uint64(len(i.data)), Links: links, Ctime: ctime, Plain: true}, fs.OK
}

func (m *mounted) Lookup(dir fs.Handle, name []byte) (fs.Handle, fs.Errno) {
	if errno := m.enter(dir); errno != fs.OK {
		return 0, errno
	}
	if h := m.names()[entry{dir, string(name)}]; h != 0 {
		return h, fs.OK
	}
	return 0, fs.ENOENT
}

func (m *mounted) Query(q *fspb.Request) *fspb.Reply {
	if errno := m.enter(q.GetFile()); errno != fs.OK {
		return &fspb.Reply{Errno: errno}
	}
	if q.GetPlace() != nil {
		return &fspb.Reply{File: fs.Root} // no directory moves
	}
	return &fspb.Reply{Data: slices.Clone(m.inodes[q.GetFile()].data)} // a file is one page
}

func (m *mounted) Apply(c *fspb.Change, data []byte) (uint64, fs.Errno) {
	if c == m.w.stalled {
		m.w.seen["disk stalled"]++
		m.p.sleep(m.w.upTo(3 * lease))
	}
	if errno := m.enter(c.GetFile()); errno != fs.OK {
		return 0, errno
	}
	m.w.watchChange(c)
	if m.refuses {
		return 0, fs.ENOSPC
	}
	if c.GetBehind() && !c.GetRepeated() {
		m.w.seen["written behind"]++
		if m.w.now < m.fullUntil {
			return 0, fs.ENOSPC
		}
	}
	if c.GetAllocate() != nil {
		if !c.GetRepeated() {
			m.w.seen["disk full"]++
			m.fullUntil = m.w.now + m.w.upTo(200*time.Millisecond)
		}
		return 0, fs.OK
	}
	if fs.ChangesNames(c) {
		return 0, m.applyToNames(c)
	}
	offset, data := int(c.GetWrite()), slices.Clone(data)
	change := func(file []byte) []byte { return overwrite(file, offset, data) }
	if set := c.GetSetAttr(); set != nil {
		size := int(set.GetSize())
		change = func(file []byte) []byte { return overwrite(file, size, nil)[:size] }
	}
	i := m.inodes[c.GetFile()]
	i.data, i.unflushed = change(i.data), append(i.unflushed, change)
	i.writes++
	return uint64(len(data)), fs.OK
}

func overwrite(file []byte, offset int, data []byte) []byte {
	file = append(file, make([]byte, max(0, offset+len(data)-len(file)))...)
	copy(file[offset:], data)
	return file
}

func (m *mounted) applyToNames(c *fspb.Change) fs.Errno {
	dir := c.GetFile()
	add := func(name []byte, h fs.Handle) fs.Errno {
		if m.names()[entry{dir, string(name)}] != 0 {
			return fs.EEXIST
		}
		m.changeNames(func(n names) { n[entry{dir, string(name)}] = h }, dir, h)
		return fs.OK
	}
	switch k := c.GetKind().(type) {
	case *fspb.Change_Create:
		if spare := k.Create.GetSpare(); spare != 0 {
			return m.nameSpare(entry{dir, string(k.Create.GetName())}, spare, k.Create.GetMode())
		}
		return add(k.Create.GetName(), m.newInode(k.Create.GetMode()))
	case *fspb.Change_Link:
		return add(k.Link.GetName(), k.Link.GetTarget())
	case *fspb.Change_Remove:
		e := entry{dir, string(k.Remove.GetName())}
		if m.names()[e] == 0 {
			return fs.ENOENT
		}
		m.changeNames(func(n names) { delete(n, e) }, dir, m.names()[e])
	case *fspb.Change_Rename:
		from := entry{dir, string(k.Rename.GetName())}
		to := entry{k.Rename.GetNewDirectory(), string(k.Rename.GetNewName())}
		if m.names()[from] == 0 {
			return fs.ENOENT
		}
		m.changeNames(func(n names) {
			if n[from], n[to] = n[to], n[from]; !k.Rename.GetExchange() {
				delete(n, from)
			}
		}, dir, to.dir)
	}
	return fs.OK
}

func (m *mounted) newInode(mode uint32) fs.Handle {
	h := fs.Handle(m.w.Uint32())<<20 | fs.Handle(len(m.inodes)+1) // in no order, like real handles
	m.inodes[h] = &inode{mode: mode}
	return h
}

func spareLink(h fs.Handle) entry { return entry{name: "spare-" + hiddenLink(h).name} }

func (m *mounted) MakeSpares(wanted *fspb.Spares) (made []fs.Handle, _ fs.Errno) {
	if errno := m.enter(); errno != fs.OK {
		return nil, errno
	}
	for range m.w.IntN(1 + min(int(wanted.GetCount()), 8)) {
		h := m.newInode(fs.TypeRegular)
		m.changeNames(func(n names) { n[spareLink(h)] = h }, h)
		made = append(made, h)
	}
	return made, m.Flush(append(made, fs.Root), false)
}

func (m *mounted) MakeUnnamed(fs.Handle, *fspb.Create) (fs.Handle, fs.Errno) { return 0, fs.ENOTSUP }

func (m *mounted) Free() (bytes int64, limited bool) {
	if m.enter() != fs.OK || m.w.now < m.fullUntil {
		return 0, false
	}
	return diskSize, false
}

func (m *mounted) IsSpare(h fs.Handle) bool { return m.names()[spareLink(h)] != 0 }

func (m *mounted) nameSpare(e entry, spare fs.Handle, mode uint32) fs.Errno {
	switch {
	case !m.IsSpare(spare):
		return fs.ENOENT
	case m.names()[e] != 0:
		return fs.EEXIST
	}
	m.w.seen["spare named"]++
	m.inodes[spare].mode = mode
	m.changeNames(func(n names) {
		delete(n, spareLink(spare))
		n[e] = spare
	}, e.dir, spare)
	return fs.OK
}

func (m *mounted) Flush(files []fs.Handle, _ bool) fs.Errno {
	if errno := m.enter(); errno != fs.OK {
		return errno
	}
	if len(files) == 0 {
		files = slices.Collect(maps.Keys(m.inodes))
	}
	for _, h := range files {
		i := m.inodes[h]
		i.durable, i.unflushed = slices.Clone(i.data), nil
		m.commit(i.named)
	}
	return fs.OK
}

func hiddenLink(h fs.Handle) entry { return entry{name: strconv.FormatUint(h, 16)} }

func (m *mounted) Hide(h fs.Handle) fs.Errno {
	errno := m.enter(h)
	if errno == fs.OK {
		m.w.seen["hidden link"]++
		m.changeNames(func(n names) { n[hiddenLink(h)] = h })
	}
	return errno
}

func (m *mounted) Unhide(h fs.Handle) fs.Errno {
	errno := m.enter()
	if errno == fs.OK {
		m.changeNames(func(n names) {
			delete(n, hiddenLink(h))
			delete(n, spareLink(h))
		}, fs.Root)
	}
	return errno
}

func (m *mounted) SetAge(age uint64) fs.Errno {
	errno := m.enter()
	if errno == fs.OK {
		m.age = age
	}
	return errno
}

func (m *mounted) Path(fs.Handle) []byte { return nil }
