// Package setupcmd is holdfast setup. Package enrol does the work.
package setupcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/enrol"
	"github.com/holdfast-ha/holdfast/internal/cli/clustercmd"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/node/setup"
)

func Command(a *kit.App) *cobra.Command {
	var o enrol.Options
	var example bool
	c := &cobra.Command{
		Use: "setup [--join FILE | -r FILE]", Short: "Make a cluster on this machine, or join one",
		Args: kit.Args(0, 0),
		Long: `Make a cluster on this machine, or join one. The node starts now and at boot.

On the first machine, run it without options. It asks for names, addresses and
a coordination point, checks the machine, shows its plan, and prints a token for
each other machine. There, run it with --join.

The answers become a response file, ` + enrol.SavedResponse + `. With -r the
command asks nothing, and can also apply a configuration and add users.

It skips steps that are done: after an interruption, run the
command again. With -r, -o json says what has changed, or with --check what would.`,
		Example: "  holdfast setup\n  holdfast setup --join -\n  holdfast setup --example > n1.yaml\n" +
			"  holdfast setup -r n1.yaml --check\n  holdfast setup -r n1.yaml",
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case example && (o.ResponseFile != "" || o.TokenFile != "" || o.OnlyCheck || a.Output != "table"):
				return kit.Usage("--example stands alone").Hint(cmd)
			case example:
				_, err := fmt.Fprint(a.Out, setup.Example)
				return err
			case o.ResponseFile != "" && o.TokenFile != "":
				return kit.Usage("give either --join or -r").Hint(cmd)
			case !slices.Contains([]string{"", "stop", "warn", "skip"}, o.Checks):
				return kit.Usage("--preflight %s: write stop, warn or skip", o.Checks)
			case a.Output != "table":
				return report(cmd, a, o)
			}
			return enrol.Run(cmd.Context(), terminal(*a), o)
		},
	}
	f := c.Flags()
	f.StringVarP(&o.ResponseFile, "response", "r", "", "the response file, - for standard input")
	f.StringVar(&o.TokenFile, "join", "", "join a cluster with the token in this file, - to paste it")
	f.StringVar(&o.Checks, "preflight", "",
		"checks of machine and network: stop at a failure, warn, or skip them (default stop; with -r warn)")
	f.BoolVar(&o.OnlyCheck, "check", false, "only report faults, and what there is to do")
	f.BoolVar(&example, "example", false, "print a response file with comments")
	f.BoolVar(&o.NoWait, "no-wait", false, "do not wait for other nodes: leave what needs them to the next run")
	f.BoolVar(&o.OpenFirewall, "open-firewall", false, "open the cluster's ports in firewalld without a question")
	kit.Must(c.MarkFlagFilename("response", "yaml", "yml"))
	return a.WithOutput(c)
}

func terminal(a kit.App) *enrol.Terminal {
	dial := func(socket string) (*enrol.Node, error) { return dialNode(a, socket) }
	return &enrol.Terminal{Session: a.Session(nil, nil), In: a.In, Interactive: a.Terminal, Dial: dial}
}

// report prints one result for programs. What people read goes to standard error.
func report(cmd *cobra.Command, a *kit.App, o enrol.Options) error {
	if o.ResponseFile == "" {
		return kit.Usage("-o %s needs a response file: add -r", a.Output).Hint(cmd)
	}
	forPeople := *a
	forPeople.Out, forPeople.Output = a.Err, "table"
	m, err := enrol.Report(cmd.Context(), terminal(forPeople), o)
	if err != nil {
		return err
	}
	return a.Show("setup/1", m, nil)
}

func dialNode(a kit.App, socket string) (*enrol.Node, error) {
	a.API = socket
	c, err := a.Dial()
	if err != nil {
		return nil, err
	}
	return &enrol.Node{
		Address: c.Address, Ask: c.Ask, Config: c.Config,
		Located: func(err error, docs *config.Documents) error { return groupcmd.Located(c, err, docs) },
		Notes:   func(docs *config.Documents, notes []*v1.Fault) { groupcmd.Notes(&a, docs, notes) },
		ChangePoints: func(ctx context.Context, q *v1.ChangeQuorumRequest) error {
			return clustercmd.ChangePoints(ctx, &a, c, q, &kit.Waiting{})
		},
	}, nil
}
