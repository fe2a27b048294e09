package servicecmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

const changesSchema = "service-changes/1"

// withOperation completes a command whose first argument is a service, and whose work a daemon does.
func withOperation(a *kit.App, c *cobra.Command, request func(args []string) (proto.Message, error)) *cobra.Command {
	c.ValidArgsFunction = a.Complete(serviceNames)
	c.RunE = a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
		q, err := request(args)
		if err != nil {
			return err
		}
		return operate(ctx, a, c, q, Options{DryRun: a.Rehearses})
	})
	return a.WithYes(a.WithRehearsal(a.WithOutput(c)))
}

// Options are the flags of holdfast apply that concern services.
type Options struct {
	DryRun, AcceptRecipe bool
	// NoRemoval refuses a plan that takes a service, or a copy of its data, off a node.
	NoRemoval bool
}

// planFor a request, unless the options forbid what it would do. changes may be nil.
func planFor(ctx context.Context, c *kit.Client, q, changes proto.Message, o Options) (*v1.Run, error) {
	plan, err := kit.Plan(ctx, c, q, changes)
	if err != nil {
		return nil, err
	}
	if removals := apiview.Removals(plan); o.NoRemoval && len(removals) > 0 {
		return nil, &kit.Failure{Code: errcode.Removal, Faults: removals,
			Message: "to " + plan.GetTitle() + " would take it or its data off a node; nothing was changed",
			Next:    "keep its nodes and copies in the document, or leave out --no-removal"}
	}
	return plan, nil
}

// operate shows the plan for a request, and has it carried out. A person is asked before clients are interrupted. A
// script needs --yes only for a plan with risks.
func operate(ctx context.Context, a *kit.App, c *kit.Client, q proto.Message, o Options) error {
	changes := &v1.ServiceChanges{}
	plan, err := planFor(ctx, c, q, changes, o)
	if err != nil {
		return err
	}
	if o.DryRun {
		if a.Output == "json" || a.Output == "yaml" { // the result has no field for risks and notes
			kit.WritePlan(a.Err, plan)
		}
		return a.Show(changesSchema, changes, func(w io.Writer) {
			writePlan(w, plan, changes)
			fmt.Fprintln(w, kit.Either(changes.GetChanged(), "nothing was changed", plan.GetMessage()))
		})
	}
	writePlan(a.Err, plan, changes)
	hasRisks := len(plan.GetRisks()) > 0
	switch {
	case !changes.GetChanged():
		return a.Show(changesSchema, changes, func(w io.Writer) { fmt.Fprintln(w, plan.GetMessage()) })
	case a.Asks() && (hasRisks || changes.GetInterrupts()):
		err = a.Confirm(ctx, "This will "+plan.GetTitle()+".")
	case hasRisks && !a.Agreed():
		err = &kit.Failure{Code: errcode.Conflict, Message: "nothing was changed", Next: "add --yes to agree"}
	}
	if err != nil {
		return err
	}
	run, err := a.Run(ctx, c, q, plan, changes)
	if err != nil {
		return err
	}
	return a.Show(changesSchema, changes, func(w io.Writer) { fmt.Fprintln(w, run.GetMessage()) })
}

func writePlan(w io.Writer, plan *v1.Run, changes *v1.ServiceChanges) {
	for i, step := range changes.GetChanges() {
		fmt.Fprintf(w, "%3d. %s\n", i+1, step)
	}
	kit.WritePlan(w, plan)
}

// Apply the documents of services. It plans for all of them before it changes the first.
func Apply(ctx context.Context, a *kit.App, c *kit.Client, all []*v1.ApplyServiceRequest, o Options) error {
	for _, q := range all {
		q.AcceptRecipe = o.AcceptRecipe
	}
	for _, q := range all[1:] {
		if _, err := planFor(ctx, c, q, nil, o); err != nil {
			return err
		}
	}
	for _, q := range all {
		if err := operate(ctx, a, c, q, o); err != nil {
			return err
		}
	}
	return nil
}

// AcceptRecipeFlag adds --accept-recipe.
func AcceptRecipeFlag(c *cobra.Command, accept *bool) {
	c.Flags().BoolVar(accept, "accept-recipe", false, "go on although a service's recipe has changed since it was made")
}
