package server

import (
	"context"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
)

// The sessions and files of these tests.
const (
	exporter, standby, bystander = 1, 2, 3
	ledger, diary                = 10, 11
)

// exportRig is the runtime, the volume and the clients of one server after the other.
type exportRig struct {
	*testing.T
	fibers  *fiber.Scheduler
	now     time.Duration
	server  *Server
	number  uint64
	conns   map[uint64]*Conn
	replies map[uint64]*fspb.Reply
	lastID  uint64
	record  *fspb.ExportRecord
	// The volume's writes wait while it is slow, and fail with its error.
	slow  bool
	errno fs.Errno
}

func (r *exportRig) Go(run func())                      { r.fibers.Go(run) }
func (r *exportRig) Until(holds func() bool)            { r.fibers.Until(context.Background(), holds) }
func (r *exportRig) After(d time.Duration, fire func()) { r.fibers.After(d, fire) }
func (r *exportRig) Now() time.Duration                 { return r.now }
func (r *exportRig) Lease() time.Duration               { return time.Hour }
func (r *exportRig) Send(reply *fspb.Reply)             { r.replies[reply.GetId()] = reply }
func (r *exportRig) Close()                             {}

func (r *exportRig) Outside(run func()) {
	r.Until(func() bool { return !r.slow })
	run()
}

func (r *exportRig) store(record *fspb.ExportRecord) fs.Errno {
	if r.errno == fs.OK {
		r.record = record
	}
	return r.errno
}

// newExportRig has an export whose client has locked the ledger.
func newExportRig(t *testing.T) *exportRig {
	r := &exportRig{T: t, conns: map[uint64]*Conn{}, replies: map[uint64]*fspb.Reply{}}
	r.startServer(exporter, standby, bystander)
	r.want(fs.OK, r.begin(exporter, "files"))
	r.want(fs.OK, r.lock(exporter, ledger, ofClient(locks.Exclusive)))
	return r
}

func (r *exportRig) startServer(sessions ...uint64) {
	r.fibers = &fiber.Scheduler{Now: r.Now}
	r.Cleanup(r.fibers.Kill)
	r.number++
	r.server = New(Config{Runtime: r, Number: r.number, Export: r.record, SetExport: r.store}, sessions, nil)
	for _, session := range sessions {
		r.connect(session)
	}
}

func (r *exportRig) connect(session uint64) {
	r.conns[session] = r.server.Connect(r)
	r.ask(session, &fspb.Request{Op: &fspb.Request_Hello{Hello: &fspb.Hello{Session: session, Server: r.number}}})
	r.ask(session, &fspb.Request{Op: &fspb.Request_Recovered{}})
}

// ask returns the request's number.
func (r *exportRig) ask(session uint64, q *fspb.Request) uint64 {
	r.fibers.Run()
	r.lastID++
	q.Id = r.lastID
	r.server.Receive(r.conns[session], q)
	r.fibers.Run()
	return q.Id
}

func (r *exportRig) want(errno fs.Errno, request uint64) {
	r.Helper()
	r.fibers.Run()
	if reply := r.replies[request]; reply == nil || reply.GetErrno() != errno {
		r.Fatalf("the reply is %v, want error %d", reply, errno)
	}
}

func (r *exportRig) waits(request uint64) {
	r.Helper()
	r.fibers.Run()
	if reply := r.replies[request]; reply != nil {
		r.Fatalf("the request does not wait: %v", reply)
	}
}

func ofClient(kind fspb.LockKind) *fspb.Lock {
	return &fspb.Lock{Owner: 1, Kind: kind, Last: 9, Exported: true}
}

func ofProgram(kind fspb.LockKind) *fspb.Lock { return &fspb.Lock{Owner: 2, Kind: kind, Last: 9} }

func (r *exportRig) lock(session uint64, h fs.Handle, l *fspb.Lock) uint64 {
	set := &fspb.SetLock{Lock: l, Wait: true}
	return r.ask(session, &fspb.Request{File: h, Op: &fspb.Request_SetLock{SetLock: set}})
}

// stopNFS closes the ledger, as the kernel does.
func (r *exportRig) stopNFS() { r.lock(exporter, ledger, &fspb.Lock{Owner: 1, Last: locks.End}) }

func (r *exportRig) step(session uint64, q *fspb.Export) uint64 {
	return r.ask(session, &fspb.Request{Op: &fspb.Request_Export{Export: q}})
}

func (r *exportRig) begin(session uint64, name string) uint64 {
	return r.step(session, &fspb.Export{Step: fspb.Export_STEP_BEGIN, Name: name, FreshEpoch: r.lastID})
}

func (r *exportRig) look() *fspb.ExportState {
	request := r.step(bystander, &fspb.Export{})
	return r.replies[request].GetExport()
}

func (r *exportRig) settle(session uint64, seen *fspb.ExportState) {
	r.want(fs.OK, r.step(session, &fspb.Export{Step: fspb.Export_STEP_SETTLE, Seen: seen}))
}

func TestALostLockBindsUntilItIsReclaimed(t *testing.T) {
	for name, lose := range map[string]func(*exportRig){
		"the NFS server stops":               (*exportRig).stopNFS,
		"it stops while there is no link":    func(r *exportRig) { r.connect(exporter) },
		"it stops while there is no server":  func(r *exportRig) { r.startServer(exporter, standby, bystander) },
		"its node dies":                      func(r *exportRig) { r.server.SetSessions([]uint64{standby, bystander}) },
		"the file system's server dies, too": func(r *exportRig) { r.startServer(standby, bystander) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newExportRig(t)
			before := r.look()
			lose(r)
			rival := r.lock(standby, ledger, ofProgram(locks.Shared))
			r.want(fs.OK, r.lock(bystander, diary, ofProgram(locks.Exclusive)))
			r.now += time.Hour
			r.want(fs.OK, r.begin(standby, "files"))
			if r.look().GetEpoch() != before.GetEpoch() {
				t.Error("the clients can't reclaim")
			}
			r.want(fs.OK, r.lock(standby, ledger, ofClient(locks.Exclusive)))
			r.settle(standby, r.look())
			r.waits(rival)
			r.lock(standby, ledger, ofClient(locks.Unlock))
			r.want(fs.OK, rival)
		})
	}
}

func TestOnlyALaterLookOfTheExporterEndsAReservation(t *testing.T) {
	r := newExportRig(t)
	rival := r.lock(bystander, ledger, ofProgram(locks.Exclusive))
	early := r.look()
	r.stopNFS()
	r.settle(exporter, early)
	r.settle(standby, r.look())
	r.waits(rival)

	ofOtherServer := r.look()
	r.startServer(exporter, bystander)
	rival = r.lock(bystander, ledger, ofProgram(locks.Exclusive))
	r.settle(exporter, ofOtherServer)
	r.waits(rival)
	r.settle(exporter, r.look())
	r.want(fs.OK, rival)
}

func TestAClientsLockWaitsForTheRecord(t *testing.T) {
	const noSpace = 28
	r := newExportRig(t)
	r.errno = noSpace
	r.want(noSpace, r.lock(exporter, diary, ofClient(locks.Shared)))
	r.errno, r.slow = fs.OK, true
	first := r.lock(exporter, diary, ofClient(locks.Shared))
	r.waits(first)
	r.want(fs.OK, r.lock(exporter, ledger, ofClient(locks.Shared)))
	r.slow = false
	r.want(fs.OK, first)

	r.lock(exporter, diary, ofClient(locks.Unlock))
	r.now += listedFor
	r.settle(exporter, r.look())
	if files := r.record.GetFiles(); len(files) != 1 || files[0] != ledger {
		t.Errorf("the volume lists %v", files)
	}
}

func TestAReservationLetsOwnersWeakenTheirLocks(t *testing.T) {
	r := newExportRig(t)
	beside := func(kind fspb.LockKind) *fspb.Lock { return &fspb.Lock{Owner: 2, Kind: kind, First: 20, Last: 29} }
	r.want(fs.OK, r.lock(bystander, ledger, beside(locks.Exclusive)))
	r.stopNFS()
	r.want(fs.OK, r.lock(bystander, ledger, beside(locks.Shared)))
	r.waits(r.lock(bystander, ledger, beside(locks.Exclusive)))
}

func TestOneNodeExports(t *testing.T) {
	r := newExportRig(t)
	r.want(fs.ENOLCK, r.lock(standby, diary, ofClient(locks.Shared)))
	r.want(fs.EBUSY, r.begin(standby, "other"))
	r.want(fs.EAGAIN, r.begin(standby, "files"))
	r.server.SetSessions([]uint64{standby, bystander})
	r.want(fs.EBUSY, r.begin(standby, "other"))
}

func TestForgottenClientsCannotReclaim(t *testing.T) {
	r := newExportRig(t)
	forget, before := &fspb.Export{Step: fspb.Export_STEP_FORGET}, r.look()
	rival := r.lock(bystander, ledger, ofProgram(locks.Exclusive))
	r.want(fs.EBUSY, r.step(bystander, forget))
	r.stopNFS()
	r.step(exporter, &fspb.Export{Step: fspb.Export_STEP_END})
	r.slow = true
	r.step(bystander, forget)
	r.waits(rival)
	r.slow = false
	r.want(fs.OK, rival)
	r.startServer(standby, bystander)
	r.want(fs.OK, r.begin(standby, "files"))
	if after := r.look(); after.GetEpoch() == before.GetEpoch() || after.GetReserved() > 0 {
		t.Errorf("the export is %v", after)
	}
}
