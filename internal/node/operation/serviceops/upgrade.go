package serviceops

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// versionParameter chooses the version of new data. From then on, the data know it.
const versionParameter = "version"

var versionPattern = regexp.MustCompile(`^\d{1,9}(\.\d{1,9}){0,5}$`)

func compareVersions(a, b string) int {
	return slices.CompareFunc(strings.Split(a, "."), strings.Split(b, "."), func(x, y string) int {
		return cmp.Or(cmp.Compare(len(x), len(y)), strings.Compare(x, y))
	})
}

// A scripted run takes its steps from the recipe.
type scripted struct {
	*run
	recipe *v1.Recipe
	values recipe.Values
}

func openScripted(ctx context.Context, e *operation.Env, verb, name string, accept bool) (s scripted, err error) {
	if s.run, err = open(ctx, e, verb, name); err != nil {
		return s, err
	}
	if s.recipe, err = s.acceptedRecipe(ctx, accept); err != nil {
		return s, err
	}
	if s.values, err = s.run.values(s.recipe); err != nil || e.Resumed() {
		return s, err
	}
	if _, err := s.survey(ctx, "", &v1.SurveyRequest{}); err != nil {
		return s, err
	}
	return s, s.requireOnline()
}

// whileOnline makes a step of a script for the running service.
func (s scripted) whileOnline(t *v1.WorkRequest_Tend) func(context.Context) error {
	return s.withDisks(func(ctx context.Context) error { return s.tend(ctx, s.info.GetNode(), s.recipe, s.values, t) })
}

func planPassword(ctx context.Context, e *operation.Env, q *v1.RenewServicePasswordRequest) (*operation.Plan, error) {
	s, err := openScripted(ctx, e, "renew the password of", q.GetName(), q.GetAcceptRecipe())
	if err != nil {
		return nil, err
	}
	if s.recipe.GetSetPassword() == "" {
		return nil, failure.Conflict("the recipe %s can't change a password", s.recipe.GetName())
	}
	if isAdopted(s.recipe, s.main) {
		return nil, failure.Conflict("%s has the users of the data that it took in", s.name).
			Then("change their passwords with the service's own tools")
	}
	if login := s.login(ctx); login != s.name {
		return nil, failure.Conflict("%s was restored from %s, and has the user of that name", s.name, login).
			Then("change its password with the service's own tools")
	}
	s.result.Interrupts = true
	s.plan.Note("Clients can no longer log in with the old password.")
	s.step("password", "set a new password",
		s.whileOnline(&v1.WorkRequest_Tend{Script: s.recipe.GetSetPassword(), Renew: recipe.Password}))
	return s.concluded("%s has a new password; holdfast service show %[1]s --password tells it", s.name)
}

// version runs a script that prints one.
func (s scripted) version(ctx context.Context, node, script string) (string, error) {
	check := &v1.RecipeCheck{Name: "found", Title: "it has a version", Script: script}
	found, err := s.survey(ctx, node, &v1.SurveyRequest{Checks: []*v1.RecipeCheck{check}, Values: s.values})
	version := found.GetValues()[check.Name]
	switch {
	case err != nil:
		return "", err
	case len(found.GetProblems()) > 0:
		return "", failure.Conflict("%s: %s", node, found.GetProblems()[0])
	case !versionPattern.MatchString(version):
		return "", failure.Conflict("%s: the recipe prints %q, which is no version", node, version)
	}
	return version, nil
}

func (s scripted) running(ctx context.Context) (string, error) {
	return s.version(ctx, s.info.GetNode(), s.recipe.GetUpgrade().GetRunning())
}

func (s scripted) majorOf(version string) string {
	numbers := strings.Split(version, ".")
	return strings.Join(numbers[:min(len(numbers), int(max(1, s.recipe.GetUpgrade().GetMajorNumbers())))], ".")
}

func planUpgrade(ctx context.Context, e *operation.Env, q *v1.UpgradeServiceRequest) (*operation.Plan, error) {
	if q.GetPassedOn() {
		return planVersionCheck(ctx, e, q)
	}
	s, err := openScripted(ctx, e, "upgrade", q.GetName(), q.GetAcceptRecipe())
	if err == nil && !e.Resumed() {
		err = s.chooseVersion(ctx, q.GetTo())
	}
	if err != nil {
		return nil, err
	}
	from, to, node := s.Remember("from", ""), s.Remember("to", ""), s.Remember("node", "")
	s.values["to"] = s.majorOf(to)
	switch {
	case compareVersions(to, from) <= 0:
		return s.concluded("%s runs version %s, and no node has a newer one of %s", s.name, from, s.majorOf(from))
	case s.majorOf(to) != s.majorOf(from):
		if err := s.mayConvert(ctx, q); err != nil {
			return nil, err
		}
		if err := s.addConversion(ctx); err != nil {
			return nil, err
		}
	case s.decide("moves", node != s.info.GetNode()):
		s.result.Interrupts = true
		s.step("switch", fmt.Sprintf("move %s to %s, which has version %s", s.name, node, to),
			s.withDisks(func(ctx context.Context) error { return s.moveTo(ctx, node) }))
	default:
		s.pause(func() {})
	}
	s.step("check", "check the version that runs", s.withDisks(func(ctx context.Context) error {
		now, err := s.running(ctx)
		if err == nil && compareVersions(now, from) <= 0 {
			return fmt.Errorf("%s runs version %s on %s", s.name, now, s.info.GetNode())
		}
		if err == nil {
			s.Remember("now", now)
		}
		return err
	}))
	s.plan.Conclusion = func() {
		if s.Done(guardedStep) {
			s.result.Snapshot = s.guard()
		}
		s.Conclude(s.result, "%s runs version %s", s.name, s.Remember("now", to))
	}
	return s.plan, s.mayPause()
}

// chooseVersion remembers the version that runs, the newest that a node has of a major version, and that node.
func (s scripted) chooseVersion(ctx context.Context, major string) error {
	if s.recipe.GetUpgrade() == nil {
		return failure.Conflict("the recipe %s has no steps for an upgrade", s.recipe.GetName())
	}
	from, err := s.running(ctx)
	major = cmp.Or(major, s.majorOf(from))
	switch order := compareVersions(major, s.majorOf(from)); {
	case err != nil:
		return err
	case !versionPattern.MatchString(major) || major != s.majorOf(major):
		return failure.Usage("%q is no major version: %s runs one, %s", major, s.name, s.majorOf(from))
	case order < 0:
		return failure.Conflict("%s runs version %s, and its data can't go back to %s", s.name, from, major).
			Then("restore a snapshot from before the upgrade")
	case order > 0 && s.recipe.GetUpgrade().GetConvert() == "":
		return failure.Conflict("the recipe %s can't change the major version", s.recipe.GetName())
	}
	installed, err := s.installed(ctx, major)
	if err != nil {
		return err
	}
	best := s.info.GetNode()
	for _, node := range s.main.GetSystemList() {
		if compareVersions(installed[node], installed[best]) > 0 {
			best = node
		}
	}
	isCurrent := func(node string) bool { return installed[node] == installed[best] }
	if behind := slices.DeleteFunc(slices.Clone(s.main.GetSystemList()), isCurrent); len(behind) > 0 {
		s.plan.Note("Afterwards, install version %s on %s too.", installed[best], human.List(behind))
	}
	s.Remember("from", from)
	s.Remember("to", installed[best])
	s.Remember("node", best)
	return nil
}

// installed returns what each node has of a major version, which all must have.
func (s scripted) installed(ctx context.Context, major string) (versions map[string]string, err error) {
	s.values["to"], versions = major, map[string]string{}
	for _, node := range s.main.GetSystemList() {
		if versions[node], err = s.version(ctx, node, s.recipe.GetUpgrade().GetInstalled()); err != nil {
			return nil, err
		}
		if s.majorOf(versions[node]) != major {
			return nil, failure.Conflict("%s has version %s, and not %s", node, versions[node], major)
		}
	}
	return versions, nil
}

func (r *run) moveTo(ctx context.Context, node string) error {
	if r.info.GetNode() == node {
		return nil
	}
	return order[v1.SwitchGroupResponse](ctx, r, &v1.SwitchGroupRequest{Group: r.name, Node: node})
}

// conversionWrites is about what a conversion overwrites: it makes new catalogues, and links the data.
const conversionWrites = 40 << 20

// requireFreeSpace refuses a conversion whose new catalogues can't fit into the file system.
func (s scripted) requireFreeSpace() error {
	const least = conversionWrites + 8<<20
	for _, r := range s.resources {
		for _, on := range r.GetNodes() {
			space := on.GetStatus().GetSpace()
			if r.GetResource().GetName() == s.name+"-files" && space != nil && space.GetFreeBytes() < least {
				return failure.Conflict("the new version needs at least %s beside the data, and %s has %s free",
					human.Size(least), space.GetPath(), human.Size(space.GetFreeBytes())).
					Then("run holdfast service grow " + s.name + " +128M")
			}
		}
	}
	return nil
}

func (s scripted) addConversion(ctx context.Context) error {
	if !s.Resumed() {
		if err := s.requireFreeSpace(); err != nil {
			return err
		}
	}
	s.converts = true
	err := s.pauseWithRoom(ctx, demand{snapshot: true, overwrites: conversionWrites}, func() {
		s.addShield()
		s.step(guardedStep, "take a snapshot, and convert the data to version "+s.values["to"], s.convert)
		s.step("forget", "note the new version", func(ctx context.Context) error {
			s.Say("The way back, without what is written from now on: holdfast service restore %s %s", s.name,
				s.guard())
			return s.edit(ctx, func(main *v1.Group) error {
				delete(main.Service.Parameters, versionParameter)
				return nil
			})
		})
	})
	if err != nil {
		return err
	}
	if script := s.recipe.GetUpgrade().GetFinish(); script != "" {
		s.step("finish", "finish the upgrade", s.whileOnline(&v1.WorkRequest_Tend{Script: script}))
	}
	s.addDrills()
	return nil
}

func (s scripted) convert(ctx context.Context) error {
	if err := s.undoAttempt(ctx); err != nil {
		return err
	}
	if err := s.takeSnapshot(ctx, s.guard()); err != nil {
		return err
	}
	node, err := s.reach(ctx, mounted)
	if err != nil {
		return err
	}
	s.Show("converting the data on " + node)
	return s.tend(ctx, node, s.recipe, s.values, &v1.WorkRequest_Tend{Script: s.recipe.GetUpgrade().GetConvert()})
}
