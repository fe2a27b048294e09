package service

// What the nodes' firewalls and AppArmor must allow, from a service's creation to its deletion.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/linux/firewall"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

func namesPorts(origin *v1.ServiceOrigin) bool {
	return len(origin.GetClientPorts())+len(origin.GetPeerPorts()) > 0
}

// withNotedPorts completes a request with the ports that an earlier run was given.
func withNotedPorts(cfg *v1.Configuration, r *v1.Recipe, q *v1.CreateServiceRequest) *v1.CreateServiceRequest {
	noted := groupNamed(cfg, q.GetName()).GetService().GetParameters()
	parameters := map[string]string{}
	for _, name := range recipe.PortParameters(r) {
		parameters[name] = noted[name]
	}
	maps.Copy(parameters, q.GetParameters())
	q = proto.CloneOf(q)
	q.Parameters = parameters
	return q
}

// notePorts gives a service the ports of this order, and the parameters that name them.
func (c *creation) notePorts(origin *v1.ServiceOrigin) {
	origin.ClientPorts, origin.PeerPorts = c.ClientPorts, c.PeerPorts
	for _, name := range recipe.PortParameters(c.Recipe) {
		delete(origin.Parameters, name)
		if c.Values[name] == "" {
			continue
		}
		if origin.Parameters == nil {
			origin.Parameters = map[string]string{}
		}
		origin.Parameters[name] = c.Values[name]
	}
}

// mainWithPorts is the main group with the ports that this run opens and checks. A group that names some keeps them,
// unless the command names others than before.
func (c *creation) mainWithPorts() *v1.Group {
	main := proto.CloneOf(c.mainGroup())
	origin := main.GetService()
	changed := func(name string) bool { return origin.GetParameters()[name] != c.Values[name] }
	if c.noFirewall || !namesPorts(origin) || slices.ContainsFunc(recipe.PortParameters(c.Recipe), changed) {
		c.notePorts(origin)
	}
	return main
}

func (c *creation) openings(node string) []*v1.Opening {
	return recipe.AccessOf(c.mainWithPorts(), c.cfg.GetNodes()).Openings(node)
}

// checkGuards needs the groups, which have the address.
func (c *creation) checkGuards(ctx context.Context) {
	if c.groups == nil {
		return
	}
	c.warnOfDroppedPorts()
	hasPorts := namesPorts(c.mainWithPorts().GetService())
	if !hasPorts && !c.noFirewall {
		c.warnOfUnnamedPorts()
	}
	if !hasPorts && len(c.Recipe.GetAppArmorProfiles()) == 0 {
		return
	}
	c.guards = c.survey(ctx, c.Nodes, func(node string) *v1.SurveyRequest {
		return &v1.SurveyRequest{Service: c.Name, Openings: c.openings(node),
			AppArmorProfiles: c.Recipe.GetAppArmorProfiles()}
	})
	for _, node := range c.Nodes {
		found := c.guards[node]
		for _, problem := range found.GetProblems() {
			c.fail(node, "%s; repair that, or add --no-firewall", problem)
		}
		for _, doubt := range found.GetFirewall().GetDoubts() {
			c.warn(node, "%s", doubt)
		}
		if hasPorts && found != nil && found.GetFirewall() == nil && len(found.GetProblems()) == 0 {
			origin := c.mainWithPorts().GetService()
			ports := slices.Compact(slices.Concat(origin.GetClientPorts(), origin.GetPeerPorts()))
			c.warn(node, "it runs an older release, which opens no port: if it has a firewall, open %s there",
				human.List(ports))
		}
	}
}

func (c *creation) warnOfUnnamedPorts() {
	const text = "no port is opened in a firewall, or checked: "
	isPorts := func(p *v1.RecipeParameter) bool { return p.GetName() == "ports" }
	switch {
	case c.existing != nil:
	case slices.ContainsFunc(c.Recipe.GetParameters(), isPorts) && len(c.Recipe.GetClientPorts()) > 0:
		c.warn("", text+"name those of its clients with --set ports=80,443")
	case c.Address.IsValid():
		c.warn("", text+"the recipe has no clientPorts")
	}
}

func (c *creation) warnOfDroppedPorts() {
	kept := c.mainWithPorts().GetService().GetClientPorts()
	dropped := slices.DeleteFunc(slices.Clone(c.mainGroup().GetService().GetClientPorts()),
		func(ports string) bool { return slices.Contains(kept, ports) })
	if len(dropped) > 0 && !c.noFirewall {
		c.warn("", "firewalld's rules for %s stay until the service is deleted, or you remove them",
			human.List(dropped))
	}
}

func (c *creation) addGuards() {
	for _, node := range c.Nodes {
		if rules := c.guards[node].GetFirewall().GetNeeded(); len(rules) > 0 {
			open := &v1.WorkRequest_Open_{Open: &v1.WorkRequest_Open{Openings: c.openings(node)}}
			c.add(fmt.Sprintf("open %s of firewalld on %s", purposes(rules), node),
				c.on(node, &v1.WorkRequest{Step: open}, nil), ruleCommands(node, "--add-rich-rule", rules)...)
		}
	}
	paths := c.Values.ExpandAll(c.Recipe.GetAppArmorPaths())
	for _, node := range c.Nodes {
		if profiles := c.guards[node].GetAppArmorProfiles(); len(profiles) > 0 && len(paths) > 0 {
			permit := &v1.WorkRequest_Permit_{Permit: &v1.WorkRequest_Permit{Profiles: profiles, Paths: paths}}
			c.add(fmt.Sprintf("allow %s in AppArmor on %s", human.List(paths), node),
				c.on(node, &v1.WorkRequest{Step: permit}, nil), profileCommands(node, profiles)...)
		}
	}
}

// purposes says what rules let in, zone by zone.
func purposes(rules []*v1.FirewallRule) string {
	byZone := map[string][]string{}
	for _, r := range rules {
		if !slices.Contains(byZone[r.GetZone()], r.GetPurpose()) {
			byZone[r.GetZone()] = append(byZone[r.GetZone()], r.GetPurpose())
		}
	}
	var parts []string
	for _, zone := range slices.Sorted(maps.Keys(byZone)) {
		parts = append(parts, human.List(byZone[zone])+" in zone "+zone)
	}
	return printable.Line(strings.Join(parts, ", and "))
}

func ruleCommands(node, option string, rules []*v1.FirewallRule) (commands []string) {
	for _, r := range rules {
		commands = append(commands, node+"# "+firewall.Command(r.GetZone(), r.GetPermanent(), option, r.GetText()))
	}
	return commands
}

func profileCommands(node string, profiles []string) (commands []string) {
	for _, file := range profiles {
		commands = append(commands, command(node, "editor", "/etc/apparmor.d/local/"+file),
			command(node, "apparmor_parser", "--replace", "/etc/apparmor.d/"+file))
	}
	return commands
}

// addPortsToGroup lets the nodes check a service whose ports are new, or ends their checks.
func (c *creation) addPortsToGroup() {
	if proto.Equal(c.mainGroup(), c.mainWithPorts()) {
		return
	}
	title := "note its ports in the group "
	if c.noFirewall {
		title = "end the checks of the ports of the group "
	}
	c.add(title+c.Name, c.change(func(cfg *v1.Configuration) error {
		origin := groupNamed(cfg, c.Name).GetService()
		if origin == nil {
			return errors.New("somebody has deleted the service meanwhile")
		}
		c.notePorts(origin)
		return nil
	}), c.first()+"# holdfast export >all.yaml; editor all.yaml; holdfast apply -f all.yaml")
}

// portsAreOpen asks a node's firewalld. Somebody may have closed a port since the service was made.
func (p *Plan) portsAreOpen(ctx context.Context, g *v1.Group, node string) error {
	cfg, err := p.cluster.Configuration(ctx)
	if err != nil {
		return err
	}
	openings := recipe.AccessOf(g, cfg.GetNodes()).Openings(node)
	if len(openings) == 0 {
		return nil
	}
	found, err := p.surveyOne(ctx, node, &v1.SurveyRequest{Service: g.GetName(), Openings: openings})
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", node, err)
	case len(found.GetProblems()) > 0:
		return fmt.Errorf("%s: %s", node, found.GetProblems()[0])
	case found.GetFirewall().GetClosed() != "":
		return fmt.Errorf("%s: %s", node, found.GetFirewall().GetClosed())
	}
	return nil
}

// addRevocation asks all nodes of the cluster: one may have been taken from the service since it has opened a port.
// expected: the service's nodes may well have something.
func (d *deletion) addRevocation(ctx context.Context, cfg *v1.Configuration, expected bool) {
	var nodes []string
	for _, n := range cfg.GetNodes() {
		nodes = append(nodes, n.GetName())
	}
	quiet := newPlan(d.cluster, "", "") // a node that is down does not hold a deletion up
	found := quiet.survey(ctx, nodes, func(string) *v1.SurveyRequest {
		return &v1.SurveyRequest{Service: d.name, Allowed: true}
	})
	for _, node := range nodes {
		if found[node] == nil && expected && slices.Contains(d.nodes, node) {
			d.warn(node, "it does not answer, so what firewalld and AppArmor allow for the service stays there")
		}
		for _, problem := range found[node].GetProblems() {
			d.warn(node, "%s", problem)
		}
		var titles []string
		rules, files := found[node].GetOpened(), found[node].GetAppArmorFiles()
		commands := ruleCommands(node, "--remove-rich-rule", rules)
		if len(rules) > 0 {
			titles = append(titles, "close "+purposes(rules)+" of firewalld")
		}
		if len(files) > 0 {
			titles = append(titles, "remove its rules from AppArmor")
			commands = append(commands, command(node, append([]string{"editor"}, files...)...),
				command(node, "systemctl", "reload", "apparmor"))
		}
		if len(titles) > 0 {
			d.add(strings.Join(titles, ", and ")+" on "+node,
				d.on(node, &v1.WorkRequest{Step: &v1.WorkRequest_Revoke{Revoke: true}}, nil), commands...)
		}
	}
}
