package guestcmd

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/guest/p2v"
)

func guestRevertCommand(a *kit.App) *cobra.Command {
	var resume string
	var sshOptions []string
	c := a.WithOutput(&cobra.Command{
		Use: "revert NAME", Short: "Go back from an imported guest to its source", Args: kit.Args(1, 1),
		Long: `Stop an imported guest and disable its group, so that its source may run again.
What the guest has written stays in its volumes, and is not copied back.`,
		ValidArgsFunction: a.Complete(kit.GroupNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			name := args[0]
			source, err := sourceOf(ctx, a, c, name)
			if err != nil {
				return err
			}
			machine, _, err := p2v.Locate(source, sshOptions)
			if err != nil {
				return err
			}
			if err := retire(ctx, a, c, name); err != nil {
				return withNext(err, "the guest may still run, so leave its source off")
			}
			done := name + " is offline and disabled"
			if resume == "" {
				return a.Did(name, done+"; you may start its source, "+source)
			}
			if _, err := machine.Run(ctx, resume); err != nil {
				return withNext(err, done+"; start its source yourself")
			}
			return a.Did(name, done+"; its source runs again")
		}),
	})
	c.Flags().StringVar(&resume, "resume", "", "shell command that then starts the services of the source")
	sshOptionFlag(c, &sshOptions)
	return c
}

// sourceOf a guest's first volume.
func sourceOf(ctx context.Context, a *kit.App, c *kit.Client, name string) (string, error) {
	v, err := a.DialVolumes()
	if err != nil {
		return "", err
	}
	m, err := kit.Call(ctx, c, c.Resources.List, &v1.ListResourcesRequest{Group: name})
	if err != nil {
		return "", err
	}
	for _, r := range m.Resources {
		if disks := strings.Fields(r.Resource.Attributes["Volumes"]); len(disks) > 0 {
			m, err := kit.Call(ctx, v.Client, v.Volumes.Show, &v1.ShowVolumeRequest{Volume: disks[0]})
			if source := m.GetVolume().GetTags()[importedTag]; source != "" || err != nil {
				return source, err
			}
		}
	}
	return "", &kit.Failure{Code: errcode.Invalid, Message: "group " + name + " is not an imported guest"}
}

// retire a group: it runs nowhere, and does not start again.
func retire(ctx context.Context, a *kit.App, c *kit.Client, name string) error {
	q := &v1.DisableGroupRequest{Group: name, Reason: "went back to the source of its import"}
	if _, err := kit.Call(ctx, c, c.Groups.Disable, q); err != nil {
		return err
	}
	m, err := kit.Call(ctx, c, c.Groups.Offline, &v1.OfflineGroupRequest{Group: name})
	if err != nil {
		return err
	}
	p := &kit.Progress{A: a}
	defer p.End()
	end, err := a.Follow(ctx, c, m.Operation, p, "")
	if err == nil && end.State != v1.OperationState_OPERATION_STATE_DONE {
		return &kit.Failure{Code: errcode.Failed, Message: kit.OperationName(end) + " failed: " + end.Message}
	}
	return err
}
