package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
)

// The session and the daemons of a CFSMount. The daemons run in the resource's control group, so guard ends them with
// the lease.

// record returns what the cluster knows of the file system; nil: nothing.
func (m cfsMount) record(ctx context.Context) (record *v1.MountedFS) {
	if m.Host.Cluster != nil {
		_ = m.Host.Cluster.Read(ctx, func(s *statepb.State) { record = proto.CloneOf(s.GetMounted()[m.volume]) })
	}
	return record
}

func (m cfsMount) submit(ctx context.Context, q *v1.ChangeMountedFSRequest) error {
	if m.Host.Cluster == nil {
		return errors.New("this node is in no cluster")
	}
	q.Volume = m.volume
	return m.Host.Cluster.Submit(ctx, &statepb.Command{Change: &statepb.Command_ChangeMounted{ChangeMounted: q}})
}

// reportUnsynced tells the cluster that this node drops the writes that no server can take any more.
func (m cfsMount) reportUnsynced(ctx context.Context) {
	event := &v1.Event{
		Severity: v1.Severity_SEVERITY_WARNING, Code: "fs.unsynced", Node: m.Host.Node, Resource: m.Resource,
		Object: m.volume,
		Message: fmt.Sprintf("%s unmounts %s without a sync, and drops writes that no program has synced: %s",
			m.Host.Node, m.volume, mountdir.OnSecondary),
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	note := &statepb.Command_Note{Note: &statepb.Note{Events: []*v1.Event{event}}}
	if err := m.Host.Cluster.Submit(ctx, &statepb.Command{Change: note}); err != nil {
		m.Host.Log.Warn(event.Message, "error", err)
	}
}

func (m cfsMount) beginSession(ctx context.Context) (uint64, error) {
	err := m.submit(ctx, &v1.ChangeMountedFSRequest{Kind: v1.ChangeMountedFSRequest_KIND_MOUNT, Node: m.Host.Node})
	if err != nil {
		return 0, err
	}
	session := state.SessionOf(m.record(ctx), m.Host.Node)
	if session == nil {
		return 0, errors.New("the cluster has ended the new session")
	}
	return session.GetId(), nil
}

// endStraySession ends this node's session if no resource here has the mount. The next monitor tries again. Without a
// lease the node can't, and the cluster ends the session with the node's membership.
func (m cfsMount) endStraySession(ctx context.Context) {
	session := state.SessionOf(m.record(ctx), m.Host.Node)
	if session == nil || !host.Missing(string(m.dir)) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	err := m.releaseVolume(ctx)
	if err != nil && ctx.Err() == nil {
		// The device may refuse what is left in its cache, as after a takeover. Nothing flushed is in there.
		err = Detach(ctx, m.Host, m.volume, true)
	}
	if err == nil {
		err = m.submit(ctx, &v1.ChangeMountedFSRequest{
			Kind: v1.ChangeMountedFSRequest_KIND_UNMOUNT, Session: session.GetId(),
		})
	}
	if err != nil {
		m.Host.Log.Warn("the node still has a session of a cluster file system", "volume", m.volume, "error", err)
	}
}

func (m cfsMount) program() string {
	self, _ := os.Executable() // else the start fails, and says so
	return cmp.Or(m.Host.Program, self)
}

func (m cfsMount) startKeeper() error {
	m.Host.Watcher.Bury(m.Record().Main)
	argv := []string{m.program(), mountdir.Keeper, "--state-dir", m.Host.StateDir, "--run-dir", m.Host.RunDir, m.volume}
	child, err := m.Start(host.Launch{Argv: argv, Service: true}, false)
	if err != nil {
		return err
	}
	defer child.Release()
	st, err := host.ReadStat(child.Pid)
	if err == nil {
		err = m.Host.Watcher.Child(st.Process, m.Key())
	}
	if err != nil {
		return err
	}
	return m.Save(host.Record{Main: st.Process, Session: st.Session})
}

// abortIfKilled fails the mount's requests once somebody has killed all its daemons. A keeper that waits for its dead
// client can't exit before that, and would count as alive. At the lease's end guard does this itself.
func (m cfsMount) abortIfKilled() {
	members, err := m.Members()
	if err != nil || slices.ContainsFunc(members, func(p host.ProcStat) bool { return !p.Killed }) {
		return
	}
	if device, known := m.kernelDevice(); known {
		_ = fuse.Abort(device) // the next monitor tries again
	}
}

// tendKeeper replaces a keeper that has died, or that is older than this clusterd. The new one replaces the other two.
func (m cfsMount) tendKeeper(ctx context.Context) error {
	keeper := m.Record().Main
	if keeper.Alive() && sameFile("/proc/self/exe", m.program()) &&
		!sameFile("/proc/self/exe", fmt.Sprintf("/proc/%d/exe", keeper.Pid)) {
		if err := cmp.Or(keeper.Signal(unix.SIGTERM), keeper.WaitGone(ctx)); err != nil {
			return err
		}
	}
	if keeper.Alive() {
		return nil
	}
	return m.startKeeper()
}

func sameFile(a, b string) bool {
	one, errA := os.Stat(a)
	other, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(one, other)
}

// stopKeeper has the daemons make all writes durable, and end.
func (m cfsMount) stopKeeper(ctx context.Context) error {
	if err := m.sync(ctx); err != nil {
		return fmt.Errorf("writes are not durable yet: %w", err)
	}
	keeper := m.Record().Main
	if !keeper.Alive() {
		return nil
	}
	// A server whose volume hangs does not end. Nothing is lost if it is killed.
	patient, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if err := keeper.Signal(unix.SIGINT); err != nil {
		return err
	}
	_ = keeper.WaitGone(patient)
	return nil
}

// killDaemons fails the volume's requests if the server waits for them, since it can't die before they end.
func (m cfsMount) killDaemons(ctx context.Context) error {
	patient, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	if m.Kill(patient) == nil {
		return nil
	}
	if err := Detach(ctx, m.Host, m.volume, true); err != nil {
		return fmt.Errorf("fs-server waits for its volume, which can't be detached: %w", err)
	}
	return m.Kill(ctx)
}

// sync waits until some client has made all writes durable, or none will come any more.
func (m cfsMount) sync(ctx context.Context) error {
	for {
		_, err := mountdir.Ask(ctx, m.dir, &fspb.Request{Op: &fspb.Request_Flush{Flush: &fspb.Flush{}}})
		if err == nil || !m.Record().Main.Alive() {
			return nil
		}
		if !host.Rest(ctx, 10*time.Millisecond) {
			return errors.New(cmp.Or(m.dir.Noted(mountdir.Waiting), "the server does not answer"))
		}
	}
}

// tryToSync saves what it can before a clean, in a moment.
func (m cfsMount) tryToSync(ctx context.Context) {
	if m.ordered() && m.Record().Main.Alive() {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		_ = m.sync(ctx)
	}
}

// daemons returns the numbers of the resource's own processes.
func (m cfsMount) daemons() (pids []int) {
	members, _ := m.Members() // else they count as users of the mount
	for _, p := range members {
		pids = append(pids, p.Pid)
	}
	return pids
}

// kernelDevice returns the number by which the kernel knows the mount, also after it has lost its place.
func (m cfsMount) kernelDevice() (device uint64, known bool) {
	if f, err := m.look(); err == nil && f.own >= 0 {
		return f.stack[f.own].Device(), true
	}
	// The kernel gives the number to another mount once nobody has this one. Until then the keeper has it.
	device, err := strconv.ParseUint(m.dir.Noted(mountdir.Device), 10, 64)
	return device, err == nil && m.ordered() && m.Record().Main.Alive()
}

// endOtherUsers kills the processes that have files of the mount open through whatever path, as in containers.
func (m cfsMount) endOtherUsers(ctx context.Context, kill bool) error {
	device, known := m.kernelDevice()
	if !known {
		return nil
	}
	m.spare = m.daemons()
	users, err := m.find(mountSearch{point: m.point, devices: [][2]uint32{{unix.Major(device), unix.Minor(device)}}})
	if err != nil || len(users) == 0 {
		return err
	}
	return m.end(ctx, users, kill, 0)
}
