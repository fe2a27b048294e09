package agents

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// PostgreSQL as one of several copies. Each start is that of a standby, so only a promotion makes a primary. A bid has
// the timeline as its generation, and the end of the write-ahead log as its position.

// primary is the connection string that finds the primary among LeaderHosts, and gives up a dead one within seconds.
func (p postgres) primary() string {
	var hosts, ports []string
	for _, endpoint := range listed(p.attributes["LeaderHosts"]) {
		host, port, _ := net.SplitHostPort(withPort(endpoint, p.attributes["Port"]))
		hosts, ports = append(hosts, host), append(ports, port)
	}
	return fmt.Sprintf("host=%s port=%s user=%s application_name=%s target_session_attrs=read-write connect_timeout=2 "+
		"keepalives_idle=2 keepalives_interval=1 keepalives_count=3 tcp_user_timeout=5000",
		strings.Join(hosts, ","), strings.Join(ports, ","), p.attributes["ReplicationUser"], p.h.node)
}

func (p postgres) standbyOptions() []string {
	options := []string{"--primary_conninfo=" + p.primary(), "--hot_standby=on", "--recovery_target_timeline=latest",
		"--wal_retrieve_retry_interval=500ms"}
	if p.rewinds() {
		options = append(options, "--wal_log_hints=on")
	}
	return options
}

func (p postgres) rewinds() bool { return p.attributes["Rewind"] == "true" }

const standbySignal = "standby.signal"

// signalStandby makes the next start that of a standby. The user makes the file, since the directory is the user's.
func (p postgres) signalStandby() error {
	touch, err := installed("touch")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(p.h.ctx, time.Minute)
	defer cancel()
	file := filepath.Join(p.attributes["DataDir"], standbySignal)
	_, err = p.output(ctx, launch{argv: []string{touch, file}, user: p.attributes["User"]})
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
}

const standingQuery = `SELECT 'standing', pg_is_in_recovery(), pg_last_wal_receive_lsn() IS NOT NULL,
	EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'), coalesce(pg_last_wal_replay_lsn(), '0/0')`

func (p postgres) standing(ctx context.Context) (s standing, err error) {
	var out string
	err = promptly(ctx, checkTime, func(ctx context.Context) error {
		// Only a replication connection tells the timeline that a standby is on.
		out, err = p.client(ctx, "psql", "-XAtw", "--dbname=replication=database", "--set=ON_ERROR_STOP=1",
			"--command="+standingQuery, "--command=IDENTIFY_SYSTEM")
		return err
	})
	if err != nil {
		return s, err
	}
	_, answer, _ := cutLast(out, "standing|") // warnings come before it
	f := strings.Split(strings.ReplaceAll(answer, "\n", "|"), "|")
	if len(f) < 7 || number(f[5]) <= 0 {
		return s, fmt.Errorf("psql answers %q", lastLines(out))
	}
	s = standing{standby: f[0] == "t", replayed: f[1] == "t", streaming: f[2] == "t", timeline: uint64(number(f[5]))}
	var err1, err2 error
	s.applied, err1 = parseLSN(f[3])
	s.position, err2 = parseLSN(f[6])
	return s, errors.Join(err1, err2)
}

func parseLSN(s string) (uint64, error) {
	var high, low uint32
	if _, err := fmt.Sscanf(s, "%X/%X", &high, &low); err != nil {
		return 0, fmt.Errorf("%q is no position in the log", s)
	}
	return uint64(high)<<32 | uint64(low), nil
}

// diverged: a standby has applied changes that the newest timeline lacks. It fetches that timeline's history as soon
// as it reaches the primary.
func (p postgres) diverged(s standing) bool {
	histories, _ := filepath.Glob(filepath.Join(p.attributes["DataDir"], "pg_wal", "*.history"))
	if !s.standby || len(histories) == 0 {
		return false
	}
	newest := histories[len(histories)-1]
	history, err := os.ReadFile(newest)
	if err != nil || filepath.Base(newest) <= fmt.Sprintf("%08X.history", s.timeline) {
		return false
	}
	for line := range strings.Lines(string(history)) {
		if f := strings.Fields(line); len(f) > 1 && uint64(number(f[0])) == s.timeline {
			forked, err := parseLSN(f[1])
			return err == nil && s.applied > forked
		}
	}
	return true // its timeline is no ancestor at all
}

const hasDiverged = "it has changes that the primary lacks, and cannot follow"

func (p postgres) monitorCopy(ctx context.Context, c agent.Call) agent.Result {
	r := p.carryOut(ctx, c)
	if r.State != v1.ResourceState_RESOURCE_STATE_ONLINE {
		return r
	}
	s, err := p.standing(ctx)
	r.Confidence = 50
	switch {
	case err != nil:
		r.Message = "it does not tell its role: " + err.Error()
	case p.diverged(s) && p.rewinds():
		return unanswered(ctx, errors.New(hasDiverged)) // its restart rewinds it
	case p.diverged(s):
		r.Message = hasDiverged + ": save what you need of them, then set Rewind or copy the primary with pg_basebackup"
	case s.standby && !s.streaming:
		r.Message = "it receives nothing from a primary"
	default:
		r.Confidence = 100
	}
	return r
}

// replayWait is how long role waits for a standby that has just started to read its own log.
const replayWait = 3 * time.Second

func (p postgres) role(ctx context.Context, c agent.Call) agent.Result {
	switch procs, err := p.running(); {
	case err != nil:
		return failed(err)
	case len(procs) == 0:
		return noRole(c)
	}
	s, err := p.await(ctx, func(s standing) bool { return !s.standby || s.replayed })
	switch {
	case err != nil && missing(filepath.Join(p.attributes["DataDir"], standbySignal)):
		return failed(err)
	case err != nil:
		return role(c, false, &v1.Bid{Refusal: "it does not tell its position: " + err.Error()})
	case s.standby && !s.replayed:
		return role(c, false, nil)
	}
	bid := &v1.Bid{Generation: s.timeline, Position: s.position}
	if p.diverged(s) {
		bid.Refusal = hasDiverged
	}
	return role(c, !s.standby, bid)
}

// await asks until the standing is as wanted, for a short while, and returns the last one.
func (p postgres) await(ctx context.Context, wanted func(standing) bool) (s standing, err error) {
	short, cancel := context.WithTimeout(ctx, replayWait)
	defer cancel()
	_ = persist(short, func(context.Context) error {
		if s, err = p.standing(ctx); err == nil && !wanted(s) {
			return errors.New("not yet")
		}
		return nil
	})
	return s, err
}

// follow starts a standby, and rewinds it if it needs that and may have it.
func (p postgres) follow(ctx context.Context) error {
	if err := p.online(ctx); err != nil && !p.startDiverged(ctx) {
		return err
	}
	if !p.rewinds() {
		return nil
	}
	s, err := p.await(ctx, func(s standing) bool { return !s.standby || s.streaming || p.diverged(s) })
	if err != nil || !p.diverged(s) {
		return err
	}
	// Stopped as a standby it is clean. pg_rewind would recover an unclean one as a primary, which writes to its log.
	if r := p.offline(ctx); r.Err != "" {
		return errors.New(r.Err)
	}
	out, err := p.client(ctx, "pg_rewind", "--no-ensure-shutdown", "--target-pgdata="+p.attributes["DataDir"],
		"--source-server="+p.primary())
	if p.note("pg_rewind", out); err != nil {
		return err
	}
	return p.online(ctx)
}

// startDiverged starts a copy on its own timeline, and keeps it if it has diverged. Such a one refuses to start once it
// knows of the newer timeline, but it has to run: so that people can save its changes, and to shut down cleanly.
func (p postgres) startDiverged(ctx context.Context) bool {
	wal := filepath.Join(p.attributes["DataDir"], "pg_wal")
	segments, _ := filepath.Glob(filepath.Join(wal, strings.Repeat("[0-9A-F]", 24)))
	if len(segments) == 0 || ctx.Err() != nil {
		return false
	}
	own, _ := strconv.ParseUint(filepath.Base(segments[len(segments)-1])[:8], 16, 32)
	if !p.diverged(standing{standby: true, timeline: own, applied: math.MaxUint64}) {
		return false // it knows of no newer timeline
	}
	p.argv = append(slices.Clone(p.argv), fmt.Sprintf("--recovery_target_timeline=%d", own))
	if p.online(ctx) != nil {
		return false
	}
	if s, err := p.await(ctx, p.diverged); err == nil && p.diverged(s) {
		return true
	}
	p.offline(ctx)
	return false
}

func (p postgres) promote(ctx context.Context) error {
	s, err := p.standing(ctx)
	if err != nil || !s.standby {
		return err
	}
	args := []string{"-XAtwq", "--set=ON_ERROR_STOP=1", "--command=SET statement_timeout = 0",
		fmt.Sprintf("--command=SELECT pg_promote(true, %d)", int(timeLeft(ctx).Seconds())+1)}
	if p.rewinds() {
		args = append(args, "--command=CHECKPOINT") // before version 16, pg_rewind sees the new timeline only after one
	}
	_, err = p.client(ctx, "psql", args...)
	return err
}

// demote restarts a primary as a standby. Its fast shutdown sends the rest of the log to the standbys first.
func (p postgres) demote(ctx context.Context) error {
	procs, err := p.running()
	if err != nil || len(procs) == 0 {
		return err
	}
	if s, err := p.standing(ctx); err == nil && s.standby {
		return nil
	}
	if _, err := p.stop(ctx, unix.SIGINT, procs, p.stopWait); err != nil {
		return err
	}
	if p.h.mayStart != nil && p.h.mayStart(ctx) != nil {
		return nil // it does not lead any more, and a node without a lease starts nothing
	}
	return p.online(ctx)
}
