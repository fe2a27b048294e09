package servicecmd

import (
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func protectCommand(a *kit.App) *cobra.Command {
	q := &v1.ProtectServiceRequest{Site: &v1.ServiceSite{}}
	c := &cobra.Command{
		Use: "protect SERVICE --site SITE", Short: "Let another site stand by for a service", Args: kit.Args(1, 1),
		Long: `Let another site stand by for a service, which goes on running meanwhile.

Join the clusters with holdfast site join first. This checks both sites, copies
the data, and proves with a drill that the other site can start them.`,
		Example: "  holdfast service protect shop --site west --address 10.2.0.50/24 --automatic",
	}
	f := c.Flags()
	f.StringVar(&q.Site.Name, "site", "", "the other site")
	f.StringVar(&q.Site.Address, "address", "", "its address there, with prefix length (default: as here)")
	f.StringArrayVar(&q.Site.Disks, "disk", nil, "an empty disk there, as NODE:PATH (default: the pool)")
	f.StringSliceVar(&q.Site.Nodes, "node", nil, "a node that may run it there, beside those of the disks")
	automatic := f.Bool("automatic", false, "take over without a person; needs an arbiter")
	AcceptRecipeFlag(c, &q.AcceptRecipe)
	return withOperation(a, c, func(args []string) (proto.Message, error) {
		if q.Name = args[0]; q.Site.Name == "" {
			return nil, kit.Usage("name the other site with --site")
		}
		if f.Changed("automatic") {
			q.Site.Automatic = automatic
		}
		return q, nil
	})
}

func unprotectCommand(a *kit.App) *cobra.Command {
	q := &v1.UnprotectServiceRequest{}
	c := &cobra.Command{
		Use: "unprotect SERVICE", Short: "Keep a service at this site alone", Args: kit.Args(1, 1),
		Long: `Keep a service at this site alone. It goes on running meanwhile.

The other site deletes the service, and keeps its copy of the data.`,
		Example: "  holdfast service unprotect shop",
	}
	c.Flags().BoolVar(&q.Force, "force", false, "although the other site does not answer")
	return withOperation(a, c, func(args []string) (proto.Message, error) {
		q.Name = args[0]
		return q, nil
	})
}
