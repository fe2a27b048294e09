package kit

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/schema"
)

// Shells complete names from the live cluster; without one there are none.

type Completion = func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective)

// Complete names from a configuration for the first few arguments, one
// function each; those given are not offered again.
func (a *App) Complete(per ...func(*v1.Configuration) []string) Completion {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= len(per) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(CommandContext(cmd), CompleteLimit)
		defer cancel()
		c, err := a.Dial()
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		m, err := Call(ctx, c, c.Config.Export, &v1.ExportRequest{HideSecrets: true})
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		names := slices.DeleteFunc(per[len(args)](m.GetConfiguration()),
			func(n string) bool { return slices.Contains(args, n) })
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

func CommandContext(c *cobra.Command) context.Context {
	if ctx := c.Context(); ctx != nil {
		return ctx
	}
	return context.Background()
}

func NamesOf[T interface{ GetName() string }](list []T) (names []string) {
	for _, o := range list {
		names = append(names, o.GetName())
	}
	return names
}

func NodeNames(c *v1.Configuration) []string  { return NamesOf(c.GetNodes()) }
func GroupNames(c *v1.Configuration) []string { return NamesOf(c.GetGroups()) }
func TypeNames(c *v1.Configuration) []string  { return NamesOf(c.GetTypes()) }

func ResourceNames(c *v1.Configuration) (names []string) {
	for _, g := range c.GetGroups() {
		names = append(names, NamesOf(g.GetResources())...)
	}
	return names
}

// FieldFlag completes a flag that sets, or compares with, a field of an object
// of the configuration: with what the schema lets it hold, names of objects
// from the live cluster.
func (a *App) FieldFlag(c *cobra.Command, name, object, key string) {
	f := schema.Field(schema.Object(object), key)
	complete := cobra.FixedCompletions(schema.Values(f, nil), cobra.ShellCompDirectiveNoFileComp)
	if schema.Of(f).GetNames() != "" {
		live := a.Complete(func(cfg *v1.Configuration) []string { return schema.Values(f, cfg) })
		complete = func(c *cobra.Command, _ []string, s string) ([]string, cobra.ShellCompDirective) {
			return live(c, nil, s)
		}
	}
	Must(c.RegisterFlagCompletionFunc(name, complete))
}

// NamesFlag has a flag completed with names.
func (a *App) NamesFlag(c *cobra.Command, name string, names func(*v1.Configuration) []string) {
	complete := a.Complete(names)
	Must(c.RegisterFlagCompletionFunc(name,
		func(c *cobra.Command, _ []string, s string) ([]string, cobra.ShellCompDirective) {
			return complete(c, nil, s)
		}))
}

// NodeFlag is a flag whose value is the name of a node.
func (a *App) NodeFlag(c *cobra.Command, to *string, name, help string) {
	c.Flags().StringVar(to, name, "", help)
	a.FieldFlag(c, name, "Group", "systemList")
}

func NoNames(*v1.Configuration) []string { return nil }
