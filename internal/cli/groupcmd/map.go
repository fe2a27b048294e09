package groupcmd

import (
	"context"
	"io"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/node/servicemap"
)

func mapCommand(a *kit.App) *cobra.Command {
	c := a.WithOutput(&cobra.Command{
		Use: "map [GROUP|RESOURCE|PATH|VOLUME|DISK|NODE]", Args: kit.Args(0, 1),
		ValidArgsFunction: a.Complete(kit.GroupNames),
		Short:             "Show what a service needs, down to disks and nodes, and what each loss would stop",
		Example: `  holdfast map shop
  holdfast map /srv/db -o json
  holdfast map disk:data/d1 -o svg`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			target := strings.Join(args, "")
			m, err := kit.Call(ctx, c, c.Maps.Show, &v1.ShowMapRequest{Target: target})
			if err != nil && kit.FailureOf(err).Code == errcode.Unreachable {
				m, err = mapOfMachine(ctx, a, target, err)
			}
			if err != nil {
				return err
			}
			if a.Output == "svg" {
				_, err := a.Out.Write(servicemap.SVG(m))
				return err
			}
			return a.Show("map/1", m, func(w io.Writer) {
				kit.Heading(w, m.GetSource())
				servicemap.WriteText(w, m)
			})
		}),
	})
	c.Flag("output").Usage = "output format: table, json, yaml or svg"
	usual := c.PreRunE
	c.PreRunE = func(c *cobra.Command, args []string) error {
		if given := a.Output; given != "svg" && usual(c, args) != nil {
			return kit.Usage("-o %s: use table, json, yaml or svg", given).Hint(c)
		}
		return nil
	}
	return c
}
