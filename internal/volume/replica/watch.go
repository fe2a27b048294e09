package replica

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// throttleQuietTime is how long writes must pass before a throttle counts as over. It comes and goes many times a
// second.
const throttleQuietTime = 2 * time.Second

// A stateSummary is what the volume manager acts on.
type stateSummary struct {
	role             replicapb.Role
	term, need       uint64
	usable, starting bool
	kept             string
	released         int
	// These change the member's condition, which other members must hear of before its next acknowledgement.
	config, applied *replicapb.Config
	trouble         string
	surveyWanted    uint64
}

func (r *replica) summarize() stateSummary {
	g := stateSummary{
		role: r.role, term: r.Header().Term, usable: r.usable(), starting: r.starting, kept: r.needs.Kept(),
	}
	g.config = r.Head().Config
	g.applied = r.Applied().Config
	g.trouble = r.applyError
	g.surveyWanted = r.examiner.SurveyWanted()
	if r.needs.Posted() != nil || r.needs.AwaitsRoom() || r.wantedConfig() != nil {
		g.need = r.needs.Current().GetId()
	}
	for _, v := range r.bound {
		if v.released {
			g.released++
		}
	}
	return g
}

// keepWatching reports what has changed. Its tick also has all other fibers look at the clock.
func (r *replica) keepWatching() {
	var seen stateSummary
	var told throttle
	var throttled time.Duration
	for !r.closing() {
		for _, v := range r.bound {
			r.noteUnfinished(v)
			v.isReleased()
		}
		if now := r.summarize(); now != seen {
			seen = now
			r.News(r.log.id, &replicapb.News{})
		}
		r.tellCondition()
		r.checkThoroughly()
		switch t := r.throttling(); {
		case t != throttle{}:
			throttled = r.Loop.Now()
			if t != told && t.fails {
				r.announce("replica.writes-fail", "%v", t)
			} else if t != told {
				r.announce("replica.throttled", "%v", t)
			}
			told = t
		case told != throttle{} && r.Loop.Now()-throttled >= throttleQuietTime:
			told = throttle{}
			r.announce("replica.unthrottled", "writes are no longer throttled")
		}
		r.inbox.Expire()
		r.rate.note(r.Head().Offset, r.Loop.Now())
		for _, l := range r.links {
			l.watch()
		}
		r.waitFor(tick, func() bool { return r.summarize() != seen || told == throttle{} && r.throttling() != told })
	}
}

// throttling is why writes wait or fail now.
func (r *replica) throttling() throttle {
	if !r.primary() || !r.leading {
		return throttle{}
	}
	if t := r.strictestThrottle(); t.fails || len(r.queue) > 0 {
		return t
	}
	return throttle{}
}

func (l *link) watch() {
	r := l.replica
	l.rate.note(l.advance, r.Loop.Now())
	l.watchProgress()
	if activity, stale := l.withheld(); activity != l.greeted.GetActivity() || stale != l.greeted.GetStale() {
		l.greet()
	}
	begins := func(told *bool, is bool) bool {
		was := *told
		*told = is
		return is && !was
	}
	if begins(&l.told.conflict, l.conflicts()) {
		r.announce("replica.conflict", "%s and %s have both become Primary: holdfast replica elect %s shows what each "+
			"has written", r.Header().Primary, l.hello.Primary, r.ref())
	}
	protected := r.primary() && l.protected()
	percent := (r.Head().Offset - l.acked) * 100 / r.Ring().Size
	if begins(&l.told.filling, protected && (percent >= 80 || l.told.filling && percent >= 50)) {
		r.announce("replica.log-filling", "writes that %s has not received fill %d %% of the log", l.name, percent)
	}
	overrides := l.settings().GetLatencyProtection() == replicapb.Protection_PROTECTION_OVERRIDE
	if begins(&l.told.override, protected && overrides && !l.reachable() && l.behind(false)) {
		r.announce("replica.latency-overridden", "%s is disconnected and beyond its high mark; writes go on", l.name)
	}
}
