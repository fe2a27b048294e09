package groupcmd

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func signalCommand(a *kit.App) *cobra.Command {
	list := a.WithOutput(&cobra.Command{
		Use: "list [NAME]", Short: "List signals on all nodes", Args: kit.Args(0, 1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Signals.List, &v1.ListSignalsRequest{})
			if err != nil {
				return err
			}
			if len(args) == 1 {
				if m.Signals, err = only(m.GetSignals(), args[0]); err != nil {
					return err
				}
			}
			return a.Show("signals/1", m, func(w io.Writer) { writeSignals(w, m) })
		}),
	})
	return kit.Grouped(&cobra.Command{Use: "signal", Short: "Report a node's state from scripts (generic resources)"},
		list, signalSetCommand(a), signalClearCommand(a))
}

// only the signal of that name.
func only(list []*v1.SignalInfo, name string) ([]*v1.SignalInfo, error) {
	var names []string
	for _, s := range list {
		if s.GetName() == name {
			return []*v1.SignalInfo{s}, nil
		}
		names = append(names, s.GetName())
	}
	return nil, kit.NotThere("signal", name, names)
}

func writeSignals(w io.Writer, m *v1.ListSignalsResponse) {
	kit.Heading(w, m.GetSource())
	rows := [][]string{{"SIGNAL", "NODE", "VALUE", "SET", "BY", "LIVES", "NEEDED BY"}}
	for _, s := range m.GetSignals() {
		by := strings.Join(s.GetGroups(), ", ")
		if len(s.GetNodes()) == 0 {
			rows = append(rows, []string{s.GetName(), "", "never set", "", "", "", by})
		}
		for _, n := range s.GetNodes() {
			value := kit.Word(n.GetState())
			if n.GetValue() != 0 {
				value = strconv.FormatInt(n.GetValue(), 10)
			}
			if n.GetExpired() {
				value += ", expired"
			}
			life := ""
			if n.GetTimeToLive() != nil {
				life = protoyaml.Duration(n.GetTimeToLive().AsDuration())
			}
			rows = append(rows, []string{s.GetName(), n.GetNode(), value, kit.Clock(n.GetSetMs()), n.GetSource(), life,
				by})
		}
	}
	kit.Table(w, rows...)
}

func signalNames(a *kit.App, cmd *cobra.Command, have []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(have) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	ctx, cancel := context.WithTimeout(kit.CommandContext(cmd), kit.CompleteLimit)
	defer cancel()
	c, err := a.Dial()
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	m, err := kit.Call(ctx, c, c.Signals.List, &v1.ListSignalsRequest{})
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	return kit.NamesOf(m.GetSignals()), cobra.ShellCompDirectiveNoFileComp
}

func signalSetCommand(a *kit.App) *cobra.Command {
	node := ""
	var life time.Duration
	c := a.WithOutput(&cobra.Command{
		Use: "set NAME (up | down | unknown | NUMBER)", Short: "Set a signal on a node", Args: kit.Args(2, 2),
		ValidArgsFunction: func(c *cobra.Command, have []string, s string) ([]string, cobra.ShellCompDirective) {
			if len(have) == 1 {
				return []string{"up", "down", "unknown"}, cobra.ShellCompDirectiveNoFileComp
			}
			return signalNames(a, c, have, s)
		},
		Long: `Set a signal on a node: up, down, unknown, or a number from 1 to 2147483647. With --ttl
it becomes unknown unless you set it again in time, which detects a dead script.`,
		Example: "  holdfast signal set disk_health up --ttl 30s\n  holdfast signal set free_slots 12 --node n2",
	})
	c.RunE = a.WithClient(func(ctx context.Context, cl *kit.Client, args []string) error {
		q := &v1.SetSignalRequest{Name: args[0], Node: node}
		switch args[1] {
		case "up":
			q.State = v1.SignalState_SIGNAL_STATE_UP
		case "down":
			q.State = v1.SignalState_SIGNAL_STATE_DOWN
		case "unknown":
			q.State = v1.SignalState_SIGNAL_STATE_UNKNOWN
		default:
			n, err := strconv.ParseInt(args[1], 10, 64)
			if err != nil || n < 1 {
				return kit.Usage("%q: a signal is up, down or unknown, or a number from 1", args[1]).Hint(c)
			}
			q.Value = n
		}
		if life != 0 {
			q.TimeToLive = durationpb.New(life)
		}
		m, err := kit.Call(ctx, cl, cl.Signals.Set, q)
		if err != nil {
			return err
		}
		return a.Did(args[0], fmt.Sprintf("%s is %s on %s", args[0], args[1], m.GetNode()))
	})
	a.NodeFlag(c, &node, "node", "on this node (default: the one that is asked)")
	c.Flags().DurationVar(&life, "ttl", 0, "make it unknown unless it is set again within this time")
	return c
}

func signalClearCommand(a *kit.App) *cobra.Command {
	node := ""
	c := a.WithOutput(&cobra.Command{
		Use: "clear NAME [--node NODE]", Short: "Remove a signal", Args: kit.Args(1, 1),
		ValidArgsFunction: func(c *cobra.Command, have []string, s string) ([]string, cobra.ShellCompDirective) {
			return signalNames(a, c, have, s)
		},
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			if _, err := kit.Call(ctx, c, c.Signals.Clear,
				&v1.ClearSignalRequest{Name: args[0], Node: node}); err != nil {
				return err
			}
			return a.Did(args[0], args[0]+" is not set "+kit.OnNodeOr(node, "anywhere")+" any more")
		}),
	})
	a.NodeFlag(c, &node, "node", "on this node only")
	return c
}
