package servicecmd

import (
	"context"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

func createCommand(a *kit.App) *cobra.Command {
	q := &v1.CreateServiceRequest{}
	var settings []string
	var encrypting kit.Encrypting
	r := runner{App: a}
	c := &cobra.Command{
		Use: "create RECIPE NAME", Short: "Make a service that survives the loss of a node", Args: kit.Args(2, 2),
		Long: `Make a service that survives the loss of a node.

It checks all nodes, shows its plan, and asks before it erases or stops
anything. Then it makes what is missing, starts the service, and prints the line
that a client needs. After an interruption, the same command goes on.

With --size and without --disk, the space comes from the pool: see holdfast pool.

holdfast service recipes lists the recipes and their parameters. A RECIPE with a
slash is a file.`,
		Example: `  holdfast service create postgresql shop --size 100G --address 10.0.1.100/24
  holdfast service create unit wiki --disk n1:/dev/sdc --disk n2:/dev/sdc \
      --set unit=wiki.service --set datadir=/var/lib/wiki --from /var/lib/wiki
  holdfast service create address front --address 10.0.1.101/24 --dry-run`,
		ValidArgsFunction: completeRecipe,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) (err error) {
			q.Recipe, q.Name = args[0], args[1]
			if err := complete(q, settings); err != nil {
				return err
			}
			if q.Unlock, err = encrypting.Ways(); err != nil {
				return err
			}
			err = r.carryOut(ctx, c, q.Name, func(dryRun bool, agreed []string) (*v1.ServiceRunResponse, error) {
				q.DryRun, q.Agreed = dryRun, agreed
				m, err := kit.CallUnlimited(ctx, c, c.Recipes.Create, q)
				if err == nil && len(q.Unlock) > 0 && !slices.Equal(m.GetRun().GetUnlock(), q.Unlock) {
					return nil, failure.Conflict("the node runs an older release, which can't encrypt").
						Then("run holdfast upgrade on all nodes first")
				}
				return m, err
			})
			if err != nil || r.dryRun || len(q.Unlock) == 0 {
				return err
			}
			return giveRecoveryKeys(ctx, a, q.Name)
		}),
	}
	f := c.Flags()
	f.StringArrayVar(&q.Disks, "disk", nil, "a disk for the mirror, as NODE:PATH; repeat it for each")
	f.StringVar(&q.Size, "size", "", "size of the mirror, such as 100G (default: three quarters of the disks)")
	f.StringVar(&q.Address, "address", "", "a free address for clients, with its prefix length")
	f.StringSliceVar(&q.Nodes, "node", nil, "a node that may run it (default: those of the disks, or else all)")
	f.StringVar(&q.Dir, "dir", "", "where its data are mounted or kept (default /srv/NAME)")
	f.StringVar(&q.From, "from", "", "copy existing data in from [NODE:]PATH, and keep the original")
	f.StringArrayVar(&settings, "set", nil, "a parameter of the recipe, as NAME=VALUE")
	f.StringArrayVar(&q.Erase, "erase", nil, "one of the disks that may be erased although it has data")
	f.BoolVar(&q.NoFirewall, "no-firewall", false, "neither open its ports nor check that clients get through")
	encrypting.Flags(c)
	r.dryRunFlag(c)
	r.yesFlag(c)
	return a.WithOutput(c)
}

// giveRecoveryKeys for a service's data, and for the state of its guest if it has that.
func giveRecoveryKeys(ctx context.Context, a *kit.App, service string) error {
	if err := a.GiveRecoveryKey(ctx, service+"/"+recipe.VolumeName); err != nil {
		return err
	}
	if err := a.GiveRecoveryKey(ctx, service+"/"+recipe.StateVolumeName); !kit.HasCode(err, errcode.NotFound) {
		return err
	}
	return nil
}

// complete a request with its parameters, and with the text of a recipe that is a file.
func complete(q *v1.CreateServiceRequest, settings []string) (err error) {
	words := slices.Concat(settings, q.Disks, q.Nodes, q.Erase,
		[]string{q.Recipe, q.Name, q.Size, q.Address, q.Dir, q.From})
	if i := slices.IndexFunc(words, func(word string) bool { return !utf8.ValidString(word) }); i >= 0 {
		return kit.Usage("%q is not UTF-8", words[i])
	}
	q.Parameters = map[string]string{}
	for _, setting := range settings {
		name, value, ok := strings.Cut(setting, "=")
		if _, twice := q.Parameters[name]; !ok || twice {
			return kit.Usage("--set %q: write NAME=VALUE, once for each parameter", setting)
		}
		q.Parameters[name] = value
	}
	if !strings.Contains(q.Recipe, "/") {
		return nil
	}
	if q.RecipeText, err = admin.ReadFile(q.Recipe); err != nil {
		return kit.Usage("%v", err)
	}
	if len(q.RecipeText) == 0 {
		return kit.Usage("%s is empty", q.Recipe)
	}
	return nil
}

// completeRecipe offers those of this machine.
func completeRecipe(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return recipe.Open(recipe.Dir).Names(), cobra.ShellCompDirectiveNoFileComp
}
