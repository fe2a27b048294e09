// Package sitecmd has the commands about other clusters, and about the groups that move between them.
package sitecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// Command is holdfast site.
func Command(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "site", Short: "Join other clusters, and take their groups over"},
		joinCommand(a), listCommand(a), readyCommand(a), takeoverCommand(a), electCommand(a), drillCommand(a),
		drillsCommand(a), planCommand(a), runCommand(a), setCommand(a), removeCommand(a))
}

// completeSite completes the first argument with the other sites.
func completeSite(a *kit.App) kit.Completion {
	return func(cmd *cobra.Command, args []string, _ string) (names []string, _ cobra.ShellCompDirective) {
		c, err := a.Dial()
		if err != nil || len(args) > 0 {
			return nil, cobra.ShellCompDirectiveDefault
		}
		ctx, cancel := context.WithTimeout(kit.CommandContext(cmd), kit.CompleteLimit)
		defer cancel()
		m, _ := kit.Call(ctx, c, c.Global.List, &v1.ListGlobalRequest{}) // without an answer there are no names
		for _, site := range m.GetSites() {
			if !site.GetLocal() {
				names = append(names, site.GetName())
			}
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

func listCommand(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "list", Short: "List the sites, and where each global group is", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Global.List, &v1.ListGlobalRequest{})
			if err != nil {
				return err
			}
			return a.Show("global/1", m, func(w io.Writer) {
				if len(m.GetSites()) == 0 {
					fmt.Fprintln(w, "This cluster has joined no other: holdfast site join prints a token.")
					return
				}
				writeSites(w, m.GetSites()...)
				if len(m.GetGroups()) > 0 {
					fmt.Fprintln(w)
					kit.Table(w, groupRows(m.GetGroups())...)
				}
			})
		}),
	})
}

func writeSites(w io.Writer, sites ...*v1.GlobalSite) {
	rows := [][]string{{"SITE", "STATE", "KEY", "ADDRESSES", "NOTE"}}
	for _, s := range sites {
		rows = append(rows, []string{s.GetName(), siteState(s), s.GetFingerprint(), kit.Few(s.GetAddresses(), 4),
			siteNote(s)})
	}
	kit.Table(w, rows...)
}

func siteNote(s *v1.GlobalSite) string {
	if s.GetFault() == "" && s.GetRole() != v1.Role_ROLE_UNSPECIFIED {
		return "its role here: " + kit.Word(s.GetRole())
	}
	return s.GetFault()
}

func siteState(s *v1.GlobalSite) string {
	switch {
	case s.GetLocal():
		return "here"
	case s.GetConnected():
		return "connected"
	}
	return "silent since " + kit.Clock(s.GetChangedMs())
}

func groupRows(groups []*v1.GlobalGroup) [][]string {
	rows := [][]string{{"GLOBAL GROUP", "SITE", "STATE", "NOTE"}}
	for _, g := range groups {
		for _, at := range g.GetSites() {
			note := at.GetUnready()
			if at.GetSite() == g.GetHolder() {
				note = "has the ticket"
			} else if at.GetTakesOver() {
				note = cmp.Or(note, "takes over by itself")
			}
			rows = append(rows, []string{g.GetName(), at.GetSite(), stateAt(at), note})
		}
	}
	return rows
}

func stateAt(at *v1.GroupAtSite) string {
	switch {
	case !at.GetCurrent():
		return "unknown"
	case len(at.GetNodes()) > 0:
		return "online on " + kit.Few(at.GetNodes(), 3)
	case at.GetActive():
		return "partly online"
	}
	return "offline"
}

// WriteStatus adds the sites to holdfast status.
func WriteStatus(w io.Writer, m *v1.StatusResponse, width int) {
	if len(m.GetSites()) < 2 {
		return
	}
	rows := [][]string{{"SITE", "STATE", "NOTE"}}
	for _, s := range m.GetSites() {
		rows = append(rows, []string{s.GetName(), siteState(s), s.GetFault()})
	}
	for _, table := range [][][]string{rows, groupRows(m.GetGlobalGroups())} {
		if len(table) > 1 {
			kit.Fit(table, width)
			fmt.Fprintln(w)
			kit.Table(w, table...)
		}
	}
}

func readyCommand(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "ready [GROUP]", Short: "Say whether each global group could move now", Args: kit.Args(0, 1),
		ValidArgsFunction: a.Complete(kit.GroupNames),
		Long: `Say whether each global group could move to its other sites now, and why not. It goes by
the sites' last checks, and starts nothing. It fails if a move would be refused, if a
site's last drill has failed, or if it would not take over by itself under the policy auto.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Global.List, &v1.ListGlobalRequest{})
			if err != nil {
				return err
			}
			m.Groups = slices.DeleteFunc(m.Groups, func(g *v1.GlobalGroup) bool {
				return len(args) > 0 && g.GetName() != args[0]
			})
			if len(m.GetGroups()) == 0 {
				return &kit.Failure{Code: errcode.NotFound, Next: "give the group a clusterList with holdfast apply",
					Message: strings.Join(append([]string{"there is no global group"}, args...), " ")}
			}
			rows, allReady := readyRows(m.GetGroups())
			err = a.Show("global/1", m, func(w io.Writer) {
				kit.Table(w, rows...)
				writeUnproven(w, m.GetGroups())
			})
			if err != nil || allReady {
				return err
			}
			return &kit.Exit{Status: errcode.Of(errcode.Failed).Exit}
		}),
	})
}

func readyRows(groups []*v1.GlobalGroup) (rows [][]string, allReady bool) {
	rows, allReady = [][]string{{"GROUP", "FROM", "TO", "READY"}}, true
	for _, g := range groups {
		for _, at := range g.GetSites() {
			if at.GetSite() == g.GetHolder() {
				continue
			}
			ready := "yes"
			if at.GetUnready() != "" {
				ready = kit.Either(at.GetTakesOver(), "only after a loss, by itself: ", "no: ") + at.GetUnready()
				allReady = false
			} else if g.GetHolder() == "" {
				ready, allReady = "no site has it: run holdfast group online "+g.GetName()+" there", false
			} else if at.GetFailedDrill() != "" {
				ready, allReady = "doubtful: its last drill has failed: "+at.GetFailedDrill(), false
				ready += kit.Either(at.GetNoTakeover() != "", "; not by itself: "+at.GetNoTakeover(), "")
			} else if at.GetNoTakeover() != "" {
				ready, allReady = "not by itself: "+at.GetNoTakeover(), false
			} else if at.GetTakesOver() {
				ready = "yes, also by itself"
			}
			if at.GetMayVeto() && strings.HasPrefix(ready, "yes") {
				ready += ", unless its preonline vetoes that"
			}
			if displaced := at.GetDisplaces(); len(displaced) > 0 {
				ready += "; " + strings.Join(displaced, ", ") + " must give way to it"
			}
			rows = append(rows, []string{g.GetName(), g.GetHolder(), at.GetSite(), ready})
		}
	}
	return rows, allReady
}

// writeUnproven says what a "yes" does not rest on.
func writeUnproven(w io.Writer, groups []*v1.GlobalGroup) {
	const unproven = v1.Assurance_ASSURANCE_UNPROVEN
	for _, g := range groups {
		for _, at := range g.GetSites() {
			if at.GetPromise().GetState() != unproven {
				continue
			}
			var reasons []string
			for _, e := range at.GetPromise().GetEvidence() {
				if e.GetState() == unproven && !slices.Contains(reasons, e.GetWhy()) {
					reasons = append(reasons, e.GetWhy())
				}
			}
			fmt.Fprintf(w, "\nIt is unproven that %s:\n  %s\n", at.GetPromise().GetMessage(),
				strings.Join(reasons, "\n  "))
		}
	}
}

// passedOn are the commands that use nothing but the API.
var passedOn = strings.Fields("status explain events simulate operation apply diff export group resource service pool")

func runCommand(a *kit.App) *cobra.Command {
	c := &cobra.Command{
		Use: "run SITE COMMAND...", Short: "Give a command to another site", Args: kit.Args(2, math.MaxInt),
		ValidArgsFunction: completeSite(a),
		Long: `Give a command to another site. Root is an administrator there. Any other user has the
rights of the same name there. These commands work:

  ` + strings.Join(passedOn, ", "),
		Example: `  holdfast site run west status
  holdfast site run west apply -f database.yaml`,
		RunE: func(cmd *cobra.Command, args []string) error {
			site, command := args[0], args[1:]
			if !slices.Contains(passedOn, command[0]) {
				return kit.Usage("%q can't be given to another site; these can: %s", command[0],
					strings.Join(passedOn, ", "))
			}
			there := a.Nested(a.Streams)
			there.Site = site
			status := there.Execute(cmd.Context(),
				append([]string{"--api=" + a.API, "--client-dir=" + a.ClientDir}, command...))
			if status != errcode.ExitOK {
				return &kit.Exit{Status: status}
			}
			return nil
		},
	}
	c.Flags().SetInterspersed(false)
	return c
}
