package setup

// The zones of a set-up. Holdfast asks people for them, and never a cloud.

import (
	"context"
	"fmt"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

func (p *Plan) layout() health.Layout {
	l := health.Layout{Nodes: state.ZonesOf(p.GetNodes()), Points: state.Zones{}}
	for _, point := range p.GetPoints() {
		l.Points[point.GetName()] = point.GetSite()
	}
	return l
}

// Zones returns one request for each zone that the response names.
func (p *Plan) Zones() (all []*v1.SetZoneRequest) {
	l := p.layout()
	for _, zone := range l.Zones() {
		if zone == p.GetCluster() { // a node may have such a site, and gets it with its configuration
			continue
		}
		all = append(all, &v1.SetZoneRequest{Zone: zone, Nodes: l.Nodes.In(zone), Points: l.Points.In(zone)})
	}
	return all
}

// zones warns of a layout that does not survive the loss of a zone. Only the first node's response has all of it.
func (c *preflight) zones() {
	if !c.GetInit() {
		return
	}
	for _, warning := range c.layout().Warnings() {
		c.found(Warning, "%s", warning)
	}
}

// zoneFault says why a zone can't have a name; empty: it can.
func zoneFault(zone, cluster string) string {
	switch {
	case zone == "":
		return ""
	case !pointName.MatchString(zone):
		return fmt.Sprintf("%q is not a valid name for a zone", zone)
	case zone == cluster:
		return zone + " is the name of the cluster"
	}
	return ""
}

const zoneFix = "choose another name, of up to 63 letters, digits, '-', '_' and '.'"

// askZones asks only in a cloud, and no further if the first node has none. It asks only at a terminal: a script that
// pipes its answers must get the same questions on every machine.
func (v *Interview) askZones(ctx context.Context, d *Draft) error {
	r := d.Response
	if !v.inCloud || v.echo {
		return nil
	}
	if err := v.askZone(ctx, r.Cluster, r.Node, "none", &r.Nodes[0].Site); err != nil || r.Nodes[0].Site == "" {
		return err
	}
	for _, n := range r.Nodes[1:] {
		if err := v.askZone(ctx, r.Cluster, n.Name, "", &n.Site); err != nil {
			return err
		}
	}
	for _, p := range r.Points {
		if err := v.askZone(ctx, r.Cluster, "the coordination point", "", &p.Site); err != nil {
			return err
		}
	}
	return nil
}

func (v *Interview) askZone(ctx context.Context, cluster, whose, proposal string, zone *string) error {
	return v.Ask(ctx, "Availability zone of "+whose+"?", proposal, func(answer string) error {
		switch fault := zoneFault(answer, cluster); {
		case answer == "":
			return fmt.Errorf("give the zone of %s, or answer none", whose)
		case fault != "":
			return fmt.Errorf("%s; %s", fault, zoneFix)
		case !strings.EqualFold(answer, "none"):
			*zone = answer
		}
		return nil
	})
}
