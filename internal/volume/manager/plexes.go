package manager

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

const (
	plexActive    = recordpb.PlexState_PLEX_STATE_ACTIVE
	plexIOFail    = recordpb.PlexState_PLEX_STATE_IOFAIL
	plexStale     = recordpb.PlexState_PLEX_STATE_STALE
	plexOffline   = recordpb.PlexState_PLEX_STATE_OFFLINE
	plexReturning = recordpb.PlexState_PLEX_STATE_RETURNING
	plexTemp      = recordpb.PlexState_PLEX_STATE_TEMP
)

// handleEvent takes an event of iod about a volume of the group. It does not wait.
func (g *group) handleEvent(volume string, e *iodpb.Event) {
	logger := g.m.Log
	switch k := e.Kind.(type) {
	case *iodpb.Event_Healed:
		logger.Warn("a damaged block was rewritten from another copy",
			"volume", volume, "plex", k.Healed.Plex, "offset", k.Healed.Offset, "length", k.Healed.Length)
	case *iodpb.Event_PlexSlow:
		if k.PlexSlow.Over {
			logger.Info("a copy is as fast as the others again", "volume", volume, "plex", k.PlexSlow.Plex)
		} else {
			g.m.announce("volume.slow", "plex %d of %s takes ten times as long as another one, and is read last",
				k.PlexSlow.Plex, volume)
		}
	case *iodpb.Event_RelayoutReady:
		g.tendWakeups++
	case *iodpb.Event_SnapshotsChanged:
		g.snapshots.wake()
	case *iodpb.Event_Replica:
		g.replicas.handleEvent(k.Replica)
	case *iodpb.Event_DiskFailed:
		if noSpace(k.DiskFailed.Error) {
			g.noteFull(k.DiskFailed.Disk)
			return
		}
		d := g.suspect(k.DiskFailed.Disk, k.DiskFailed.Error, true)
		d.usersGotErrors = mediumError(k.DiskFailed.Error) && g.m.Now() >= d.excusedUntil
	default:
		g.alignWakeups++
	}
}

// noteRejectedPlex remembers the plex because of which iod has refused a table, if it names one.
func (g *group) noteRejectedPlex(err error) {
	e, ok := errors.AsType[*Error](err)
	known := func(k *iodpb.PlexFailed) bool { return bytes.Equal(k.Mirror, e.Plex.Mirror) && k.Plex == e.Plex.Plex }
	if ok && e.Plex != nil && !slices.ContainsFunc(g.rejectedPlexes, known) {
		g.rejectedPlexes = append(g.rejectedPlexes, e.Plex)
	}
}

// A reply is what the manager makes of something that iod has reported.
type reply struct {
	mirror []byte
	action string
	apply  func(next *recordpb.Group)
}

// answerEvents decides all that iod waits for: V5. Failures come first, as writes wait for them.
func (g *group) answerEvents(ctx context.Context, state *iodpb.StateResponse) error {
	events, err := g.m.iod.waiting(ctx)
	if err != nil {
		return err
	}
	config := g.Config()
	var failures, gains []reply
	known := g.unanswered
	g.unanswered = map[waitingFailure]bool{}
	fresh := func(mirror []byte, plex uint32) bool {
		f := waitingFailure{string(mirror), plex, g.m.iod.incarnation}
		g.unanswered[f] = true
		return !known[f]
	}
	for _, e := range events {
		v := volumeByID(config, e.Volume)
		if v == nil || volumeState(state, v.Id) == nil {
			continue
		}
		switch k := e.Kind.(type) {
		case *iodpb.Event_PlexFailed:
			g.suspectPlex(k.PlexFailed, fresh(k.PlexFailed.Mirror, k.PlexFailed.Plex))
			failures = append(failures,
				g.plexFailed(k.PlexFailed, mirrorState(volumeState(state, v.Id), k.PlexFailed.Mirror)))
		case *iodpb.Event_MapFailed:
			failures = append(failures, g.mapFailed(k.MapFailed, fresh(k.MapFailed.Mirror, k.MapFailed.Plex)))
		case *iodpb.Event_PlexReady:
			gains = append(gains, plexReady(k.PlexReady, config.Name+"/"+v.Name))
		}
	}
	spoilers := len(g.rejectedPlexes)
	for _, k := range g.rejectedPlexes {
		g.suspectPlex(k, true)
		failures = append(failures, g.plexFailed(k, nil))
	}
	err = g.reply(ctx, state, failures)
	if len(g.rejectedPlexes) == spoilers { // else the next try needs the old ones and the new one
		g.rejectedPlexes = nil
	}
	if len(gains) > 0 {
		defer func() { g.tendWakeups++ }() // a move may be complete
	}
	return errors.Join(err, g.reply(ctx, state, slices.Concat(gains, incomplete(g.Config(), state))))
}

// reply to all in one change: when a disk goes or comes, hundreds of plexes do. If iod refuses that, each mirror gets
// a change of its own.
func (g *group) reply(ctx context.Context, state *iodpb.StateResponse, all []reply) error {
	if len(all) == 0 {
		return nil
	}
	action := all[0].action
	if len(all) > 1 {
		action += fmt.Sprintf(", and %d others", len(all)-1)
	}
	err := g.amend(ctx, cause{"iod", action}, state, func(next *recordpb.Group) {
		for _, r := range all {
			r.apply(next)
		}
	})
	byMirror := map[string][]reply{}
	for _, r := range all {
		byMirror[string(r.mirror)] = append(byMirror[string(r.mirror)], r)
	}
	if KindOf(err) != Refused || len(byMirror) == 1 {
		return err
	}
	var faults []error
	for _, mirror := range slices.Sorted(maps.Keys(byMirror)) {
		faults = append(faults, g.reply(ctx, state, byMirror[mirror]))
	}
	return errors.Join(faults...)
}

// plexFailed takes a plex out of service. Whose fault that is comes later: V11. live is its mirror as iod serves it.
func (g *group) plexFailed(k *iodpb.PlexFailed, live *iodpb.MirrorState) reply {
	return reply{k.Mirror, "a plex has failed: " + k.Error, func(next *recordpb.Group) {
		part, p := findPlex(next, k.Mirror, k.Plex)
		if p == nil {
			return
		}
		if !otherActive(part, p) {
			// iod never gives up its last whole plex. So it has not got a table that took another one out, and
			// has acknowledged nothing without that one.
			for _, x := range live.GetPlexes() {
				if _, q := findPlex(next, k.Mirror, x.Number); q != nil && q != p && whole(x) {
					q.State = plexActive
					q.Reason = ""
				}
			}
		}
		reason := k.Error
		if name := g.missingDiskOf(next, p); name != "" {
			reason = g.whyMissing(name)
		}
		if otherActive(part, p) {
			detachPlex(p, plexStale, reason)
		}
	}}
}

// mapFailed: the map of the only complete copy can't be written, and writes wait for it. If a scan finds its disks the
// copy goes on without. Else writes wait until they are back, and iod tries again by itself.
func (g *group) mapFailed(k *iodpb.MapFailed, strike bool) reply {
	_, p := findPlex(g.Config(), k.Mirror, k.Plex)
	here := p.GetState() == plexActive && !transportError(k.Error)
	if p != nil {
		for _, d := range g.suspectAll(p, k.Error, strike) {
			here = here && d.confirmed
		}
	}
	return reply{k.Mirror, "a map can't be written: " + k.Error, func(next *recordpb.Group) {
		if _, p := findPlex(next, k.Mirror, k.Plex); here {
			p.MapFailed = true
			g.nextMapRetry = g.m.Now() + retryMapsEvery
		}
	}}
}

// plexReady puts a copy into service that has everything now.
func plexReady(k *iodpb.PlexReady, volume string) reply {
	return reply{k.Mirror, fmt.Sprintf("plex %d of %s is complete", k.Plex, volume), func(next *recordpb.Group) {
		if _, p := findPlex(next, k.Mirror, k.Plex); filling(p.GetState()) {
			p.State = plexActive
			p.Reason = ""
		}
	}}
}

// incomplete finds ACTIVE plexes that lack what another one has, as those of a disk that was put back from an old
// copy. Recorded as RETURNING, they are not served alone: V10.
func incomplete(config *recordpb.Group, state *iodpb.StateResponse) (list []reply) {
	for v, part := range partsOf(config) {
		plexes := mirrorState(volumeState(state, v.Id), part.Id).GetPlexes()
		for _, x := range plexes {
			if x.State != tablepb.PlexState_PLEX_STATE_ACTIVE || whole(x) || !slices.ContainsFunc(plexes, whole) {
				continue
			}
			action := fmt.Sprintf("plex %d of %s/%s lacks data", x.Number, config.Name, v.Name)
			list = append(list, reply{part.Id, action, func(next *recordpb.Group) {
				if part, p := findPlex(next, part.Id, x.Number); p.GetState() == plexActive && otherActive(part, p) {
					p.State = plexReturning
					p.Reason = "it lacks what another copy has"
				}
			}})
		}
	}
	return list
}

func whole(p *iodpb.PlexProgress) bool {
	return p.State == tablepb.PlexState_PLEX_STATE_ACTIVE && p.Missing == 0
}

// detachUnusable detaches plexes whose disks can't be used, where another complete copy can. For a volume that is not
// served, this is decided before it is served without them. In a served volume a write would find out, so only disks
// count that are known to be lost.
func (g *group) detachUnusable(ctx context.Context, state *iodpb.StateResponse) error {
	if !slices.ContainsFunc(g.Config().Disks, func(d *recordpb.Disk) bool { return !g.isHealthy(d) }) {
		return nil
	}
	out := func(served bool, bad func(*recordpb.Disk) bool) error {
		return g.amend(ctx, cause{"vold", "disks are missing"}, state, func(next *recordpb.Group) {
			for v, part := range partsOf(next) {
				if (volumeState(state, v.Id) != nil) == served {
					g.detachPlexes(next, part, bad)
				}
			}
		})
	}
	return errors.Join(out(false, func(d *recordpb.Disk) bool {
		return !g.isHealthy(d) && (!g.pending(d) || g.disk(d.Id).openFailedBy == g.m.iod.incarnation)
	}), out(true, g.lost))
}

// detachPlexes detaches the plexes of a part that lie on bad disks, if a complete plex on good disks is present.
func (g *group) detachPlexes(c *recordpb.Group, part *recordpb.Volume, bad func(*recordpb.Disk) bool) {
	stays := func(p *recordpb.Plex) bool { return diskOf(c, p, bad) == nil && g.canStandIn(c, p) }
	if !slices.ContainsFunc(part.Plexes, stays) {
		return
	}
	for _, p := range part.Plexes {
		if d := diskOf(c, p, bad); d != nil {
			detachPlex(p, plexStale, g.diskProblem(d))
		}
	}
}

// canStandIn reports whether a plex is complete, and iod has its disks.
func (g *group) canStandIn(c *recordpb.Group, p *recordpb.Plex) bool {
	return p.State == plexActive && !g.isCut(c, p) && g.unopenedDiskOf(c, p) == "" && g.missingDiskOf(c, p) == ""
}

// returnPlexes lets STALE plexes on proven disks return: V10. What they miss is copied.
func (g *group) returnPlexes(ctx context.Context, proven map[string]bool) (more bool, err error) {
	defer g.m.Lock(&g.change)()
	state, err := g.m.iod.state(ctx)
	if err != nil {
		return false, err
	}
	unproven := func(d *recordpb.Disk) bool { return !proven[string(d.Id)] || !g.isHealthy(d) }
	back := 0
	waits := waitsForSite(g.Config(), state, unproven)
	err = g.amend(ctx, cause{"vold", "disks are back"}, state, func(next *recordpb.Group) {
		for v, part := range partsOf(next) {
			for _, x := range mirrorState(volumeState(state, v.Id), part.Id).GetPlexes() {
				if x.State != tablepb.PlexState_PLEX_STATE_DETACHED || back == atOnce {
					continue
				}
				if _, p := findPlex(next, part.Id, x.Number); p.GetState() == plexStale &&
					diskOf(next, p, unproven) == nil && !waits(p) {
					returnPlex(p)
					back++
				}
			}
		}
	})
	if len(g.rejectedPlexes) > 0 {
		g.alignWakeups++
	}
	return back == atOnce && err == nil, err
}

// filling are the states of plexes that are being copied to.
func filling(s recordpb.PlexState) bool { return s == plexReturning || s == plexTemp }

// inUse are the states of plexes that take writes.
func inUse(s recordpb.PlexState) bool { return s == plexActive || filling(s) }

// isComplete reports whether the records count on all data of a plex.
func isComplete(p *recordpb.Plex) bool { return p.State == plexActive && !p.Cut }

func otherActive(part *recordpb.Volume, p *recordpb.Plex) bool {
	return slices.ContainsFunc(part.Plexes, func(q *recordpb.Plex) bool { return q != p && q.State == plexActive })
}

// detachPlex takes a plex out of service that was in service, or was returning.
func detachPlex(p *recordpb.Plex, state recordpb.PlexState, reason string) {
	if inUse(p.State) {
		p.State = state
		p.Reason = reason
	}
}

// returnPlex lets a plex return: what it misses is copied, or all of it where that is not known.
func returnPlex(p *recordpb.Plex) {
	p.State = plexReturning
	p.Reason = ""
	p.MapFailed = false
	if p.BeginAgain {
		p.State = plexTemp
		p.BeginAgain = false
	}
}
