package agent

import (
	"maps"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// A node runs the drills of bundled types by itself: at its start, after a change, and once an hour. What it lacks
// becomes a part of the resource's status, so that people learn of it before a failover does.

// DrillAction checks whether a resource would find what it needs on this node. It starts and changes nothing.
const DrillAction = terms.DrillAction

const (
	// drillDelay keeps drills out of the way of the change that has caused them.
	drillDelay = 3 * time.Second
	drillEvery = time.Hour
	// drillGlobalEvery is for a global group that is offline here. Another site relies on that result: it stops the
	// group for a move, or counts on a takeover.
	drillGlobalEvery = time.Minute
	// drillAgain is the time after a first failure. It grows up to drillAgainAtMost, so that a repair shows soon.
	drillAgain, drillAgainAtMost = 5 * time.Second, time.Minute
)

// Pending is a resource that another one needs, and that is not online on this node.
type Pending struct {
	Name, Type string
	Attributes map[string]string
}

// drillState is what a resource remembers of its drills.
type drillState struct {
	due time.Duration
	// failures in a row. One alone may have met a daemon that was still starting.
	failures int
	unready  string
	obstacle *v1.MigrationObstacle
	drillFacts
	// awaited: nobody knows yet whether this node could start the resource. Status does not say "healthy" meanwhile,
	// so that drill is not delayed.
	awaited bool
}

// drillFacts are what the cluster compares between nodes. They hold until a drill finds others.
type drillFacts struct {
	account string
	disks   *info
	formats *v1.DataFormats
	// restartFails: a guest runs here, but could not be started here.
	restartFails bool
}

// drillSoon forgets the last result, which was about another state. A failed one must be repeated first.
func (x *resource) drillSoon(now time.Duration) {
	if x.drill.awaited || x.drill.failures > 0 || x.drill.restartFails {
		x.drillAnew(now)
		return
	}
	x.drill = drillState{due: now + drillDelay, drillFacts: x.drill.drillFacts}
}

// drillAnew forgets all that is known of this node's readiness, as for a new resource or new attributes.
func (x *resource) drillAnew(now time.Duration) {
	x.drill = drillState{due: now, awaited: true, drillFacts: x.drill.drillFacts}
	if x.state == online {
		x.drill.due += drillDelay
		x.drill.awaited = false
	}
}

// LinksChanged tells that a link to another node has failed or returned. What runs here may have migrated over it, so
// its drill is repeated.
func (r *Runtime) LinksChanged(now time.Duration) {
	for _, name := range slices.Sorted(maps.Keys(r.groups)) {
		for _, x := range r.groups[name].resources {
			if x.state == online && x.typ.GetMigrate() {
				r.doubtDrill(x, now+drillDelay)
			}
		}
	}
	r.settle(now)
}

// RepeatDrill runs a resource's drill now. Its last result counts until then.
func (r *Runtime) RepeatDrill(now time.Duration, group, resource string) {
	if g := r.groups[group]; g != nil && g.byName[resource] != nil {
		x := g.byName[resource]
		x.drill.due = min(x.drill.due, now)
		r.mark(x)
	}
	r.settle(now)
}

// noteAttached repeats the drill of a running guest that has gained or lost a device, which other nodes may lack.
func (r *Runtime) noteAttached(x *resource, now time.Duration, attached string) {
	if attached != x.attached && x.state == online {
		r.doubtDrill(x, now)
	}
	x.attached = attached
}

// doubtDrill has the drill repeated by a deadline. A good result does not count until then.
func (r *Runtime) doubtDrill(x *resource, deadline time.Duration) {
	x.drill.due = min(x.drill.due, deadline)
	x.drill.awaited = x.drill.unready == ""
	r.mark(x)
	r.change(x)
}

// undrilled: the drill has no result yet, on a node that stands by or whose links have changed.
func (x *resource) undrilled() bool { return x.drill.awaited && x.drillWanted() }

// drillWanted: the resource is at rest, and so is its group.
func (x *resource) drillWanted() bool {
	return x.typ.GetBundled() && x.managed() && !x.forgotten && x.stoppable() && x.settled() && x.probed &&
		(x.state == online || x.state == offline && x.want != v1.Want_WANT_ONLINE) && !x.g.adrift() &&
		!x.config.GetMonitorOnly() && slices.Contains(x.typ.GetSupportedActions(), DrillAction)
}

// pending returns what x needs and lacks here, in its own group and in those that it depends on locally.
func (r *Runtime) pending(x *resource) (all []*resource) {
	var visit func(*resource)
	visit = func(needed *resource) {
		if needed == nil || needed.state == online || slices.Contains(all, needed) {
			return
		}
		all = append(all, needed)
		for _, name := range needed.config.GetRequires() {
			visit(needed.g.byName[name])
		}
	}
	for _, name := range x.config.GetRequires() {
		visit(x.g.byName[name])
	}
	for _, d := range x.g.Config.GetDependsOn() {
		if child := r.groups[d.GetGroup()]; child != nil && d.GetCategory() != v1.GroupDependency_OFFLINE {
			for _, needed := range child.resources {
				visit(needed)
			}
		}
	}
	return all
}

// prepareDrill completes the call of a drill.
func (r *Runtime) prepareDrill(x *resource, c *Call) {
	c.Name, c.VetoProgram = DrillAction, x.g.VetoProgram
	for _, needed := range r.pending(x) {
		c.Pending = append(c.Pending, Pending{needed.name, needed.config.GetType(), needed.attributes})
	}
}

// drilled takes in the result of a drill; asked: by a person, whose result counts at once.
func (r *Runtime) drilled(x *resource, now time.Duration, d Done, asked bool) {
	// Nobody knows what a script or an OCF agent would provide first.
	opaque := slices.ContainsFunc(r.pending(x), func(p *resource) bool { return !p.typ.GetBundled() })
	lacks := d.Unready
	if x.state == offline && !opaque && (d.Err != "" || d.TimedOut) {
		lacks, d.Obstacle = d.Err, nil
		if d.TimedOut { // a start would hang at the same place, such as a dead NFS server
			lacks = "its drill does not end in time"
		}
	}
	x.drill.restartFails = x.state == online && x.typ.GetMigrate() && d.Err != ""
	x.drill.account = fit(d.Account, maxMessage)
	x.drill.formats = renewed(x.drill.formats, d.Formats)
	if opaque {
		d.Disks = nil
	}
	if !maps.Equal(d.Disks, x.drill.disks.get()) {
		x.drill.disks = makeInfo(d.Disks)
	}
	if lacks == "" {
		every := drillEvery
		if x.state == offline && state.IsGlobal(x.g.Config) {
			every = drillGlobalEvery
		}
		x.drill = drillState{due: after(now, every), drillFacts: x.drill.drillFacts}
		return
	}
	x.drill.failures++
	if asked || x.drill.failures > 1 {
		x.drill.unready = fit(lacks, maxMessage)
		x.drill.obstacle = renewed(x.drill.obstacle, d.Obstacle)
		x.drill.awaited = false
	}
	x.drill.due = after(now, min(time.Duration(x.drill.failures)*drillAgain, drillAgainAtMost))
}

// drills says whether a call is a drill, of the node's own accord or not.
func (u *underWay) drills() bool {
	return u.entry == Action && (u.act == nil || u.act.name == DrillAction)
}
