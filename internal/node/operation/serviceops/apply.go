package serviceops

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

func planApply(ctx context.Context, e *operation.Env, q *v1.ApplyServiceRequest) (*operation.Plan, error) {
	doc := q.GetService()
	if !recipe.ValidName(doc.GetName()) {
		return nil, failure.Usage("%q can't name a service: write small letters, digits, - and _", doc.GetName())
	}
	if len(doc.GetSites()) > 1 {
		return nil, failure.Usage("a service can have one other site; leave this one out of sites")
	}
	r, err := newRun(ctx, e, "apply", doc.GetName())
	if err != nil {
		return nil, err
	}
	err = r.read(ctx)
	if r.decide("is new", operation.HasCode(err, errcode.NotFound)) {
		if len(doc.GetSites()) > 0 {
			return nil, failure.Conflict("%s must run before another site can be checked for its data", r.name).
				Then("apply the document without sites first")
		}
		return r.planCreation(ctx, doc)
	}
	if err != nil {
		return nil, err
	}
	err = r.addDifference(ctx, func() (*v1.ChangeServiceRequest, error) { return r.requestFor(ctx, q) })
	if err == nil {
		err = r.addSites(ctx, q)
	}
	if err != nil {
		return nil, err
	}
	return r.concludedChange()
}

// requestFor turns a document into the change that makes it true.
func (r *run) requestFor(ctx context.Context, apply *v1.ApplyServiceRequest) (*v1.ChangeServiceRequest, error) {
	doc, origin := apply.GetService(), r.main.GetService()
	const anew = "make another service, and move the data there"
	if doc.GetRecipe() != "" && doc.GetRecipe() != origin.GetRecipe() {
		return nil, failure.Conflict("%s has data of the recipe %s", r.name, origin.GetRecipe()).Then(anew)
	}
	if dir := origin.GetParameters()["dir"]; doc.GetDir() != "" && path.Clean(doc.GetDir()) != dir {
		return nil, failure.Conflict("%s has its data in %q, and that can't change", r.name, dir).Then(anew)
	}
	if apply.GetNoSites() && r.otherSite() != "" {
		return nil, failure.Conflict("site %s protects %s, and a document does not end that", r.otherSite(), r.name).
			Then("run holdfast service unprotect " + r.name + ", or leave the key sites out")
	}
	if err := r.checkUnlock(ctx, doc); err != nil {
		return nil, err
	}
	for _, note := range r.remarks(ctx) {
		r.plan.Note("%s", note)
	}
	q := &v1.ChangeServiceRequest{Name: r.name, Address: doc.GetAddress(), Parameters: maps.Clone(doc.GetParameters()),
		GrowLimit: doc.GetGrowLimit(), Copies: doc.GetCopies(), Schedules: doc.GetSchedules(),
		AcceptRecipe: apply.GetAcceptRecipe()}
	q.AddNodes = without(doc.GetNodes(), r.main.GetSystemList()...) // the others keep their copy, or stay without one
	if found, _, _ := r.recipe(ctx); found.GetUpgrade() != nil && q.Parameters[versionParameter] != "" &&
		q.Parameters[versionParameter] != origin.GetParameters()[versionParameter] {
		delete(q.Parameters, versionParameter)
		r.plan.Note("The parameter version is only for new data. holdfast service upgrade changes the version.")
	}
	if len(doc.GetNodes()) > 0 {
		q.RemoveNodes = without(r.main.GetSystemList(), doc.GetNodes()...)
	}
	setsSchedules := len(doc.GetSchedules()) > 0 || apply.GetNoSchedules() && recipe.OnMirror(r.storage())
	if doc.GetSize() == "" && len(doc.GetDisks()) == 0 && !setsSchedules {
		return q, nil
	}
	m, err := r.mirror(ctx)
	if err != nil {
		return nil, err
	}
	if setsSchedules {
		q.RemoveSchedules = without(named.Names(m.schedules()), named.Names(doc.GetSchedules())...)
	}
	return q, r.addStorageTo(q, doc, m)
}

func (r *run) addStorageTo(q *v1.ChangeServiceRequest, doc *v1.Service, m mirror) error {
	if strings.HasPrefix(doc.GetSize(), "+") {
		return failure.Usage("a document has the whole size: leave out the +")
	}
	if doc.GetSize() != "" {
		size, err := parseSize(doc.GetSize())
		if err != nil {
			return err
		}
		hasGrown := r.main.GetService().GetGrowLimit() != "" // by itself, which the document can't know
		if size > m.data.GetSize() || size+rounding < m.data.GetSize() && !hasGrown {
			q.Size = human.ExactSize(size)
		}
	}
	// A path may name another disk after a boot, so a document's disks count only when room is needed.
	lacksCopies := doc.GetCopies() == 0 || int(doc.GetCopies()) > len(without(m.holders(), q.RemoveNodes...))
	for _, disk := range doc.GetDisks() {
		node := nodeOf(disk)
		holds := slices.Contains(m.holders(), node)
		if (holds && q.Size != "" || !holds && lacksCopies) && !slices.Contains(q.RemoveNodes, node) {
			q.Disks = append(q.Disks, disk)
		}
	}
	return nil
}

func (r *run) planCreation(ctx context.Context, doc *v1.Service) (_ *operation.Plan, err error) {
	c := &change{run: r}
	if c.Schedules, err = readSchedules(doc.GetSchedules()); err != nil {
		return nil, err
	}
	if limit := doc.GetGrowLimit(); limit != "" && limit != noLimit {
		bytes, err := parseSize(limit)
		if err != nil {
			return nil, err
		}
		c.GrowLimit = human.ExactSize(bytes)
	}
	if err := checkNewDisks(doc); err != nil {
		return nil, err
	}
	q := &v1.CreateServiceRequest{Name: r.name, Recipe: doc.GetRecipe(), Parameters: doc.GetParameters(),
		Address: doc.GetAddress(), Nodes: doc.GetNodes(), Size: doc.GetSize(), Disks: doc.GetDisks(), Dir: doc.GetDir(),
		Copies: doc.GetCopies(), Unlock: doc.GetUnlock()}
	if !r.Done("create") {
		if _, err := r.checkCreation(ctx, q); err != nil {
			return nil, err
		}
	}
	r.result.Changed, r.result.Changes = true, []string{"make " + r.name}
	r.plan.Step("create", "make "+r.name, func(ctx context.Context) error { return r.carryOut(ctx, q) })
	c.addSettings()
	c.addSchedules()
	return r.concluded("%s is made; holdfast service show %[1]s --password tells how to log in", r.name)
}

// checkNewDisks refuses a document that would not be true after the creation.
func checkNewDisks(doc *v1.Service) error {
	if len(doc.GetDisks()) == 0 && doc.GetSize() != "" { // the creation checks the pool
		return nil
	}
	var holders []string
	for _, disk := range doc.GetDisks() {
		holders = without(append(holders, nodeOf(disk)))
	}
	switch strangers := without(holders, doc.GetNodes()...); {
	case len(doc.GetNodes()) > 0 && len(strangers) > 0:
		return failure.Usage("%s has a disk on %q, which is not among its nodes", doc.GetName(), strangers[0])
	case doc.GetCopies() > 0 && int(doc.GetCopies()) != len(holders):
		return failure.Usage("%d copies need disks on as many nodes, not on %d", doc.GetCopies(), len(holders))
	case len(holders) == 0 && (len(doc.GetSchedules()) > 0 || doc.GetGrowLimit() != ""):
		return failure.Usage("schedules and growLimit need a size or disks")
	}
	return nil
}

// checkCreation makes a risk of each question, and agrees to these in the request.
func (r *run) checkCreation(ctx context.Context, q *v1.CreateServiceRequest) (*v1.ServiceRun, error) {
	trial := proto.CloneOf(q)
	trial.DryRun = true
	planned, err := operation.Ask[v1.ServiceRunResponse](ctx, r.cluster, trial)
	if err != nil {
		return nil, err
	}
	warnings, err := apiview.JudgeChecks(planned.GetRun())
	for _, warning := range warnings {
		r.plan.Note("%s", warning)
	}
	q.Agreed = planned.GetRun().GetQuestions()
	for _, question := range q.Agreed {
		r.plan.Risk("service-takes", r.name, "It will "+question+".", "question", question)
	}
	return planned.GetRun(), err
}

// carryOut a creation or a deletion.
func (r *run) carryOut(ctx context.Context, q proto.Message) error {
	begun, err := operation.Ask[v1.ServiceRunResponse](ctx, r.cluster, q)
	if err != nil {
		return err
	}
	id := begun.GetRun().GetId()
	err = r.Until(ctx, func() (bool, error) {
		now, err := operation.Ask[v1.ServiceRunResponse](ctx, r.cluster, &v1.GetServiceRunRequest{Id: id})
		for _, step := range now.GetRun().GetSteps() {
			if step.GetState() == v1.ServiceStep_STATE_RUNNING {
				r.Show(step.GetTitle())
			}
		}
		if state := now.GetRun().GetState(); state > v1.ServiceRun_STATE_DONE {
			err = operation.Refuse(errcode.Failed, "", "%s", now.GetRun().GetMessage())
		}
		return now.GetRun().GetState() == v1.ServiceRun_STATE_DONE, err
	})
	if ctx.Err() != nil {
		// If this fails, the daemon is ending, and the creation with it.
		_ = operation.Tell(context.WithoutCancel(ctx), r.cluster, &v1.CancelServiceRunRequest{Id: id})
	}
	return err
}
