package servicecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/node/setup"
)

const (
	runSchema = "service-run/1"
	pollEvery = 50 * time.Millisecond
	// slowStep is how long a step lasts before a file gets its progress.
	slowStep = 3 * time.Second
	// cancelPatience is how long an interrupted command waits for its run to end.
	cancelPatience = 10 * time.Second
)

// A runner takes a request from its plan to its end. All but the result goes to standard error.
type runner struct {
	*kit.App
	dryRun, yes bool
}

func (r *runner) dryRunFlag(c *cobra.Command) {
	c.Flags().BoolVar(&r.dryRun, "dry-run", false, "only check, and print the commands that would do the same")
}

func (r *runner) yesFlag(c *cobra.Command) {
	c.Flags().BoolVarP(&r.yes, "yes", "y", false, "agree to the plan without a question")
}

// A request asks for the plan, or begins the run.
type request func(dryRun bool, agreed []string) (*v1.ServiceRunResponse, error)

func (r *runner) carryOut(ctx context.Context, c *kit.Client, service string, ask request) error {
	if !r.dryRun {
		if err := r.awaitEarlier(ctx, c, service); err != nil {
			return err
		}
	}
	planned, err := ask(true, nil)
	if err != nil {
		return err
	}
	plan := planned.GetRun()
	r.writeChecks(plan)
	if plan.GetState() == v1.ServiceRun_STATE_REFUSED {
		return r.refusal(plan)
	}
	if r.dryRun {
		return r.Show(runSchema, plan, func(w io.Writer) { writeCommands(w, plan) })
	}
	if err := r.confirm(ctx, plan); err != nil {
		return err
	}
	begun, err := ask(false, plan.GetQuestions())
	if err != nil {
		return err
	}
	return r.finish(ctx, c, begun.GetRun())
}

// awaitEarlier follows a run for the same service that goes on, as it does when its command was killed.
func (r *runner) awaitEarlier(ctx context.Context, c *kit.Client, service string) error {
	list, err := kit.Call(ctx, c, c.Recipes.ListRuns, &v1.ListServiceRunsRequest{})
	for _, run := range list.GetRuns() {
		if run.GetService() == service && run.GetState() == v1.ServiceRun_STATE_RUNNING {
			fmt.Fprintf(r.Err, "%s has begun to %s %s; waiting for that\n", run.GetUser(), run.GetAction(), service)
			_, err = r.follow(ctx, c, run)
		}
	}
	return err
}

var resultWords = map[v1.ServiceCheck_Result]string{
	v1.ServiceCheck_RESULT_OK: "ok", v1.ServiceCheck_RESULT_WARNING: "warning", v1.ServiceCheck_RESULT_FAILED: "FAILED",
}

func (r *runner) forPrograms() bool { return r.Output == "json" || r.Output == "yaml" }

// writeChecks puts the failures last, where the eye is.
func (r *runner) writeChecks(plan *v1.ServiceRun) {
	if r.forPrograms() {
		return
	}
	checks := slices.Clone(plan.GetChecks())
	slices.SortStableFunc(checks, func(a, b *v1.ServiceCheck) int { return int(a.GetResult() - b.GetResult()) })
	for _, c := range checks {
		fmt.Fprintf(r.Err, "  %-8s%s\n", resultWords[c.GetResult()], apiview.CheckText(c))
	}
}

func (r *runner) refusal(plan *v1.ServiceRun) error {
	var failed []string
	for _, c := range plan.GetChecks() {
		if c.GetResult() == v1.ServiceCheck_RESULT_FAILED {
			failed = append(failed, apiview.CheckText(c))
		}
	}
	f := &kit.Failure{Code: errcode.Conflict,
		Message: human.Count(len(failed), "check") + " failed; nothing was changed"}
	if r.forPrograms() {
		f.Faults = failed
	}
	return f
}

func writeCommands(w io.Writer, plan *v1.ServiceRun) {
	for i, step := range plan.GetSteps() {
		fmt.Fprintf(w, "# %d. %s\n", i+1, step.GetTitle())
		for _, command := range step.GetCommands() {
			fmt.Fprintln(w, command)
		}
	}
}

// confirm shows a plan that erases or stops something, and asks.
func (r *runner) confirm(ctx context.Context, plan *v1.ServiceRun) error {
	if len(plan.GetQuestions()) == 0 || r.yes {
		return nil
	}
	fmt.Fprintln(r.Err, "The plan:")
	for _, step := range plan.GetSteps() {
		fmt.Fprintln(r.Err, "   ", step.GetTitle())
	}
	fmt.Fprintln(r.Err, "This will:")
	for _, question := range plan.GetQuestions() {
		fmt.Fprintln(r.Err, "   ", question)
	}
	switch yes, err := setup.NewInterview(r.In, r.Err, r.Terminal).Confirm(ctx, "Go ahead?"); {
	case errors.Is(err, setup.ErrNoAnswer):
		return kit.Usage("%v; nothing was changed", err).Then("answer on a terminal, or add --yes")
	case err == nil && !yes:
		return &kit.Failure{Message: "cancelled; nothing was changed"}
	default:
		return err
	}
}

// finish follows a run to its end. An interruption cancels it.
func (r *runner) finish(ctx context.Context, c *kit.Client, run *v1.ServiceRun) error {
	run, err := r.follow(ctx, c, run)
	if ctx.Err() != nil {
		last, stop := context.WithTimeout(context.WithoutCancel(ctx), cancelPatience)
		defer stop()
		if _, err = kit.Call(last, c, c.Recipes.CancelRun, &v1.CancelServiceRunRequest{Id: run.GetId()}); err == nil {
			run, err = r.follow(last, c, run)
		}
	}
	switch {
	case err != nil:
		return kit.FailureOf(err).Then("repeat the command: it finds out what is done")
	case run.GetState() != v1.ServiceRun_STATE_DONE:
		return &kit.Failure{Code: errcode.Failed, Message: run.GetMessage()}
	}
	return r.Show(runSchema, run, func(w io.Writer) {
		fmt.Fprintln(w, run.GetMessage())
		if run.GetClient() != "" {
			fmt.Fprintln(w, run.GetClient())
		}
	})
}

// follow prints the steps that end from now on, and returns the run as it has last seen it.
func (r *runner) follow(ctx context.Context, c *kit.Client, run *v1.ServiceRun) (*v1.ServiceRun, error) {
	progress := &kit.Progress{A: r.App}
	defer func() { progress.End() }()
	for next, begun := doneSteps(run), time.Now(); ; {
		for ; next < doneSteps(run) && !r.forPrograms(); next++ {
			progress.End()
			progress, begun = &kit.Progress{A: r.App}, time.Now()
			fmt.Fprintf(r.Err, "  %-8s%s\n", "done", run.GetSteps()[next].GetTitle())
		}
		if run.GetState() != v1.ServiceRun_STATE_RUNNING {
			return run, nil
		}
		if next < len(run.GetSteps()) && !r.forPrograms() && (r.Terminal || time.Since(begun) > slowStep) {
			progress.ShowCalmly(progressText(run.GetSteps()[next], r.Terminal))
		}
		if err := retry.Sleep(ctx, pollEvery); err != nil {
			return run, err
		}
		now, err := kit.Call(ctx, c, c.Recipes.GetRun, &v1.GetServiceRunRequest{Id: run.GetId()})
		if err != nil {
			return run, err
		}
		run = now.GetRun()
	}
}

func doneSteps(run *v1.ServiceRun) (n int) {
	for n < len(run.GetSteps()) && run.GetSteps()[n].GetState() == v1.ServiceStep_STATE_DONE {
		n++
	}
	return n
}

// progressText is empty in a file unless the step has something to say.
func progressText(step *v1.ServiceStep, terminal bool) string {
	text := step.GetProgress()
	if text == "" && terminal {
		text = step.GetTitle()
	}
	if step.GetTotal() > 0 {
		text += fmt.Sprintf(": %s of %s", human.Size(step.GetDone()), human.Size(step.GetTotal()))
	}
	return kit.Either(text == "", "", "  …       "+text)
}
