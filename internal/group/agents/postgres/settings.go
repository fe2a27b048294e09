package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// A standby that answers queries needs some limits at least as high as the primary had them when it wrote the log. So
// a standby starts with the higher of its own value and that one, and a promotion brings the configured value into
// force.

// standbyLimits are those settings, with their labels in pg_controldata.
var standbyLimits = map[string]string{
	"max_connections":           "max_connections setting",
	"max_locks_per_transaction": "max_locks_per_xact setting",
	"max_prepared_transactions": "max_prepared_xacts setting",
	"max_wal_senders":           "max_wal_senders setting",
	"max_worker_processes":      "max_worker_processes setting",
}

// configured is the value that the user's files and Options give a setting.
func (p postgres) configured(ctx context.Context, name string) (string, error) {
	if p.Absent != nil {
		return "", p.Absent
	}
	argv := slices.Concat(postgresCommand(p.Program, p.Attributes), attr.Words(p.Attributes["Options"]),
		[]string{"-C", name})
	out, err := p.Output(ctx, host.Launch{Argv: argv, User: p.Attributes["User"]})
	return out[strings.LastIndexByte(out, '\n')+1:], err
}

// neededLimits are the values that the log has asked for so far.
func (p postgres) neededLimits(ctx context.Context) (map[string]int, error) {
	control, err := p.controlData(ctx)
	needed := map[string]int{}
	for name, label := range standbyLimits {
		needed[name] = attr.Number(control[label])
	}
	needed["max_wal_senders"] = max(needed["max_wal_senders"], p.leastSenders())
	return needed, err
}

// leastSenders serve the other copies, the agent and a clone. Without any, no commit would wait for a follower.
func (p postgres) leastSenders() int { return len(p.nodes) + 1 }

// startOptions are the options of the next start that depend on the data and on the user's settings.
func (p postgres) startOptions(ctx context.Context) (limits, others []string, err error) {
	needed, err := p.neededLimits(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(needed)) {
		if needed[name] == 0 {
			continue
		}
		value, err := p.configured(ctx, name)
		if err != nil {
			return nil, nil, err
		}
		if attr.Number(value) < needed[name] {
			limits = append(limits, fmt.Sprintf("--%s=%d", name, needed[name]))
		}
	}
	others, err = p.slotOptions(ctx)
	return limits, others, err
}

// online starts a standby.
func (p postgres) online(ctx context.Context) error {
	if runs, err := p.AwaitRunning(ctx); runs || err != nil {
		return err
	}
	if p.version() == 0 {
		return p.Served.Online(ctx)
	}
	if p.unfinished() {
		return errors.New(isUnfinished + p.cloneAdvice())
	}
	limits, others, err := p.startOptions(ctx)
	if err != nil {
		return err
	}
	return p.startStandby(ctx, limits, others)
}

// startStandby starts the server again as long as it ends because its log asks for higher limits.
func (p postgres) startStandby(ctx context.Context, limits, others []string) error {
	if err := p.configure("primary_conninfo", p.upstream(p.hostOrder(), others)); err != nil {
		return err
	}
	if err := p.padLog(ctx); err != nil {
		return err
	}
	apart, err := p.beforeStandby()
	if err != nil {
		return err
	}
	for {
		err := p.startWith(ctx, slices.Concat(limits, others, apart))
		if !errors.As(err, &host.Final{}) {
			return err
		}
		higher, _, limitsErr := p.startOptions(ctx)
		if limitsErr != nil || slices.Equal(higher, limits) {
			return err
		}
		limits = higher
	}
}

func (p postgres) startWith(ctx context.Context, options []string) error {
	p.Argv = slices.Concat(p.Argv, options)
	began := time.Now()
	return p.explained(ctx, p.Served.Online(ctx), began)
}

// explained adds the cause from the server's log to the error of a start.
func (p postgres) explained(ctx context.Context, err error, began time.Time) error {
	if !errors.As(err, &host.Final{}) {
		return err
	}
	since := began.Add(-20 * time.Millisecond) // the clock of files is coarse
	why := whyItEnded(p.serverLog(since))
	if why == "" {
		p.awaitCollector(ctx)
		why = whyItEnded(p.serverLog(since))
	}
	if why != "" {
		return fmt.Errorf("%w: %s", err, why)
	}
	return err
}

// awaitCollector waits for what is left of a server that has ended. Its logging collector outlives it, and ends when
// it has written the last lines.
func (p postgres) awaitCollector(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	left, _ := p.Processes() // without them the error only lacks its cause
	for _, process := range left {
		_ = process.WaitGone(ctx)
	}
}

// restartAsStandby stops the server and starts it as a standby, with as little as possible in between.
func (p postgres) restartAsStandby(ctx context.Context) error {
	p.steer(ctx)
	limits, others, optionsErr := p.startOptions(ctx)
	if _, err := p.shutDown(ctx); err != nil {
		return err
	}
	if p.Host.MayStart != nil && p.Host.MayStart(ctx) != nil {
		return nil // it does not lead any more, and a node without a lease starts nothing
	}
	if optionsErr != nil {
		return optionsErr
	}
	return p.startStandby(ctx, limits, others)
}

// limitsState compares the limits of the running server with those that it needs and those that are configured.
type limitsState struct {
	// tooLow: the log asks for more, so a standby has stopped to replay. raised: the agent has set them higher than
	// they are configured, and excess: the log does not ask for that any more. changed: others wait for a restart.
	tooLow, raised, excess, changed []string
}

func (p postgres) limitsState(ctx context.Context) (state limitsState, err error) {
	// A look at pg_file_settings brings pending_restart up to date, also if nobody has reloaded the files.
	rows, err := p.query(ctx, "SELECT 1 FROM pg_file_settings WHERE seqno < 0",
		`SELECT name, setting, source = 'command line', pg_is_in_recovery() AND pg_is_wal_replay_paused()
		FROM pg_settings WHERE pg_is_in_recovery() AND name IN ('`+
			strings.Join(slices.Collect(maps.Keys(standbyLimits)), "', '")+`') ORDER BY name`,
		`SELECT name FROM pg_settings WHERE pending_restart AND source <> 'command line' ORDER BY name`)
	if err != nil {
		return state, err
	}
	var needed map[string]int
	for _, f := range rows {
		if len(f) < 4 {
			state.changed = append(state.changed, f[0])
			continue
		}
		name, running := f[0], attr.Number(f[1])
		overridden, paused := f[2] == "t", f[3] == "t"
		if needed == nil && (overridden || paused) {
			if needed, err = p.neededLimits(ctx); err != nil {
				return state, err
			}
		}
		if needed[name] > running {
			state.tooLow = append(state.tooLow, fmt.Sprintf("%s = %d", name, needed[name]))
		}
		if !overridden {
			continue
		}
		value, err := p.configured(ctx, name)
		if err != nil {
			return state, err
		}
		difference := fmt.Sprintf("%s is %d, not %s as configured", name, running, value)
		switch {
		case attr.Number(value) == running:
		case attr.Number(value) < running && needed[name] >= running:
			state.raised = append(state.raised, difference)
		default:
			state.excess = append(state.excess, difference)
		}
	}
	return state, nil
}

// differ: a limit of the server is not as it is configured, or not as the log needs it.
func (l limitsState) differ() bool {
	isLimit := func(name string) bool { return standbyLimits[name] != "" }
	return len(l.tooLow)+len(l.raised)+len(l.excess) > 0 || slices.ContainsFunc(l.changed, isLimit)
}

// mayRestart: the configuration has no error. A promotion must not fail for a mistake that no start has met yet.
func (p postgres) mayRestart(ctx context.Context) bool {
	if _, err := p.configured(ctx, "max_connections"); err != nil {
		return false
	}
	rows, err := p.query(ctx, "SELECT error FROM pg_hba_file_rules WHERE error IS NOT NULL")
	return err == nil && len(rows) == 0
}

// pending says which restart is pending; empty: none.
func (l limitsState) pending() string {
	switch {
	case len(l.tooLow) > 0:
		return "a restart is pending: it replays nothing until it has the primary's " + strings.Join(l.tooLow, ", ")
	case len(l.changed) > 0:
		return "a restart is pending for " + strings.Join(l.changed, ", ")
	case len(l.excess) > 0:
		return "a restart is pending: " + strings.Join(l.excess, "; ")
	case len(l.raised) > 0:
		return strings.Join(l.raised, "; ") + ": a standby can't have less than its primary"
	}
	return ""
}

const autoConf = "postgresql.auto.conf"

// inAutoConf splits postgresql.auto.conf into the value of one setting, as it is quoted there, and all other lines.
func (p postgres) inAutoConf(name string) (value, others string, err error) {
	root, err := os.OpenRoot(p.Attributes["DataDir"])
	if err != nil {
		return "", "", err
	}
	defer root.Close()
	content, err := root.ReadFile(autoConf)
	if err != nil && !os.IsNotExist(err) {
		return "", "", err
	}
	for line := range strings.Lines(string(content)) {
		key, rest, _ := strings.Cut(line, "=")
		if strings.EqualFold(strings.TrimSpace(key), name) {
			value = strings.TrimSpace(rest)
		} else {
			others += strings.TrimSuffix(line, "\n") + "\n"
		}
	}
	return value, others, nil
}

// configure does what ALTER SYSTEM and a reload do, also for a server that is stopped or has no free connection.
func (p postgres) configure(name, value string) error {
	old, others, err := p.inAutoConf(name)
	if err != nil || old == literal(value) {
		return err
	}
	return p.writeAutoConf(fmt.Sprintf("%s%s = %s\n", others, name, literal(value)))
}

// unconfigure is configure for ALTER SYSTEM RESET.
func (p postgres) unconfigure(name string) error {
	old, others, err := p.inAutoConf(name)
	if err != nil || old == "" {
		return err
	}
	return p.writeAutoConf(others)
}

func (p postgres) writeAutoConf(content string) error {
	owner, _, err := host.Credential(p.Attributes["User"])
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(p.Attributes["DataDir"])
	if err != nil {
		return err
	}
	defer root.Close()
	const temporary = "pgsql_tmp.holdfast.conf" // backups leave out such names
	_ = root.Remove(temporary)
	f, err := root.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(content)
	if err := errors.Join(err, f.Chown(int(owner.Uid), int(owner.Gid)), f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := root.Rename(temporary, autoConf); err != nil {
		return err
	}
	return p.reloadSettings()
}

func (p postgres) reloadSettings() error {
	procs, err := p.Running()
	if err != nil || len(procs) == 0 {
		return err
	}
	return procs[0].Signal(unix.SIGHUP)
}
