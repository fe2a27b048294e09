package service

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// A deletion is the plan that removes a service.
type deletion struct {
	site
	groups []*v1.Group
	nodes  []string
	// Where its data are: on a mirror, or in dir on each node, or nowhere.
	onMirror bool
	dir      string
	// holders have slices of it in their pools.
	holders []string
}

// Delete plans the removal of a service, given its groups from [GroupsOf]. r is its recipe; nil if the node lacks it.
func Delete(ctx context.Context, cluster Cluster, groups []*v1.Group, r *v1.Recipe, erase bool) (*Plan, error) {
	cfg, err := cluster.Configuration(ctx)
	if err != nil {
		return nil, err
	}
	main := groups[len(groups)-1]
	origin := main.GetService()
	p := newPlan(cluster, "delete", main.GetName())
	p.run.Command = "holdfast service delete " + main.GetName()
	p.run.Documents = documents(secret.Hide(&v1.Configuration{Groups: groups}).GetGroups()...)
	p.afterFailure = "holdfast service list shows whether the service is still there"
	d := &deletion{site: site{Plan: p, name: main.GetName(), recipe: origin.GetRecipe()}, groups: groups,
		nodes: main.GetSystemList()}
	switch origin.GetParameters()["storage"] {
	case protoyaml.EnumName(recipe.Files), protoyaml.EnumName(recipe.Volume):
		d.onMirror = true
	case protoyaml.EnumName(recipe.Local):
		d.dir = origin.GetParameters()["dir"]
	}
	d.checkGroups(cfg)
	d.addRemoval()
	d.addCleanup(ctx, r, origin, cfg)
	d.addRevocation(ctx, cfg, namesPorts(origin) || len(r.GetAppArmorPaths()) > 0)
	if erase && (d.onMirror || d.dir != "") {
		p.run.Command += " --erase"
		d.addErasure(ctx, cfg)
	} else {
		d.keepData()
	}
	return p, ctx.Err()
}

// EraseLeftovers plans the end of a disk group that has no service: a run has not finished, or a deletion has kept it.
func EraseLeftovers(ctx context.Context, cluster Cluster, name string) (*Plan, error) {
	cfg, err := cluster.Configuration(ctx)
	if err != nil {
		return nil, err
	}
	p := newPlan(cluster, "delete", name)
	p.run.Command = "holdfast service delete " + name + " --erase"
	p.afterFailure = "holdfast service list shows whether the service is still there"
	d := &deletion{site: site{Plan: p, name: name}, onMirror: true}
	for _, n := range cfg.GetNodes() {
		d.nodes = append(d.nodes, n.GetName())
	}
	d.addRevocation(ctx, cfg, false)
	d.addErasure(ctx, cfg)
	return p, ctx.Err()
}

func (d *deletion) has(name string) bool {
	return slices.ContainsFunc(d.groups, func(g *v1.Group) bool { return g.GetName() == name })
}

func (d *deletion) checkGroups(cfg *v1.Configuration) {
	if recipe.IsSplit(groupNamed(cfg, d.name)) && !d.has(recipe.CarrierOf(d.name)) {
		d.fail("", "%s is at two sites: first run holdfast service unprotect %[1]s where it runs", d.name)
	}
	for _, g := range cfg.GetGroups() {
		if d.has(g.GetName()) && g.GetFrozen() {
			d.fail("", "group %s is frozen: run holdfast group unfreeze %[1]s", g.GetName())
		}
		for _, child := range g.GetDependsOn() {
			if d.has(child.GetGroup()) && !d.has(g.GetName()) {
				d.fail("", "group %s depends on %s: remove that dependency first", g.GetName(), child.GetGroup())
			}
		}
	}
}

// addRemoval stops and removes the groups before any data are touched: then nothing can start on those.
func (d *deletion) addRemoval() {
	for _, g := range slices.Backward(d.groups) {
		d.add("stop the group "+g.GetName(), d.stop(g.GetName()),
			command(d.nodes[0], "holdfast", "group", "offline", g.GetName()))
	}
	d.add("remove "+groupWords(d.groups), d.change(func(cfg *v1.Configuration) error {
		cfg.Groups = slices.DeleteFunc(cfg.Groups, func(g *v1.Group) bool {
			return d.has(g.GetName()) && g.GetService().GetName() == d.name
		})
		return nil
	}), d.nodes[0]+"# holdfast export >all.yaml; editor all.yaml; holdfast apply --prune -f all.yaml")
}

func (d *deletion) stop(group string) work {
	return func(ctx context.Context, _ func(*v1.WorkResponse)) error {
		begun, err := call(ctx, d.cluster.Offline, &v1.OfflineGroupRequest{Group: group})
		if err != nil {
			return err
		}
		return d.await(ctx, begun.GetOperation())
	}
}

func (d *deletion) addCleanup(ctx context.Context, r *v1.Recipe, origin *v1.ServiceOrigin, cfg *v1.Configuration) {
	if r == nil {
		d.warn("", "this node lacks the recipe %s, so what that has prepared on the nodes stays", d.recipe)
	}
	if r.GetCleanup() == "" && len(r.GetLabelLike()) == 0 {
		return
	}
	// An administrator of the group may have changed these values, so they are checked again.
	given := maps.Clone(origin.GetParameters())
	q := &v1.CreateServiceRequest{Name: d.name, Nodes: d.nodes, Address: given["address"], Dir: given["dir"],
		Parameters: given}
	d.values = recipe.Read(r, q, cfg.GetNodes()).Values
	if recipe.OnClusterFS(r) {
		d.values[recipe.CFSVolume] = clusterFSOf(cfg, d.values[recipe.CFSPath]).volume
	}
	var nodes []string
	for _, node := range d.nodes {
		if d.cluster.Running(ctx, node) {
			nodes = append(nodes, node)
		} else if r.GetCleanup() != "" {
			d.warn(node, "it is not in the cluster now, so what the recipe has prepared there stays")
		}
	}
	d.addUnlabelling(ctx, r, given["dir"], nodes)
	if r.GetCleanup() != "" {
		d.add("clean up on "+human.List(nodes), d.onEach(nodes, scriptWork(r.GetCleanup()), nil),
			scriptCommand(nodes, r.GetCleanup(), d.values, nil))
	}
}

func (d *deletion) keepData() {
	const again = "The command that has made the service brings it back with them"
	d.run.Message = "service " + d.name + " is deleted"
	switch {
	case d.onMirror:
		d.run.Message += fmt.Sprintf(". Its data stay in the disk group %s. %s", d.name, again)
	case d.dir != "":
		d.run.Message += fmt.Sprintf(". Its data stay in %s on %s. %s", d.dir, human.List(d.nodes), again)
	}
}

func (d *deletion) addErasure(ctx context.Context, cfg *v1.Configuration) {
	d.run.Message = "service " + d.name + " is deleted, with its data"
	q := &v1.SurveyRequest{Service: d.name, Storage: recipe.Volume}
	if !d.onMirror {
		q = &v1.SurveyRequest{Service: d.name, Storage: recipe.Local, Dir: d.dir}
	}
	found := d.survey(ctx, d.nodes, func(string) *v1.SurveyRequest { return q })
	if d.onMirror {
		d.checkUsers(cfg)
		d.findSlices(ctx, cfg)
		d.addDestruction(found)
		return
	}
	d.run.Message += " on " + human.List(d.nodes)
	var commands []string
	for _, node := range d.nodes {
		if found[node] != nil && found[node].GetDataRecipe() != d.recipe {
			d.fail(node, "%s is not marked as the directory of %s: leave out --erase", d.dir, d.name)
		}
		// With the time, a yes does not cover a new service of the same name.
		made := time.UnixMilli(found[node].GetMarkedMs()).UTC().Format(time.DateTime)
		d.ask("erase all that is in %s on %s, which the service has had since %s UTC", d.dir, node, made)
		commands = append(commands, command(node, "rm", "-r", d.dir))
	}
	d.afterFailure += ". What is left of its data is in " + d.dir
	erase := &v1.WorkRequest{Step: &v1.WorkRequest_EraseDir{EraseDir: d.dir}}
	d.add("erase "+d.dir, d.onEach(d.nodes, erase, nil), commands...)
}

// checkUsers refuses a disk group that another group names. That one may be offline now.
func (d *deletion) checkUsers(cfg *v1.Configuration) {
	usesIt := func(r *v1.Resource) bool {
		return r.GetAttributes()["DiskGroup"] == d.name || r.GetAttributes()["CVMDiskGroup"] == d.name
	}
	for _, g := range cfg.GetGroups() {
		if !d.has(g.GetName()) && slices.ContainsFunc(g.GetResources(), usesIt) {
			d.fail("", "group %s uses the disk group %s: remove it from there first", g.GetName(), d.name)
		}
	}
}

// findDiskGroup returns the identity of the service's disk group, and the nodes that see it. Its master comes first.
func (d *deletion) findDiskGroup(found map[string]*v1.SurveyResponse) (id string, nodes []string) {
	for _, node := range d.nodes {
		for _, seen := range found[node].GetDiskGroups() {
			if id != "" && seen != id {
				d.fail(node, "there are two disk groups %s: choose one with holdfast dg list and dg destroy", d.name)
			}
			id = seen
		}
		switch {
		case found[node].GetImported():
			nodes = slices.Insert(nodes, 0, node)
		case len(found[node].GetDiskGroups()) > 0:
			nodes = append(nodes, node)
		}
	}
	return id, nodes
}

func (d *deletion) addDestruction(found map[string]*v1.SurveyResponse) {
	id, nodes := d.findDiskGroup(found)
	switch {
	case id == "" && d.groups == nil && len(d.holders) > 0: // a creation or an erasure was interrupted
		d.run.Message = "the space of " + d.name + " is back in the pool"
		d.ask("free the space of %s on %s, in which no node sees a disk group", d.name, human.List(d.holders))
		d.addReturn("")
		return
	case id == "" && d.groups == nil && len(d.steps) > 0: // a run has failed after it had opened ports
		d.run.Message = "what the nodes have allowed for " + d.name + " is taken back. No disk group has its name"
		return
	case id == "" && d.groups == nil:
		d.fail("", "there is no service %s, and no disk group with its data: holdfast service list", d.name)
		return
	case id == "":
		d.fail("", "no node sees the disk group %s: start the group cvm, or leave out --erase", d.name)
		return
	}
	master := nodes[0]
	volumes := found[master].GetVolumes()
	if err := recipe.OwnsAlone(d.name, d.recipe, volumes); err != nil {
		d.fail("", "%v", err)
	}
	if found[master].GetLacksDisk() {
		d.fail("", "disk group %s lacks a disk: bring it back or replace it, or leave out --erase", d.name)
	}
	data := "all its data"
	if snapshots := recipe.OwnSnapshots(volumes); len(snapshots) > 0 {
		data += " and its snapshots (" + human.List(snapshots) + ")"
	}
	// A yes covers only the question that was asked: not a service that has come back since, and no other data.
	if d.groups == nil {
		d.run.Message = "the disk group " + d.name + " is destroyed"
		d.ask("destroy the disk group %s (%s) with %s, which no service uses now", d.name, id, data)
	} else {
		d.ask("remove the service %s, and destroy the disk group %[1]s (%s) with %s", d.name, id, data)
	}
	d.afterFailure += ", and holdfast dg list whether its data are"
	d.add("destroy the disk group "+d.name,
		d.on(master, &v1.WorkRequest{Step: &v1.WorkRequest_Destroy{Destroy: id}}, nil),
		command(master, "holdfast", "dg", "import", d.name),
		command(master, "holdfast", "dg", "destroy", d.name, "--force"))
	d.add("release its disks", d.onEach(nodes, &v1.WorkRequest{Step: &v1.WorkRequest_Release{Release: id}}, nil),
		strings.Join(nodes, ",")+"# holdfast disk clear PATH")
	d.addReturn(id)
}
