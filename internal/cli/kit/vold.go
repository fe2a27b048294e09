package kit

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/human"
)

// VolumeClient has a client of each service of vold.
type VolumeClient struct {
	*Client
	FileSystems apiclient.FileSystemService
	Paths       apiclient.PathService
	Space       apiclient.SpaceService
	Rehearsals  apiclient.RehearsalService

	Snapshots apiclient.SnapshotService

	Sites    apiclient.SiteService
	Replicas apiclient.ReplicaService
	Messages apiclient.MessageService
	Loads    apiclient.LoadService

	Moves   apiclient.MoveService
	Tiers   apiclient.TierService
	Disks   apiclient.DiskService
	Groups  apiclient.DiskGroupService
	Volumes apiclient.VolumeService
	Keys    apiclient.VolumeKeyService
	Tasks   apiclient.TaskService

	// HTTP and URL reach vold, for a client of another kind.
	HTTP *http.Client
	URL  string
	// Remote: vold runs on another machine.
	Remote bool
}

// Remote says whether another machine answers.
func (a *App) Remote() bool { return a.Site != "" || strings.HasPrefix(a.address(), "https:") }

// Beside is a file in the directory of the node's API. Commands that need one are listed in docs/tasks/api.md.
func (a *App) Beside(name string) (string, error) {
	if a.Remote() {
		return "", Usage("this command works only on the node itself").
			Then("run it there, without --api or with the path of its unix socket")
	}
	return filepath.Join(filepath.Dir(strings.TrimPrefix(a.address(), "unix:")), name), nil
}

const startVolumes = "volumes need holdfast volumed on their machine: run systemctl enable --now holdfast-volumes, " +
	"or in a cluster add a resource of type VolumeDaemon (docs/tasks/database.md)"

// DialVolumes reaches vold at its own socket, which needs no cluster. For other machines clusterd passes the calls on.
func (a *App) DialVolumes() (*VolumeClient, error) {
	address, start := a.address(), ""
	if socket, err := a.Beside("vold.sock"); err == nil {
		address, start = socket, startVolumes
	}
	h, base, err := a.transportToSite(address)
	if err != nil {
		return nil, err
	}
	return &VolumeClient{
		FileSystems: apiclient.NewFileSystemService(h, base),
		Paths:       apiclient.NewPathService(h, base),
		Space:       apiclient.NewSpaceService(h, base),
		Rehearsals:  apiclient.NewRehearsalService(h, base),

		Snapshots: apiclient.NewSnapshotService(h, base),

		Sites:    apiclient.NewSiteService(h, base),
		Replicas: apiclient.NewReplicaService(h, base),
		Messages: apiclient.NewMessageService(h, base),
		Loads:    apiclient.NewLoadService(h, base),

		Client: &Client{Address: address, start: start, conn: apiclient.NewConn(h, base),
			Runs: apiclient.NewRunService(h, base)},
		Moves:   apiclient.NewMoveService(h, base),
		Tiers:   apiclient.NewTierService(h, base),
		Disks:   apiclient.NewDiskService(h, base),
		Groups:  apiclient.NewDiskGroupService(h, base),
		Volumes: apiclient.NewVolumeService(h, base),
		Keys:    apiclient.NewVolumeKeyService(h, base),
		Tasks:   apiclient.NewTaskService(h, base),

		HTTP:   h,
		URL:    base,
		Remote: a.Remote(),
	}, nil
}

func (a *App) WithVolumes(
	f func(ctx context.Context, v *VolumeClient, args []string) error,
) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		v, err := a.DialVolumes()
		if err != nil {
			return err
		}
		return f(cmd.Context(), v, args)
	}
}

// CompleteVolumes completes the first argument with names that vold knows.
func (a *App) CompleteVolumes(names func(ctx context.Context, v *VolumeClient) []string) Completion {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveDefault // mostly paths
		}
		ctx, cancel := context.WithTimeout(CommandContext(cmd), CompleteLimit)
		defer cancel()
		v, err := a.DialVolumes()
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		return names(ctx, v), cobra.ShellCompDirectiveNoFileComp
	}
}

func VolumeNames(ctx context.Context, v *VolumeClient) (names []string) {
	m, err := Call(ctx, v.Client, v.Volumes.List, &v1.ListVolumesRequest{})
	if err != nil {
		return nil
	}
	for _, x := range m.GetVolumes() {
		names = append(names, x.GetGroup()+"/"+x.GetName())
	}
	return names
}

func DiskGroupNames(ctx context.Context, v *VolumeClient) []string {
	m, err := Call(ctx, v.Client, v.Groups.List, &v1.ListDiskGroupsRequest{})
	if err != nil {
		return nil
	}
	return NamesOf(m.GetGroups())
}

// SizeValue is a flag that takes "10G", "512M", "1.5TiB": powers of 1024.
type SizeValue int64

func (s *SizeValue) Type() string { return "size" }
func (s *SizeValue) String() string {
	if *s == 0 {
		return "0" // help leaves that out
	}
	return Size(int64(*s))
}
func (s *SizeValue) Set(text string) error {
	n, err := ParseSize(text)
	*s = SizeValue(n)
	return err
}

func ParseSize(text string) (int64, error) {
	n, err := human.ParseSize(text)
	if err != nil {
		return 0, Usage("%v", err)
	}
	return n, nil
}

func Size(n int64) string { return human.Size(n) }

// RotateSiteKey replaces the key of a disk group. It fails while another site may still accept the old one.
func (v *VolumeClient) RotateSiteKey(ctx context.Context, group string) error {
	m, err := Call(ctx, v.Client, v.Sites.RotateKey, &v1.RotateSiteKeyRequest{Group: group})
	if untold := m.GetUntold(); len(untold) > 0 {
		return &Failure{Code: errcode.WaitedTooLong, Next: "the group tells them every minute",
			Message: "the key is replaced, but some may still accept the old one: " + strings.Join(untold, "; ")}
	}
	return err
}

// HasVolumes says whether a volume manager has run on this machine since it booted.
func (a *App) HasVolumes() bool {
	lock, _ := a.Beside("vold.lock")
	_, err := os.Stat(lock)
	return err == nil
}
