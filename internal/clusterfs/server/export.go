package server

import (
	"maps"
	"slices"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// export is what the server knows of the file system's export by NFS.
type export struct {
	// name is empty if there is none.
	name           string
	epoch, session uint64
	files          map[fs.Handle]*listedFile
	// losses counts the reservations that this server has made.
	losses uint64
	// version counts the changes of the record, and stored is the last one that the volume has.
	version, stored   uint64
	storing, stepping bool
}

// resumeExport reserves all listed files: nobody knows which locks the server before has seen go.
func (s *Server) resumeExport() {
	s.export = export{
		name: s.Export.GetName(), epoch: s.Export.GetEpoch(), session: s.Export.GetSession(),
		files: map[fs.Handle]*listedFile{},
	}
	for _, h := range s.Export.GetFiles() {
		s.export.files[h] = &listedFile{}
		s.reserve(h)
	}
}

// ExportState describes the export.
func (s *Server) ExportState() *fspb.ExportState {
	e := &s.export
	return &fspb.ExportState{
		Name: e.name, Epoch: e.epoch, Session: s.exporter(), Reserved: uint64(len(s.reservedFiles())),
		Server: s.Number, Losses: e.losses,
	}
}

// exporter returns the session that exports; 0: none does.
func (s *Server) exporter() uint64 {
	if n := s.sessions[s.export.session]; n != nil && !n.ended {
		return n.id
	}
	return 0
}

// stepExport takes one step at a time. Each may be repeated.
func (s *Server) stepExport(n *session, q *fspb.Export) *fspb.Reply {
	s.Until(func() bool { return !s.export.stepping })
	s.export.stepping = true
	defer func() { s.export.stepping = false }()
	errno := fs.OK
	switch q.GetStep() {
	case fspb.Export_STEP_LOOK:
	case fspb.Export_STEP_BEGIN:
		errno = s.beginExport(n, q)
	case fspb.Export_STEP_SETTLE:
		errno = s.settleExport(n, q.GetSeen())
	case fspb.Export_STEP_END:
		errno = s.endExport(n)
	case fspb.Export_STEP_FORGET:
		errno = s.forgetExport()
	default:
		errno = fs.EINVAL
	}
	return &fspb.Reply{Errno: errno, Export: s.ExportState()}
}

// beginExport takes over from the same resource on another node: the cluster has stopped that.
func (s *Server) beginExport(n *session, q *fspb.Export) fs.Errno {
	e := &s.export
	if q.GetName() == "" {
		return fs.EINVAL
	}
	if q.GetName() != e.name && (s.exporter() != 0 || len(s.reservedFiles()) > 0) {
		return fs.EBUSY
	}
	for h := range e.files {
		if s.hasExportedLock(h) { // it would refuse its own reclaim
			return fs.EAGAIN
		}
	}
	if q.GetName() != e.name {
		e.name, e.epoch = q.GetName(), q.GetFreshEpoch()
	}
	e.session = n.id
	e.version++
	return s.storeExport(e.version)
}

// settleExport ends the reservations that are older than a look. A later one may come from a stop of the NFS server.
func (s *Server) settleExport(n *session, seen *fspb.ExportState) fs.Errno {
	if n.id != s.exporter() || seen.GetServer() != s.Number {
		return fs.OK
	}
	for _, f := range s.export.files {
		if f.loss <= seen.GetLosses() {
			f.loss = 0
		}
	}
	s.wakeWaiters()
	s.unlistIdle(listedFor)
	return s.storeExport(s.export.version)
}

func (s *Server) endExport(n *session) fs.Errno {
	if n.id == s.exporter() {
		s.export.session = 0
		s.export.version++
		s.unlistIdle(0)
	}
	return s.storeExport(s.export.version)
}

// forgetExport frees the files only when the epoch has left the volume. Until then a client could still reclaim.
func (s *Server) forgetExport() fs.Errno {
	e := &s.export
	if s.exporter() != 0 {
		return fs.EBUSY
	}
	if e.name == "" {
		return fs.OK
	}
	s.Until(func() bool { return !e.storing })
	if errno := s.writeExport(nil); errno != fs.OK {
		return errno
	}
	e.name, e.epoch, e.session = "", 0, 0
	clear(e.files)
	s.wakeWaiters()
	return fs.OK
}

// storeExport makes a version of the record durable. Those who wait share the next write.
func (s *Server) storeExport(version uint64) fs.Errno {
	e := &s.export
	s.Until(func() bool { return !e.storing || e.stored >= version })
	if e.stored >= version {
		return fs.OK
	}
	return s.writeExport(&fspb.ExportRecord{
		Name: e.name, Epoch: e.epoch, Session: e.session, Files: slices.Sorted(maps.Keys(e.files)),
	})
}

func (s *Server) writeExport(record *fspb.ExportRecord) (errno fs.Errno) {
	e := &s.export
	version := e.version
	e.storing = true
	s.onDisk(func() { errno = s.SetExport(record) })
	e.storing = false
	if errno == fs.OK {
		e.stored = version
	}
	return errno
}
