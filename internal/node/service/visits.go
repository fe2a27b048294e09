package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// visitPatience is how long a connection may fail after a start: a neighbour may still have the old hardware address.
const visitPatience = 2 * time.Second

// visits are connections from another node to a service's ports, as its clients make them (V7).
type visits struct {
	*Plan
	group *v1.Group
	// refusals fail the run, and notes say what stays unknown.
	refusals, notes []string
}

func (c *creation) addConnection() {
	v := &visits{Plan: c.Plan, group: c.mainWithPorts()}
	if len(v.group.GetService().GetClientPorts()) == 0 {
		return
	}
	c.add("connect to it from another node", func(ctx context.Context, report func(*v1.WorkResponse)) error {
		active, err := c.active(ctx)
		if err != nil {
			return err
		}
		if err := v.at(active)(ctx, report); err != nil {
			return err
		}
		if err := v.verdict(ctx, report); err != nil {
			return fmt.Errorf("%w. If only the nodes are meant to be kept out, add --no-firewall", err)
		}
		return nil
	})
}

// at visits the service while a node runs it. A refusal is only noted.
func (v *visits) at(active string) work {
	return func(ctx context.Context, _ func(*v1.WorkResponse)) error {
		if len(v.group.GetService().GetClientPorts()) == 0 {
			return nil
		}
		cfg, err := v.cluster.Configuration(ctx)
		if err != nil {
			return err
		}
		switch access := recipe.AccessOf(v.group, cfg.GetNodes()); {
		case len(access.Endpoints(active)) == 0:
			v.note("No client was tried, since it has only UDP ports")
		case access.IsRouted():
			v.note("No client was tried, since its address is routed: connect to it from one")
		case !access.AdmitsNodes():
			v.note("No client was tried, since the nodes are not among its clients")
		default:
			v.visit(ctx, active, access.Endpoints(active))
		}
		return ctx.Err()
	}
}

func (v *visits) visit(ctx context.Context, active string, endpoints []string) {
	for begun := time.Now(); ; {
		// First: a server that begins to listen between the two must not look as if it were behind a firewall.
		inside := v.connect(ctx, active, endpoints)
		visitor, outside := v.connectFromOutside(ctx, active, endpoints)
		if outside == nil {
			v.note("No client was tried, since no other node could do that: they are down, or of an older release")
			return
		}
		refused, silent := judgeVisit(endpoints, inside, outside)
		if len(refused) > 0 && time.Since(begun) < visitPatience && retry.Sleep(ctx, restAtMost) == nil {
			continue
		}
		if len(silent) > 0 {
			v.note("Nothing listens at " + human.List(silent) + " yet")
		}
		if len(refused) > 0 {
			v.refusals = append(v.refusals, fmt.Sprintf("%s can't connect to %s while %s runs on %s: %s", visitor,
				human.List(refused), v.group.GetName(), active, v.cause(ctx, active)))
		}
		return
	}
}

// judgeVisit tells the endpoints that something blocks from those at which nothing listens. inside may be nil.
func judgeVisit(endpoints []string, inside, outside []*v1.SurveyedConnection) (refused, silent []string) {
	for i, endpoint := range endpoints {
		switch {
		case outside[i].GetFailure() == "":
		case outside[i].GetRefused() && inside != nil && inside[i].GetRefused():
			silent = append(silent, endpoint)
		default:
			refused = append(refused, endpoint+" ("+outside[i].GetFailure()+")")
		}
	}
	return refused, silent
}

// connectFromOutside asks the service's other nodes, since they have a card in its network.
func (v *visits) connectFromOutside(ctx context.Context, active string, endpoints []string) (
	visitor string, results []*v1.SurveyedConnection,
) {
	for _, node := range v.group.GetSystemList() {
		if node != active && results == nil {
			visitor, results = node, v.connect(ctx, node, endpoints)
		}
	}
	return visitor, results
}

// connect returns nil if the node can't try.
func (v *visits) connect(ctx context.Context, node string, endpoints []string) []*v1.SurveyedConnection {
	found, err := v.surveyOne(ctx, node, &v1.SurveyRequest{Service: v.group.GetName(), Connect: endpoints})
	if err != nil || len(found.GetConnections()) != len(endpoints) {
		return nil
	}
	return found.GetConnections()
}

// cause says what a node knows of its firewalls.
func (v *visits) cause(ctx context.Context, node string) string {
	cfg, _ := v.cluster.Configuration(ctx) // without it, or without an answer, the advice is general
	found, _ := v.surveyOne(ctx, node, &v1.SurveyRequest{Service: v.group.GetName(),
		Openings: recipe.AccessOf(v.group, cfg.GetNodes()).Openings(node)})
	switch wall := found.GetFirewall(); {
	case wall.GetClosed() != "":
		return wall.GetClosed()
	case len(wall.GetDoubts()) > 0:
		return strings.Join(wall.GetDoubts(), "; ")
	}
	return "open that in the firewall of " + node + ", and in any between the two"
}

func (v *visits) note(text string) {
	if !slices.Contains(v.notes, text) {
		v.notes = append(v.notes, text)
	}
}

// verdict fails after a refusal, and else adds the notes to the run's message.
func (v *visits) verdict(context.Context, func(*v1.WorkResponse)) error {
	if len(v.refusals) > 0 {
		return errors.New(strings.Join(v.refusals, "; "))
	}
	for _, note := range v.notes {
		v.run.Message += ". " + printable.Line(note)
	}
	return nil
}
