package cli

import (
	"context"
	"io"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/node/servicemap"
)

func (a *app) mapCommand() *cobra.Command {
	c := a.withOutput(&cobra.Command{
		Use: "map [GROUP|RESOURCE|PATH|VOLUME|DISK|NODE]", Args: args(0, 1), ValidArgsFunction: a.complete(groupNames),
		Short: "Show what a service stands on, down to disks and nodes, and whom each loss would hit",
		Example: `  holdfast map shop
  holdfast map /srv/db -o json
  holdfast map disk:data/d1 -o svg`,
		RunE: a.run(func(ctx context.Context, c *client, args []string) error {
			m, err := call(ctx, c, c.maps.Show, &v1.ShowMapRequest{Target: strings.Join(args, "")})
			if err != nil {
				return err
			}
			if a.output == "svg" {
				_, err := a.Out.Write(servicemap.SVG(m))
				return err
			}
			return a.show("map/1", m, func(w io.Writer) {
				heading(w, m.GetSource())
				servicemap.WriteText(w, m)
			})
		}),
	})
	c.Flag("output").Usage = "output format: table, json, yaml or svg"
	usual := c.PreRunE
	c.PreRunE = func(c *cobra.Command, args []string) error {
		if given := a.output; given != "svg" && usual(c, args) != nil {
			return usage("-o %s: use table, json, yaml or svg", given).hint(c)
		}
		return nil
	}
	return c
}
