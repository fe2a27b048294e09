package service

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
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// A creation is the plan for a service while it is made.
type creation struct {
	site
	*recipe.Order
	cfg *v1.Configuration
	// original is set if this site is only to stand by.
	original *v1.ServiceOriginal
	// existing are the service's groups, if an earlier run has applied them.
	existing []*v1.Group
	// found has the survey of each node that has answered.
	found map[string]*v1.SurveyResponse
	// diskGroup is the identity of the one that an earlier run has made, and volume what that has.
	diskGroup string
	volume    *v1.SurveyedVolume
	// cvm is the group of the volume daemons as it should be, and groups are those of the service.
	cvm    *v1.Group
	groups []*v1.Group
	// guards has what each node has said of its firewall and of AppArmor.
	guards map[string]*v1.SurveyResponse
	// noFirewall: its ports are neither opened nor checked.
	noFirewall bool
	// placement is nil unless it takes new space from the pool.
	placement *placement
	// unlock has the ways to unlock its mirror, if that is to be encrypted.
	unlock []string
}

// Create plans what a service still lacks.
func Create(ctx context.Context, cluster Cluster, r *v1.Recipe, q *v1.CreateServiceRequest) (*Plan, error) {
	cfg, err := cluster.Configuration(ctx)
	if err != nil {
		return nil, err
	}
	placed, placement := withPool(ctx, cluster, cfg, r, q)
	o := recipe.Read(r, withMountingNodes(cfg, r, withNotedPorts(cfg, r, placed)), cfg.GetNodes())
	p := newPlan(cluster, "create", q.GetName())
	p.run.Command = printable.Line(createCommand(r, q))
	p.afterFailure = "The same command checks everything again, and goes on from there if it can"
	o.NameSocket(cfg.GetGroups())
	at := site{Plan: p, name: o.Name, recipe: r.GetName(), values: o.Values}
	c := &creation{site: at, Order: o, cfg: cfg, noFirewall: q.GetNoFirewall(), placement: placement}
	c.checkClusterFS()
	for _, problem := range o.Problems {
		c.fail("", "%s", problem)
	}
	c.checkName()
	c.original = q.GetOriginal()
	c.unlock, p.run.Unlock = q.GetUnlock(), q.GetUnlock()
	c.surveyNodes(ctx)
	c.checkNodes()
	c.checkLabels()
	c.checkDisks()
	c.checkPool()
	c.checkZones()
	c.checkEncryption()
	if c.existing == nil {
		c.checkGuest()
		c.checkData()
		c.checkOtherCopies(ctx)
		c.checkAddress()
		c.checkNeighbours()
		c.checkGroups(ctx)
	}
	c.checkGuards(ctx)
	c.checkOriginal(ctx)
	if len(c.Failures()) == 0 {
		c.addSteps()
	}
	return p, ctx.Err()
}

func createCommand(r *v1.Recipe, q *v1.CreateServiceRequest) string {
	words := []string{"holdfast", "service", "create", r.GetName(), q.GetName()}
	if len(q.GetRecipeText()) > 0 {
		words[3] = "./" + r.GetName() + ".yaml"
	}
	flag := func(name string, values ...string) {
		for _, value := range values {
			if value != "" {
				words = append(words, name, value)
			}
		}
	}
	flag("--disk", q.GetDisks()...)
	flag("--erase", q.GetErase()...)
	flag("--node", q.GetNodes()...)
	flag("--size", q.GetSize())
	flag("--address", q.GetAddress())
	flag("--dir", q.GetDir())
	flag("--from", q.GetFrom())
	for _, name := range slices.Sorted(maps.Keys(q.GetParameters())) {
		flag("--set", name+"="+q.GetParameters()[name])
	}
	if q.GetNoFirewall() {
		words = append(words, "--no-firewall")
	}
	return shellwords.Join(append(words, encryptionFlags(q.GetUnlock())...)...)
}

// checkName finds out whether this service exists already, or something else of its name.
func (c *creation) checkName() {
	main := groupNamed(c.cfg, c.Name)
	if main == nil {
		return
	}
	groups := GroupsOf(c.cfg, c.Name)
	switch differs := c.difference(main); {
	case groups == nil:
		c.fail("", "there is a group %s already: choose another name", c.Name)
	case differs != "":
		c.fail("", "there is a service %s already, with %s: choose another name, or use holdfast service set",
			c.Name, differs)
		c.existing = groups // what it uses is not in its own way
	case slices.ContainsFunc(groups, (*v1.Group).GetFrozen):
		c.fail("", "service %s is frozen, so no node would take it over: run holdfast group unfreeze", c.Name)
		c.existing = groups
	default:
		c.pass("service %s exists; its groups, size and data stay as they are", c.Name)
		c.existing = groups
	}
	c.groups = c.existing
}

// difference names something that a service was made with, and this order does not have.
func (c *creation) difference(main *v1.Group) string {
	have, want := main.GetService(), c.Origin()
	if have.GetRecipe() != want.GetRecipe() {
		return "the recipe " + have.GetRecipe()
	}
	if !slices.Equal(slices.Sorted(slices.Values(main.GetSystemList())), slices.Sorted(slices.Values(c.Nodes))) {
		return "the nodes " + human.List(main.GetSystemList())
	}
	mayChange := append(recipe.PortParameters(c.Recipe), recipe.SocketName)
	for _, parameters := range []map[string]string{have.GetParameters(), want.GetParameters()} {
		for _, name := range slices.Sorted(maps.Keys(parameters)) {
			if have.GetParameters()[name] != want.GetParameters()[name] && !slices.Contains(mayChange, name) {
				return "another value for " + name
			}
		}
	}
	return ""
}

// surveyNodes asks the first node before the others, whose checks may need what its own have said.
func (c *creation) surveyNodes(ctx context.Context) {
	if c.existing == nil && c.From == "" && c.Storage != recipe.None {
		c.followData(ctx)
	}
	first, others := c.Nodes[:min(1, len(c.Nodes))], c.Nodes[min(1, len(c.Nodes)):]
	c.found = c.survey(ctx, first, c.request)
	for _, node := range first {
		maps.Copy(c.Values, c.found[node].GetValues())
	}
	maps.Copy(c.found, c.survey(ctx, others, c.request))
}

// followData lets the node go first on which an earlier run has left data, or the disk group.
func (c *creation) followData(ctx context.Context) {
	quiet := newPlan(c.cluster, "", "") // the survey proper reports who does not answer
	found := quiet.survey(ctx, c.Nodes, func(string) *v1.SurveyRequest {
		return &v1.SurveyRequest{Service: c.Name, Storage: c.Storage, Dir: c.Dir}
	})
	hasData := func(node string) bool { return found[node].GetImported() || found[node].GetHasData() }
	if i := slices.IndexFunc(c.Nodes, hasData); i > 0 {
		c.Lead(c.Nodes[i])
	}
}

func (c *creation) request(node string) *v1.SurveyRequest {
	q := &v1.SurveyRequest{Service: c.Name, Storage: c.Storage}
	for _, d := range c.Disks {
		if d.Node == node {
			q.Disks = append(q.Disks, d.Path)
		}
	}
	if c.existing != nil { // it would find the service itself in its way; the drills check the rest
		return q
	}
	q.Programs, q.Ports, q.Values = slices.Clone(c.Recipe.GetPrograms()), c.Ports(), maps.Clone(c.Values)
	q.Users, q.Units = c.Values.ExpandAll(c.Recipe.GetUsers()), c.Values.ExpandAll(c.Recipe.GetUnits())
	q.Address, q.Checks = c.Values["address"], c.checksOf(node)
	if c.Name != "" {
		q.Dir = c.Dir
	}
	if node == c.Nodes[0] {
		q.From = c.From
	}
	if c.Storage == recipe.Files {
		q.Programs = append(q.Programs, &v1.RecipeProgram{Name: "mkfs.ext4", Package: "e2fsprogs"})
	}
	return q
}

// checksOf a node are those whose values are known, or will be by an earlier one.
func (c *creation) checksOf(node string) (checks []*v1.RecipeCheck) {
	var unknown []string
	for _, p := range c.Recipe.GetParameters() {
		if _, known := c.Values[p.GetName()]; !known {
			unknown = append(unknown, p.GetName())
		}
	}
	for _, check := range c.Recipe.GetChecks() {
		lacks := slices.ContainsFunc(unknown, func(name string) bool { return recipe.Uses(check.GetScript(), name) })
		if !lacks && (node == c.Nodes[0] || !check.GetFirstNode()) {
			checks = append(checks, check)
		} else if _, known := c.Values[check.GetName()]; !known && check.GetName() != "" {
			unknown = append(unknown, check.GetName())
		}
	}
	return checks
}

// checkNodes reports what the nodes have found, and what differs between them.
func (c *creation) checkNodes() {
	for _, node := range c.Nodes {
		for _, problem := range c.found[node].GetProblems() {
			c.fail(node, "%s", problem)
		}
	}
	for _, n := range c.cfg.GetNodes() {
		if n.GetFrozen() && slices.Contains(c.Nodes, n.GetName()) {
			c.fail(n.GetName(), "it is frozen: run holdfast node unfreeze %s", n.GetName())
		}
	}
	for _, user := range c.Values.ExpandAll(c.Recipe.GetUsers()) {
		same, list := c.compare(func(r *v1.SurveyResponse) string { return r.GetUsers()[user] })
		if list != "" {
			c.fail("", "user %s has different numbers (uid:gid), %s: make them the same with usermod and groupmod",
				user, list)
		} else if same != "" {
			c.pass("user %s has the same uid and gid on each node", user)
		}
	}
	for _, check := range c.Recipe.GetChecks() {
		_, list := c.compare(func(r *v1.SurveyResponse) string { return r.GetValues()[check.GetName()] })
		failed := func(node string) bool {
			asked := node == c.Nodes[0] || !check.GetFirstNode()
			return asked && !slices.Contains(c.found[node].GetPassed(), check.GetTitle())
		}
		if list != "" {
			c.fail("", "the nodes differ in the check %q, %s: make them alike", check.GetTitle(), list)
		} else if !slices.ContainsFunc(c.Nodes, failed) && len(c.Nodes) > 0 {
			c.pass("%s", check.GetTitle())
		}
	}
}

// compare a value between the nodes that have one. same is set if all have it; list if they differ.
func (c *creation) compare(value func(*v1.SurveyResponse) string) (same, list string) {
	var values, parts []string
	for _, node := range c.Nodes {
		if v := value(c.found[node]); v != "" {
			values, parts = append(values, v), append(parts, v+" on "+node)
		}
	}
	switch {
	case len(slices.Compact(values)) > 1:
		return "", human.List(parts)
	case len(parts) == len(c.Nodes) && len(parts) > 0:
		return values[0], ""
	}
	return "", ""
}

func (c *creation) checkAddress() {
	if !c.Address.IsValid() {
		return
	}
	for _, g := range c.cfg.GetGroups() {
		for _, r := range g.GetResources() {
			if strings.HasPrefix(r.GetAttributes()["Address"], c.Values["ip"]+"/") {
				c.fail("", "%s is the address of group %s: choose a free one", c.Address.Addr(), g.GetName())
				return
			}
		}
	}
	if c.Address.String() == c.original.GetAddress() { // the service itself answers there
		return
	}
	for i, node := range c.Nodes {
		if i > 0 && c.Address.Addr().Is4() {
			break // the others ask the network at one time, and take each other's question for a claim
		}
		if holder := c.found[node].GetAddressHolder(); holder != "" {
			c.fail("", "%s is in use by %s: choose a free address", c.Address.Addr(), holder)
			return
		}
	}
	switch {
	case slices.ContainsFunc(c.Nodes, func(node string) bool { return c.found[node].GetCard() == "" }):
	case c.IsRouted():
		c.pass("no group has the address %s; other machines are not asked for a routed one", c.Address.Addr())
	case c.Address.Addr().Is4():
		c.pass("the address %s is free", c.Address.Addr())
	default:
		c.warn("", "the nodes do not have %s; other machines are not asked for an IPv6 address", c.Address.Addr())
	}
}

// checkNeighbours finds what would be in the service's way on one of its nodes, now or after a failover.
func (c *creation) checkNeighbours() {
	units, taken := c.Values.ExpandAll(c.Recipe.GetUnits()), map[uint32]bool{}
	for _, g := range c.cfg.GetGroups() {
		shared := slices.DeleteFunc(slices.Clone(g.GetSystemList()), func(n string) bool { return c.found[n] == nil })
		if len(shared) == 0 {
			continue
		}
		for _, port := range c.Ports() {
			if slices.Contains(g.GetService().GetPorts(), port) && !c.MayShareAPortWith(g) {
				taken[port] = true
				c.fail("", "service %s needs port %d on %s too: choose other nodes, or another port", g.GetName(), port,
					human.List(shared))
			}
		}
		if dir := g.GetService().GetParameters()["dir"]; dir != "" && c.Dir != "" && recipe.Overlap(dir, c.Dir) {
			c.fail("", "service %s has the directory %s: choose another one with --dir", g.GetName(), dir)
		}
		for _, node := range shared {
			c.checkUnits(g, slices.Concat(units, c.found[node].GetUnits()))
		}
	}
	for _, node := range c.Nodes {
		for _, port := range c.found[node].GetBusyPorts() {
			if len(c.found[node].GetUnits()) == 0 && !taken[port] { // else one of the units probably has it
				c.fail(node, "another program listens on port %d: stop it; ss -tlpn names it", port)
			}
		}
	}
}

// checkUnits refuses to stop a unit that is a resource.
func (c *creation) checkUnits(g *v1.Group, units []string) {
	for _, r := range g.GetResources() {
		unit := r.GetAttributes()["Unit"]
		if unit != "" && (slices.Contains(units, unit) || slices.Contains(units, unit+".service")) {
			c.fail("", "group %s runs the unit %s, which is in this service's way", g.GetName(), unit)
		}
	}
}

// checkGroups makes the groups, and has them judged as apply would.
func (c *creation) checkGroups(ctx context.Context) {
	if len(c.Problems) > 0 || groupNamed(c.cfg, c.Name) != nil {
		return
	}
	cards, complete := map[string]string{}, true
	for _, node := range c.Nodes {
		cards[node] = c.found[node].GetCard()
		complete = complete && (cards[node] != "" || !c.Address.IsValid())
	}
	for _, check := range c.Recipe.GetChecks() {
		_, known := c.Values[check.GetName()]
		complete = complete && (known || check.GetName() == "")
	}
	if !complete { // a check has said why, and the faults would only follow from that
		return
	}
	if recipe.OnMirror(c.Storage) {
		c.cvm = c.volumeDaemons(c.cfg)
	}
	c.groups = c.Groups(cards, c.cvm.GetName())
	faults, err := c.cluster.Change(ctx, true, func(cfg *v1.Configuration) error {
		if err := c.putVolumeDaemons(cfg); err != nil {
			return err
		}
		return c.putGroups(cfg)
	})
	for _, f := range faults {
		ours := func(g *v1.Group) bool { return strings.HasPrefix(f.GetPath()+",", "group "+g.GetName()+",") }
		switch {
		case !f.GetNote():
			c.fail("", "%s", faultText(f))
		case slices.ContainsFunc(c.groups, ours) || f.GetPath() == "cluster":
			c.warn("", "%s", faultText(f))
		}
	}
	if err != nil {
		c.fail("", "%v", plain(err))
	}
}

// putGroups adds the service's groups (V5).
func (c *creation) putGroups(cfg *v1.Configuration) error {
	if c.SharesAPort(cfg.GetGroups()) && c.Values[recipe.SocketName] == "" {
		return errors.New("another service has got the same port meanwhile, so this one needs a socket of its own")
	}
	for _, g := range c.groups {
		if groupNamed(cfg, g.GetName()) != nil {
			return fmt.Errorf("there is a group %s already: choose another name", g.GetName())
		}
		cfg.Groups = append(cfg.Groups, proto.CloneOf(g))
	}
	return nil
}
