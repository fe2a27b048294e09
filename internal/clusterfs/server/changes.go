package server

import (
	"slices"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// change carries out a change under the session's write tokens.
func (s *Server) change(asker *Conn, c *fspb.Change, data []byte) *fspb.Reply {
	n, cost := asker.session, fs.Cost(c, data)
	defer s.spend(cost)
	if !s.admit(asker, c, cost) {
		return &fspb.Reply{Errno: fs.ESHUTDOWN}
	}
	s.secureFreedSpace(c)
	s.Until(func() bool { return s.holds == 0 })
	c.Flush = c.Flush || s.mustNotBeRepeated(c)
	s.changing++
	defer func() { s.changing-- }()
	files := fs.FilesOf(c)
	for _, h := range files {
		f := s.files[h]
		if f == nil || f.tokenOf(n) != fs.Write {
			return &fspb.Reply{Errno: fs.EINVAL}
		}
		f.dirty, s.changed = true, true
	}
	r := &fspb.Reply{}
	victim, inUse := s.victimOf(n, c)
	linked := c.GetLink().GetTarget()
	getsFirstName := s.hidden[linked]
	superseded := asker.supersedes(c)
	spendable := s.spendable()
	happened, hid, applied := false, false, false
	s.onDisk(func() {
		if c.GetRepeated() && fs.ChangesNames(c) {
			happened, r.Errno = s.hasHappened(c)
		}
		if inUse && !happened && r.Errno == fs.OK {
			hid, r.Errno = s.hideIfLast(victim, c)
		}
		if r.Errno == fs.OK {
			applied = s.apply(c, data, happened, r)
		}
		if hid && !applied && !isFailure(r.Errno) { // it has kept its name, and must not count as deleted
			hid = s.Disk.Unhide(victim) != fs.OK
		}
		if applied && getsFirstName {
			r.Errno = s.Disk.Unhide(linked)
		}
		if whole := applied && r.Count == uint64(len(data)); !whole || !superseded {
			s.conclude(c, files, len(data), r)
		}
	})
	if c.GetRemove() != nil && !hid || fs.FreesBlocks(c) && !r.Flushed {
		s.noteFreed(spendable)
	}
	if hid {
		s.hidden[victim] = true
		s.expectSpace(victim)
	}
	if applied {
		delete(s.hidden, c.GetCreate().GetSpare())
		delete(s.hidden, linked)
	}
	if r.Errno == fs.OK {
		s.tellOfNames(n, c, victim, r)
	}
	if r.File != 0 && r.Errno == fs.OK {
		r.Grant = s.grant(n, s.file(r.File), fs.Write, r.Attrs[len(r.Attrs)-1])
	}
	return r
}

// victimOf returns the file that a change takes a name from, and whether any session uses it.
func (s *Server) victimOf(n *session, c *fspb.Change) (victim fs.Handle, inUse bool) {
	if remove := c.GetRemove(); remove != nil {
		victim, inUse = remove.GetVictim(), remove.GetInUse()
	} else if rename := c.GetRename(); !rename.GetExchange() {
		victim, inUse = rename.GetVictim(), rename.GetInUse()
	}
	if victim == 0 {
		return 0, false
	}
	// During the recovery, its users may not have reported yet.
	another := func(h holder) bool { return h.session != n }
	return victim, inUse || !s.serving || slices.ContainsFunc(s.files[victim].holders, another)
}

// hideIfLast keeps a file beyond the loss of its last name, also for the next server.
func (s *Server) hideIfLast(victim fs.Handle, c *fspb.Change) (hid bool, _ fs.Errno) {
	attr, errno := s.Disk.Stat(victim)
	if errno == fs.ESTALE && c.GetRepeated() {
		return false, fs.OK
	}
	if errno != fs.OK || fs.IsDirectory(attr) || attr.GetLinks() != 1 {
		return false, errno
	}
	errno = s.Disk.Hide(victim)
	return errno == fs.OK, errno
}

// apply makes a change, unless it has happened. It reports whether it has made it now.
func (s *Server) apply(c *fspb.Change, data []byte, happened bool, r *fspb.Reply) (applied bool) {
	if !happened {
		r.Count, r.Errno = s.Disk.Apply(c, data)
		applied = r.Errno == fs.OK
	}
	if create := c.GetCreate(); create != nil && create.GetSpare() == 0 && r.Errno == fs.OK {
		r.File, r.Errno = s.Disk.Lookup(c.GetFile(), create.GetName())
	}
	return applied
}

// hasHappened tells by the names whether an earlier server has made a change. The client knew them when it asked, and
// has held the directory's write token since.
func (s *Server) hasHappened(c *fspb.Change) (bool, fs.Errno) {
	var name []byte
	var before fs.Handle
	switch k := c.GetKind().(type) {
	case *fspb.Change_Create:
		if spare := k.Create.GetSpare(); spare != 0 { // its name may have changed again
			return !s.Disk.IsSpare(spare), fs.OK
		}
		name = k.Create.GetName()
	case *fspb.Change_Link:
		name = k.Link.GetName()
	case *fspb.Change_Remove:
		name, before = k.Remove.GetName(), k.Remove.GetVictim()
	case *fspb.Change_Rename:
		name, before = k.Rename.GetName(), k.Rename.GetSource()
	}
	now, errno := s.Disk.Lookup(c.GetFile(), name)
	if errno != fs.OK && errno != fs.ENOENT {
		return false, errno
	}
	return now != before, fs.OK
}

// conclude flushes a change if it has to be, and adds the new attributes to its reply. A change that has failed may
// have happened in part. The client can't repeat that part, so it is flushed too.
func (s *Server) conclude(c *fspb.Change, files []fs.Handle, length int, r *fspb.Reply) {
	fileIsGone := r.Errno == fs.ESTALE && c.GetBehind() && !fs.ChangesNames(c)
	if isFailure(r.Errno) || fileIsGone {
		return
	}
	if r.File != 0 {
		files = append(files, r.File)
	}
	_, writes := c.GetKind().(*fspb.Change_Write)
	partial := r.Errno != fs.OK || writes && r.Count < uint64(length)
	if partial || fs.NeedsFlush(c) {
		if errno := s.Disk.Flush(files, c.GetDataOnly()); errno != fs.OK {
			r.Errno = errno
			return
		}
		r.Flushed = true
	}
	for _, h := range files {
		attr, errno := s.Disk.Stat(h)
		if errno == fs.OK {
			r.Attrs = append(r.Attrs, attr)
		} else if errno != fs.ESTALE || h == r.File {
			r.Errno = errno
			return
		}
	}
}
