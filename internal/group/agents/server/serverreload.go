package server

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/group/host"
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
	survives func(ctx context.Context, s Served, main host.Process) error
}

func (r *reloading) isRefused(log string) bool {
	if r.retried != nil {
		log = r.retried.ReplaceAllString(log, "")
	}
	return r.refused != nil && r.refused.MatchString(log)
}

// reload refuses a configuration with which the daemon would end, or could not start again.
func (s Served) reload(ctx context.Context) error {
	procs, err := s.Running()
	switch {
	case err != nil:
		return err
	case len(procs) == 0:
		return fmt.Errorf("%s does not run on %s", s.Resource, s.Host.Node)
	}
	if err := s.verified(ctx); err != nil {
		return err
	}
	if err := s.permit(ctx); err != nil { // the configuration may name further directories
		s.Host.Log.Warn("AppArmor may refuse a server its files", "resource", s.Resource, "err", err)
	}
	main, how := procs[0], s.server.reloading
	if state := runState(main.Pid); state == 'T' || state == 't' {
		return fmt.Errorf("process %d is stopped and can't reload", main.Pid)
	}
	if how == nil {
		return main.Signal(s.server.Reload)
	}
	if how.survives != nil {
		if err := how.survives(ctx, s, main); err != nil {
			return fmt.Errorf("%w; the old configuration stays in use", err)
		}
	}
	marks, before := markLogs(s.openLogs(main.Pid)), s.workers(main)
	if err := main.Signal(s.server.Reload); err != nil {
		return err
	}
	return s.awaitReload(ctx, main, marks, before)
}

func (s Served) awaitReload(ctx context.Context, main host.Process, marks logMarks, before []host.Process) error {
	how := s.server.reloading
	began, limit := time.Now(), min(reloadTime, host.TimeLeft(ctx)/2)
	born := map[host.Process]time.Time{}
	for retry.Sleep(ctx, 25*time.Millisecond) == nil {
		alive := main.Alive()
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
func (s Served) awaitOldWorkers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, min(reloadSettles, host.TimeLeft(ctx)/2))
	defer cancel()
	_ = host.Persist(ctx, s.Answers) // the monitor judges
}

// workers are the children of the daemon's main process.
func (s Served) workers(main host.Process) (children []host.Process) {
	members, _ := s.Members() // without them, the log or the time limit decides
	for _, m := range members {
		if m.Parent == main.Pid {
			children = append(children, m.Process)
		}
	}
	return children
}
