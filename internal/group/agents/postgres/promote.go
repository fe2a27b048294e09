package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// The promotion of a standby. PostgreSQL can't take the request back, and carries it out whenever it has replayed its
// log. So a standby that was asked is no follower until it has been restarted.

// promoteNow makes the standby a primary with the configured limits.
func (p postgres) promoteNow(ctx context.Context, timeline uint64) error {
	limits, _ := p.limitsState(ctx) // if it does not tell them, it leads with those that it has
	var err error
	if limits.differ() && p.mayRestart(ctx) {
		err = p.promoteByRestart(ctx, timeline)
	} else {
		err = p.endRecovery(ctx, timeline)
		if errors.As(err, &host.Final{}) && strings.Contains(p.serverLog(time.Time{}), "max_") {
			err = p.promoteByRestart(ctx, timeline) // the rest of its log has asked for higher limits
		}
	}
	if err != nil {
		return err
	}
	// It leads. The monitor repeats what fails here, and reports it.
	_ = p.tendPrimary(ctx, true)
	return nil
}

// promoteByRestart promotes a standby that answers no queries, since such a one may have any limits. If the configured
// ones are too low for its data, as for its prepared transactions, it keeps those of the last primary.
func (p postgres) promoteByRestart(ctx context.Context, timeline uint64) error {
	options, err := p.slotOptions(ctx)
	if err != nil {
		return err
	}
	lower := slices.Clone(options)
	if senders, err := p.configured(ctx, "max_wal_senders"); err == nil && attr.Number(senders) < p.leastSenders() {
		lower = append(lower, fmt.Sprintf("--max_wal_senders=%d", p.leastSenders()))
	}
	err = p.promoteWith(ctx, timeline, lower)
	if !errors.As(err, &host.Final{}) {
		return err
	}
	higher, _, _ := p.startOptions(ctx) // without them the first error stands
	if len(higher) == 0 {
		return err
	}
	p.warn("resource.reconfigured", "it leads with %s, because it does not start as configured: %v",
		strings.Join(higher, " "), err)
	return p.promoteWith(ctx, timeline, slices.Concat(higher, options))
}

func (p postgres) promoteWith(ctx context.Context, timeline uint64, options []string) error {
	if _, err := p.shutDown(ctx); err != nil {
		return err
	}
	if p.Host.MayStart != nil {
		if err := p.Host.MayStart(ctx); err != nil {
			return err
		}
	}
	if err := preparePostgres(p.Served); err != nil {
		return err
	}
	p.Argv = slices.Concat(p.Argv, options, []string{"--hot_standby=off"})
	if err := p.Begin(ctx); err != nil {
		return err
	}
	return p.endRecovery(ctx, timeline)
}

// endRecovery promotes the standby, and waits until it takes connections. It needs no free connection for that.
func (p postgres) endRecovery(ctx context.Context, timeline uint64) error {
	began := time.Now()
	ended := func() error {
		if procs, _, why, _ := p.Find(); len(procs) == 0 {
			return p.explained(ctx, host.Final{Err: errors.New(why)}, began)
		}
		return nil
	}
	err := host.Persist(ctx, func(ctx context.Context) error { // one that has just been started refuses
		if err := ended(); err != nil {
			return err
		}
		if p.controlHead().State != pgInArchiveRecovery {
			return errors.New("it has not begun its recovery")
		}
		if err := errors.Join(p.reserveTimelines(ctx, timeline), p.notePromotion(), p.forgetFollowed()); err != nil {
			return host.Final{Err: err}
		}
		_, err := p.client(ctx, "pg_ctl", "promote", "--no-wait", "--pgdata="+p.Attributes["DataDir"])
		return err
	})
	for looked := time.Now(); err == nil && p.controlHead().State != pgInProduction; {
		if time.Since(looked) > conflictTime {
			p.endConflicts(ctx)
			looked = time.Now()
		}
		_ = retry.Sleep(ctx, pollPause)
		err = errors.Join(ended(), ctx.Err())
	}
	if err != nil {
		return err
	}
	return host.Persist(ctx, p.Answers)
}

// conflictTime is how long queries may hold up a promotion.
const conflictTime = 200 * time.Millisecond

// conflictsQuery ends all sessions at work, if the replay waits for one. PostgreSQL does not tell for which.
const conflictsQuery = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
	WHERE backend_type = 'client backend' AND state <> 'idle' AND pid <> pg_backend_pid()
	AND EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup'
		AND (wait_event ~* '^Recovery_?Conflict' OR wait_event_type IN ('Lock', 'BufferPin', 'Buffer')))`

// endConflicts ends the queries that keep a standby from replaying. It can neither lead nor follow a new primary before
// it has replayed all. A failure only makes that slower.
func (p postgres) endConflicts(ctx context.Context) {
	if rows, _ := p.query(ctx, conflictsQuery); len(rows) > 0 {
		p.warn("resource.queries-ended", "%d sessions are ended, because they hold up the change of leader", len(rows))
	}
}

// promotingPrefix begins the name of a file that names the server which was asked. Backups leave out such names.
const promotingPrefix = "pgsql_tmp.holdfast.promoting-"

func promotingName(postmaster host.Process) string {
	return fmt.Sprintf("%s%d-%d", promotingPrefix, postmaster.Pid, postmaster.Start)
}

// mayPromoteItself: this run of the server was asked for a promotion.
func (p postgres) mayPromoteItself(postmaster host.Process) bool {
	return !host.Missing(p.inData(promotingName(postmaster)))
}

// notePromotion before it is asked for, and forget those of earlier runs.
func (p postgres) notePromotion() error {
	procs, err := p.Running()
	if err != nil || len(procs) == 0 {
		return err
	}
	root, err := os.OpenRoot(p.Attributes["DataDir"])
	if err != nil {
		return err
	}
	defer root.Close()
	own := promotingName(procs[0])
	all, _ := filepath.Glob(p.inData(promotingPrefix + "*"))
	for _, file := range all {
		if name := filepath.Base(file); name != own {
			_ = root.Remove(name) // it means nothing any more
		}
	}
	return root.WriteFile(own, nil, 0o644)
}
