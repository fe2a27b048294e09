package groupcmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/admin/offline"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/sitecmd"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// stepFlag appends a step each time it is given, so that the order of the
// command line is the order of the simulation.
type stepFlag struct {
	steps *[]*v1.SimulateStep
	make  func(name, node string) (*v1.SimulateStep, error)
	what  string
}

func (f *stepFlag) String() string { return "" }
func (f *stepFlag) Type() string   { return f.what }

func (f *stepFlag) Set(text string) error {
	name, node, _ := strings.Cut(text, "@")
	if name == "" {
		return fmt.Errorf("write %s", f.what)
	}
	st, err := f.make(name, node)
	if err != nil {
		return err
	}
	*f.steps = append(*f.steps, st)
	return nil
}

// simulation is what a command line asks for.
type simulation struct {
	steps []*v1.SimulateStep
	// Files of apply steps, in their order, and the snapshot or configuration that is used in place of a live cluster.
	applied  []*config.Documents
	snapshot string
	files    []string
}

func simulateCommand(a *kit.App) *cobra.Command {
	s := &simulation{}
	c := a.WithOutput(&cobra.Command{
		Use:   "simulate (STEP...) [--snapshot FILE | -f FILE]",
		Short: "Predict the effect of failures and commands; changes nothing", Args: kit.Args(0, 0),
		Long: `Predict the effect of failures and commands. Steps run in order on a copy of the current
state, each after the previous one has settled. Agents always succeed, and lost nodes
are proven to have stopped.

--snapshot reads a file from holdfast cluster snapshot, or a backup. -f simulates a
newly started cluster. Neither needs a daemon, so you can test configuration changes on
any machine.

GROUP@NODE names a group on a node.`,
		Example: `  holdfast simulate --fail n1
  holdfast simulate --fail n1,n2 --join n1 --switch web@n1
  holdfast simulate --apply new.yaml --fail n1
  holdfast simulate --snapshot prod.yaml --apply new.yaml --fault web-server`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(s.steps) == 0 {
				return kit.Usage("name a step, such as --fail NODE; holdfast simulate --help lists the steps")
			}
			m, err := s.run(cmd.Context(), a)
			if err != nil {
				return err
			}
			return a.Show("simulation/1", m, func(w io.Writer) {
				writeSimulation(w, m)
				if len(m.GetPromises()) > 0 {
					kit.WritePromises(w, m.GetPromises(), false, a.Width)
				}
				live := s.snapshot == "" && len(s.files) == 0
				sitecmd.WriteLosses(cmd.Context(), a, w, m.GetSiteLosses(), live)
			})
		},
	})
	c.Flags().SortFlags = false
	s.stepFlags(a, c)
	c.Flags().StringVar(&s.snapshot, "snapshot", "", "a snapshot or backup in place of the live cluster")
	kit.Must(c.MarkFlagFilename("snapshot"))
	c.Flags().StringArrayVarP(&s.files, "file", "f", nil,
		"a configuration in place of the live cluster; may be given more than once")
	kit.Must(c.MarkFlagFilename("file", "yaml", "yml"))
	return c
}

func (s *simulation) stepFlags(a *kit.App, c *cobra.Command) {
	step := func(name, what, help string, names func(*v1.Configuration) []string,
		make func(name, node string) *v1.SimulateStep) {
		c.Flags().Var(&stepFlag{&s.steps,
			func(name, node string) (*v1.SimulateStep, error) { return make(name, node), nil }, what}, name, help)
		complete := a.Complete(names)
		kit.Must(c.RegisterFlagCompletionFunc(name,
			func(c *cobra.Command, _ []string, text string) ([]string, cobra.ShellCompDirective) {
				return complete(c, nil, text)
			}))
	}
	on := func(group, node string) *v1.GroupOnNodeName { return &v1.GroupOnNodeName{Group: group, Node: node} }
	step("fail", "NODE[,NODE]", "nodes that fail, at the same moment", kit.NodeNames,
		func(n, _ string) *v1.SimulateStep {
			return &v1.SimulateStep{Step: &v1.SimulateStep_FailNodes{FailNodes: &v1.NodeNames{Nodes: strings.Split(n,
				",")}}}
		})
	failSite := func(site, _ string) *v1.SimulateStep {
		return &v1.SimulateStep{Step: &v1.SimulateStep_FailSite{FailSite: site}}
	}
	step("fail-zone", "ZONE", "a zone that is lost, with its nodes and coordination points", zoneNames, failSite)
	step("fail-site", "SITE", "a cluster that is lost, or a building with all its nodes", siteNames, failSite)
	step("join", "NODE", "a node that comes back", kit.NodeNames, func(n, _ string) *v1.SimulateStep {
		return &v1.SimulateStep{Step: &v1.SimulateStep_JoinNode{JoinNode: n}}
	})
	step("stop", "NODE", "a node that is stopped", kit.NodeNames, func(n, _ string) *v1.SimulateStep {
		return &v1.SimulateStep{Step: &v1.SimulateStep_StopNode{StopNode: &v1.StopNodeName{Node: n}}}
	})
	step("evacuate", "NODE", "a node that is stopped after its groups have moved away", kit.NodeNames,
		func(n, _ string) *v1.SimulateStep {
			return &v1.SimulateStep{Step: &v1.SimulateStep_StopNode{StopNode: &v1.StopNodeName{Node: n,
				Evacuate: true}}}
		})
	step("move-away", "NODE", "a node that stays, and whose groups move away", kit.NodeNames,
		func(n, _ string) *v1.SimulateStep {
			return &v1.SimulateStep{Step: &v1.SimulateStep_EvacuateNode{EvacuateNode: n}}
		})
	step("online", "GROUP[@NODE]", "a group that is brought online", kit.GroupNames,
		func(g, n string) *v1.SimulateStep {
			return &v1.SimulateStep{Step: &v1.SimulateStep_Online{Online: on(g, n)}}
		})
	step("offline", "GROUP[@NODE]", "a group that is taken offline", kit.GroupNames,
		func(g, n string) *v1.SimulateStep {
			return &v1.SimulateStep{Step: &v1.SimulateStep_Offline{Offline: on(g, n)}}
		})
	step("switch", "GROUP[@NODE]", "a group that is moved", kit.GroupNames, func(g, n string) *v1.SimulateStep {
		return &v1.SimulateStep{Step: &v1.SimulateStep_Switch{Switch: on(g, n)}}
	})
	step("migrate", "GROUP@NODE", "a group that is moved while it runs", kit.GroupNames,
		func(g, n string) *v1.SimulateStep {
			return &v1.SimulateStep{Step: &v1.SimulateStep_Migrate{Migrate: on(g, n)}}
		})
	step("clear", "GROUP[@NODE]", "a group whose faults are cleared", kit.GroupNames,
		func(g, n string) *v1.SimulateStep {
			return &v1.SimulateStep{Step: &v1.SimulateStep_Clear{Clear: on(g, n)}}
		})
	step("fault", "RESOURCE[@NODE]", "a resource that faults", kit.ResourceNames, func(r, n string) *v1.SimulateStep {
		return &v1.SimulateStep{Step: &v1.SimulateStep_Fault{Fault: &v1.ResourceOnNodeName{Resource: r, Node: n}}}
	})
	groupOrNode := func(c *v1.Configuration) []string { return append(kit.GroupNames(c), kit.NodeNames(c)...) }
	for _, frozen := range []bool{true, false} {
		verb, past := "freeze", "frozen"
		if !frozen {
			verb, past = "unfreeze", "unfrozen"
		}
		freeze := func(group, node string) *v1.SimulateStep {
			return &v1.SimulateStep{Step: &v1.SimulateStep_Freeze{Freeze: &v1.FreezeName{Group: group, Node: node,
				Frozen: frozen}}}
		}
		step(verb, "NAME", "a group, or a node, that is "+past, groupOrNode,
			func(n, _ string) *v1.SimulateStep { return freeze(n, "") })
		step(verb+"-node", "NODE", "a node that is "+past+", even if a group is called the same", kit.NodeNames,
			func(n, _ string) *v1.SimulateStep { return freeze("", n) })
		step(verb+"-group", "GROUP", "", kit.GroupNames, func(n, _ string) *v1.SimulateStep { return freeze(n, "") })
		kit.Must(c.Flags().MarkHidden(verb + "-group"))
	}
	for _, enabled := range []bool{true, false} {
		verb := map[bool]string{true: "enable", false: "disable"}[enabled]
		step(verb, "GROUP[@NODE]", "a group that is "+verb+"d", kit.GroupNames, func(g, n string) *v1.SimulateStep {
			return &v1.SimulateStep{Step: &v1.SimulateStep_Enable{Enable: &v1.EnableName{Group: g, Node: n,
				Enabled: enabled}}}
		})
	}
	for _, on := range []bool{true, false} {
		word := map[bool]string{true: "on", false: "off"}[on]
		step("switching-"+word, "GROUP", "a group whose switching is turned "+word, kit.GroupNames,
			func(g, _ string) *v1.SimulateStep {
				return &v1.SimulateStep{Step: &v1.SimulateStep_Switching{Switching: &v1.SwitchingName{Group: g,
					On: on}}}
			})
	}
	c.Flags().Var(&stepFlag{&s.steps, s.apply, "FILE"}, "apply", "a file with documents that are applied")
	kit.Must(c.MarkFlagFilename("apply", "yaml", "yml"))
}

func siteNames(c *v1.Configuration) (names []string) {
	for _, g := range c.GetGroups() {
		names = append(names, g.GetClusterList()...)
	}
	return slices.Compact(slices.Sorted(slices.Values(append(names, zoneNames(c)...))))
}

func zoneNames(c *v1.Configuration) []string {
	names := slices.Collect(maps.Values(c.GetCluster().GetPointSites()))
	for _, n := range c.GetNodes() {
		if n.GetSite() != "" {
			names = append(names, n.GetSite())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// apply is the step of a file; it is read before anything is asked.
func (s *simulation) apply(name, rest string) (*v1.SimulateStep, error) {
	if rest != "" {
		name += "@" + rest
	}
	text, err := admin.ReadFile(name)
	if err != nil {
		return nil, err
	}
	docs := config.Parse(config.File{Name: name, Text: text})
	if f := docs.Faults(); len(f) > 0 {
		return nil, admin.BadConfig(f)
	}
	s.applied = append(s.applied, docs)
	return &v1.SimulateStep{Step: &v1.SimulateStep_Apply{Apply: &v1.ApplyRequest{Documents: docs.Configuration()}}}, nil
}

func (s *simulation) run(ctx context.Context, a *kit.App) (*v1.SimulateResponse, error) {
	req := &v1.SimulateRequest{Steps: s.steps}
	if s.snapshot == "" && len(s.files) == 0 {
		c, err := a.Dial()
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, kit.CallLimit)
		defer cancel()
		r, err := c.Simulate.Simulate(ctx, req)
		if err != nil {
			return nil, s.located(c, err)
		}
		return r, nil
	}
	st, err := s.state(a)
	if err != nil {
		return nil, err
	}
	m, err := st.Simulate(req)
	if err != nil {
		return nil, s.located(&kit.Client{}, err)
	}
	return m, nil
}

// located is a refusal with the faults of the files in their places.
func (s *simulation) located(c *kit.Client, err error) error {
	if len(s.applied) == 1 {
		return Located(c, err, s.applied[0])
	}
	return c.Failed(err)
}

// state that the simulation begins with, of no live cluster.
func (s *simulation) state(a *kit.App) (*offline.Cluster, error) {
	if s.snapshot != "" && len(s.files) > 0 {
		return nil, kit.Usage("a simulation begins with one state: give either --snapshot or -f")
	}
	if s.snapshot != "" {
		return offline.FromSnapshot(s.snapshot)
	}
	docs, err := read(a, s.files)
	if err != nil {
		return nil, err
	}
	st, err := offline.FromDocuments(docs)
	if err != nil {
		return nil, Located((&kit.Client{}), err, docs)
	}
	return st, nil
}

func writeSimulation(w io.Writer, m *v1.SimulateResponse) {
	kit.Heading(w, m.GetSource())
	for _, s := range m.GetSteps() {
		fmt.Fprintln(w, s.GetStep())
		if s.GetNote() != "" {
			fmt.Fprintf(w, "  %s\n", s.GetNote())
		}
		for _, d := range s.GetDecisions() {
			writeDecision(w, d, "")
		}
	}
	rows := [][]string{{"GROUP", "BEFORE", "AFTER", "WHY"}}
	for _, g := range m.GetGroups() {
		why := ""
		if g.GetBefore() != g.GetAfter() || g.GetAfter() == "" {
			why = g.GetReason()
		}
		rows = append(rows, []string{g.GetGroup(), g.GetBefore(), g.GetAfter(), why})
	}
	kit.Section(w, "In the end", rows...)
	writeSimulatedLosses(w, m.GetGroups())
	fmt.Fprintf(w, "\n%s\n", m.GetVerdict())
}

func SnapshotCommand(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "snapshot FILE", Short: "Save the current state for offline simulation", Args: kit.Args(1, 1),
		Long: `Write the present state into a new file, as text that holdfast simulate --snapshot
takes anywhere and that may be changed: configuration, members, and what runs
where. It has no keys, users, invitations, certificates or parameters of fence devices.`,
		Example: "  holdfast cluster snapshot prod.yaml\n  holdfast simulate --snapshot prod.yaml --apply new.yaml " +
			"--fail n1",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Cluster.Snapshot, &v1.SnapshotRequest{})
			if err != nil {
				return err
			}
			if n := m.GetSource().GetNote(); n != "" {
				fmt.Fprintln(a.Err, n)
			}
			if err := kit.WriteNewFile(args[0], m.GetSnapshot()); err != nil {
				return err
			}
			return a.Did(args[0], fmt.Sprintf("%s: index %d as %s knows it", args[0], m.GetSource().GetAppliedIndex(),
				m.GetSource().GetNode()))
		}),
	})
}
