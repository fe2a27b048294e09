package groupcmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func resourceCommand(a *kit.App) *cobra.Command {
	group := ""
	list := a.WithOutput(&cobra.Command{
		Use: "list [--group GROUP]", Short: "List resources on all nodes", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Resources.List, &v1.ListResourcesRequest{Group: group})
			if err != nil {
				return err
			}
			return a.Show("resources/1", m, func(w io.Writer) {
				kit.Heading(w, m.GetSource())
				kit.Table(w, resourceRows(m.GetResources(), true)...)
			})
		}),
	})
	list.Flags().StringVar(&group, "group", "", "of this group only")
	groups := a.Complete(kit.GroupNames)
	kit.Must(list.RegisterFlagCompletionFunc("group",
		func(c *cobra.Command, _ []string, s string) ([]string, cobra.ShellCompDirective) {
			return groups(c, nil, s)
		}))
	show := a.WithOutput(&cobra.Command{
		Use: "show RESOURCE", Short: "Show a resource: attributes, limits, state on all nodes", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.ResourceNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Resources.Show, &v1.ShowResourceRequest{Resource: args[0]})
			if err != nil {
				return err
			}
			return a.Show("resource/1", m, func(w io.Writer) { writeResource(w, m) })
		}),
	})
	online := resourceOperation(a, "online RESOURCE", "Bring a resource online; what it requires must be online",
		func(ctx context.Context, c *kit.Client, name, node string) (*v1.Operation, error) {
			m, err := kit.Call(ctx, c, c.Resources.Online, &v1.OnlineResourceRequest{Resource: name, Node: node})
			return m.GetOperation(), err
		})
	offline := resourceOperation(a, "offline RESOURCE", "Take a resource offline; the rest of its group stays",
		func(ctx context.Context, c *kit.Client, name, node string) (*v1.Operation, error) {
			m, err := kit.Call(ctx, c, c.Resources.Offline, &v1.OfflineResourceRequest{Resource: name, Node: node})
			return m.GetOperation(), err
		})
	probe := onNode(a, "probe RESOURCE", "Monitor a resource now", kit.ResourceNames, "is being probed",
		func(ctx context.Context, c *kit.Client, name, node string) error {
			_, err := kit.Call(ctx, c, c.Resources.Probe, &v1.ProbeResourceRequest{Resource: name, Node: node})
			return err
		})
	clear := onNode(a, "clear RESOURCE", "Clear a resource's fault after a repair", kit.ResourceNames,
		"was cleared of its fault, and is probed",
		func(ctx context.Context, c *kit.Client, name, node string) error {
			_, err := kit.Call(ctx, c, c.Resources.Clear, &v1.ClearResourceRequest{Resource: name, Node: node})
			return err
		})
	return kit.Grouped(&cobra.Command{Use: "resource", Short: "Inspect and control the resources of groups"}, list,
		show,
		online, offline, probe, clear,
		actionCommand(a), adminWaitCommand(a, "clear-admin-wait RESOURCE", false), infoCommand(a))
}

func resourceOperation(
	a *kit.App, use, short string,
	begin func(ctx context.Context, c *kit.Client, name, node string) (*v1.Operation, error),
) *cobra.Command {
	w := &kit.Waiting{}
	node := ""
	c := a.WithOutput(&cobra.Command{
		Use: use + " [--node NODE]", Short: short, Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.ResourceNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			op, err := begin(ctx, c, args[0], node)
			if err != nil {
				return err
			}
			return a.Finish(ctx, c, op, w, "")
		}),
	})
	a.NodeFlag(c, &node, "node", "on this node (default: where its group is)")
	alias(c, "on", &node)
	w.Flags(c)
	return c
}

func writeResource(w io.Writer, m *v1.ShowResourceResponse) {
	kit.Heading(w, m.GetSource())
	r := m.GetResource().GetResource()
	var flags []string
	if r.Critical != nil && !r.GetCritical() {
		flags = append(flags, "not critical")
	}
	if r.Enabled != nil && !r.GetEnabled() {
		flags = append(flags, "disabled")
	}
	kit.Pairs(w, [2]string{"Resource", r.GetName()}, [2]string{"Type", r.GetType()},
		[2]string{"Group", m.GetResource().GetGroup()},
		[2]string{"Requires", strings.Join(r.GetRequires(), ", ")}, [2]string{"Is", strings.Join(flags, ", ")})
	rows := [][]string{{"ATTRIBUTE", "VALUE"}}
	for _, k := range slices.Sorted(maps.Keys(r.GetAttributes())) {
		rows = append(rows, []string{k, r.GetAttributes()[k]})
	}
	kit.Section(w, "Attributes", rows...)
	rows = [][]string{{"NODE", "STATE", "SINCE", "NOTE"}}
	times := [][]string{{"NODE", "ON AVERAGE", "LONGEST"}}
	for _, n := range m.GetResource().GetNodes() {
		note := n.GetStatus().GetMessage()
		if k := n.GetStatus().GetRestarts(); k > 0 {
			note = strings.TrimSuffix(fmt.Sprintf("restarted %d times; %s", k, note), "; ")
		}
		rows = append(rows, []string{n.GetNode(), ResourceState(n.GetStatus()), kit.Clock(n.GetStatus().GetChangedMs()),
			note})
		if longest := n.GetStatus().GetMonitorLongestMs(); longest > 0 {
			times = append(times,
				[]string{n.GetNode(), milliseconds(n.GetStatus().GetMonitorAverageMs()), milliseconds(longest)})
		}
	}
	kit.Section(w, "Nodes", rows...)
	kit.Section(w, "Monitors take", times...)
	writeLimits(w, m.GetEffectiveLimits(), r.GetLimits())
}

func milliseconds(n uint32) string { return (time.Duration(n) * time.Millisecond).String() }

// writeLimits lists limits; those that own has set are marked.
func writeLimits(w io.Writer, l, own *v1.Limits) {
	rows := [][]string{{"LIMIT", "VALUE"}}
	m := l.ProtoReflect()
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if !m.Has(f) {
			continue
		}
		v := protoyaml.FieldText(m, f)
		if own.ProtoReflect().Has(f) {
			v += " (set here)"
		}
		rows = append(rows, []string{f.JSONName(), v})
	}
	kit.Section(w, "Limits", rows...)
}

func typeCommand(a *kit.App) *cobra.Command {
	list := a.WithOutput(&cobra.Command{
		Use: "list", Short: "List types of resources", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Types.List, &v1.ListTypesRequest{})
			if err != nil {
				return err
			}
			return a.Show("types/1", m, func(w io.Writer) {
				kit.Heading(w, m.GetSource())
				rows := [][]string{{"TYPE", "OPERATIONS", "WHAT"}}
				for _, t := range m.GetTypes() {
					rows = append(rows, []string{t.GetName(), operations(t), firstSentence(t.GetDescription())})
				}
				kit.Table(w, rows...)
			})
		}),
	})
	show := a.WithOutput(&cobra.Command{
		Use: "show TYPE", Short: "Show a type: its attributes and limits", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.TypeNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Types.Show, &v1.ShowTypeRequest{Type: args[0]})
			if err != nil {
				return err
			}
			return a.Show("type/1", m, func(w io.Writer) {
				kit.Heading(w, m.GetSource())
				t := m.GetType()
				kit.Pairs(w, [2]string{"Type", t.GetName()}, [2]string{"Operations", operations(t)},
					[2]string{"What", t.GetDescription()},
					[2]string{"Actions", strings.Join(t.GetSupportedActions(), ", ")})
				rows := [][]string{{"ATTRIBUTE", "KIND", "REQUIRED", "DEFAULT", "WHAT"}}
				for _, at := range t.GetAttributes() {
					need := kit.Yes(at.GetRequired())
					if at.GetUnique() {
						need = strings.TrimPrefix(need+", unique", ", ")
					}
					rows = append(rows,
						[]string{at.GetName(), kit.Word(at.GetKind()), need, at.GetDefault(), at.GetDescription()})
				}
				kit.Section(w, "Attributes", rows...)
				writeLimits(w, m.GetEffectiveLimits(), t.GetLimits())
			})
		}),
	})
	return kit.Grouped(&cobra.Command{Use: "type", Short: "List and import resource types"}, list, show,
		typeImportOCFCommand(a), typeImportScriptCommand(a))
}

func operations(t *v1.ResourceType) string {
	return map[v1.Operations]string{
		v1.Operations_OPERATIONS_ON_OFF:  "online and offline",
		v1.Operations_OPERATIONS_ON_ONLY: "online only",
		v1.Operations_OPERATIONS_NONE:    "watched only",
	}[t.GetOperations()]
}

func firstSentence(s string) string {
	if i := strings.Index(s, ". "); i >= 0 {
		return s[:i+1]
	}
	return s
}
