package serviceops

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// A change makes a difference come true.
type change struct {
	*run
	difference
	// found is the recipe; nil: the difference needs none.
	found *v1.Recipe
	// passed is what the other site needs too. Only the first plan has it.
	passed *v1.ChangeServiceRequest
	// lostRoom is what is free on each node's lost disks. Only the first plan has it.
	lostRoom map[string]int64
}

func planChange(ctx context.Context, e *operation.Env, q *v1.ChangeServiceRequest) (*operation.Plan, error) {
	r, err := openAtAnySite(ctx, e, "change", q.GetName())
	if err != nil {
		return nil, err
	}
	if isRefill(q) {
		return r.planRefill(ctx)
	}
	if err := r.addDifference(ctx, func() (*v1.ChangeServiceRequest, error) { return q, nil }); err != nil {
		return nil, err
	}
	return r.concludedChange()
}

// addDifference calls wanted only for the first plan (L2).
func (r *run) addDifference(ctx context.Context, wanted func() (*v1.ChangeServiceRequest, error)) error {
	if r.decide("stands by", r.standsBy()) != r.standsBy() {
		return failure.Conflict("%s has moved to site %s meanwhile", r.name, r.holder())
	}
	c := &change{run: r}
	if !r.Resumed() {
		q, err := wanted()
		if err == nil {
			err = c.compare(ctx, q)
		}
		if err == nil {
			err = c.compareSites(ctx, q)
		}
		if err != nil {
			return err
		}
	}
	if err := c.recall(ctx); err != nil {
		return err
	}
	if r.standsBy() { // nothing runs here, and the data come from the other site
		c.Restarts, c.GrowsPaused = false, false
	}
	if err := c.addPassingOn(); err != nil {
		return err
	}
	return c.addSteps()
}

func (r *run) concludedChange() (*operation.Plan, error) {
	if !r.result.GetChanged() {
		return r.concluded("%s is so already; nothing was changed", r.name)
	}
	return r.concluded("%s is changed%s", r.name,
		human.Either(r.shouldRun() || r.standsBy(), "", ", and stays stopped"))
}

// recall the difference of the first plan, and its recipe.
func (c *change) recall(ctx context.Context) error {
	text, err := json.Marshal(c.difference)
	if err == nil {
		err = json.Unmarshal([]byte(c.Remember("difference", string(text))), &c.difference)
	}
	if err == nil && c.found == nil && c.needsRecipe() {
		c.found, err = c.acceptedRecipe(ctx, true)
	}
	return err
}

// addSteps keeps the pause of a running service short. One that does not run needs a pause for all work on its disks.
func (c *change) addSteps() error {
	if c.needsEquipment() {
		c.step("equip", "prepare the nodes", func(ctx context.Context) error {
			return c.persistIfResumed(ctx, func() error {
				_, err := c.equip(ctx, false)
				return err
			})
		})
	}
	isOnline := c.decide("is online", c.isOnline())
	pauses := c.Restarts || c.GrowsPaused || !isOnline && c.needsDisks() && !c.standsBy()
	switch {
	case !pauses:
		c.addStorage()
		c.addSettings()
		c.addSchedules()
	case isOnline:
		c.addStorage()
		c.pause(c.addSettings)
		c.addSchedules()
	default:
		c.pause(func() {
			c.addStorage()
			c.addSettings()
			c.addSchedules()
		})
	}
	c.addNodes()
	if len(c.Values)+len(c.AddNodes) > 0 && c.shouldRun() {
		c.addDrills()
	}
	if pauses {
		return c.mayPause()
	}
	return nil
}

// persistIfResumed gives the nodes time to come back.
func (r *run) persistIfResumed(ctx context.Context, try func() error) error {
	if r.Resumed() {
		return r.persist(ctx, try)
	}
	return try()
}

func (c *change) addStorage() {
	if len(c.Disks) > 0 {
		c.step("disks", "add "+human.List(c.Disks), c.withDisks(func(ctx context.Context) error {
			return c.persistIfResumed(ctx, func() error { return c.addDisks(ctx) })
		}))
	}
	c.addSlices()
	c.addRenewals()
	if len(c.AddCopies) > 0 {
		c.step("add copies", "copy the data to "+human.List(c.AddCopies), c.withDisks(func(ctx context.Context) error {
			return c.persistIfResumed(ctx, func() error { return c.addCopies(ctx) })
		}))
	}
	if len(c.RemoveCopies) > 0 {
		title := "remove the copy on " + human.List(c.RemoveCopies) + ", and free its disks"
		c.step(apiview.StepRemoveCopies, title, c.withDisks(func(ctx context.Context) error {
			return c.persistIfResumed(ctx, func() error { return c.removeCopies(ctx) })
		}))
	}
	c.addReturn()
	if c.Size > 0 && !c.GrowsPaused && !c.standsBy() {
		c.step("grow", growthTitle(c.Size), c.withDisks(func(ctx context.Context) error {
			return c.resize(ctx, c.Size)
		}))
	}
}

func (c *change) addSettings() {
	if c.GrowsPaused {
		c.addPausedGrowth(c.Size)
	}
	if c.Restarts && c.reconfigures(c.found) { // first: if it refuses, the values stay as they are
		c.step("reconfigure", reconfigureTitle, func(ctx context.Context) error {
			rev, err := c.revision(c.main.GetSystemList())
			if err != nil {
				return err
			}
			return c.reconfigure(ctx, c.found, rev.Values)
		})
	}
	// The titles have no values: guests read them, and a parameter may be a secret.
	if names := slices.Sorted(maps.Keys(c.Values)); len(names) > 0 {
		c.step("values", "set "+human.List(names), c.setValues)
	} else if c.AcceptsRecipe {
		c.step("values", "accept the recipe as it is now", c.setValues)
	}
	if c.GrowLimit == "" {
		return
	}
	limit, title := c.GrowLimit, "let it grow by itself up to "+c.GrowLimit
	if limit == noLimit {
		limit, title = "", "let it no longer grow by itself"
	}
	c.step("limit", title, func(ctx context.Context) error {
		return c.edit(ctx, func(main *v1.Group) error {
			main.Service.GrowLimit = limit
			return nil
		})
	})
}

const reconfigureTitle = "fit the data to the settings"

func (s *service) reconfigures(found *v1.Recipe) bool {
	return found.GetReconfigure() != "" && s.storage() == recipe.Files
}

// reconfigure fits the data of a paused service to some values.
func (r *run) reconfigure(ctx context.Context, found *v1.Recipe, values recipe.Values) error {
	node, err := r.reach(ctx, mounted)
	if err != nil {
		return err
	}
	return r.tend(ctx, node, found, values, &v1.WorkRequest_Tend{Script: found.GetReconfigure(), Reconfigure: true})
}

func (c *change) setValues(ctx context.Context) error {
	return c.edit(ctx, func(main *v1.Group) error {
		rev, err := c.revision(main.GetSystemList())
		if err == nil {
			main.Resources, main.Service = rev.Group.Resources, rev.Group.Service
			c.setCards(main)
		}
		return err
	})
}

func (c *change) setCards(main *v1.Group) {
	for _, node := range main.GetSystemList() {
		recipe.SetCard(main, node, c.Cards[node])
	}
}

func (c *change) addNodes() {
	if len(c.AddNodes) > 0 {
		c.step("add nodes", "let it run on "+human.List(c.AddNodes), func(ctx context.Context) error {
			return c.edit(ctx, func(main *v1.Group) error {
				main.SystemList = without(slices.Concat(main.SystemList, c.AddNodes))
				if len(main.AutoStartList) > 0 {
					main.AutoStartList = without(slices.Concat(main.AutoStartList, c.AddNodes))
				}
				c.setCards(main)
				return nil
			})
		})
	}
	if len(c.RemoveNodes) > 0 {
		moves := c.decide("moves", c.isOnline() && slices.Contains(c.RemoveNodes, c.info.GetNode()))
		c.result.Interrupts = c.result.Interrupts || moves
		c.step(apiview.StepRemoveNodes, "take it off "+human.List(c.RemoveNodes), c.removeNodes)
	}
}

func (c *change) removeNodes(ctx context.Context) error {
	if err := c.settle(ctx); err != nil {
		return err
	}
	if slices.Contains(c.RemoveNodes, c.info.GetNode()) && len(c.info.GetActiveOn()) > 0 {
		if err := c.moveAway(ctx); err != nil {
			return err
		}
	}
	if err := c.moveCarrier(ctx); err != nil {
		return err
	}
	return c.edit(ctx, func(main *v1.Group) error {
		main.SystemList = without(main.SystemList, c.RemoveNodes...)
		main.AutoStartList = without(main.AutoStartList, c.RemoveNodes...)
		main.DisabledNodes = without(main.DisabledNodes, c.RemoveNodes...)
		for _, r := range main.GetResources() {
			for _, node := range c.RemoveNodes {
				delete(r.NodeAttributes, node)
			}
		}
		return nil
	})
}

// moveAway to the first of the remaining nodes that passes a drill.
func (c *change) moveAway(ctx context.Context) error {
	if err := c.awaitOnline(ctx); err != nil {
		return err
	}
	var target string
	err := c.persist(ctx, func() (err error) {
		for _, target = range c.nodes() {
			if err = c.drill(ctx, target); err == nil {
				break
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	return c.moveTo(ctx, target)
}

func (r *run) drill(ctx context.Context, node string) error {
	if node == r.info.GetNode() {
		return nil
	}
	found, err := operation.Ask[v1.DrillGroupResponse](ctx, r.Cluster, &v1.DrillGroupRequest{Group: r.name, Node: node})
	if err == nil && !found.GetWould() {
		return failure.Conflict("%s", found.GetVerdict())
	}
	return err
}

// probePatience is how long a drill waits for a new node's first look at the service.
const probePatience = 10 * time.Second

// addDrills only warns: the change is made by then, and status goes on telling of a node that is not ready.
func (r *run) addDrills() {
	r.step("drill", "check that the other nodes could take it over", func(ctx context.Context) error {
		end := r.Now().Add(probePatience)
		err := r.Until(ctx, func() (bool, error) {
			err := r.readState(ctx)
			isUnprobed := func(node string) bool { return !onNode(r.info, node).GetProbed() }
			return !slices.ContainsFunc(r.main.GetSystemList(), isUnprobed) || r.Now().After(end), err
		})
		if err != nil {
			return err
		}
		for _, node := range r.main.GetSystemList() {
			if err := r.drill(ctx, node); err != nil {
				r.Say("warning: %s may not take it over: %v", node, err)
			}
		}
		return ctx.Err()
	})
}
