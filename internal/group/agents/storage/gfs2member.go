package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/dlm"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// The membership of a GFS2Mount in its lockspace, and the node's dlmd.

// lockspaceFinding is what the cluster knows of a mount.
type lockspaceFinding struct {
	name     string
	member   *v1.LockspaceMember
	revision uint64
	// Why the lockspace waits, and why this node has to be reset.
	trouble, expelled string
}

func (m gfs2Mount) lockspace(ctx context.Context) (f lockspaceFinding, _ error) {
	if m.Host.Cluster == nil {
		return f, nil
	}
	boot, err := dlm.Boot()
	if err != nil {
		return f, err
	}
	err = m.Host.Cluster.Read(ctx, func(s *statepb.State) {
		all := s.GetLockspaces()
		name, space := state.LockspaceOf(all, m.device)
		f = lockspaceFinding{
			name: name, member: proto.CloneOf(state.MemberOn(space, m.Host.Node)), revision: all.GetRevision(),
			trouble: state.LockspaceTrouble(space),
		}
		if entry := all.GetNodes()[m.Host.Node]; entry.GetBoot() == boot {
			f.expelled = entry.GetExpelled()
		}
	})
	return f, err
}

func (m gfs2Mount) submit(ctx context.Context, q *v1.ChangeLockspaceRequest) (err error) {
	if m.Host.Cluster == nil {
		return errors.New("this node is in no cluster")
	}
	if q.Boot, err = dlm.Boot(); err != nil {
		return err
	}
	return m.Host.Cluster.Submit(ctx, &statepb.Command{Change: &statepb.Command_ChangeLockspace{ChangeLockspace: q}})
}

func (m gfs2Mount) announce(ctx context.Context, name string) error {
	return m.submit(ctx, &v1.ChangeLockspaceRequest{
		Kind: v1.ChangeLockspaceRequest_KIND_ANNOUNCE, Lockspace: name, Node: m.Host.Node, Device: m.device,
	})
}

// awaitDaemon waits until dlmd runs and has prepared the kernel for an announced mount.
func (m gfs2Mount) awaitDaemon(ctx context.Context, name string) error {
	for told := ""; ; {
		f, err := m.lockspace(ctx)
		switch {
		case err != nil:
			return err
		case f.member == nil:
			return errors.New("the cluster has ended the new mount")
		case m.dir.Ready(name, f.member.GetNumber()) && len(m.daemon()) > 0:
			return nil
		case f.trouble != told:
			told = f.trouble
			m.Progress(told)
		}
		if err := m.startDaemon(ctx, f.revision); err != nil {
			return err
		}
		if !host.Rest(ctx, 20*time.Millisecond) {
			return errors.New(cmp.Or(f.trouble, gfs2.Daemon+" has not prepared the kernel"))
		}
	}
}

// endMembership waits until the kernel is rid of the file system, and sees to it that the cluster knows.
func (m gfs2Mount) endMembership(ctx context.Context) error {
	for {
		f, err := m.lockspace(ctx)
		if err != nil {
			return err
		}
		if !dlm.Has(f.name) {
			m.endStrayMembership(ctx, f)
			return nil
		}
		if f.member == nil {
			return nil
		}
		if !host.Rest(ctx, attachAgain) {
			return errors.New(cmp.Or(f.trouble, "the kernel still has the file system of "+m.device))
		}
	}
}

// endStrayMembership ends one that the kernel knows nothing of: the mount has failed early, or was of the last boot.
// Other nodes may wait for that. The next monitor tries again.
//
// f must be older than the look at the kernel. The log refuses the withdrawal of a member that has entered since.
func (m gfs2Mount) endStrayMembership(ctx context.Context, f lockspaceFinding) {
	if f.member == nil || dlm.Has(f.name) {
		return
	}
	q := &v1.ChangeLockspaceRequest{
		Kind: v1.ChangeLockspaceRequest_KIND_LEAVE, Lockspace: f.name, Member: f.member.GetNumber(),
	}
	if f.member.GetPhase() == state.Announced {
		q.Kind = v1.ChangeLockspaceRequest_KIND_WITHDRAW
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := m.submit(ctx, q); err != nil {
		m.Host.Log.Warn("the cluster still counts a mount of GFS2 on this node", "device", m.device, "error", err)
	}
}

// resetIfAbandoned resets a node whose dlmd can't do so: it has died, or it hangs and the node is expelled. The POSIX
// locks that it knew are lost, and the kernel can't unmount without it.
func (m gfs2Mount) resetIfAbandoned(ctx context.Context) error {
	if host.Missing(m.dir.Lock()) || !dlm.HasOurs() {
		return nil
	}
	if len(m.daemon()) == 0 && dlm.HasOurs() { // again: it ends by itself after the last unmount
		return dlm.Reset(gfs2.Daemon + " has died")
	}
	if f, _ := m.lockspace(ctx); f.expelled != "" { // the next call looks again
		return dlm.Reset(f.expelled)
	}
	return nil
}

// daemon returns the node's dlmd, or nothing.
func (m gfs2Mount) daemon() []host.Process {
	text, _ := os.ReadFile(m.dir.Lock()) // without the file there is none
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	st, err := host.ReadStat(pid)
	if argv := host.CommandLine(pid); err != nil || len(argv) < 2 || argv[1] != gfs2.Daemon || !st.Process.Alive() {
		return nil
	}
	return []host.Process{st.Process}
}

// dlmdStarts keeps two resources of a node from starting dlmd at once.
var dlmdStarts = host.State[*sync.Mutex]{New: func(*host.Host) *sync.Mutex { return &sync.Mutex{} }}

// startDaemon starts dlmd unless it runs. It stays out of the resource's control group, which ends with the lease.
func (m gfs2Mount) startDaemon(ctx context.Context, revision uint64) error {
	dlmdStarts.Of(m.Host).Lock()
	defer dlmdStarts.Of(m.Host).Unlock()
	if len(m.daemon()) > 0 {
		return nil
	}
	if why, err := os.ReadFile(m.dir.Failure()); err == nil {
		return errors.Join(errors.New(string(why)), os.Remove(m.dir.Failure()))
	}
	cmd := exec.Command(m.program(), gfs2.Daemon, "--state-dir", m.Host.StateDir, "--run-dir", m.Host.RunDir,
		"--revision", fmt.Sprint(revision))
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = os.Stderr, os.Stderr, &unix.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for len(m.daemon()) == 0 {
		select {
		case err := <-ended:
			if err != nil && host.Missing(m.dir.Failure()) {
				return fmt.Errorf("%s has not started: %w; the node's log says why", gfs2.Daemon, err)
			}
			return nil
		case <-ctx.Done():
			return fmt.Errorf("%s has not started: %w", gfs2.Daemon, context.Cause(ctx))
		case <-time.After(10 * time.Millisecond):
		}
	}
	return nil
}

func (m gfs2Mount) program() string {
	self, _ := os.Executable() // else the start fails, and says so
	return cmp.Or(m.Host.Program, self)
}

// call mounts or unmounts in a process of its own. Both wait for the cluster's log, and a clusterd that is killed in
// such a call could neither exit nor be replaced.
func (m gfs2Mount) call(ctx context.Context, args ...string) error {
	l := host.Launch{Argv: append([]string{m.program(), gfs2.Call}, args...)}
	o, err := m.RunToEnd(ctx, l)
	switch {
	case err != nil || o.Status == 0:
		return err
	case o.Status > 0 && o.Output == "":
		return unix.Errno(o.Status)
	}
	return o.Failure(l)
}
