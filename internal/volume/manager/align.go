package manager

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// align decides what iod waits for, and brings iod in line with what the group has decided. It does nothing where
// nothing differs. One step that fails hinders no other; its error means that align is to be repeated. The caller has
// g.change.
func (g *group) align(ctx context.Context) error {
	if err := context.Cause(g.life); err != nil {
		return err
	}
	iod := g.m.iod
	state, err := iod.State(ctx)
	if err != nil {
		return err
	}
	life := iod.incarnation
	generation := g.Config().Generation
	faults := []error{g.answerEvents(ctx, state)}
	patience := time.Duration(0)
	if g.unserved(state) {
		patience = calls.IodTimeout
	}
	g.openDisks(ctx, g.Config(), patience)
	if iod.incarnation != life || !iod.up {
		return errNoIod // that its disks are not open says nothing about them
	}
	if g.knowsCuts(g.Config()) {
		faults = append(faults, g.distrustCut(ctx, state))
		if state, err = iod.State(ctx); err != nil {
			return err
		}
	}
	faults = append(faults, g.detachUnusable(ctx, state), g.dismissDeparted(ctx, state))
	if g.Config().Generation != generation {
		if state, err = iod.State(ctx); err != nil {
			return err
		}
	}
	g.starting = true
	faults = append(faults, g.serve(ctx, state), g.present(ctx))
	g.starting = false
	g.alignedWith = life
	if err := g.endDiscard(ctx, state); err != nil {
		g.staleTables = errDiscarding
		faults = append(faults, err)
	}
	return errors.Join(faults...)
}

// runs reports whether the volume is to be served, and nothing is known to prevent that.
func (g *group) runs(v *recordpb.Volume) bool {
	return !v.Stopped && records.Startable(v) && g.unservable[string(v.Id)] == nil
}

// unserved reports whether iod has no volume of the group, or lacks one that is not known to be unservable.
func (g *group) unserved(state *iodpb.StateResponse) bool {
	some := false
	for _, v := range g.Config().Volumes {
		served := state.Volume(v.Id) != nil
		if !served && g.runs(v) {
			return true
		}
		some = some || served
	}
	return !some
}

// serve gives iod the tables that it lacks, and notes the volumes that it can't serve.
func (g *group) serve(ctx context.Context, state *iodpb.StateResponse) error {
	config := g.Config()
	want, err := servedTables(config)
	if err != nil {
		return err
	}
	idle := map[string]error{}
	var first, late []*tablepb.Table // what somebody uses waits for no others
	for _, t := range want {
		now := state.Volume(t.Volume)
		v := layout.ByID(config, t.Volume)
		// Decided after its command had given up: V15.
		if len(now.GetExports()) > 0 && records.ReplacesContent(v, now.Table) {
			if err := g.Evict(ctx, v.Id, true); err != nil {
				return err
			}
		}
		if now == nil && v.Attached && g.alignedWith != 0 { // iod ends volumes by itself, too: I8
			g.noteOutage("the block device of volume %s/%s has ended", config.Name, v.Name)
		}
		switch {
		case now != nil && sameTable(now.Table, t):
		case now == nil && g.LostToCut(config, v):
			idle[string(v.Id)] = errors.New(records.CutAdvice(config, v))
		case now == nil && g.blockingDisk(config, v.Id) != "":
			idle[string(v.Id)] = errors.New(g.WhyMissing(g.blockingDisk(config, v.Id)))
		case v.Attached || len(v.Users) > 0,
			v.Tracking != nil || v.Binding != nil || records.CheckUsable(config, v) != nil: // or may read through
			first = append(first, t)
		default:
			late = append(late, t)
		}
	}
	var gone [][]byte
	for _, v := range config.Volumes {
		if (v.Stopped || !records.Startable(v)) && state.Volume(v.Id) != nil {
			gone = append(gone, v.Id)
		}
	}
	faults := []error{g.m.iod.remove(ctx, gone, false), g.load(ctx, first, idle)}
	if len(first) > 0 && len(late) > 0 {
		_ = g.present(ctx) // the caller does it again
	}
	for some := range slices.Chunk(late, calls.AtOnce) {
		faults = append(faults, g.load(ctx, some, idle))
	}
	err = errors.Join(faults...)
	unanswered := slices.ContainsFunc(faults, func(err error) bool { return err != nil && KindOf(err) != Refused })
	keepsOld := func(t *tablepb.Table) bool {
		return state.Volume(t.Volume) != nil && (unanswered || idle[string(t.Volume)] != nil)
	}
	g.staleTables = nil
	if slices.ContainsFunc(append(first, late...), keepsOld) {
		g.staleTables = errBehind
	}
	for _, v := range config.Volumes {
		if why := idle[string(v.Id)]; why != nil && why.Error() != calls.TextOr(g.unservable[string(v.Id)], "") {
			g.m.Log.Error("a volume can't be served", "volume", config.Name+"/"+v.Name, "reason", why)
			g.tendWakeups++
		}
	}
	g.unservable = idle
	return err
}

// load tables, all at once; if one is refused each on its own, and idle has those that were.
func (g *group) load(ctx context.Context, tables []*tablepb.Table, idle map[string]error) error {
	if len(tables) == 0 {
		return nil
	}
	err := g.m.iod.load(ctx, g.Config(), tables...)
	switch {
	case err == nil:
		g.alignWakeups++ // the maps that iod has read may show that a copy lacks something
		return nil
	case KindOf(err) != Refused:
		return err
	case len(tables) == 1:
		g.noteRejectedPlex(err)
		idle[string(tables[0].Volume)] = err
		return err
	}
	var faults []error
	for one := range slices.Chunk(tables, 1) {
		faults = append(faults, g.load(ctx, one, idle))
	}
	return errors.Join(faults...)
}

// dismissDeparted users of volumes, which have left the cluster: who comes next need not fear them.
func (g *group) dismissDeparted(ctx context.Context, state *iodpb.StateResponse) error {
	view := g.m.cluster.view
	if !g.Shared() || !departed(g.Config(), view) {
		return nil
	}
	return g.amend(ctx, records.ByVold("nodes have left the cluster"), state, func(next *recordpb.Group) {
		for _, v := range next.Volumes {
			v.Users = slices.DeleteFunc(v.Users, func(u *recordpb.User) bool {
				return core.MemberOf(view, u.Node) == nil
			})
		}
	})
}
