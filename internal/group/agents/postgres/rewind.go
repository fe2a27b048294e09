package postgres

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// A copy has diverged if it has log that the primary's timeline lacks. pg_rewind discards that, so the agent first
// keeps it aside.

const (
	hasDiverged  = "it has changes that the primary lacks, and cannot follow"
	isUnfinished = "its rewind was interrupted, so its data is not whole"
	// rewindMark is a file that exists while pg_rewind changes the data.
	rewindMark = "rewinding"
	// keptDiscards is how many directories with discarded log stay.
	keptDiscards = 5
)

func (p postgres) rewinds() bool { return p.Attributes["Rewind"] == "true" }

// aside is the path of what the agent keeps beside the data directory. pg_rewind would remove it from within.
func (p postgres) aside(names ...string) string {
	dir := filepath.Clean(p.Attributes["DataDir"])
	if real, err := filepath.EvalSymlinks(dir); err == nil {
		dir = real
	}
	return filepath.Join(dir+".holdfast", filepath.Join(names...))
}

// mark makes a file beside the data that outlives a power cut.
func (p postgres) mark(ctx context.Context, name string) error {
	if err := host.OwnDirectory(p.aside(), p.Attributes["User"]); err != nil {
		return err
	}
	if err := p.asUser(ctx, "touch", p.aside(name)); err != nil {
		return err
	}
	return p.asUser(ctx, "sync", p.aside(name), p.aside())
}

func (p postgres) unmark(ctx context.Context, name string) error {
	if host.Missing(p.aside(name)) {
		return nil
	}
	if err := p.asUser(ctx, "rm", p.aside(name)); err != nil {
		return err
	}
	return p.asUser(ctx, "sync", p.aside())
}

// unfinished: a rewind has begun to change the data and has not ended. A base backup that somebody has put there since
// is whole.
func (p postgres) unfinished() bool {
	if host.Missing(p.aside(rewindMark)) {
		return false
	}
	label, _ := os.ReadFile(p.inData("backup_label"))
	return !strings.Contains(string(label), "BACKUP METHOD: streamed")
}

// forkOf finds where a history leaves a timeline; false: that is no ancestor at all.
func forkOf(history string, timeline uint64) (uint64, bool) {
	for line := range strings.Lines(history) {
		if f := strings.Fields(line); len(f) > 1 && uint64(attr.Number(f[0])) == timeline {
			return lsnOrZero(f[1]), true
		}
	}
	return 0, false
}

// diverged: a standby has applied changes that the newest timeline lacks. It fetches that timeline's history as soon
// as it reaches the primary.
func (p postgres) diverged(s standing) bool {
	histories, _ := p.histories()
	if !s.standby || len(histories) == 0 {
		return false
	}
	newest := histories[len(histories)-1]
	history, err := os.ReadFile(newest)
	if err != nil || filepath.Base(newest) <= fmt.Sprintf("%08X.history", s.timeline) {
		return false
	}
	fork, _ := forkOf(string(history), s.timeline)
	return s.applied > fork
}

// checkpointDiverged: the newest timeline lacks the checkpoint of a stopped copy. On that timeline it would wait for
// the checkpoint for ever.
func (p postgres) checkpointDiverged(ctx context.Context) bool {
	own := p.lastSegment().timeline
	if !p.diverged(standing{standby: true, timeline: own, applied: math.MaxUint64}) || p.unfinished() {
		return false
	}
	control, err := p.controlData(ctx)
	checkpoint := lsnOrZero(control["Latest checkpoint location"])
	return err == nil && p.diverged(standing{standby: true, timeline: own, applied: checkpoint})
}

// startDiverged starts a copy on its own timeline, and keeps it if it has diverged. Such a one refuses to start once it
// knows of the newer timeline, but it has to run: so that people can save its changes, and to shut down cleanly.
func (p postgres) startDiverged(ctx context.Context) bool {
	own := p.lastSegment().timeline
	if own == 0 || ctx.Err() != nil || !p.diverged(standing{standby: true, timeline: own, applied: math.MaxUint64}) {
		return false // it knows of no newer timeline
	}
	p.Argv = append(slices.Clone(p.Argv), fmt.Sprintf("--recovery_target_timeline=%d", own))
	if p.online(ctx) != nil {
		return false
	}
	if s, err := p.await(ctx, p.diverged); err == nil && p.diverged(s) {
		return true
	}
	p.Offline(ctx)
	return false
}

// rewindFunctions are what pg_rewind calls on the primary. They read only what a replication role can back up anyway.
var rewindFunctions = []string{"pg_ls_dir(text, boolean, boolean)", "pg_stat_file(text, boolean)",
	"pg_read_binary_file(text)", "pg_read_binary_file(text, bigint, bigint, boolean)"}

// mayRewind is an SQL condition about ReplicationUser.
func (p postgres) mayRewind() string {
	var all []string
	for _, f := range rewindFunctions {
		all = append(all, fmt.Sprintf("has_function_privilege(%s, %s, 'EXECUTE')",
			literal(p.Attributes["ReplicationUser"]), literal(f)))
	}
	return strings.Join(all, " AND ")
}

func (p postgres) rewindGrant() string {
	return fmt.Sprintf(`GRANT EXECUTE ON FUNCTION %s TO "%s"`, strings.Join(rewindFunctions, ", "),
		p.Attributes["ReplicationUser"])
}

// checkpointed is an SQL condition: before version 16, pg_rewind sees a new timeline only after a checkpoint.
const checkpointed = `(pg_control_checkpoint()).timeline_id =
	('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int`

// serveRewinds gives a primary what pg_rewind needs of it.
func (p postgres) serveRewinds(ctx context.Context) error {
	if !p.rewinds() {
		return nil
	}
	f, err := p.queryRow(ctx, 2, "SELECT "+p.mayRewind()+", "+checkpointed)
	if err == nil && f[0] != "t" {
		_, err = p.query(ctx, p.rewindGrant())
	}
	if err != nil {
		return fmt.Errorf("no copy can be rewound from it: %w", err)
	}
	if f[1] != "t" {
		_, _ = p.query(ctx, "SET statement_timeout = 10", "CHECKPOINT") // it goes on after the wait has timed out
	}
	return nil
}

// rewindObstacle says why a rewind from this primary would fail. The error is final if no step of the user helps.
func (p postgres) rewindObstacle(ctx context.Context, primary primaryServer) error {
	if why := p.memory().noRewind; why != "" {
		return host.Final{Err: errors.New(why)}
	}
	control, err := p.controlData(ctx)
	if err != nil {
		return err
	}
	if control["wal_log_hints setting"] != "on" && attr.Number(control["Data page checksum version"]) == 0 {
		return host.Final{Err: errors.New("its data was written with neither wal_log_hints nor checksums")}
	}
	rows, err := p.askPrimary(ctx, primary.endpoint,
		"SELECT "+p.mayRewind()+", current_setting('full_page_writes'), "+checkpointed)
	switch {
	case cannotConnect(err):
		return fmt.Errorf("let %s connect to the database postgres in the primary's pg_hba.conf: %w",
			p.Attributes["ReplicationUser"], err)
	case err != nil:
		return err
	case len(rows) != 1 || len(rows[0]) != 3:
		return fmt.Errorf("psql answers %q", rows)
	case rows[0][0] != "t":
		return fmt.Errorf("run this on the primary: %s", p.rewindGrant())
	case rows[0][1] != "on":
		return errors.New("set full_page_writes = on on the primary")
	case rows[0][2] != "t":
		return errors.New("the primary has yet to end its first checkpoint")
	}
	return nil
}

// rewind makes a diverged standby that runs follow the primary. If pg_rewind refuses, the standby runs on as it was.
func (p postgres) rewind(ctx context.Context, s standing, primary primaryServer) error {
	// Stopped as a standby it is clean. pg_rewind would recover an unclean one as a primary, which writes to its log.
	if _, err := p.shutDown(ctx); err != nil {
		return err
	}
	args := []string{"--no-ensure-shutdown", "--target-pgdata=" + p.Attributes["DataDir"],
		"--source-server=" + p.connectionTo(primary.endpoint)}
	kept := ""
	_, err := p.client(ctx, "pg_rewind", append(args, "--dry-run")...)
	if err == nil {
		kept, err = p.keepDiverged(ctx, primary, s.position)
	}
	if err != nil {
		if _, gone := p.identify(ctx, primary.endpoint); gone == nil {
			p.memory().noRewind = err.Error()
		}
		return p.startAnyhow(ctx)
	}
	if err := p.mark(ctx, rewindMark); err != nil {
		return err
	}
	p.warn("resource.data-discarded", "it is rewound to follow %s%s", primary.endpoint, kept)
	if err := p.withProgress(ctx, "it is rewound", "pg_rewind", args...); err != nil {
		return err
	}
	if err := p.unmark(ctx, rewindMark); err != nil {
		return err
	}
	p.claimSlot(ctx, primary)
	return p.online(ctx)
}

// keepDiverged copies aside the log that the primary lacks, and says so in a clause for a message. end is where the
// log ends; 0: not known.
func (p postgres) keepDiverged(ctx context.Context, primary primaryServer, end uint64) (string, error) {
	last := p.lastSegment()
	if last.timeline == 0 || last.timeline >= primary.timeline {
		return "", nil
	}
	rows, err := p.askReplication(ctx, primary.endpoint, fmt.Sprint("TIMELINE_HISTORY ", primary.timeline))
	if err != nil {
		return "", err
	}
	history := ""
	for _, f := range rows {
		history += f[len(f)-1] + "\n"
	}
	// It may have left the primary's history some timelines ago.
	own, _ := os.ReadFile(p.inData("pg_wal", fmt.Sprintf("%08X.history", last.timeline)))
	var fork uint64
	for timeline := last.timeline; timeline > 0 && fork == 0; timeline-- {
		theirs, _ := forkOf(history, timeline)
		ours, left := forkOf(string(own), timeline)
		switch {
		case timeline == last.timeline:
			fork = theirs
		case left:
			fork = min(ours, theirs)
		}
	}
	about := ""
	if end == 0 {
		about, end = "at most ", last.start+last.size
	}
	if end <= fork {
		return "", nil
	}
	files, _ := filepath.Glob(p.inData("pg_wal", "*.history"))
	for _, s := range p.segments() {
		if s.start+s.size > fork {
			files = append(files, s.file)
		}
	}
	// The name is the same when an attempt is repeated, so repeats push out nothing.
	dir := p.aside(fmt.Sprintf("discarded-%08X-%016X", last.timeline, fork))
	if err := p.copyInto(ctx, dir, files); err != nil {
		return "", fmt.Errorf("the log that it would discard can't be kept: %w", err)
	}
	all, _ := filepath.Glob(p.aside("discarded-*"))
	older := slices.DeleteFunc(all, func(d string) bool { return d == dir })
	for _, d := range older[:max(0, len(older)-(keptDiscards-1))] {
		_ = p.asUser(ctx, "rm", "-rf", d) // the next time tries again
	}
	return fmt.Sprintf("; that discards %s%s of log, from %s on timeline %d, which is kept in %s", about,
		human.Size(int64(end-fork)), formatLSN(fork), last.timeline, dir), nil
}

// copyInto makes a directory beside the data, with lasting copies of files.
func (p postgres) copyInto(ctx context.Context, dir string, files []string) error {
	if err := host.OwnDirectory(p.aside(), p.Attributes["User"]); err != nil {
		return err
	}
	if err := p.asUser(ctx, "mkdir", "-p", "-m", "700", dir); err != nil {
		return err
	}
	for some := range slices.Chunk(files, 1000) {
		if err := p.asUser(ctx, "cp", append([]string{"-t", dir}, some...)...); err != nil {
			return err
		}
	}
	return p.asUser(ctx, "sync", "--file-system", dir)
}
