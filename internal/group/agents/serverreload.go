package agents

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

const (
	// reloadTime is how long a daemon may take to show the outcome of a reload.
	reloadTime = time.Minute
	// reloadSettles is how long new workers must live, or a daemon without workers must not complain, to count as a
	// success where the log does not tell. HAProxy and nginx try to bind for less than that.
	reloadSettles = 3 * time.Second
)

// reloading tells the outcome of a reload, which a signal does not.
type reloading struct {
	// accepted and refused match the line of the log that ends a reload; either may be nil.
	accepted, refused *regexp.Regexp
	// retried, if not nil, matches a refusal after which the daemon tries again.
	retried *regexp.Regexp
	// forks: a daemon that has accepted the configuration starts new workers.
	forks bool
	// forksLast: it does so only when nothing can fail any more.
	forksLast bool
	// survives, if not nil, finds what would end the daemon instead of being refused.
	survives func(ctx context.Context, s served, main process) error
}

func (r *reloading) isRefused(log string) bool {
	if r.retried != nil {
		log = r.retried.ReplaceAllString(log, "")
	}
	return r.refused != nil && r.refused.MatchString(log)
}

// reload refuses a configuration with which the daemon would end, or could not start again.
func (s served) reload(ctx context.Context) error {
	procs, err := s.running()
	switch {
	case err != nil:
		return err
	case len(procs) == 0:
		return fmt.Errorf("%s does not run on %s", s.resource, s.h.node)
	}
	if err := s.verified(ctx); err != nil {
		return err
	}
	main, how := procs[0], s.server.reloading
	if state := runState(main.Pid); state == 'T' || state == 't' {
		return fmt.Errorf("process %d is stopped and can't reload", main.Pid)
	}
	if how == nil {
		return main.signal(s.server.reload)
	}
	if how.survives != nil {
		if err := how.survives(ctx, s, main); err != nil {
			return fmt.Errorf("%w; the old configuration stays in use", err)
		}
	}
	marks, before := markLogs(s.openLogs(main.Pid)), s.workers(main)
	if err := main.signal(s.server.reload); err != nil {
		return err
	}
	return s.awaitReload(ctx, main, marks, before)
}

func (s served) awaitReload(ctx context.Context, main process, marks logMarks, before []process) error {
	how := s.server.reloading
	began, limit := time.Now(), min(reloadTime, timeLeft(ctx)/2)
	born := map[process]time.Time{}
	for retry.Sleep(ctx, 25*time.Millisecond) == nil {
		alive := main.alive()
		log := marks.since()
		switch {
		case !alive:
			return s.withComplaints(errors.New("the daemon has ended on the reload"), log)
		case how.isRefused(log):
			s.awaitOldWorkers(ctx)
			return s.withComplaints(errors.New("the daemon has refused it and keeps the old configuration"), log)
		case how.accepted != nil && how.accepted.MatchString(log):
			return nil
		case !how.forks && time.Since(began) > reloadSettles:
			return nil
		case time.Since(began) > limit:
			return s.withComplaints(fmt.Errorf("the daemon has started no new workers within %s: see its log",
				limit.Round(time.Second)), log)
		}
		for _, w := range s.workers(main) {
			if slices.Contains(before, w) {
				continue
			}
			if born[w].IsZero() {
				born[w] = time.Now()
			}
			if how.forksLast || time.Since(born[w]) > reloadSettles {
				return nil
			}
		}
	}
	return ctx.Err()
}

// awaitOldWorkers keeps the next monitor from a daemon that has paused its listeners for the new workers.
func (s served) awaitOldWorkers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, min(reloadSettles, timeLeft(ctx)/2))
	defer cancel()
	_ = persist(ctx, s.answers) // the monitor judges
}

// workers are the children of the daemon's main process.
func (s served) workers(main process) (children []process) {
	members, _ := s.members() // without them, the log or the time limit decides
	for _, m := range members {
		if m.parent == main.Pid {
			children = append(children, m.process)
		}
	}
	return children
}
