package files

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/client"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
)

// The files that the programs share. Each holds numbers of eight bytes.
const (
	cellFile   = "cells"
	logFile    = "log"
	lockedFile = "locked"
	cells      = 12
)

var (
	sharedFiles = []string{cellFile, logFile, lockedFile}
	directories = []string{"a", "b"}
)

// program is a process on a node.
type program struct {
	*kernel
	id uint64
	// files are the shared files and directories, descriptors those that are open.
	files       map[string]fs.Handle
	descriptors map[string]uint64
}

func number(data []byte, index int) uint64 {
	if len(data) < 8*index+8 {
		return 0
	}
	return binary.LittleEndian.Uint64(data[8*index:])
}

func encode(n uint64) []byte { return binary.LittleEndian.AppendUint64(nil, n) }

func (w *world) start(b *boot, run func(*program)) {
	p := &program{kernel: b.kernel, id: uint64(w.step())}
	p.files, p.descriptors = map[string]fs.Handle{}, map[string]uint64{}
	b.busy++
	p.Go(func() {
		run(p)
		b.busy--
	})
}

// must: no program gets an error because something else has died (FS-F).
func (p *program) must(what string, errno fs.Errno, allowed ...fs.Errno) {
	if errno != fs.OK && !slices.Contains(allowed, errno) {
		p.w.found("%s on %s has got error %d", what, p.boot.name, errno)
		p.Until(func() bool { return false })
	}
}

func (p *program) create(dir fs.Handle, name string, mode, tag uint32) fs.Errno {
	return p.do(func(c *client.Client, id uint64) fs.Errno {
		_, errno := c.Create(id, dir, &fspb.Create{Name: []byte(name), Mode: mode | tag<<tagShift})
		return errno
	})
}

func (p *program) makeFiles() {
	for _, name := range sharedFiles {
		p.must("create", p.create(fs.Root, name, fs.TypeRegular, 0))
	}
	for _, name := range directories {
		p.must("mkdir", p.create(fs.Root, name, fs.TypeDirectory, 0))
	}
}

func (p *program) openFiles() {
	for _, name := range slices.Concat(sharedFiles, directories) {
		attr, errno := p.lookup(fs.Root, name)
		p.must("lookup", errno)
		p.files[name] = attr.GetFile()
	}
	for _, name := range sharedFiles {
		descriptor, errno := p.open(p.files[name])
		p.must("open", errno)
		p.descriptors[name] = descriptor
	}
}

func (p *program) closeFiles() {
	for _, name := range sharedFiles {
		p.close(p.files[name], p.descriptors[name])
	}
}

func (w *world) startPrograms(b *boot) {
	for range 1 + w.IntN(3) {
		// Each has a few habits, so that some files see bursts and others rest.
		all := []func(*program){
			(*program).writeCell, (*program).readCells, (*program).readCells, (*program).sync, (*program).append,
			(*program).readLog, (*program).changeName, (*program).changeName, (*program).useName, (*program).lock,
			(*program).findNames, (*program).takeTurn, (*program).lockUntilClose, (*program).fillDisk,
			(*program).writeAndStat, (*program).moveHotName,
		}
		w.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		habits, rest := all[:2+w.IntN(len(all)-1)], time.Duration(1+w.IntN(60))*time.Millisecond
		w.start(b, func(p *program) {
			p.openFiles()
			for !w.calm {
				habits[w.IntN(len(habits))](p)
				p.sleep(w.upTo(rest))
			}
			p.closeFiles()
		})
	}
}

func (p *program) writeCell() {
	// The file grows in the course of a run.
	cell := p.w.IntN(min(cells, 1+int(p.w.now/(300*time.Millisecond))))
	op := p.begin(&operation{file: cellFile, cell: cell, writes: true, value: uint64(p.w.step())})
	w := client.Write{File: p.files[cellFile], Offset: uint64(8 * cell), Data: encode(op.value), Sync: p.w.IntN(5) == 0}
	p.must("write", p.write(w))
	if w.Sync {
		p.boot.store.mustBeDurable("a write with O_SYNC", p.boot.store.returned(isWriteOf(w.File)))
	}
	op.synced = w.Sync
	p.end(op)
}

// writeAndStat expects what make does: a file that was written has a later time.
func (p *program) writeAndStat() {
	before := p.timeOf(p.files[cellFile])
	p.writeCell()
	if after := p.timeOf(p.files[cellFile]); after <= before {
		p.w.found("%s sees the time %d before a write, and %d after it", p.boot.name, before, after)
	}
}

func (p *program) timeOf(h fs.Handle) int64 {
	attr, errno := p.askAttr(p.process, func(c *client.Client) (client.Entry, fs.Errno) { return c.GetAttr(h) })
	p.must("stat", errno)
	return attr.GetCtime().GetSeconds()
}

func (p *program) readCells() {
	var ops []*operation
	for cell := range cells {
		ops = append(ops, p.begin(&operation{file: cellFile, cell: cell}))
	}
	data, errno := p.read(p.files[cellFile])
	p.must("read", errno)
	for cell, op := range ops {
		op.value = number(data, cell)
		p.end(op)
	}
}

// takeTurn uses the cells under a lock that excludes nobody, so others may come in between.
func (p *program) takeTurn() {
	setLock := func(kind fspb.LockKind) {
		lock := &fspb.Lock{Owner: p.id, Kind: kind, First: p.id, Last: p.id}
		request := client.Lock{File: p.files[cellFile], Descriptor: p.descriptors[cellFile], Lock: lock}
		p.must("lock", p.do(func(c *client.Client, _ uint64) fs.Errno { return c.SetLock(request) }))
	}
	setLock(locks.Exclusive)
	for range 1 + p.w.IntN(3) {
		p.sleep(p.w.upTo(5 * time.Millisecond))
		if p.w.IntN(2) == 0 {
			p.writeCell()
		} else {
			p.readCells()
		}
	}
	setLock(locks.Unlock)
}

func (p *program) sync() {
	name, began, dataOnly := sharedFiles[p.w.IntN(2)], p.w.step(), p.w.IntN(3) > 0
	p.must("fsync", p.do(func(c *client.Client, _ uint64) fs.Errno { return c.Fsync(p.files[name], dataOnly) }))
	p.w.synced(name, p.boot, began)
	p.w.watchSync(p.files[name], began)
}

// append writes one or two records in one call.
func (p *program) append() {
	var ops []*operation
	var pieces [][]byte
	for range 1 + p.w.IntN(2) {
		op := p.begin(&operation{file: logFile, writes: true, value: uint64(p.w.step())})
		ops, pieces = append(ops, op), append(pieces, encode(op.value))
	}
	client := p.boot.client
	p.must("append", p.appendPieces(p.files[logFile], pieces))
	for _, op := range ops {
		p.end(op)
	}
	if len(ops) == 2 && client.alive() { // a client's death may divide an append
		ops[1].follows = ops[0]
	}
}

func (p *program) readLog() {
	op := p.begin(&operation{file: logFile})
	data, errno := p.read(p.files[logFile])
	p.must("read", errno)
	for i := range len(data) / 8 {
		op.records = append(op.records, number(data, i))
	}
	p.end(op)
}

// place returns the directory and name of one of the names that the programs fight over.
func (p *program) place(slot int) (fs.Handle, string) {
	return p.files[directories[slot%len(directories)]], fmt.Sprint("name", slot)
}

func (p *program) changeName() {
	p.changeNameBy(verb(p.w.IntN(int(find))), p.w.IntN(slots), p.w.IntN(slots))
}

// moveHotName renames a name that the kernel has cached into the other directory.
func (p *program) moveHotName() {
	slot := p.w.IntN(slots)
	for range 4 {
		if p.find(slot) == nil {
			return
		}
	}
	p.changeNameBy(rename, slot, (slot+1)%slots)
}

func (p *program) changeNameBy(verb verb, from, to int) {
	op := p.beginNames(nameOp{verb: verb, from: from, to: to})
	dir, name := p.place(op.from)
	newDir, newName := p.place(op.to)
	var errno fs.Errno
	switch op.verb {
	case create, createToo:
		errno = p.create(dir, name, fs.TypeRegular, op.tag)
	case syncDirectory:
		errno = p.do(func(c *client.Client, _ uint64) fs.Errno { return c.Fsync(dir, false) })
	case remove, removeToo:
		errno = p.remove(dir, name)
	case rename, exchange:
		errno = p.rename(client.Rename{
			Dir: dir, Name: name, NewDir: newDir, NewName: newName, Exchange: op.verb == exchange,
		})
		p.boot.store.mustBeDurable("a rename", p.boot.store.returned(isRename))
	}
	p.must(op.String(), errno, fs.ENOENT, fs.EEXIST)
	p.endNames(op, errno, 0)
}

func (p *program) find(slot int) *fspb.Attr {
	op := p.beginNames(nameOp{verb: find, from: slot})
	attr, errno := p.lookup(p.place(slot))
	p.must("lookup", errno, fs.ENOENT)
	p.endNames(op, errno, tagOf(attr))
	return attr
}

func (p *program) findNames() {
	for range 3 {
		p.find(p.w.IntN(slots))
	}
}

// useName keeps a file open for a while, during which others may delete it (FS-E).
func (p *program) useName() {
	attr := p.find(p.w.IntN(slots))
	if attr == nil {
		return
	}
	h := attr.GetFile()
	i := p.inode(h)
	i.holds++
	defer func() {
		i.holds--
		p.evict(h)
	}()
	held := p.boot.remembersAll && p.w.IntN(4) == 0 && p.holdWithoutOpen(h)
	descriptor, errno := p.open(h)
	if errno == fs.ESTALE && !held {
		p.w.seen["stale open"]++ // Linux looks the name up again
		return
	}
	p.must("open", errno)
	p.w.seen["open"]++
	p.must("write", p.write(client.Write{File: h, Data: encode(uint64(tagOf(attr)))}))
	if p.w.IntN(3) == 0 {
		op := p.beginNames(nameOp{verb: syncFile})
		op.tag = tagOf(attr)
		p.must("fsync", p.do(func(c *client.Client, _ uint64) fs.Errno { return c.Fsync(h, true) }))
		p.endNames(op, fs.OK, 0)
	}
	p.sleep(p.w.upTo(1500 * time.Millisecond))
	data, errno := p.read(h)
	p.must("read of an open file", errno)
	if number(data, 0) != uint64(tagOf(attr)) && p.Lease() > 0 {
		p.w.found("%s reads %x from the open file %d", p.boot.name, data, tagOf(attr))
	}
	p.close(h, descriptor)
}

// holdWithoutOpen is a bind mount. It reports false if the file has gone before.
func (p *program) holdWithoutOpen(h fs.Handle) bool {
	_, errno := p.askAttr(p.process, func(c *client.Client) (client.Entry, fs.Errno) { return c.GetAttr(h) })
	p.sleep(p.w.upTo(3 * time.Second))
	p.w.seen["held"]++
	return errno == fs.OK
}

// lockUntilClose takes a flock through several descriptors in a row, which all get the same number as owners.
func (p *program) lockUntilClose() {
	w, h := p.w, p.files[lockedFile]
	for range 1 + w.IntN(3) {
		descriptor, errno := p.open(h)
		p.must("open", errno)
		lock := &fspb.Lock{Owner: p.id, Flock: true, Kind: locks.Exclusive, Last: locks.End}
		request := client.Lock{File: h, Descriptor: descriptor, Lock: lock}
		alone := !slices.ContainsFunc(w.sessions, func(b *boot) bool { return b.flockers > 0 || b.dead })
		w.flocks++
		turn := w.flocks
		p.boot.flockers++
		errno = p.do(func(c *client.Client, _ uint64) fs.Errno { return c.SetLock(request) })
		p.must("flock", errno, fs.EAGAIN)
		if errno == fs.OK {
			w.locked(p, lock)
			p.sleep(w.upTo(10 * time.Millisecond))
			w.unlocked(p)
		} else if alone && w.flocks == turn {
			w.found("%s is refused a flock whose holders have all closed the file", p.boot.name)
		}
		p.close(h, descriptor)
		p.boot.flockers--
	}
}

// fillDisk takes most of the free space for a moment, so that no client may write behind.
func (p *program) fillDisk() {
	if p.w.IntN(10) == 0 {
		p.must("fallocate", p.do(func(c *client.Client, id uint64) fs.Errno {
			return c.Allocate(id, p.files[lockedFile], &fspb.Allocate{Length: diskSize}, caller{})
		}))
	}
}

// lock takes a lock, and under an exclusive one counts up a number that it reads through a mapping.
func (p *program) lock() {
	w, h := p.w, p.files[lockedFile]
	lock := &fspb.Lock{Owner: p.id, Kind: locks.Exclusive, Last: uint64(w.IntN(3))}
	if w.IntN(3) == 0 {
		lock.Kind = locks.Shared
	}
	request := client.Lock{File: h, Descriptor: p.descriptors[lockedFile], Lock: lock}
	if w.IntN(4) > 0 {
		interrupted := false
		p.After(w.upTo(time.Second), func() { interrupted = true })
		request.Interrupted = func() bool { return interrupted }
	}
	errno := p.do(func(c *client.Client, _ uint64) fs.Errno { return c.SetLock(request) })
	if p.must("lock", errno, fs.EAGAIN, fs.EINTR); errno != fs.OK {
		w.seen["lock refused"]++
		return
	}
	w.locked(p, lock)
	data, errno := p.readMapped(h)
	p.must("read", errno)
	count := number(data, 0)
	if count < w.count && p.Lease() > 0 {
		w.found("%s reads %d under the lock, but %d was written under it", p.boot.name, count, w.count)
	}
	if lock.Kind == locks.Exclusive {
		count++
		p.must("write", p.write(client.Write{File: h, Data: encode(count)}))
	} else if w.IntN(8) == 0 {
		p.inode(h).hugeUntil = w.now + 1500*time.Millisecond
	}
	p.sleep(w.upTo(50 * time.Millisecond))
	w.unlocked(p)
	request = client.Lock{File: h, Lock: &fspb.Lock{Owner: p.id, Last: locks.End}}
	began := w.step()
	names := p.boot.store.returned(fs.ChangesNames)
	p.must("unlock", p.do(func(c *client.Client, _ uint64) fs.Errno { return c.SetLock(request) }))
	if lock.Kind == locks.Exclusive {
		op := p.beginNames(nameOp{verb: unlock})
		op.began = began
		p.endNames(op, fs.OK, 0)
		w.count = max(w.count, count)
		p.boot.store.mustBeDurable("an unlock", names)
		w.watchUnlock(h, count)
	}
}
