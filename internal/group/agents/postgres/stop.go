package postgres

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/group/agents/server"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// A fast shutdown waits until each consumer of the log has confirmed its end, and until all of it is archived. Nobody
// leads meanwhile. So the agent waits only for copies that make progress.

const (
	// silenceLimit is how long a consumer of the log may do nothing before a shutdown goes on without it.
	silenceLimit = 500 * time.Millisecond
	// checkpointTime bounds the checkpoint that shortens the shutdown.
	checkpointTime = 30 * time.Second
	pollPause      = 5 * time.Millisecond
)

// walSender is the process that serves one consumer of the log.
type walSender struct {
	host.Process
	// foreign: it serves no copy. silent: its consumer did not answer before the shutdown.
	foreign, logical, silent bool
	// wakeUps of the process, and when that count last changed. Each answer of its consumer wakes it.
	wakeUps  string
	activeAt time.Time
}

const sendersQuery = `SELECT r.pid, a.datname IS NOT NULL, coalesce(r.write_lsn, '0/0'), r.application_name
	FROM pg_stat_replication r JOIN pg_stat_activity a USING (pid) WHERE r.pid <> pg_backend_pid()`

// prepareShutdown does what it can while the primary still serves: it writes the dirty pages, and finds out who
// consumes the log. The result is by process number. A failure only makes the shutdown slower.
func (p postgres) prepareShutdown(ctx context.Context) map[int]walSender {
	senders := map[int]walSender{}
	before, err := p.query(ctx, sendersQuery)
	if err != nil {
		return senders
	}
	written := map[int]string{}
	for _, f := range before {
		if len(f) >= 4 {
			foreign := len(p.nodes) > 0 && !slices.Contains(p.nodes, f[3])
			senders[attr.Number(f[0])] = walSender{foreign: foreign, logical: f[1] == "t"}
			written[attr.Number(f[0])] = f[2]
		}
	}
	// The checkpoint adds to the log, so each consumer that lives has something to confirm.
	err = host.Promptly(ctx, checkpointTime, func(ctx context.Context) error {
		_, err := p.psql(ctx, ownSession, "CHECKPOINT")
		return err
	})
	if err != nil {
		return senders
	}
	end := time.Now().Add(silenceLimit)
	for isLast := false; len(written) > 0 && !isLast; {
		isLast = time.Now().After(end) // only a look after the limit shows silence: this process may have been held up
		rows, err := p.query(ctx, sendersQuery)
		if err != nil {
			return senders
		}
		unmoved := map[int]string{}
		for _, f := range rows {
			if pid := attr.Number(f[0]); len(f) >= 4 && written[pid] == f[2] && !senders[pid].foreign {
				unmoved[pid] = f[2]
			}
		}
		written = unmoved
		_ = retry.Sleep(ctx, 4*pollPause)
	}
	for pid := range written {
		senders[pid] = walSender{silent: true, logical: senders[pid].logical}
	}
	return senders
}

// shutDown stops the server cleanly, and says whether it had to be killed after StopWait.
func (p postgres) shutDown(ctx context.Context) (killed bool, err error) {
	procs, err := p.Running()
	if err != nil {
		return false, err
	}
	if len(procs) == 0 {
		return p.Stop(ctx, unix.SIGINT, nil, p.StopWait)
	}
	var known map[int]walSender
	primary := p.controlHead().State == pgInProduction
	if primary {
		_ = p.acceptAsPrimary() // else it counts as strayed, and bids too little
		known = p.prepareShutdown(ctx)
	}
	if err := procs[0].Signal(unix.SIGINT); err != nil {
		return false, err
	}
	patient, cancel := context.WithTimeout(ctx, p.StopWait)
	defer cancel()
	if !p.awaitShutdown(patient, procs[0], sendersOf(procs[0], known)) {
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
		return true, p.End(ctx, procs)
	}
	// The data is as after any clean shutdown. What still runs only waits for others.
	if _, err := p.Stop(ctx, unix.SIGQUIT, procs, silenceLimit); err != nil {
		return false, err
	}
	if left := p.unarchived(); primary && len(left) > 0 {
		p.warn("resource.log-unarchived", "the shutdown did not wait for the archive, which lacks %d files of the "+
			"log from %s on", len(left), left[0])
	}
	return false, nil
}

// helpersOf are the processes of a server that have this job, such as "walsender".
func helpersOf(postmaster host.Process, job string) []host.Process {
	var helpers []host.Process
	_ = host.EachProcess(func(st host.ProcStat) { // without the list, the agent waits as PostgreSQL does
		if st.Parent == postmaster.Pid && strings.Contains(strings.Join(host.CommandLine(st.Pid), " ")+" ",
			": "+job+" ") {
			helpers = append(helpers, st.Process)
		}
	})
	return helpers
}

func sendersOf(postmaster host.Process, known map[int]walSender) []*walSender {
	var senders []*walSender
	for _, helper := range helpersOf(postmaster, "walsender") {
		s := known[helper.Pid]
		s.Process, s.activeAt = helper, time.Now()
		senders = append(senders, &s)
	}
	return senders
}

// awaitShutdown returns true once the shutdown checkpoint is written and the copies that live have it.
func (p postgres) awaitShutdown(ctx context.Context, postmaster host.Process, senders []*walSender) bool {
	began := time.Now()
	var cleanAt time.Time
	for postmaster.Alive() {
		senders = slices.DeleteFunc(senders, func(s *walSender) bool { return !s.Alive() })
		state := p.controlHead().State
		clean := state == pgShutDown || state == pgShutDownInRecovery
		if clean && cleanAt.IsZero() {
			cleanAt = time.Now()
		}
		awaited := false
		for _, s := range senders {
			s.observe()
			quiet := time.Since(s.activeAt) > silenceLimit
			switch {
			case s.silent, s.logical && time.Since(began) > silenceLimit, quiet && s.hasUnsent(),
				quiet && s.foreign && state == pgInProduction:
				// These hold up the checkpoint itself. The signal is repeated: its farewell may block as well.
				_ = s.Signal(unix.SIGTERM)
			case !s.foreign && !quiet:
				awaited = true
			}
		}
		if clean && !awaited && time.Since(cleanAt) > silenceLimit {
			return true
		}
		if retry.Sleep(ctx, pollPause) != nil {
			return false
		}
	}
	return true
}

// observe notes whether the process has done anything since the last look.
func (s *walSender) observe() {
	status, _ := host.ReadKernel(fmt.Sprintf("/proc/%d/status", s.Pid))
	_, wakeUps, _ := strings.Cut(string(status), "voluntary_ctxt_switches:")
	busy := strings.Contains(string(status), "State:\tR") || strings.Contains(string(status), "State:\tD")
	if busy || wakeUps != s.wakeUps {
		s.wakeUps, s.activeAt = wakeUps, time.Now()
	}
}

// hasUnsent tells a sender whose consumer takes nothing from one that has nothing to send.
func (s *walSender) hasUnsent() bool {
	return slices.ContainsFunc(server.TCPSockets(s.Pid), func(t server.TCPSocket) bool { return t.Unsent })
}

// unarchived are the names of the files of the log that wait for the archive, oldest first.
func (p postgres) unarchived() []string {
	var names []string
	entries, _ := os.ReadDir(p.inData("pg_wal", "archive_status"))
	for _, e := range entries {
		if name, ready := strings.CutSuffix(e.Name(), ".ready"); ready && !host.Missing(p.inData("pg_wal", name)) {
			names = append(names, name)
		}
	}
	return names
}

// archiveTime is how long one monitor works for the archive.
const archiveTime = 10 * time.Second

// archiveRest archives what a former primary has left. No other copy does: a standby takes all that it receives for
// archived.
func (p postgres) archiveRest(ctx context.Context) error {
	left := p.unarchived()
	if len(left) == 0 {
		return nil
	}
	rows, err := p.query(ctx, "SELECT current_setting('archive_command') WHERE current_setting('archive_mode') = 'on'")
	if err != nil || len(rows) == 0 {
		return err
	}
	command := strings.Join(rows[0], fieldSeparator)
	if command == "" {
		return nil
	}
	err = host.Promptly(ctx, archiveTime, func(ctx context.Context) error {
		for _, name := range left {
			filled := strings.NewReplacer("%%", "%", "%p", "pg_wal/"+name, "%f", name).Replace(command)
			_, err := p.Output(ctx, host.Launch{Argv: []string{"/bin/sh", "-c", filled}, Dir: p.Attributes["DataDir"],
				User: p.Attributes["User"]})
			if err != nil {
				return err
			}
			status := p.inData("pg_wal", "archive_status", name)
			if err := p.asUser(ctx, "mv", status+".ready", status+".done"); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%d files of the log from its time as the primary are not archived: %w",
			len(p.unarchived()), err)
	}
	return nil
}
