package compat

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/cli/compat/cfs"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/pacemaker"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/serviceguard"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/vcs"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// A product is the tools of one product.
type product struct {
	name, Title string
	Tools       []tool.Command
}

func Products() []product {
	return []product{
		{"vcs", "Veritas Cluster Server", vcs.Tools()},
		{"cfs", "Veritas Cluster File System", cfs.Tools()},
		{"serviceguard", "Serviceguard", serviceguard.Tools()},
		{"pacemaker", "Pacemaker", pacemaker.Tools()},
	}
}

func CompatTools() (all []tool.Command) {
	for _, f := range Products() {
		all = append(all, f.Tools...)
	}
	return all
}

func Commands(a *kit.App) []*cobra.Command {
	all := []*cobra.Command{compatCommand(a)}
	for _, t := range CompatTools() {
		all = append(all, &cobra.Command{Use: t.Name, Short: t.Short, Hidden: true, DisableFlagParsing: true,
			RunE: func(c *cobra.Command, args []string) error { return tool.RunCompat(c.Context(), a, t, args) }})
	}
	return all
}
