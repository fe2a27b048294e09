package service

// The checks and steps of a creation that a later change of the service needs again.

import (
	"context"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// An equipment is a creation for what a service gains: nodes, an address, ports and disks.
type equipment struct {
	*creation
	// before is the main group as it is now.
	before *v1.Group
	answer *v1.EquipResponse
}

// Equip checks the nodes for a change of a service, and prepares them. It changes neither the service's groups nor its
// data. r is nil if only disks are new.
func Equip(ctx context.Context, cluster Cluster, r *v1.Recipe, q *v1.EquipRequest) (*v1.EquipResponse, error) {
	cfg, err := cluster.Configuration(ctx)
	if err != nil {
		return nil, err
	}
	main := q.GetGroup()
	o := recipe.Reread(r, main, cfg.GetNodes())
	o.Problems = nil // the operation has judged the values
	o.ClientPorts, o.PeerPorts = main.GetService().GetClientPorts(), main.GetService().GetPeerPorts()
	o.AddDisks(&v1.CreateServiceRequest{Disks: q.GetDisks()}, cfg.GetNodes())
	isOwn := func(g *v1.Group) bool { return g.GetService().GetName() == o.Name }
	others := &v1.Configuration{Nodes: cfg.GetNodes(), Groups: slices.DeleteFunc(slices.Clone(cfg.GetGroups()), isOwn)}
	at := site{Plan: newPlan(cluster, "equip", o.Name), name: o.Name, recipe: main.GetService().GetRecipe(),
		values: o.Values, hasGroups: true}
	e := equipment{
		creation: &creation{site: at, Order: o, cfg: others, groups: []*v1.Group{main}},
		before:   groupNamed(cfg, o.Name),
		answer:   &v1.EquipResponse{Cards: map[string]string{}, Disks: map[string]int64{}},
	}
	e.noFirewall = !namesPorts(main.GetService())
	e.checkAll(ctx)
	if e.answer.Notes, err = apiview.JudgeChecks(e.run); err != nil {
		return nil, err
	}
	e.addSteps()
	for _, question := range e.run.GetQuestions() {
		e.answer.Notes = append(e.answer.Notes, "It will "+question+".")
	}
	if q.GetDryRun() {
		return e.answer, nil
	}
	return e.answer, inTurn(e.steps...)(ctx, func(*v1.WorkResponse) {})
}

func (e equipment) isNew(node string) bool { return !slices.Contains(e.before.GetSystemList(), node) }

func (e equipment) hasNewAddress() bool {
	is := func(r *v1.Resource) bool { return strings.HasPrefix(r.GetAttributes()["Address"], e.Values["ip"]+"/") }
	return e.Address.IsValid() && !slices.ContainsFunc(e.before.GetResources(), is)
}

func (e equipment) checkAll(ctx context.Context) {
	e.checkClusterFS()
	for _, problem := range e.Problems {
		e.fail("", "%s", problem)
	}
	first := min(1, len(e.Nodes)) // it asks the network for the address while no other node does
	e.found = e.survey(ctx, e.Nodes[:first], e.request)
	maps.Copy(e.found, e.survey(ctx, e.Nodes[first:], e.request))
	for node, found := range e.found {
		maps.Copy(e.Values, found.GetValues())
		e.answer.Cards[node] = found.GetCard()
	}
	e.checkNodes()
	e.checkLabels()
	e.checkNewDisks()
	if e.hasNewAddress() {
		e.checkAddress()
	}
	e.checkNeighbours()
	e.checkGuards(ctx)
}

// request asks a node that has the service only for what is new: it would find the service itself in its way.
func (e equipment) request(node string) *v1.SurveyRequest {
	q := e.creation.request(node)
	if e.isNew(node) {
		aboutNewData := func(c *v1.RecipeCheck) bool { return c.GetFirstNode() && c.GetName() == "" }
		q.Checks = slices.DeleteFunc(slices.Clone(e.Recipe.GetChecks()), aboutNewData)
		return q
	}
	isOwn := func(port uint32) bool { return slices.Contains(e.before.GetService().GetPorts(), port) }
	q.Ports = slices.DeleteFunc(q.Ports, isOwn)
	q.Checks, q.Programs, q.Units, q.Dir = nil, nil, nil, ""
	return q
}

func (e equipment) checkNewDisks() {
	e.Disks = slices.DeleteFunc(e.Disks, func(d recipe.Disk) bool { return e.surveyed(d).GetGroup() == e.Name })
	for _, d := range e.Disks {
		switch found := e.surveyed(d); {
		case found.GetGroup() != "":
			e.fail(d.Node, "%s belongs to the disk group %s: choose an empty disk", d.Path, found.GetGroup())
		case found.GetContent() != "":
			e.fail(d.Node, "%s holds %s: choose an empty disk", d.Path, found.GetContent())
		default:
			e.answer.Disks[d.String()] = found.GetSize()
		}
	}
}

func (e equipment) addSteps() {
	fresh := slices.DeleteFunc(slices.Clone(e.Nodes), func(node string) bool { return !e.isNew(node) })
	if len(fresh) > 0 && recipe.OnMirror(e.Storage) {
		e.cvm = e.volumeDaemons(e.cfg)
		e.addVolumeDaemons()
	}
	e.addDisks()
	e.addLabels()
	e.addGuards()
	e.addUnits()
	if script := e.Recipe.GetPrepare(); script != "" {
		e.add("prepare "+human.List(fresh), e.onEach(fresh, scriptWork(script), nil))
	}
}

// Survey asks one node.
func Survey(ctx context.Context, cluster Cluster, node string, q *v1.SurveyRequest) (*v1.SurveyResponse, error) {
	return newPlan(cluster, "", "").surveyOne(ctx, node, q)
}

// Work has one node do a step for a service that exists, and returns what that has found out.
func Work(ctx context.Context, cluster Cluster, node string, q *v1.WorkRequest) (recipe.Values, error) {
	at := site{Plan: newPlan(cluster, "", ""), name: q.GetService(), recipe: q.GetRecipe(), values: q.GetValues(),
		hasGroups: true}
	results := recipe.Values{}
	return results, at.on(node, q, results)(ctx, func(*v1.WorkResponse) {})
}
