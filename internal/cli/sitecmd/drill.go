package sitecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

const drillPoll = 250 * time.Millisecond

func drillCommand(a *kit.App) *cobra.Command {
	q, site, page, cancel := &v1.DrillSiteRequest{}, "", "", false
	c := a.WithOutput(&cobra.Command{
		Use: "drill GROUP", Short: "Start an isolated copy of a global group at a site that stands by",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.GroupNames),
		Long: `Start an isolated copy of a global group at a site that stands by. The copy runs on
snapshots of the group's replicas, and reaches no network. The drill runs the resources'
checks, measures each step, removes everything, and keeps a report. The real group and its
replication go on. The exit status is 1 unless the drill passes.`,
		Example: "  holdfast site drill database --html report.html",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) (err error) {
			q.Group = args[0]
			if c, err = dialStandby(ctx, a, c, q.Group, site); err != nil {
				return err
			}
			if cancel {
				return cancelDrill(ctx, a, c, q.Group)
			}
			begun, err := kit.Call(ctx, c, c.Global.Drill, q)
			if err != nil {
				return err
			}
			d := begun.GetDrill()
			fmt.Fprintf(a.Err, "drill %d runs on %s at site %s\n", d.GetNumber(), d.GetNode(), d.GetSite())
			if d, err = awaitDrill(ctx, c, d); err != nil {
				return err
			}
			if err := a.Show("site-drill/1", d, func(w io.Writer) { writeDrill(w, d) }); err != nil {
				return err
			}
			if err := writePage(page, nil, d); err != nil || d.GetState() == apiview.DrillPassed {
				return err
			}
			return &kit.Exit{Status: errcode.Of(errcode.Failed).Exit}
		}),
	})
	c.Flags().StringVar(&site, "site", "", "drill there (default: this site, or another if this one has the ticket)")
	a.NodeFlag(c, &q.Node, "node", "drill on this node of that site")
	c.Flags().StringVar(&page, "html", "", "also write the report to this file")
	c.Flags().BoolVar(&cancel, "cancel", false, "end the group's running drill, and begin none")
	c.MarkFlagsMutuallyExclusive("cancel", "html")
	c.MarkFlagsMutuallyExclusive("cancel", "node")
	return c
}

// cancelDrill waits until the drill has removed what it has made.
func cancelDrill(ctx context.Context, a *kit.App, c *kit.Client, group string) error {
	m, err := kit.Call(ctx, c, c.Global.CancelDrill, &v1.CancelDrillRequest{Group: group})
	if err != nil {
		return err
	}
	d, err := awaitDrill(ctx, c, m.GetDrill())
	if err != nil {
		return err
	}
	if d.GetState() == apiview.DrillFailed {
		return &kit.Failure{Code: errcode.Failed, Next: "holdfast site drills " + group,
			Message: fmt.Sprintf("drill %d has failed: %s", d.GetNumber(), d.GetMessage())}
	}
	return a.Did(group, fmt.Sprintf("drill %d has ended: %s", d.GetNumber(), d.GetMessage()))
}

// dialStandby connects to the named site, or else to one without the group's ticket.
func dialStandby(ctx context.Context, a *kit.App, c *kit.Client, group, site string) (*kit.Client, error) {
	global, err := kit.Call(ctx, c, c.Global.List, &v1.ListGlobalRequest{})
	if err != nil || len(global.GetSites()) == 0 {
		return c, err
	}
	here := global.GetSites()[0].GetName()
	for _, g := range global.GetGroups() {
		for _, at := range g.GetSites() {
			if g.GetName() == group && g.GetHolder() == here && at.GetSite() != here {
				site = cmp.Or(site, at.GetSite())
			}
		}
	}
	if site == "" || site == here {
		return c, nil
	}
	a.Site = site
	return a.Dial()
}

// awaitDrill outlasts the loss of the drill's node: another one then ends it.
func awaitDrill(ctx context.Context, c *kit.Client, d *v1.SiteDrill) (*v1.SiteDrill, error) {
	const patience = 10 * time.Second
	for answered := time.Now(); d.GetState() == apiview.DrillRunning; {
		if err := retry.Sleep(ctx, drillPoll); err != nil {
			return nil, fmt.Errorf("drill %d goes on, and holdfast site drills shows its end: %w", d.GetNumber(), err)
		}
		all, err := kit.Call(ctx, c, c.Global.ListDrills, &v1.ListDrillsRequest{Group: d.GetGroup()})
		i := slices.IndexFunc(all.GetDrills(), func(other *v1.SiteDrill) bool { return other.Number == d.Number })
		if i >= 0 {
			d, answered = all.Drills[i], time.Now()
		} else if time.Since(answered) > patience {
			return nil, cmp.Or(err, fmt.Errorf("site %s no longer has drill %d", d.GetSite(), d.GetNumber()))
		}
	}
	return d, nil
}

func drillsCommand(a *kit.App) *cobra.Command {
	page := ""
	c := a.WithOutput(&cobra.Command{
		Use: "drills [GROUP]", Short: "List the drills of all sites, and write their reports", Args: kit.Args(0, 1),
		ValidArgsFunction: a.Complete(kit.GroupNames),
		Example:           "  holdfast site drills database --html drills.html",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			all, warnings, err := collectDrills(ctx, a, c, &v1.ListDrillsRequest{Group: kit.ArgAt(args, 0)})
			if err != nil {
				return err
			}
			for _, warning := range warnings {
				fmt.Fprintln(a.Err, "warning:", warning)
			}
			if err := a.Show("site-drills/1", all, func(w io.Writer) { writeDrills(w, all.Drills) }); err != nil {
				return err
			}
			return writePage(page, warnings, all.Drills...)
		}),
	})
	c.Flags().StringVar(&page, "html", "", "also write the reports to this file")
	return c
}

// collectDrills asks each site, since each keeps its own. The warnings name those that did not answer.
func collectDrills(
	ctx context.Context, a *kit.App, c *kit.Client, q *v1.ListDrillsRequest,
) (_ *v1.ListDrillsResponse, warnings []string, _ error) {
	all, err := kit.Call(ctx, c, c.Global.ListDrills, q)
	if err != nil {
		return nil, nil, err
	}
	global, err := kit.Call(ctx, c, c.Global.List, &v1.ListGlobalRequest{})
	if err != nil {
		return nil, nil, err
	}
	for _, site := range global.GetSites() {
		if site.GetLocal() {
			continue
		}
		a.Site = site.GetName()
		there, err := a.Dial()
		var theirs *v1.ListDrillsResponse
		if err == nil {
			theirs, err = kit.Call(ctx, there, there.Global.ListDrills, q)
		}
		if err != nil && kit.FailureOf(err).Code != errcode.NotFound {
			warnings = append(warnings, "the drills of site "+a.Site+" are missing: "+kit.OneLine(err.Error()))
		}
		all.Drills = append(all.Drills, theirs.GetDrills()...)
	}
	a.Site = ""
	slices.SortStableFunc(all.Drills, func(x, y *v1.SiteDrill) int { return cmp.Compare(x.StartedMs, y.StartedMs) })
	return all, warnings, nil
}
