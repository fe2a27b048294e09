package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/guest/p2v"
)

func (a *app) guestRevertCommand() *cobra.Command {
	var resume string
	var sshOptions []string
	c := a.withOutput(&cobra.Command{
		Use: "revert NAME", Short: "Go back from an imported guest to its source", Args: args(1, 1),
		Long: `Stop an imported guest and disable its group, so that its source may run again.
What the guest has written stays in its volumes, and is not copied back.`,
		ValidArgsFunction: a.complete(groupNames),
		RunE: a.run(func(ctx context.Context, c *client, args []string) error {
			name := args[0]
			source, err := a.sourceOf(ctx, c, name)
			if err != nil {
				return err
			}
			machine, _, err := p2v.Locate(source, sshOptions)
			if err != nil {
				return err
			}
			if err := a.retire(ctx, c, name); err != nil {
				return withNext(err, "the guest may still run, so leave its source off")
			}
			done := name + " is offline and disabled"
			if resume == "" {
				return a.did(name, done+"; you may start its source, "+source)
			}
			if _, err := machine.Run(ctx, resume); err != nil {
				return withNext(err, done+"; start its source yourself")
			}
			return a.did(name, done+"; its source runs again")
		}),
	})
	c.Flags().StringVar(&resume, "resume", "", "shell command that then starts the services of the source")
	sshOptionFlag(c, &sshOptions)
	return c
}

// sourceOf a guest's first volume.
func (a *app) sourceOf(ctx context.Context, c *client, name string) (string, error) {
	v, err := a.dialVolumes()
	if err != nil {
		return "", err
	}
	m, err := call(ctx, c, c.resources.List, &v1.ListResourcesRequest{Group: name})
	if err != nil {
		return "", err
	}
	for _, r := range m.Resources {
		if disks := strings.Fields(r.Resource.Attributes["Volumes"]); len(disks) > 0 {
			m, err := call(ctx, v.client, v.volumes.Show, &v1.ShowVolumeRequest{Volume: disks[0]})
			if source := m.GetVolume().GetTags()[importedTag]; source != "" || err != nil {
				return source, err
			}
		}
	}
	return "", &failure{code: errcode.Invalid, message: "group " + name + " is no imported guest"}
}

// retire a group: it runs nowhere, and does not start again.
func (a *app) retire(ctx context.Context, c *client, name string) error {
	q := &v1.DisableGroupRequest{Group: name, Reason: "went back to the source of its import"}
	if _, err := call(ctx, c, c.groups.Disable, q); err != nil {
		return err
	}
	m, err := call(ctx, c, c.groups.Offline, &v1.OfflineGroupRequest{Group: name})
	if err != nil {
		return err
	}
	p := &progress{a: a}
	defer p.end()
	end, err := a.follow(ctx, c, m.Operation, p, "")
	if err == nil && end.State != v1.OperationState_OPERATION_STATE_DONE {
		return &failure{code: errcode.Failed, message: operationName(end) + " failed: " + end.Message}
	}
	return err
}
