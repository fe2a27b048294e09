package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// PostgreSQL as one of several copies. Each start is that of a standby, so only a promotion makes a primary. A bid has
// the timeline as its generation, and the end of the write-ahead log as its position.

func (p postgres) standbyOptions() []string {
	options := []string{"--cluster_name=" + p.Host.Node, "--hot_standby=on", "--recovery_target_timeline=latest",
		"--wal_retrieve_retry_interval=200ms"}
	// A restore leaves its target behind. A standby would acknowledge what comes after that, and drop it when promoted.
	for _, target := range []string{"", "_lsn", "_name", "_time", "_xid"} {
		options = append(options, "--recovery_target"+target+"=")
	}
	if p.rewinds() {
		options = append(options, "--wal_log_hints=on")
	}
	return options
}

const standbySignal = "standby.signal"

// signalStandby makes the next start that of a standby. The user makes the file, since the directory is the user's.
func (p postgres) signalStandby() error {
	touch, err := host.Installed("touch")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(p.Host.Context(), time.Minute)
	defer cancel()
	file := filepath.Join(p.Attributes["DataDir"], standbySignal)
	_, err = p.Output(ctx, host.Launch{Argv: []string{touch, file}, User: p.Attributes["User"]})
	return err
}

// standing is what a server says of itself.
type standing struct {
	standby, streaming bool
	// replayed: it has read all of the log that it had at its start, so position is the end of what it has.
	replayed           bool
	timeline, position uint64
	// applied is how far it has replayed.
	applied uint64
	// delayed: it replays late on purpose. hasTarget: somebody else has started it to replay only up to some point.
	delayed, hasTarget bool
	// paused: it replays nothing until somebody resumes it.
	paused bool
	// mistake in its configuration files, because of which it takes no new settings; empty: there is none.
	mistake string
	// sender is the endpoint from which it receives the log.
	sender string
}

const standingQuery = `SELECT pg_is_in_recovery(), pg_last_wal_receive_lsn() IS NOT NULL,
	coalesce(status = 'streaming', false), coalesce(pg_last_wal_replay_lsn(), '0/0'), sender_host, sender_port,
	current_setting('recovery_min_apply_delay') <> '0',
	EXISTS (SELECT FROM pg_settings WHERE name ~ '^recovery_target(_lsn|_name|_time|_xid)?$' AND setting <> ''),
	(SELECT translate(concat(sourcefile, ':', sourceline, ': ', error), E'|\n', '  ') FROM pg_file_settings
		WHERE error ~ '^(unrecognized configuration|syntax error|could not open)' LIMIT 1),
	CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() ELSE false END
	FROM (SELECT) one LEFT JOIN pg_stat_wal_receiver ON true`

// positionQuery answers as IDENTIFY_SYSTEM does, except for the timeline.
const positionQuery = `SELECT 0, 0, CASE WHEN pg_is_in_recovery()
	THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) ELSE pg_current_wal_flush_lsn() END`

func (p postgres) standing(ctx context.Context) (s standing, err error) {
	var rows [][]string
	err = host.Promptly(ctx, host.CheckTime, func(ctx context.Context) error {
		// Only a replication connection tells the timeline that a standby is on.
		rows, err = p.psql(ctx, ownSession+" replication=database", standingQuery, "IDENTIFY_SYSTEM")
		if cannotConnect(err) { // all wal senders may be taken
			rows, err = p.psql(ctx, ownSession, standingQuery, positionQuery)
		}
		return err
	})
	if err != nil {
		return s, err
	}
	if len(rows) != 2 || len(rows[0]) != 10 || len(rows[1]) < 3 {
		return s, fmt.Errorf("psql answers %q", rows)
	}
	f, system := rows[0], rows[1]
	s = standing{standby: f[0] == "t", replayed: f[1] == "t", streaming: f[2] == "t",
		timeline: uint64(attr.Number(system[1])), delayed: f[6] == "t", hasTarget: f[7] == "t", mistake: f[8],
		paused: f[9] == "t"}
	if s.timeline == 0 {
		s.timeline = p.lastSegment().timeline
	}
	if s.timeline == 0 {
		return s, errors.New("its log has no timeline")
	}
	if f[4] != "" {
		s.sender = net.JoinHostPort(f[4], f[5])
	}
	var err1, err2 error
	s.applied, err1 = parseLSN(f[3])
	s.position, err2 = parseLSN(system[2])
	return s, errors.Join(err1, err2)
}

func parseLSN(s string) (uint64, error) {
	var high, low uint32
	if _, err := fmt.Sscanf(s, "%X/%X", &high, &low); err != nil {
		return 0, fmt.Errorf("%q is no position in the log", s)
	}
	return uint64(high)<<32 | uint64(low), nil
}

// replayWait is how long role waits for a standby that has just started to read its own log.
const replayWait = 3 * time.Second

func (p postgres) role(ctx context.Context, c agent.Call) agent.Result {
	r := p.findRole(ctx, c)
	// The cluster acts on what a leader reports, and a ballot waits for each bid.
	if r.Recheck == 0 && (r.State == v1.ResourceState_RESOURCE_STATE_ONLINE || p.duties.Ballot != 0) {
		r.Recheck = leaderInterval
	}
	return r
}

func (p postgres) findRole(ctx context.Context, c agent.Call) agent.Result {
	procs, err := p.Running()
	switch {
	case err != nil:
		return host.Failed(err)
	case len(procs) == 0:
		// The sessions of a primary that was killed go on committing, and nobody cleans a copy that is frozen.
		if host.Missing(p.inData(standbySignal)) {
			if err := p.Kill(ctx); err != nil {
				return host.Failed(err)
			}
		}
		r := host.NoRole(c)
		r.Bid.Empty = host.Missing(p.inData("PG_VERSION"))
		return r
	}
	if left, strayed := p.strayed(); strayed && !host.Missing(p.inData(standbySignal)) {
		// The one byte stands for its own changes: it wins over the copies that have only what it had then.
		return host.Role(c, false, &v1.Bid{Generation: left.timeline, Position: left.position + 1, Idle: true,
			Identity: p.controlHead().System, Hazard: hasStrayed})
	}
	steered := !host.Missing(p.inData(standbySignal)) && p.steer(ctx) // the primary may have just died
	s, err := p.await(ctx, func(s standing) bool { return !s.standby || s.replayed })
	if s.standby && (steered || !s.streaming) {
		p.unstick()
	}
	recovers := s.standby || err != nil && !host.Missing(p.inData(standbySignal))
	if recovers && p.mayPromoteItself(procs[0]) {
		return host.Unanswered(ctx, errors.New("its promotion has not ended, and may yet come about"))
	}
	if err == nil && s.standby && p.duties.Ballot != 0 && s.applied < s.position {
		p.endConflicts(ctx)
	}
	if err == nil && s.standby && (p.duties.Ballot != 0 || !s.streaming) {
		err = p.dropTornRecord(ctx, procs[0], s) // before it bids, since the winner may go on at once
	}
	switch {
	case cannotConnect(err) && p.Answers(ctx) == nil: // it lives, and has no free connection
		return host.Role(c, host.Missing(p.inData(standbySignal)), nil)
	case err != nil && host.Missing(filepath.Join(p.Attributes["DataDir"], standbySignal)):
		return host.Failed(err)
	case err != nil:
		return host.Role(c, false, &v1.Bid{Refusal: "it does not tell its position: " + err.Error()})
	case s.standby && s.hasTarget:
		return host.Role(c, false, &v1.Bid{Refusal: "it stops at a recovery target: take the copy offline and online"})
	case s.standby && !s.replayed && s.delayed:
		return host.Role(c, false, &v1.Bid{Refusal: "it can't tell its position before it has replayed its log: " +
			"reset " +
			"recovery_min_apply_delay there"})
	case s.standby && !s.replayed:
		return host.Role(c, false, nil)
	}
	bid := &v1.Bid{Generation: s.timeline, Position: s.position, Identity: p.controlHead().System}
	if p.diverged(s) && !p.onNewestTimeline(s) {
		bid.Refusal = hasDiverged + ", by the newest history file in " + p.inData("pg_wal")
	}
	if s.standby && p.memory().foreign {
		return host.Role(c, false, &v1.Bid{Refusal: isForeign})
	}
	r := host.Role(c, !s.standby, bid)
	if s.standby {
		r.Recheck = p.describeStandby(ctx, s, bid)
	} else if err := p.describeLead(ctx, bid); err != nil {
		r.Bid = &v1.Bid{Generation: s.timeline, Position: s.position,
			Hazard: "it does not tell who follows it: " + err.Error()}
	}
	return r
}

// await asks until the standing is as wanted, for a short while, and returns the last one.
func (p postgres) await(ctx context.Context, wanted func(standing) bool) (s standing, err error) {
	short, cancel := context.WithTimeout(ctx, replayWait)
	defer cancel()
	_ = host.Persist(short, func(context.Context) error {
		if s, err = p.standing(ctx); err == nil && !wanted(s) {
			return errors.New("not yet")
		}
		return nil
	})
	return s, err
}

func (p postgres) promote(ctx context.Context) error {
	s, err := p.standing(ctx)
	if err != nil || !s.standby {
		return err
	}
	if err := p.prepareCommits(ctx); err != nil {
		return err
	}
	return p.promoteNow(ctx, s.timeline)
}

// demote restarts a primary as a standby. Its fast shutdown sends the rest of the log to the standbys first.
func (p postgres) demote(ctx context.Context) error {
	procs, err := p.Running()
	if err != nil || len(procs) == 0 {
		return err
	}
	if s, err := p.standing(ctx); err == nil && s.standby && !p.mayPromoteItself(procs[0]) {
		return nil
	}
	return p.restartAsStandby(ctx)
}
