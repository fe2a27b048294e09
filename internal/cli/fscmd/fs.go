// Package fscmd has the commands for cluster file systems: holdfast fs.
//
// A file system is a volume with XFS, and a parallel group with a CFSMount resource. The commands make and change
// these two, so all that knows groups and volumes knows file systems too.
package fscmd

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
)

// Command is holdfast fs.
func Command(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "fs", Short: "Mount one file system on several nodes"},
		create(a), list(a), show(a), mount(a), unmount(a), grow(a), check(a), quota(a), checkpoint(a),
		forgetClients(a), remove(a))
}

// run is one command on one file system.
type run struct {
	*kit.App
	cluster *kit.Client
	fs      *v1.ClusterFS
}

// withFS makes a command whose first argument names a file system.
func withFS(a *kit.App, c *cobra.Command, do func(ctx context.Context, r run, more []string) error) *cobra.Command {
	c.ValidArgsFunction = a.CompleteVolumes(kit.VolumeNames)
	c.RunE = a.WithClient(func(ctx context.Context, cluster *kit.Client, args []string) error {
		r := run{App: a, cluster: cluster}
		if err := r.find(ctx, args[0]); err != nil {
			return err
		}
		return do(ctx, r, args[1:])
	})
	return a.WithOutput(c)
}

// find a file system by its volume, or by its mount point.
func (r *run) find(ctx context.Context, name string) error {
	all, err := kit.Call(ctx, r.cluster, r.cluster.ClusterFS.List, &v1.ListClusterFSRequest{})
	if err != nil {
		return err
	}
	var names []string
	var found []*v1.ClusterFS
	for _, fs := range all.GetFileSystems() {
		at := func(m *v1.ClusterFSMount) bool {
			return slices.Contains([]string{m.GetMountPoint(), m.GetNextMountPoint()}, filepath.Clean(name))
		}
		if fs.GetVolume() == name || slices.ContainsFunc(fs.GetMounts(), at) {
			found = append(found, fs)
		}
		names = append(names, fs.GetVolume())
	}
	switch len(found) {
	case 0:
		return kit.NotThere("cluster file system", name, names)
	case 1:
		r.fs = found[0]
		return nil
	}
	return kit.Usage("%s and %s are both mounted at %s: name the volume", found[0].Volume, found[1].Volume, name)
}

func conflict(format string, args ...any) *kit.Failure {
	return &kit.Failure{Code: errcode.Conflict, Message: fmt.Sprintf(format, args...)}
}

// nodes returns the nodes of some of the mounts.
func nodes(fs *v1.ClusterFS, wanted func(*v1.ClusterFSMount) bool) (names []string) {
	for _, m := range fs.GetMounts() {
		if wanted(m) && !slices.Contains(names, m.GetNode()) {
			names = append(names, m.GetNode())
		}
	}
	return names
}

// requireUnmounted refuses while any node has a session.
func (r run) requireUnmounted() error {
	if err := r.requireNoLostMount(nil); err != nil {
		return err
	}
	using := nodes(r.fs, func(m *v1.ClusterFSMount) bool { return m.GetSession() != 0 })
	if len(using) > 0 {
		return conflict("%s is mounted on %s", r.fs.GetVolume(), strings.Join(using, ", ")).
			Then("unmount it first: holdfast fs unmount " + r.fs.GetVolume())
	}
	return nil
}

// ask the server, and wait for it if it is moving. It does that by itself, such as soon after the first mount.
func (r run) ask(ctx context.Context, q *fspb.Request) (*fspb.Reply, error) {
	const patience = 15 * time.Second
	began := time.Now()
	err := r.Wait(ctx, func(p *kit.Progress) (bool, error) {
		if err := r.find(ctx, r.fs.GetVolume()); err != nil || r.fs.GetTrouble() == "" {
			return true, err
		}
		p.Show(fmt.Sprintf("waiting for %s: %s", r.fs.GetVolume(), r.fs.GetTrouble()))
		return time.Since(began) > patience, nil
	})
	if err != nil {
		return nil, err
	}
	return r.askNow(ctx, q)
}

// askNow asks the server through this node's mount. It fails at once if there is no server.
func (r run) askNow(ctx context.Context, q *fspb.Request) (*fspb.Reply, error) {
	volume, mounting := r.fs.GetVolume(), nodes(r.fs, (*v1.ClusterFSMount).GetMounted)
	if len(mounting) == 0 {
		return nil, conflict("no node mounts %s", volume).Then("mount it first: holdfast fs mount " + volume)
	}
	if trouble := r.fs.GetTrouble(); trouble != "" {
		return nil, conflict("%s has no server now: %s", volume, trouble)
	}
	elsewhere := conflict("only root on a node that mounts %s can ask its server", volume).
		Then("run this command on " + mounting[0])
	runDir, err := r.Beside("")
	if err != nil {
		return nil, elsewhere
	}
	ctx, cancel := context.WithTimeout(ctx, kit.CallLimit)
	defer cancel()
	reply, err := mountdir.Ask(ctx, mountdir.Of(runDir, volume), q)
	switch {
	case ctx.Err() != nil:
		return nil, conflict("the server of %s does not answer", volume)
	case err != nil:
		return nil, elsewhere
	case reply.GetErrno() != 0:
		return nil, unix.Errno(reply.GetErrno())
	}
	return reply, nil
}
