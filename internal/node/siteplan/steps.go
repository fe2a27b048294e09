package siteplan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// Kinds of steps.
const (
	Stop     = apiview.StepStop
	Move     = apiview.StepMove
	Takeover = apiview.StepTakeover
	Run      = apiview.StepRun
	Confirm  = apiview.StepConfirm
	// Verify is the last step. It does nothing but the check with which each step begins.
	Verify = apiview.StepVerify
)

// Limits of a plan.
const (
	mostTiers     = 100
	mostActions   = 200
	longestText   = 1000
	usualTimeout  = 10 * time.Minute
	longestScript = 24 * time.Hour
)

var validName = regexp.MustCompile(`^\w[\w.-]{0,62}$`)

// Check says what is wrong with a plan in itself, a line for each fault. sites are all that the cluster knows.
func Check(plan *v1.SitePlan, sites []string) error {
	var faults []error
	if !validName.MatchString(plan.GetName()) {
		faults = append(faults, errors.New("the plan needs a name of up to 63 letters, digits, dots and dashes"))
	}
	if n := len(plan.GetTiers()); n == 0 || n > mostTiers {
		return errors.Join(append(faults, fmt.Errorf("a plan needs 1 to %d tiers", mostTiers))...)
	}
	actions, seen := 0, map[string]bool{}
	for i, tier := range plan.GetTiers() {
		if tier.GetGroup() == "" || seen[tier.GetGroup()] {
			faults = append(faults, fmt.Errorf("tier %d needs a group that no other tier has", i+1))
		}
		seen[tier.GetGroup()] = true
		for _, to := range state.SortedKeys(tier.GetSites()) {
			if !slices.Contains(sites, to) {
				faults = append(faults, fmt.Errorf("tier %d: sites has %q, and this cluster knows no such site", i+1,
					to))
			}
		}
		for _, action := range slices.Concat(tier.GetBeforeStop(), tier.GetBeforeStart(), tier.GetAfterStart()) {
			if actions++; actions > mostActions {
				return fmt.Errorf("a plan has at most %d scripts and confirmations", mostActions)
			}
			if why := actionFault(action); why != "" {
				faults = append(faults, fmt.Errorf("tier %d: %s", i+1, why))
			}
		}
	}
	return errors.Join(faults...)
}

func actionFault(a *v1.PlanAction) string {
	timeout := a.GetTimeout().AsDuration()
	switch {
	case (a.GetRun() == "") == (a.GetConfirm() == ""):
		return "each entry needs either run or confirm"
	case len(a.GetRun())+len(a.GetConfirm()) > longestText:
		return fmt.Sprintf("run and confirm take at most %d bytes: put more into a file", longestText)
	case a.GetTimeout() != nil && (a.GetRun() == "" || timeout < time.Second || timeout > longestScript):
		return "only run takes a timeout, of 1s to 24h"
	}
	return ""
}

// A journey is what one tier has to do.
type journey struct {
	*v1.PlanTier
	to string
	// stops: another site has the group, and answers. lost: another site has it, and does not.
	stops, lost bool
}

// Steps of a plan that was checked. It fails, with a line for each tier, unless all could move now.
func Steps(ctx context.Context, sites Sites, plan *v1.SitePlan, to string) (steps []*v1.PlanStep, _ error) {
	var journeys []journey
	var faults []error
	for _, tier := range plan.GetTiers() {
		j := journey{PlanTier: tier, to: cmp.Or(tier.GetSites()[to], to)}
		if err := j.check(ctx, sites); err != nil {
			faults = append(faults, fmt.Errorf("%s can't go to site %s: %w", tier.GetGroup(), j.to, err))
		}
		journeys = append(journeys, j)
	}
	if len(faults) == 0 {
		faults = checkRoom(ctx, sites, journeys)
	}
	for _, j := range slices.Backward(journeys) {
		if j.stops {
			steps = append(steps, j.actions(j.GetBeforeStop())...)
			steps = append(steps, j.step(Stop))
		}
	}
	for _, j := range journeys {
		steps = append(steps, j.actions(j.GetBeforeStart())...)
		if j.lost {
			steps = append(steps, j.step(Takeover))
		} else {
			steps = append(steps, j.step(Move))
		}
		steps = append(steps, j.actions(j.GetAfterStart())...)
	}
	return append(steps, &v1.PlanStep{Kind: Verify, State: apiview.PlanPending}), errors.Join(faults...)
}

// check asks what the commands for this group alone would ask.
func (j *journey) check(ctx context.Context, sites Sites) error {
	g, err := globalGroup(ctx, sites, j.to, j.GetGroup())
	if err != nil {
		return err
	}
	holder := g.GetHolder()
	for _, at := range g.GetSites() {
		if at.GetProvisional() && at.GetCurrent() && groupAt(g, holder).GetCurrent() {
			return errors.New("site " + at.GetSite() + " has taken it over provisionally" + state.ElectHint(j.Group))
		}
	}
	if why := groupAt(g, j.to).GetUnready(); holder == "" && why != "" {
		return errors.New(why)
	}
	if holder == "" || holder == j.to {
		return nil
	}
	if j.lost = !groupAt(g, holder).GetCurrent(); j.lost {
		return sites.CheckTakeover(ctx, j.to, j.GetGroup())
	}
	j.stops = true
	dryRun := &v1.SwitchSiteRequest{Group: j.Group, Site: j.to, DryRun: true}
	if _, err := sites.Switch(ctx, holder, dryRun); err != nil {
		return err
	}
	// A switch of a group that can't run at its site does not ask this.
	if why := groupAt(g, j.to).GetUnready(); why != "" {
		return errors.New(why)
	}
	return nil
}

// checkRoom asks each site whether its tiers fit together.
func checkRoom(ctx context.Context, sites Sites, journeys []journey) (faults []error) {
	arrivals := map[string][]string{}
	for _, j := range journeys {
		arrivals[j.to] = append(arrivals[j.to], j.GetGroup())
	}
	for _, site := range state.SortedKeys(arrivals) {
		crowded, err := sites.Crowded(ctx, site, arrivals[site])
		if err != nil {
			faults = append(faults, err)
		}
		for _, group := range state.SortedKeys(crowded) {
			faults = append(faults, fmt.Errorf("%s can't go to site %s: %s", group, site, crowded[group]))
		}
	}
	return faults
}

func (j journey) step(kind string) *v1.PlanStep {
	return &v1.PlanStep{Kind: kind, Group: j.GetGroup(), Site: j.to, State: apiview.PlanPending}
}

func (j journey) actions(all []*v1.PlanAction) (steps []*v1.PlanStep) {
	for _, a := range all {
		step := j.step(Confirm)
		step.Text = a.GetConfirm()
		if a.GetRun() != "" {
			step.Kind, step.Text, step.Timeout = Run, a.GetRun(), cmp.Or(a.GetTimeout(), durationpb.New(usualTimeout))
		}
		steps = append(steps, step)
	}
	return steps
}
