// Package fscmd has the commands for cluster file systems: holdfast fs.
package fscmd

import (
	"context"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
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
	r.fs, err = fsconfig.Find(all.GetFileSystems(), name)
	return err
}

// rehearse prints the plan of an operation.
func (r run) rehearse(ctx context.Context, q proto.Message) error {
	plan, err := kit.Plan(ctx, r.cluster, q, nil)
	if err != nil {
		return err
	}
	return r.ShowRehearsal(plan.GetNotes())
}

// runAndSay prints how an operation has ended.
func (r run) runAndSay(ctx context.Context, q proto.Message) error {
	if r.Rehearses {
		return r.rehearse(ctx, q)
	}
	done, err := r.Run(ctx, r.cluster, q, nil, nil)
	if err != nil {
		return err
	}
	return r.Did(r.fs.GetVolume(), done.GetMessage())
}

// runAndShow prints a file system after an operation.
func (r run) runAndShow(ctx context.Context, q proto.Message, volume string) error {
	if r.Rehearses {
		return r.rehearse(ctx, q)
	}
	if _, err := r.Run(ctx, r.cluster, q, nil, nil); err != nil {
		return err
	}
	if err := r.find(ctx, volume); err != nil {
		return err
	}
	return r.show(ctx)
}
