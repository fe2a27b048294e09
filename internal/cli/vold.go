package cli

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/human"
)

// volumes has a client of each service of vold.
type volumes struct {
	*client
	fileSystems v1.FileSystemServiceClient
	paths       v1.PathServiceClient
	space       v1.SpaceServiceClient

	snapshots v1.SnapshotServiceClient

	sites    v1.SiteServiceClient
	replicas v1.ReplicaServiceClient
	messages v1.MessageServiceClient
	loads    v1.LoadServiceClient

	moves   v1.MoveServiceClient
	disks   v1.DiskServiceClient
	groups  v1.DiskGroupServiceClient
	volumes v1.VolumeServiceClient
	tasks   v1.TaskServiceClient
}

// beside is a socket in the directory of the node's API.
func (a *app) beside(name string) (string, error) {
	address := strings.TrimPrefix(cmp.Or(a.api, os.Getenv("HOLDFAST_API"), defaultAPI), "unix:")
	if strings.HasPrefix(address, "https:") {
		return "", &failure{code: errcode.Usage, message: "disk and volume commands work only on the local machine",
			next: "run the command on that machine, without --api or with the path of its unix socket"}
	}
	return filepath.Join(filepath.Dir(address), name), nil
}

const startVolumes = "volumes need holdfast volumed on their machine: run systemctl enable --now holdfast-volumes, " +
	"or in a cluster add a resource of type VolumeDaemon (docs/tasks/database.md)"

func (a *app) dialVolumes() (*volumes, error) {
	address, err := a.beside("vold.sock")
	if err != nil {
		return nil, err
	}
	h, base, err := a.transport(address)
	if err != nil {
		return nil, err
	}
	return &volumes{
		fileSystems: v1.NewFileSystemServiceClient(h, base),
		paths:       v1.NewPathServiceClient(h, base),
		space:       v1.NewSpaceServiceClient(h, base),

		snapshots: v1.NewSnapshotServiceClient(h, base),

		sites:    v1.NewSiteServiceClient(h, base),
		replicas: v1.NewReplicaServiceClient(h, base),
		messages: v1.NewMessageServiceClient(h, base),
		loads:    v1.NewLoadServiceClient(h, base),

		client:  &client{address: address, start: startVolumes},
		moves:   v1.NewMoveServiceClient(h, base),
		disks:   v1.NewDiskServiceClient(h, base),
		groups:  v1.NewDiskGroupServiceClient(h, base),
		volumes: v1.NewVolumeServiceClient(h, base),
		tasks:   v1.NewTaskServiceClient(h, base),
	}, nil
}

func (a *app) withVolumes(f func(ctx context.Context, v *volumes, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		v, err := a.dialVolumes()
		if err != nil {
			return err
		}
		return f(cmd.Context(), v, args)
	}
}

// completeVolumes completes the first argument with names that vold knows.
func (a *app) completeVolumes(names func(ctx context.Context, v *volumes) []string) completion {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveDefault // mostly paths
		}
		ctx, cancel := context.WithTimeout(commandContext(cmd), completeLimit)
		defer cancel()
		v, err := a.dialVolumes()
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		return names(ctx, v), cobra.ShellCompDirectiveNoFileComp
	}
}

func volumeNames(ctx context.Context, v *volumes) (names []string) {
	m, err := call(ctx, v.client, v.volumes.List, &v1.ListVolumesRequest{})
	if err != nil {
		return nil
	}
	for _, x := range m.GetVolumes() {
		names = append(names, x.GetGroup()+"/"+x.GetName())
	}
	return names
}

func diskGroupNames(ctx context.Context, v *volumes) []string {
	m, err := call(ctx, v.client, v.groups.List, &v1.ListDiskGroupsRequest{})
	if err != nil {
		return nil
	}
	return namesOf(m.GetGroups())
}

// sizeValue is a flag that takes "10G", "512M", "1.5TiB": powers of 1024.
type sizeValue int64

func (s *sizeValue) Type() string { return "size" }
func (s *sizeValue) String() string {
	if *s == 0 {
		return "0" // help leaves that out
	}
	return size(int64(*s))
}
func (s *sizeValue) Set(text string) error {
	n, err := parseSize(text)
	*s = sizeValue(n)
	return err
}

func parseSize(text string) (int64, error) {
	n, err := human.ParseSize(text)
	if err != nil {
		return 0, usage("%v", err)
	}
	return n, nil
}

func size(n int64) string { return human.Size(n) }
