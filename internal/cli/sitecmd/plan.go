package sitecmd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func planCommand(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "plan", Short: "Move the tiers of a service to another site, in order"},
		planRun(a), planList(a), planShow(a),
		planSteer(a, apiview.DecideContinue, "Confirm the step that waits, or repeat the one that has failed"),
		planSteer(a, apiview.DecideSkip, "Go on without the step that waits or has failed"), planCancel(a))
}

func planRun(a *kit.App) *cobra.Command {
	q := &v1.RunPlanRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "run FILE --to-site SITE", Short: "Check all tiers of a plan, and move them", Args: kit.Args(1, 1),
		Long: `Check all tiers of a plan, and move them. This cluster stops them from the last to the first,
and then starts them at the other site from the first to the last. It records each step,
and goes on without this command. The exit status is 0 only when the plan is done.`,
		Example: "  holdfast site plan run shop.yaml --to-site west",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) (err error) {
			if q.ToSite == "" {
				return kit.Usage("--to-site is missing; holdfast site list shows the sites")
			}
			if q.Plan, err = readPlan(args[0]); err != nil {
				return err
			}
			m, err := kit.CallUnlimited(ctx, c, c.Global.RunPlan, q)
			if err != nil {
				return err
			}
			if q.DryRun {
				return showRun(a, m.GetRun())
			}
			return followRun(ctx, a, c, m.GetRun())
		}),
	})
	c.Flags().StringVar(&q.ToSite, "to-site", "", "where the service goes")
	c.Flags().BoolVar(&q.DryRun, "dry-run", false, "only check, and list the steps")
	return c
}

// negatedScript would run without its "!", which is a tag to YAML. The parser leaves no trace of it.
var negatedScript = regexp.MustCompile(`(?m)^[^#\n]*\brun:[ \t]+![ \t]`)

func readPlan(file string) (*v1.SitePlan, error) {
	text, err := admin.ReadFile(file)
	if err != nil {
		return nil, kit.Usage("%v", err)
	}
	var d protoyaml.Decoder
	plan, documents := &v1.SitePlan{}, d.Split(file, text)
	if len(documents) == 1 {
		d.Decode(documents[0], plan, protoyaml.Path{})
	} else if len(d.Faults()) == 0 {
		d.Add(protoyaml.Fault{File: file, Problem: "must have exactly one plan", Fix: "give it a name and tiers"})
	}
	for _, at := range negatedScript.FindAllIndex(text, -1) {
		d.Add(protoyaml.Fault{File: file, Line: bytes.Count(text[:at[0]], []byte("\n")) + 1, Column: 1,
			Problem: "YAML drops the ! at the start of this script", Fix: "put the script in quotes"})
	}
	if len(d.Faults()) > 0 {
		return nil, admin.BadConfig(d.Faults())
	}
	return plan, nil
}

func planList(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "list", Short: "List the runs of plans that this cluster has begun", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Global.ListPlans, &v1.ListPlansRequest{})
			if err != nil {
				return err
			}
			rows := [][]string{{"RUN", "PLAN", "TO", "STATE", "BEGUN", "ENDED", "BY"}}
			for _, r := range m.GetRuns() {
				rows = append(rows, []string{fmt.Sprint(r.GetNumber()), r.GetName(), r.GetToSite(), r.GetState(),
					kit.Clock(r.GetStartedMs()), kit.Clock(r.GetEndedMs()), r.GetUser()})
			}
			return a.Show("site-plans/1", m, func(w io.Writer) { kit.Table(w, rows...) })
		}),
	})
}

// onRun makes a command whose first argument is the number of a run.
func onRun(a *kit.App, use, short string, do func(context.Context, *kit.Client, uint64) error) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: use, Short: short, Args: kit.Args(1, 1), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			number, err := strconv.ParseUint(args[0], 10, 64)
			if err != nil {
				return kit.Usage("%q is not the number of a run; holdfast site plan list shows them", args[0])
			}
			return do(ctx, c, number)
		}),
	})
}

func planShow(a *kit.App) *cobra.Command {
	wait := false
	c := onRun(a, "show RUN", "Show the steps of a run", func(ctx context.Context, c *kit.Client, number uint64) error {
		run, err := findRun(ctx, c, number)
		if err != nil {
			return err
		}
		if wait {
			return followRun(ctx, a, c, run)
		}
		return showRun(a, run)
	})
	c.Flags().BoolVar(&wait, "wait", false, "first follow it until it ends, or waits for a person")
	return c
}

func planSteer(a *kit.App, decision, short string) *cobra.Command {
	q := &v1.SteerPlanRequest{Decision: decision}
	c := onRun(a, decision+" RUN --step N", short, func(ctx context.Context, c *kit.Client, number uint64) error {
		if q.Number = number; q.Step == 0 {
			return kit.Usage("--step is missing; holdfast site plan show %d names the step", number)
		}
		m, err := kit.Call(ctx, c, c.Global.SteerPlan, q)
		if err != nil {
			return err
		}
		return followRun(ctx, a, c, m.GetRun())
	})
	c.Flags().Uint32Var(&q.Step, "step", 0, "the step that you mean, so that the command decides no later one")
	return c
}

func planCancel(a *kit.App) *cobra.Command {
	const short = "End a run, and leave each group as it is"
	return onRun(a, "cancel RUN", short, func(ctx context.Context, c *kit.Client, number uint64) error {
		q := &v1.SteerPlanRequest{Number: number, Decision: apiview.DecideCancel}
		m, err := kit.Call(ctx, c, c.Global.SteerPlan, q)
		if err != nil {
			return err
		}
		return showRun(a, m.GetRun())
	})
}

func findRun(ctx context.Context, c *kit.Client, number uint64) (*v1.PlanRun, error) {
	m, err := kit.Call(ctx, c, c.Global.ListPlans, &v1.ListPlansRequest{})
	if err != nil {
		return nil, err
	}
	for _, run := range m.GetRuns() {
		if run.GetNumber() == number {
			return run, nil
		}
	}
	return nil, &kit.Failure{Code: errcode.NotFound, Message: fmt.Sprint("this site has no run ", number),
		Next: "holdfast site plan list shows all"}
}

// followRun until it ends or waits for a person. It outlasts an election, and a restart of the daemon.
func followRun(ctx context.Context, a *kit.App, c *kit.Client, run *v1.PlanRun) error {
	const patience = 30 * time.Second
	answered := time.Now()
	err := a.Wait(ctx, func(p *kit.Progress) (done bool, _ error) {
		now, err := findRun(ctx, c, run.GetNumber())
		if err == nil {
			run, answered = now, time.Now()
		} else if time.Since(answered) > patience {
			return false, err
		}
		if step, number := apiview.PresentStep(run); run.GetState() == apiview.PlanRunning {
			p.Show(fmt.Sprintf("step %d of %d: %s", number, len(run.GetSteps()), planText(apiview.PlanStep(step))))
		}
		return run.GetState() != apiview.PlanRunning, nil
	})
	if err != nil {
		return fmt.Errorf("run %d goes on, and holdfast site plan show %[1]d follows it: %w", run.GetNumber(), err)
	}
	if err := showRun(a, run); err != nil || run.GetState() == apiview.PlanDone {
		return err
	}
	if run.GetState() == apiview.PlanWaiting {
		return &kit.Exit{Status: errcode.Of(errcode.WaitedTooLong).Exit}
	}
	return &kit.Exit{Status: errcode.Of(errcode.Failed).Exit}
}

func planText(text string) string { return kit.Clipped(kit.OneLine(text), 70) }

func showRun(a *kit.App, run *v1.PlanRun) error {
	rows := [][]string{{"STEP", "WHAT", "STATE", "TOOK", "NOTE"}}
	for i, step := range run.GetSteps() {
		took := ""
		if step.GetStartedMs() > 0 && step.GetEndedMs() >= step.GetStartedMs() {
			took = seconds(step.GetEndedMs() - step.GetStartedMs())
		}
		rows = append(rows, []string{fmt.Sprint(i + 1), planText(apiview.PlanStep(step)), step.GetState(), took,
			planText(step.GetMessage())})
	}
	return a.Show("site-plan/1", run, func(w io.Writer) {
		kit.Table(w, rows...)
		fmt.Fprintf(w, "\n%s\n", runSummary(run))
	})
}

func runSummary(run *v1.PlanRun) string {
	step, number := apiview.PresentStep(run)
	name := fmt.Sprintf("Run %d of plan %s", run.GetNumber(), run.GetName())
	which := fmt.Sprintf("%d --step %d", run.GetNumber(), number)
	switch {
	case run.GetNumber() == 0:
		return fmt.Sprintf("Plan %s could move to site %s. Nothing was changed.", run.GetName(), run.GetToSite())
	case run.GetState() == apiview.PlanCancelled:
		return name + " is cancelled. Tiers that it has stopped stay offline: run the plan again, to either site."
	case run.GetState() == apiview.PlanFailed:
		return fmt.Sprintf("%s has failed at step %d: %s\nRepeat the step with holdfast site plan continue %s, or go "+
			"on without it with holdfast site plan skip %[4]s.", name, number, kit.OneLine(step.GetMessage()), which)
	case run.GetState() == apiview.PlanWaiting && step.GetKind() == apiview.StepConfirm:
		return fmt.Sprintf("%s waits at step %d: %s\nConfirm that with holdfast site plan continue %s.", name, number,
			kit.OneLine(step.GetText()), which)
	case run.GetState() == apiview.PlanWaiting:
		return fmt.Sprintf("%s waits at step %d: %s.", name, number, step.GetMessage())
	case run.GetState() == apiview.PlanDone && skippedSteps(run) != "":
		return name + " has ended without these steps: " + skippedSteps(run) + "."
	}
	return name + " is " + run.GetState() + "."
}

func skippedSteps(run *v1.PlanRun) string {
	var skipped []string
	for _, step := range run.GetSteps() {
		if step.GetState() == apiview.PlanSkipped {
			skipped = append(skipped, planText(apiview.PlanStep(step)))
		}
	}
	return strings.Join(skipped, "; ")
}
