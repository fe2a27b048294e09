//go:build linux

package fsd

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/link"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/live"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/server"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/xfs"
	"github.com/holdfast-ha/holdfast/internal/linux/rights"
	"github.com/holdfast-ha/holdfast/internal/linux/thread"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
)

// startPatience is how long a server tries to start before it lets the next node try.
const startPatience = 5 * time.Second

// probeEvery is how often a server looks whether its volume still works.
const probeEvery = 2 * time.Second

type serverDaemon struct {
	*daemon
	gate   *identity.Gate
	volume *volume
	rt     *live.Runtime
	core   *server.Server
	// replayed: it has replayed XFS's log. A second replay could keep the device busy for the next try to mount it.
	replayed bool
}

// Serve is fs-server. It returns after one term, so that the next begins in a fresh process.
func Serve(ctx context.Context, o Options) error {
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	d, err := begin(life, mountdir.Server, o)
	if err != nil {
		return err
	}
	unix.Umask(0)
	thread.SlowMonitor(250 * time.Microsecond)
	s := &serverDaemon{daemon: d, volume: newVolume(d), rt: d.newRuntime(), gate: identity.NewGate(d.StateDir)}
	m, disk := s.start(ctx)
	if disk == nil {
		return nil
	}
	next, err := s.serve(ctx, m, disk)
	disk.Close()
	if errors.Is(context.Cause(ctx), supervise.ErrSuccessor) {
		return nil
	}
	s.giveUp(life, next)
	return err
}

// giveUp detaches the volume, and only then lets the cluster choose another server.
func (s *serverDaemon) giveUp(ctx context.Context, how *v1.ChangeMountedFSRequest) {
	for {
		err := s.volume.detach(ctx)
		if err == nil {
			break
		}
		s.Log.Warn("the volume can't be detached yet", "error", err)
		if how == nil || !pause(ctx, 100*time.Millisecond) {
			return // the agent tries again
		}
	}
	if how != nil {
		_, _ = s.change(ctx, how) // it fails only if this session has ended
	}
}

// start waits for this node's turn, and mounts XFS. It returns nil when ctx ends.
func (s *serverDaemon) start(ctx context.Context) (*v1.MountedFS, *xfs.Disk) {
	ours := func(r *v1.WatchMountedFSResponse) bool {
		m := r.GetMounted()
		return m.GetServer() == s.order.Session && state.SessionByID(m, s.order.Session).GetEnding() == ""
	}
	for since := (time.Time{}); s.await(ctx, ours) != nil; pause(ctx, 50*time.Millisecond) {
		if since.IsZero() {
			since = time.Now()
		}
		m, disk, err := s.tryStart(ctx)
		if err == nil {
			return m, disk
		}
		switch now, why := s.current(), s.whyHopeless(ctx, err); {
		case why != "":
			s.giveUp(ctx, &v1.ChangeMountedFSRequest{Kind: v1.ChangeMountedFSRequest_KIND_GIVE_UP, Why: why})
			<-ctx.Done()
		case now.GetServer() != s.order.Session, time.Since(since) > startPatience && len(now.GetSessions()) > 1:
			s.giveUp(ctx, &v1.ChangeMountedFSRequest{Kind: v1.ChangeMountedFSRequest_KIND_HAND_OVER})
			since = time.Time{}
		case err.Error() != now.GetTrouble() && ctx.Err() == nil:
			s.Log.Warn("the server can't start yet", "error", err)
			wait := &v1.ChangeMountedFSRequest{Kind: v1.ChangeMountedFSRequest_KIND_WAIT, Why: err.Error()}
			_, _ = s.change(ctx, wait) // the next try repeats it
		case time.Since(since) > time.Second:
			pause(ctx, 500*time.Millisecond)
		}
	}
	return nil, nil
}

// whyHopeless explains a failed start that no other server would do better; empty: waiting may help.
func (s *serverDaemon) whyHopeless(ctx context.Context, err error) string {
	snapshot := s.volume.snapshot(ctx)
	if snapshot.GetState() == states.SnapshotBroken || errors.Is(err, xfs.ErrUnreplayed) {
		source := snapshot.GetGroup() + "/" + snapshot.GetSource()
		name := strings.TrimPrefix(snapshot.GetName(), snapshot.GetSource()+".")
		return fmt.Sprintf("the checkpoint can't be read: %s; run holdfast fs checkpoint unmount %s %s",
			cmp.Or(snapshot.GetReason(), err.Error()), source, name)
	}
	if errors.Is(err, xfs.ErrUnusable) {
		return fmt.Sprintf("%v; run holdfast fs check %s", err, s.Volume)
	}
	return ""
}

func (s *serverDaemon) tryStart(ctx context.Context) (*v1.MountedFS, *xfs.Disk, error) {
	began := time.Now()
	device, err := s.volume.attach(ctx)
	if err != nil {
		return nil, nil, err
	}
	attaching := time.Since(began)
	// XFS and the clients' caches rely on a volume that nobody else changes.
	if xfs.IsReadOnly(device) && s.volume.snapshot(ctx) == nil {
		return nil, nil, errors.New(mountdir.OnSecondary)
	}
	if s.mayHaveCrashed() && !s.replayed && !xfs.IsReadOnly(device) {
		s.replayLog(device)
	}
	disk, err := xfs.Mount(device)
	if err != nil {
		return nil, nil, err
	}
	s.Log.Info("XFS is mounted", "attach", attaching, "mount", time.Since(began)-attaching)
	m, err := s.change(ctx, &v1.ChangeMountedFSRequest{Kind: v1.ChangeMountedFSRequest_KIND_START})
	if err == nil && m.GetServer() != s.order.Session {
		err = errors.New("the cluster has chosen another server")
	}
	if err != nil {
		disk.Close()
		return nil, nil, err
	}
	return m, disk, nil
}

// replayLog does in advance what the mount would do slowly: XFS needs seven requests, one after the other, for each
// sync of the last half minute.
func (s *serverDaemon) replayLog(device string) {
	err := blockdev.WithCache(device, xfs.ReplayLog)
	if s.replayed = err == nil; err != nil {
		s.Log.Warn("XFS's log can't be replayed through the cache", "error", err)
	}
}

func sessionIDs(m *v1.MountedFS) (ids []uint64) {
	for _, session := range m.GetSessions() {
		ids = append(ids, session.GetId())
	}
	return ids
}

// serve until the term ends. It returns what the cluster is to be told; nil: nothing.
func (s *serverDaemon) serve(ctx context.Context, m *v1.MountedFS, disk *xfs.Disk) (*v1.ChangeMountedFSRequest, error) {
	term, end := context.WithCancel(ctx)
	defer end()
	over := make(chan *v1.ChangeMountedFSRequest, 4)
	resign := func(why error) {
		kind := v1.ChangeMountedFSRequest_KIND_RESIGN
		if errors.Is(why, server.ErrRestored) {
			kind = v1.ChangeMountedFSRequest_KIND_GIVE_UP
		}
		over <- &v1.ChangeMountedFSRequest{Kind: kind, Why: why.Error()}
	}
	export, err := disk.Export()
	if err != nil {
		return &v1.ChangeMountedFSRequest{Kind: v1.ChangeMountedFSRequest_KIND_RESIGN, Why: err.Error()}, nil
	}
	s.rt.Do(func() {
		s.core = server.New(server.Config{
			Runtime: s.rt, Disk: disk, Number: m.GetNumber(), Age: disk.Age(), Resign: resign,
			Export: export, SetExport: disk.SetExport,
			Expel: func(session uint64) { go s.expel(term, session) },
		}, sessionIDs(m), disk.Hidden())
	})
	defer s.rt.Do(s.core.Stop)
	local, err := listen("unix", s.dir.Socket(mountdir.Server))
	if err != nil {
		return nil, err
	}
	defer local.Close()
	arrivals, err := listen("unixpacket", s.dir.Arrivals())
	if err != nil {
		return nil, err
	}
	defer arrivals.Close()
	holds, err := listen("unix", s.dir.Holds())
	if err != nil {
		return nil, err
	}
	defer holds.Close()
	go accept(holds, func(conn *net.UnixConn) { mountdir.ServeHold(conn, s.hold, s.resume) })
	go accept(local, func(conn *net.UnixConn) { s.talk(conn) })
	go accept(arrivals, s.admit)
	go s.tellReservations(term)
	go func() {
		s.followSessions(term, m.GetNumber())
		over <- nil
	}()
	go func() {
		s.rt.Do(func() { s.rt.Until(s.core.Serving) })
		s.Log.Info("all clients have recovered")
		_, _ = s.change(term, &v1.ChangeMountedFSRequest{Kind: v1.ChangeMountedFSRequest_KIND_SERVE})
		if master := s.awaitOtherMaster(term); master != 0 {
			over <- &v1.ChangeMountedFSRequest{Kind: v1.ChangeMountedFSRequest_KIND_HAND_OVER, OtherSession: master}
		}
	}()
	go func() { // else a file system that nobody uses would count as served without its volume
		for pause(term, probeEvery) {
			if err := disk.Probe(); errors.Is(err, unix.EIO) {
				resign(errors.New("its volume can't be read"))
				return
			}
		}
	}()
	how := <-over
	if how.GetKind() != v1.ChangeMountedFSRequest_KIND_RESIGN {
		disk.Flush(nil, false) // while the clients still work; so the unmount is quick
	}
	return how, nil
}

func (s *serverDaemon) hold() (ok bool) {
	s.rt.Do(func() { ok = s.core.Hold() == clusterfs.OK })
	return ok
}

func (s *serverDaemon) resume() (ok bool) {
	s.rt.Do(func() { ok = s.core.Resume() })
	return ok
}

// followSessions tells the core of the sessions, until ctx or the server's number ends.
func (s *serverDaemon) followSessions(ctx context.Context, number uint64) {
	s.await(ctx, func(r *v1.WatchMountedFSResponse) bool {
		if r.GetLastNumber() < number {
			return false
		}
		s.rt.Do(func() { s.core.SetSessions(sessionIDs(r.GetMounted())) })
		return r.GetMounted().GetNumber() != number
	})
}

// awaitOtherMaster returns the session of the disk group's master, once that is another one. XFS is fastest there.
// It must see that master twice. Otherwise the server could follow at once, and the two pauses would add up.
func (s *serverDaemon) awaitOtherMaster(ctx context.Context) (session uint64) {
	for seen := uint64(0); pause(ctx, time.Second); {
		other := state.SessionOf(s.current(), s.volume.master(ctx))
		switch {
		case other == nil, other.GetId() == s.order.Session, other.GetFailed(), other.GetEnding() != "":
			seen = 0
		case other.GetId() != seen:
			seen = other.GetId()
		case s.volume.opensAt(ctx, other.GetNode()):
			return seen
		default: // this node may be the last one with the key
			s.Log.Warn("the server stays here: the master can't unlock the volume", "master", other.GetNode())
			pause(ctx, keysAgain)
		}
	}
	return 0
}

func (s *serverDaemon) expel(ctx context.Context, session uint64) {
	m := s.current()
	if other := state.SessionByID(m, session); other != nil && other.GetEnding() == "" {
		why := fmt.Sprintf("its client has not reached the server on %s for %v",
			state.SessionByID(m, s.order.Session).GetNode(), server.Patience)
		_, _ = s.change(ctx, &v1.ChangeMountedFSRequest{
			Kind: v1.ChangeMountedFSRequest_KIND_EXPEL, OtherSession: session, Why: why,
		})
	}
}

// admit takes over another node's connection from vold.
func (s *serverDaemon) admit(from *net.UnixConn) {
	_, fds, err := rights.Receive(from, make([]byte, 1), 1)
	from.Close()
	if err != nil || len(fds) == 0 {
		return
	}
	file := os.NewFile(uintptr(fds[0]), "client")
	raw, err := net.FileConn(file)
	file.Close()
	if err != nil {
		return
	}
	defer raw.Close()
	id, err := identity.Papers(s.StateDir)
	if err != nil {
		s.Log.Error("this node can't prove who it is", "error", err)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), dialLimit)
	defer cancel()
	if conn := tls.Server(link.Socket(raw), nodeTLS(id, "")); conn.HandshakeContext(ctx) == nil {
		defer s.gate.WatchConn(conn)()
		s.talk(conn)
	}
}

func (s *serverDaemon) talk(conn net.Conn) {
	var end *server.Conn
	s.rt.Do(func() { end = s.core.Connect(link.New[*fspb.Reply](conn)) })
	_ = link.Receive(conn, func() *fspb.Request { return &fspb.Request{} }, func(q *fspb.Request) {
		s.rt.Do(func() {
			if s.core.Receive(end, q); s.core.IsQuick(q) {
				s.rt.RunStarted()
			}
		})
	})
	s.rt.Do(func() { s.core.Disconnect(end) })
}
