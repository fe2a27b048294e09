package serviceops

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// check both sites before anything changes.
func (p *protection) check(ctx context.Context, acceptRecipe bool) error {
	if err := p.checkService(); err != nil {
		return err
	}
	if err := p.checkSite(ctx); err != nil {
		return err
	}
	if err := p.checkArbiter(ctx); err != nil {
		return err
	}
	replica, err := p.replica(ctx)
	if err != nil {
		return err
	}
	if p.there.otherSite() == p.here() && memberAt(replica, p.site.Name) != nil {
		return nil // an earlier run has made all there
	}
	for _, name := range []string{p.name, recipe.CarrierOf(p.name)} {
		if named.Find(p.there.cfg.GetGroups(), name) != nil {
			return failure.Conflict("site %s has a group %s already", p.site.Name, name).Then("delete it there first")
		}
	}
	m, err := p.mirror(ctx)
	if err == nil && replica == nil {
		err = p.checkRoomForLog(m)
	}
	if err == nil {
		err = p.checkKeptCopy(ctx, m, replica)
	}
	if err == nil {
		err = p.draftCreation(ctx, m.data.GetSize(), acceptRecipe)
	}
	if err != nil {
		return err
	}
	return ofSite(p.site.Name, p.checkStandby(ctx))
}

func (p *protection) checkService() error {
	const byHand = "see docs/tasks/sites.md for the way by hand"
	switch {
	case p.storage() != recipe.Files || (&change{run: p.run}).hasOtherGroups():
		return failure.Conflict("this protects only a service that is one group with files on a mirror").Then(byHand)
	case state.IsGlobal(p.main) && p.otherSite() != p.site.Name:
		return failure.Conflict("%s has the sites %s already", p.name, human.List(p.main.GetClusterList()))
	case named.Find(p.cfg.GetGroups(), recipe.CarrierOf(p.name)) != nil && !recipe.IsSplit(p.main):
		return failure.Conflict("there is a group %s already", recipe.CarrierOf(p.name))
	case p.carrier() == nil && !recipe.CanSplit(p.main):
		return failure.Conflict("the disks or dependencies of %s were changed by hand", p.name).Then(byHand)
	case p.automatic && !state.StartsByItself(p.main):
		return failure.Conflict("an automatic takeover needs an autoStartList in the group %s", p.name)
	}
	return cmp.Or(p.requireTicket(), p.mayPause(), p.requireOnline())
}

func (p *protection) checkSite(ctx context.Context) error {
	if err := p.readSites(ctx); err != nil {
		return err
	}
	if others := without(named.Names(p.sites.GetSites()), p.here()); !slices.Contains(others, p.site.Name) {
		return failure.NotThere("other site", p.site.Name, others).Then("holdfast site join joins two clusters")
	}
	return ofSite(p.site.Name, p.there.readIfThere(ctx))
}

// checkSame refuses to pass over an address or nodes that a protected service does not have at its other site.
func (p *protection) checkSame(ctx context.Context) error {
	address := p.site.GetAddress()
	if address == "" && len(p.site.GetNodes()) == 0 {
		return nil
	}
	if err := p.there.read(ctx); err != nil {
		return ofSite(p.site.Name, err)
	}
	newNodes := without(p.site.GetNodes(), p.there.main.GetSystemList()...)
	if address != "" && address != p.there.address() || len(newNodes) > 0 {
		return failure.Conflict("%s has another address or other nodes at site %s", p.name, p.site.Name).
			Then("change them there, with holdfast service set or add-node")
	}
	return nil
}

func (s *service) address() string { return s.main.GetService().GetParameters()["address"] }

func (s *service) arbiters(ctx context.Context) (instances []string, _ error) {
	quorum, err := operation.Ask[v1.ShowQuorumResponse](ctx, s.cluster, &v1.ShowQuorumRequest{})
	for _, p := range quorum.GetPoints() {
		instances = append(instances, p.GetPoint().GetArbiter().GetInstance())
	}
	return without(instances, ""), err
}

func (p *protection) checkArbiter(ctx context.Context) error {
	if !p.automatic {
		return nil
	}
	ours, err := p.arbiters(ctx)
	if err != nil {
		return err
	}
	theirs, err := p.there.arbiters(ctx)
	if err == nil && len(without(ours, theirs...)) == len(ours) {
		return failure.Conflict("an automatic takeover needs an arbiter that both sites have").
			Then("add the same one at each site with holdfast quorum add, or leave out --automatic")
	}
	return err
}

func (p *protection) checkRoomForLog(m mirror) error {
	needed := logSize(m.data.GetSize())
	needed += needed/100 + 2*rounding // for its checksums and maps
	for _, node := range m.holders() {
		if free := m.GetFree()[node]; free < needed {
			return failure.Conflict("the replica's log needs %s on %s, whose disks have %s free", human.Size(needed),
				node, human.Size(free)).Then("add a disk with holdfast service set " + p.name + " --disk NODE:PATH")
		}
	}
	return nil
}

// checkKeptCopy at the other site, if there is one. The service may have grown since.
func (p *protection) checkKeptCopy(ctx context.Context, ours mirror, replica *v1.ReplicaInfo) error {
	theirs, _ := p.theirMirror(ctx) // its volume daemons may not run yet; the copy looks again
	if err := p.mayOverwrite(theirs.data, ours); err != nil {
		return err
	}
	if theirs.data == nil || memberAt(replica, p.site.Name) != nil {
		return nil
	}
	if theirs.data.GetSize() < ours.data.GetSize() {
		p.plan.Note("The earlier copy at site %s grows to %s.", p.site.Name, human.Size(ours.data.GetSize()))
	}
	// Only a site's own operations may take from its pool for a disk group that exists.
	needed := needToFollow(theirs, ours).least
	if slices.ContainsFunc(theirs.holders(), func(node string) bool { return theirs.GetFree()[node] < needed }) {
		return failure.Conflict("the earlier copy of %s at site %s has too little room", p.name, p.site.Name).
			Then("erase that copy with holdfast site run " + p.site.Name + " service delete " + p.name +
				" --erase, and repeat this")
	}
	return nil
}

// theirMirror is the disk group at the other site, which has no service yet.
func (p *protection) theirMirror(ctx context.Context) (mirror, error) {
	g, err := p.there.volume().Group(ctx)
	return mirror{g, named.Find(g.GetVolumes(), recipe.VolumeName)}, err
}

// needToFollow is what the other site needs for the present size, and for the replica's log.
func needToFollow(theirs, ours mirror) need {
	size := ours.data.GetSize()
	return need{}.plus(max(0, size-theirs.data.GetSize()) + logSize(size))
}

// mayOverwrite the other site's volume only if that has no data, or a copy of these. No consent covers more.
func (p *protection) mayOverwrite(theirs *v1.SharedVolume, ours mirror) error {
	if !recipe.HasOtherData(theirs.GetTags(), ours.GetId()) {
		return nil
	}
	return failure.Conflict("site %s has kept data of another service %s", p.site.Name, p.name).
		Then("if nobody needs them, erase them with holdfast site run " + p.site.Name + " service delete " + p.name +
			" --erase")
}

// draftCreation says what the other site must have for these data.
func (p *protection) draftCreation(ctx context.Context, size int64, acceptRecipe bool) (err error) {
	s := scripted{run: p.run}
	if s.recipe, err = p.acceptedRecipe(ctx, acceptRecipe); err != nil {
		return err
	}
	if s.values, err = p.values(s.recipe); err != nil {
		return err
	}
	found, err := p.survey(ctx, p.info.GetNode(), &v1.SurveyRequest{Users: s.values.ExpandAll(s.recipe.GetUsers())})
	if err != nil {
		return err
	}
	if list := recipe.ChangedByHand(s.recipe, p.main, p.cfg.GetNodes()); len(list) > 0 {
		p.plan.Note("warning: site %s does not get what was changed by hand: %s.", p.site.Name, human.List(list))
	}
	origin := p.main.GetService()
	p.creation = v1.CreateServiceRequest{Name: p.name, Recipe: origin.GetRecipe(), Dir: s.values["dir"],
		Parameters: recipe.ParametersOf(origin), Size: human.ExactSize(size),
		Address: cmp.Or(p.site.GetAddress(), p.address()), Nodes: p.site.GetNodes(), Disks: p.site.GetDisks(),
		NoFirewall: len(origin.GetClientPorts())+len(origin.GetPeerPorts()) == 0,
		Original: &v1.ServiceOriginal{Users: found.GetUsers(), Address: p.address(), LogSize: logSize(size),
			RecipeDigest: recipe.Digest(s.recipe)}}
	if clients := s.values["clients"]; clients != "" && p.creation.Address != p.address() {
		p.plan.Note("At both sites, clients may log in from %s. The parameter clients changes that.", clients)
	}
	if s.recipe.GetUpgrade() == nil {
		return nil
	}
	version, err := s.running(ctx)
	p.creation.Original.Version = s.majorOf(version)
	if named.Find(s.recipe.GetParameters(), versionParameter) != nil {
		p.creation.Parameters[versionParameter] = s.majorOf(version)
	}
	return err
}

func (p *protection) checkStandby(ctx context.Context) error {
	planned, err := p.there.checkCreation(ctx, &p.creation)
	if err != nil {
		return err
	}
	if planned.GetStandby().GetService().GetParameters() == nil { // it would make a service of its own
		return failure.Conflict("it runs an older release").Then("upgrade it")
	}
	proto.Merge(&p.standby, planned.GetStandby())
	return nil
}
