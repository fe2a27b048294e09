package groupcmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func (f *Freezing) Flags(c *cobra.Command) {
	c.Flags().BoolVar(&f.Temporary, "temporary", false,
		"do not store it in the configuration; it ends with --until, or when the cluster stops")
	c.Flags().StringVar(&f.Reason, "reason", "", "a note for other administrators")
	c.Flags().DurationVar(&f.until, "until", 0, "unfreeze after this time; needs --temporary")
	kit.Must(c.RegisterFlagCompletionFunc("reason", cobra.NoFileCompletions))
}

// Length of the freeze; nil: it does not end by itself.
func (f *Freezing) Length(c *cobra.Command) (*durationpb.Duration, error) {
	switch {
	case f.until == 0:
		return nil, nil
	case !f.Temporary:
		return nil, kit.Usage("--until %s: only a freeze with --temporary ends by itself", kit.SpanOf(f.until)).Hint(c)
	case f.until < 0:
		return nil, kit.Usage("--until %s: write how long it lasts, such as 30m", f.until).Hint(c)
	}
	return durationpb.New(f.until), nil
}

// Text says how long a freeze lasts.
func (f *Freezing) Text() string {
	switch {
	case f.until > 0:
		return ", for " + kit.SpanOf(f.until)
	case f.Temporary:
		return ", until it is unfrozen or the cluster ends"
	}
	return ""
}

// Freezing flags of node freeze and group freeze.
type Freezing struct {
	Temporary bool
	Reason    string
	until     time.Duration
}

// Unfreeze says what will follow, then does it unless dry.
func Unfreeze(ctx context.Context, a *kit.App, c *kit.Client, what *v1.FreezeName, dry bool, do func() error) error {
	step := &v1.SimulateStep{Step: &v1.SimulateStep_Freeze{Freeze: what}}
	if dry {
		return Preview(ctx, a, c, step)
	}
	plan, err := kit.Call(ctx, c, c.Simulate.Simulate, &v1.SimulateRequest{Steps: []*v1.SimulateStep{step}})
	if err != nil {
		return err
	}
	if err := do(); err != nil {
		return err
	}
	name := what.GetGroup() + what.GetNode()
	if a.Output == "json" || a.Output == "yaml" {
		return a.Did(name, name+" is not frozen any more")
	}
	fmt.Fprintln(a.Out, name+" is not frozen any more")
	writeFollows(a.Out, plan)
	return nil
}

// writeFollows lists what a plan decides.
func writeFollows(w io.Writer, m *v1.SimulateResponse) {
	var made []*v1.Decision
	for _, s := range m.GetSteps() {
		made = append(made, s.GetDecisions()...)
	}
	if len(made) == 0 {
		fmt.Fprintln(w, "nothing follows from that")
		return
	}
	fmt.Fprintln(w, "what follows")
	for _, d := range made {
		writeDecision(w, d, "")
	}
}

func DryFlag(c *cobra.Command, dry *bool) {
	c.Flags().BoolVar(dry, "dry-run", false, "show the consequences, and change nothing")
}

// Preview says what would follow from steps; nothing is changed.
func Preview(ctx context.Context, a *kit.App, c *kit.Client, steps ...*v1.SimulateStep) error {
	m, err := kit.Call(ctx, c, c.Simulate.Simulate, &v1.SimulateRequest{Steps: steps})
	if err != nil {
		return err
	}
	return a.Show("simulation/1", m, func(w io.Writer) { writeSimulation(w, m) })
}
