package kit

import (
	"context"
	"fmt"
	"io"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

// WithRehearsal gives a command the flag --dry-run, which sets [App.Rehearses].
func (a *App) WithRehearsal(c *cobra.Command) *cobra.Command {
	c.Flags().BoolVar(&a.Rehearses, "dry-run", false, "only check, and say what would change")
	return c
}

// Rehearse has vold take a request through its checks, and shows what it would change.
func (a *App) Rehearse(ctx context.Context, v *VolumeClient, q proto.Message, more ...string) error {
	command, err := anypb.New(q)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, CallLimit)
	defer cancel()
	answer, err := v.Rehearsals.Rehearse(ctx, &v1.RehearseCommandRequest{Command: command})
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		return &Failure{Code: errcode.Conflict, Message: "vold is of an older release, which has no such dry run",
			Next: "finish the upgrade, or run the command without --dry-run"}
	}
	if err != nil {
		return v.Failed(err)
	}
	return a.ShowRehearsal(append(answer.Changes, more...))
}

// ShowRehearsal prints what a command would change.
func (a *App) ShowRehearsal(changes []string) error {
	return a.Show("rehearsal/1", &v1.RehearseCommandResponse{Changes: changes}, func(w io.Writer) {
		for _, change := range changes {
			fmt.Fprintln(w, change)
		}
		if len(changes) == 0 {
			fmt.Fprintln(w, "The command would succeed, and would change no setting.")
		}
		fmt.Fprintln(w, "Nothing was changed: --dry-run.")
	})
}
