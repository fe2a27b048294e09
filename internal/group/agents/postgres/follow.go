package postgres

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// The start and the monitor of a copy: whether it follows the primary, why not, and what mends that.

// follow starts a standby. It rewinds it or makes it anew if it needs that and may have it.
func (p postgres) follow(ctx context.Context) error {
	procs, err := p.Running()
	if err != nil {
		return err
	}
	if len(procs) == 0 {
		switch empty := p.version() == 0; {
		case empty && (p.reclones() || !host.Missing(p.aside(swapMark))):
			return p.cloneAndStart(ctx, "it has no database")
		case empty:
			return fmt.Errorf("%s has no database: mount its file system, or run initdb for the first copy%s",
				p.Attributes["DataDir"], p.cloneAdvice())
		case p.unfinished() && (p.rewinds() || p.reclones()):
			return p.cloneAndStart(ctx, isUnfinished)
		case !p.unfinished():
			if err := errors.Join(p.unmark(ctx, rewindMark), p.unmark(ctx, swapMark)); err != nil {
				return err
			}
		}
	}
	if err := p.startAnyhow(ctx); err != nil {
		return err
	}
	if _, strayed := p.strayed(); strayed || !p.rewinds() && !p.reclones() {
		return nil
	}
	primary, err := p.findPrimary(ctx)
	if err != nil {
		return nil // a ballot may be waiting for it
	}
	hopeless := p.memory().hopeless != ""
	s, err := p.await(ctx, func(s standing) bool {
		return !s.standby || p.diverged(s) || s.streaming && !hopeless || hopeless && p.lacksLog(s)
	})
	if err != nil || !s.standby || !p.diverged(s) && !hopeless {
		return nil // it runs, and the monitor says how well
	}
	switch _, cure := p.diagnose(ctx, s, primary); cure {
	case byRewind:
		return p.rewind(ctx, s, primary)
	case byClone:
		if _, err := p.clone(ctx, primary, false); err != nil {
			return fmt.Errorf("it can't be made anew: %w", err)
		}
		return p.online(ctx)
	}
	return nil
}

// startAnyhow starts a standby, also one that has diverged.
func (p postgres) startAnyhow(ctx context.Context) error {
	if p.checkpointDiverged(ctx) && p.startDiverged(ctx) {
		return nil
	}
	if err := p.online(ctx); err != nil && !p.startDiverged(ctx) {
		return err
	}
	return nil
}

// cure is what the agent may do by itself for a standby that does not follow.
type cure int

const (
	noCure cure = iota
	byRewind
	byClone
)

const (
	receivesNothing = "it receives nothing from a primary"
	isForeign       = "it is no copy of the primary: its data has another system identifier"
)

var removedSegment = regexp.MustCompile(`requested WAL segment [0-9A-F]{8}([0-9A-F]{16}) has already been removed`)

// lacksLog: the primary has said that it has removed the file that the standby needs next.
func (p postgres) lacksLog(s standing) bool {
	size := p.lastSegment().size
	all := removedSegment.FindAllStringSubmatch(p.serverLog(time.Time{}), -1)
	if len(all) == 0 || size == 0 {
		return false
	}
	var high, low uint64
	_, _ = fmt.Sscanf(all[len(all)-1][1], "%08X%08X", &high, &low)
	return s.position < high<<32+(low+1)*size
}

// diagnose says why a standby does not follow a primary that lives. The monitor and the start share its judgement.
func (p postgres) diagnose(ctx context.Context, s standing, primary primaryServer) (why string, _ cure) {
	m := p.memory()
	m.hopeless, m.foreign = "", !p.copyOf(primary)
	_, strayed := p.strayed()
	switch {
	case m.foreign:
		m.hopeless = isForeign
	case strayed:
		m.hopeless = hasStrayed
	case s.timeline > primary.timeline:
		m.hopeless = "it was promoted without the cluster, and cannot follow"
	case p.diverged(s) && p.rewinds():
		err := p.rewindObstacle(ctx, primary)
		if err == nil {
			return hasDiverged, byRewind
		}
		if !errors.As(err, &host.Final{}) {
			return fmt.Sprintf("%s; before it can be rewound, %v", hasDiverged, err), noCure
		}
		m.hopeless = fmt.Sprintf("%s; it can't be rewound: %v", hasDiverged, err)
	case p.diverged(s):
		m.hopeless = hasDiverged + ": save what you need of them, then set Rewind or make it anew"
	case p.lacksLog(s):
		m.hopeless = "it cannot follow: the primary has removed the log that it needs"
	default:
		return receivesNothing, noCure
	}
	if p.reclones() && p.cloneObstacle(primary, s.position, false) == nil {
		return m.hopeless, byClone
	}
	return m.hopeless + p.cloneAdvice(), noCure
}

// Confidence in a copy that runs.
const (
	doesNotFollow = 50
	needsCare     = 90
)

func (p postgres) monitorCopy(ctx context.Context, c agent.Call) agent.Result {
	r := p.CarryOut(ctx, c)
	if r.State != v1.ResourceState_RESOURCE_STATE_ONLINE {
		return r
	}
	if host.Missing(p.inData(standbySignal)) && (p.lacksRoom(p.inData()) || p.lacksRoom(p.inData("pg_wal"))) {
		r.Warning = "the leader's disk is full, so writes and new sessions may fail: make room, or switch the leader"
	}
	s, err := p.standing(ctx)
	if err != nil {
		r.Confidence, r.Message = doesNotFollow, "it does not tell its role: "+err.Error()
		return r
	}
	limits, err := p.limitsState(ctx)
	if len(limits.tooLow) > 0 && c.MayRepair {
		return p.restartFor(ctx, c, "the primary has "+strings.Join(limits.tooLow, ", "))
	}
	errs := []error{err}
	if hazard := s.mistakeHazard(); hazard != "" {
		errs = append(errs, errors.New(hazard))
	}
	m := p.memory()
	switch {
	case !s.standby:
		errs = append(errs, p.tendPrimary(ctx, false))
	case s.streaming && !p.diverged(s) && s.sender != "":
		m.follows()
		errs = append(errs, p.tendStandby(ctx, s.sender))
	default:
		_ = p.tendStandby(ctx, "") // there is worse to tell
		return p.monitorIdle(ctx, c, s, r)
	}
	if pending := limits.pending(); pending != "" {
		errs = append(errs, errors.New(pending))
	}
	r.Confidence = 100
	if err := errors.Join(errs...); err != nil {
		r.Confidence, r.Message = needsCare, err.Error()
	}
	return r
}

// monitorIdle completes the result for a standby that receives nothing.
func (p postgres) monitorIdle(ctx context.Context, c agent.Call, s standing, r agent.Result) agent.Result {
	m := p.memory()
	r.Confidence, r.Message = doesNotFollow, receivesNothing
	diverged := p.diverged(s)
	if diverged {
		r.Message = hasDiverged
	}
	p.steer(ctx)
	p.unstick()
	stuck := m.idleAt == s.position
	m.idleAt = s.position
	if !stuck && !diverged {
		return r // a failover may be under way, and must not wait for questions to other nodes
	}
	primary, err := p.findPrimary(ctx)
	if err != nil {
		if serverSays(err, "FATAL") {
			r.Message += ": " + err.Error()
		}
		return r
	}
	why, cure := p.diagnose(ctx, s, primary)
	if cure != noCure {
		return host.Unanswered(ctx, errors.New(why)) // its restart cures it
	}
	r.Message = why
	if why == receivesNothing && p.claimSlot(ctx, primary) && !m.noSlot && c.MayRepair {
		m.noSlot = true
		return p.restartFor(ctx, c, "the primary has no room for its slot, so it goes without; raise "+
			"max_replication_slots")
	}
	return r
}

// restartFor restarts a standby within a monitor. That is no fault, so it does not count for restartLimit.
func (p postgres) restartFor(ctx context.Context, c agent.Call, why string) agent.Result {
	if err := p.restartAsStandby(ctx); err != nil {
		return host.Failed(err)
	}
	p.warn("resource.reconfigured", "it was restarted: %s", why)
	c.MayRepair = false
	return p.monitorCopy(ctx, c)
}
