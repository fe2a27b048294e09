package serviceops

// The first plan reduces a request to what differs, and checks all of that before anything changes.

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// rounding is by how much a volume may be larger than was asked for.
const rounding = 1 << 20

// noLimit turns growth by itself off.
const noLimit = "off"

// A difference is what a change has to do. The run remembers it in JSON.
type difference struct {
	// Values are the address and parameters that change.
	Values                  recipe.Values
	AddNodes, RemoveNodes   []string
	AddCopies, RemoveCopies []string
	// RenewCopies are the nodes whose lost disks get successors.
	RenewCopies []string
	// Disks to add, as NODE:PATH.
	Disks []string
	// Slices has the bytes that the service will have in all, for each node whose pool gives it more.
	Slices map[string]int64
	// FreeSlices are the nodes whose pools get its space back.
	FreeSlices []string
	// Cards for the address, of the nodes that need one.
	Cards map[string]string
	// Size is 0 if it stays.
	Size            int64
	GrowLimit       string
	Schedules       []schedule
	RemoveSchedules []string
	// Restarts for the values, and GrowsPaused for the size.
	Restarts, GrowsPaused bool
	// AcceptsRecipe that has changed.
	AcceptsRecipe bool
}

func (d *difference) needsRecipe() bool {
	return len(d.Values)+len(d.AddNodes)+len(d.RemoveNodes) > 0 || d.AcceptsRecipe
}

func (d *difference) needsEquipment() bool { return len(d.Values)+len(d.AddNodes)+len(d.Disks) > 0 }

func (d *difference) needsDisks() bool {
	space := len(d.Disks) + len(d.AddCopies) + len(d.RemoveCopies) + len(d.RenewCopies) + len(d.FreeSlices)
	return d.Size > 0 || space+len(d.Schedules)+len(d.RemoveSchedules) > 0
}

// without returns a list without some names, and without repetitions.
func without(list []string, names ...string) (rest []string) {
	for _, name := range list {
		if !slices.Contains(names, name) && !slices.Contains(rest, name) {
			rest = append(rest, name)
		}
	}
	return rest
}

// nodes that the service will have.
func (c *change) nodes() []string {
	return without(slices.Concat(c.main.GetSystemList(), c.AddNodes), c.RemoveNodes...)
}

func (c *change) compare(ctx context.Context, q *v1.ChangeServiceRequest) (err error) {
	if q, err = c.compareRenewals(ctx, q); err != nil {
		return err
	}
	if err := c.compareGroup(ctx, q); err != nil {
		return err
	}
	pool, err := c.lookAtPool(ctx, q)
	if err != nil {
		return err
	}
	var m mirror
	asksForDisks := q.GetSize()+q.GetGrowLimit() != "" || q.GetCopies() > 0 || len(c.RenewCopies) > 0 ||
		len(q.GetDisks())+len(q.GetSchedules())+len(q.GetRemoveSchedules()) > 0
	if asksForDisks || pool.isPooled() || len(c.RemoveNodes) > 0 && recipe.OnMirror(c.storage()) {
		if m, err = c.mirror(ctx); err != nil {
			return err
		}
		for _, part := range []func(mirror, *v1.ChangeServiceRequest) error{
			c.compareSize, c.compareLimit, c.compareSchedules,
		} {
			if err := part(m, q); err != nil {
				return err
			}
		}
		if err := c.compareCopies(m, pool, q); err != nil {
			return err
		}
		c.planReturn(m, pool, q)
	}
	room, err := c.checkNodes(ctx)
	if err != nil {
		return err
	}
	growth, err := c.planGrowth(ctx, m)
	if err != nil {
		return err
	}
	return c.checkRoom(ctx, m, pool, room, growth)
}

// planGrowth decides on its pause, and returns its demand.
func (c *change) planGrowth(ctx context.Context, m mirror) (demand, error) {
	if c.Size == 0 && c.GrowLimit == "" && len(c.Schedules) == 0 {
		return demand{}, nil
	}
	inUse, err := c.growsInUse(ctx, human.Either(c.isOnline(), c.info.GetNode(), ""))
	if c.GrowsPaused = c.Size > 0 && !(inUse && c.isOnline()); c.GrowsPaused && c.isOnline() {
		c.plan.Note("%s can't grow a mounted file system, since it lacks CAP_SYS_RESOURCE.", c.info.GetNode())
	}
	isGuarded := c.Size > 0 && !inUse && !c.standsBy()
	return demand{growth: max(0, c.Size-m.data.GetSize()), snapshot: isGuarded}, err
}

func (c *change) compareGroup(ctx context.Context, q *v1.ChangeServiceRequest) (err error) {
	origin, listed := c.main.GetService(), c.main.GetSystemList()
	for _, node := range q.GetRemoveNodes() {
		if named.Find(c.cfg.GetNodes(), node) == nil && !slices.Contains(listed, node) {
			return failure.NotThere("node", node, listed)
		}
	}
	c.AddNodes = without(q.GetAddNodes(), listed...)
	c.RemoveNodes = without(q.GetRemoveNodes(), without(q.GetRemoveNodes(), listed...)...)
	if len(c.RemoveNodes) > 0 && len(c.nodes()) < 2 {
		return failure.Conflict("%s needs two nodes to survive the loss of one", c.name).Then("add another one first")
	}
	if len(c.AddNodes)+len(c.RemoveNodes) > 0 && c.hasOtherGroups() {
		return failure.Conflict("%s has several groups", c.name).
			Then("change their nodes with holdfast export and holdfast apply")
	}
	c.Values = recipe.ParametersOf(&v1.ServiceOrigin{Parameters: q.GetParameters()})
	if len(c.Values) < len(q.GetParameters()) {
		return failure.Usage("address, dir, from and storage are no parameters of a recipe")
	}
	if q.GetAddress() != "" {
		c.Values["address"] = q.GetAddress()
	}
	maps.DeleteFunc(c.Values, func(name, value string) bool { return origin.GetParameters()[name] == value })
	if !c.needsRecipe() && !q.GetAcceptRecipe() {
		return nil
	}
	if c.found, err = c.acceptedRecipe(ctx, q.GetAcceptRecipe()); err != nil {
		return err
	}
	c.AcceptsRecipe = q.GetAcceptRecipe() && origin.GetRecipeDigest() != recipe.Digest(c.found)
	rev, err := c.revision(c.nodes())
	if err != nil {
		return err
	}
	maps.DeleteFunc(c.Values, func(name, _ string) bool { return origin.GetParameters()[name] == rev.Values[name] })
	c.Restarts = rev.Restarts
	c.warnOfClients(rev.Values)
	return nil
}

// warnOfClients whose network was that of the old address.
func (c *change) warnOfClients(v recipe.Values) {
	if c.Values["address"] != "" && v["clients"] != "" && v["clients"] != v["network"] {
		c.plan.Note("Clients may log in from %s. The parameter clients changes that.", v["clients"])
	}
}

func (c *change) hasOtherGroups() bool {
	isOther := func(g *v1.Group) bool { return g != c.main && g.GetService().GetName() == c.name }
	return slices.ContainsFunc(c.cfg.GetGroups(), isOther) || c.storage() == recipe.Local
}

// revision of the main group with the new values.
func (c *change) revision(nodes []string) (*recipe.Revision, error) {
	if c.found == nil {
		return &recipe.Revision{Group: proto.CloneOf(c.main)}, nil
	}
	rev, err := recipe.Revise(c.found, c.cfg, c.main, c.Values, nodes)
	if err != nil {
		return nil, failure.Conflict("%v", err)
	}
	return rev, nil
}

func parseSize(text string) (int64, error) {
	size, err := human.ParseSize(text)
	if err != nil || size > recipe.LargestSize {
		return 0, failure.Usage("%q is no size: write it as in 100G", text)
	}
	return size, nil
}

func (c *change) compareSize(m mirror, q *v1.ChangeServiceRequest) (err error) {
	if q.GetSize() == "" {
		return nil
	}
	text, adds := strings.CutPrefix(q.GetSize(), "+")
	if c.Size, err = parseSize(text); adds {
		c.Size += m.data.GetSize()
	}
	if err == nil && c.Size+rounding < m.data.GetSize() {
		return failure.Conflict("%s has %s, and a smaller size would destroy data", c.name, human.Size(m.data.Size)).
			Then("write " + human.ExactSize(m.data.Size) + " or more")
	}
	// The same size finishes a growth, or starts a service that has failed.
	if c.Size <= m.data.GetSize() && c.isOnline() && m.data.GetTags()[tagGrowing] == "" {
		c.Size = 0
	}
	return err
}

func (c *change) compareLimit(m mirror, q *v1.ChangeServiceRequest) error {
	limit := q.GetGrowLimit()
	if limit != "" && limit != noLimit {
		bytes, err := parseSize(limit)
		switch {
		case err != nil:
			return err
		case c.storage() != recipe.Files:
			return failure.Conflict("Holdfast does not see how full %s is, so that can't grow by itself", c.name)
		case bytes+rounding < max(c.Size, m.data.GetSize()):
			c.plan.Note("%s is larger than its limit, so it does not grow by itself.", c.name)
		}
		limit = human.ExactSize(bytes)
	}
	if limit != cmp.Or(c.main.GetService().GetGrowLimit(), noLimit) {
		c.GrowLimit = limit
	}
	return nil
}

// checkNodes has them checked as for a new service, and returns the bytes that new disks bring to each.
func (c *change) checkNodes(ctx context.Context) (room map[string]int64, _ error) {
	if !c.needsEquipment() {
		return nil, nil
	}
	found, err := c.equip(ctx, true)
	for _, note := range found.GetNotes() {
		c.plan.Note("%s", note)
	}
	c.Cards = found.GetCards()
	maps.DeleteFunc(c.Cards, func(node, _ string) bool {
		return c.Values["address"] == "" && !slices.Contains(c.AddNodes, node)
	})
	c.Disks, room = slices.Sorted(maps.Keys(found.GetDisks())), map[string]int64{}
	for disk, size := range found.GetDisks() {
		room[nodeOf(disk)] += size
	}
	return room, err
}

func (c *change) equip(ctx context.Context, dryRun bool) (*v1.EquipResponse, error) {
	rev, err := c.revision(c.nodes())
	if err != nil {
		return nil, err
	}
	q := &v1.EquipRequest{Group: rev.Group, Disks: c.Disks, DryRun: dryRun}
	return operation.Ask[v1.EquipResponse](ctx, c.Cluster, q)
}
