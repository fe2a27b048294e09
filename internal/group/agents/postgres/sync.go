package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Who acknowledges the commits of a primary. The cluster names the nodes, and the agent writes them into
// synchronous_standby_names. It confirms the order when that is in force and one of them has all earlier commits.

const (
	// Each list that the agent writes has one of these names. They keep it from being empty, which would let commits
	// go on alone. The second one also remembers that the list has replaced a star which ALTER SYSTEM had set.
	agentsMark = "holdfast-mark"
	starMark   = "holdfast-star"
	// A follower is current if it gets the end of the log within currentWithin, and stalled if it confirms nothing
	// within stalledAfter.
	currentWithin = time.Second
	stalledAfter  = 3 * time.Second
	// leaderInterval is how often a primary reports its position and its followers.
	leaderInterval = 2 * time.Second
)

// syncView is what a server says of its synchronous replication.
type syncView struct {
	// Names is synchronous_standby_names, Source where that is set, and InFile its value in the user's files.
	Names, Source, InFile string
	// Commit is synchronous_commit.
	Commit string
	// Exempt is a database or role whose own synchronous_commit lets commits go on alone; empty: there is none.
	Exempt string
	// Checkpointer is the process that makes commits wait. It is 0 while that is too busy to read its settings.
	Checkpointer int
	// Position is the end of the log that is flushed.
	Position uint64
	Senders  []syncSender
}

// syncSender serves one consumer of the log.
type syncSender struct {
	Name string
	// Flushed is how far the consumer has stored the log, and Applied how far it has replayed it.
	Flushed, Applied uint64
	// Counts: the consumer may acknowledge commits. Copy: it takes the physical log, as a standby does.
	Counts, Copy bool
	// Foreign: it confirms log, and is no standby, but a subscriber or a backup.
	Foreign bool
}

const syncQuery = `SELECT jsonb_build_object('Names', setting, 'Source', source,
	'InFile', (SELECT setting FROM pg_file_settings WHERE lower(name) = 'synchronous_standby_names'
		AND sourcefile NOT LIKE '%/postgresql.auto.conf' ORDER BY seqno DESC LIMIT 1),
	'Commit', current_setting('synchronous_commit'),
	'Exempt', (SELECT coalesce('role ' || rolname, 'database ' || datname) FROM pg_db_role_setting
		LEFT JOIN pg_roles r ON r.oid = setrole LEFT JOIN pg_database d ON d.oid = setdatabase
		WHERE EXISTS (SELECT FROM unnest(setconfig) one WHERE one ~* '^synchronous_commit=(off|local|false|no|0)$')
		ORDER BY 1 LIMIT 1),
	'Checkpointer', (SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'
		AND coalesce(wait_event, '') ~* '^(Checkpointer_?Main|Checkpoint_?Write_?Delay|)$'),
	'Position', CASE WHEN pg_is_in_recovery() THEN 0 ELSE pg_current_wal_flush_lsn() - '0/0' END,
	'Senders', (SELECT jsonb_agg(jsonb_build_object('Name', r.application_name, 'Flushed', flush_lsn - '0/0',
			'Applied', least(coalesce(replay_lsn, '0/0'), flush_lsn) - '0/0',
			'Counts', sync_priority > 0, 'Copy', a.datname IS NULL AND r.state IN ('catchup', 'streaming'),
			'Foreign', flush_lsn IS NOT NULL AND (a.datname IS NOT NULL OR replay_lsn IS NULL)))
		FROM pg_stat_replication r JOIN pg_stat_activity a USING (pid) WHERE pid <> pg_backend_pid()))
	FROM pg_settings WHERE name = 'synchronous_standby_names'`

// usersSession leaves synchronous_commit as the user has set it.
const usersSession = "options='" + plainOptions + "'"

func (p postgres) syncView(ctx context.Context) (v syncView, err error) {
	rows, err := p.queryIn(ctx, usersSession, syncQuery)
	if err != nil {
		return v, err
	}
	if len(rows) != 1 || json.Unmarshal([]byte(strings.Join(rows[0], fieldSeparator)), &v) != nil {
		return v, fmt.Errorf("psql answers %q", rows)
	}
	return v, nil
}

// standbyNames is a value of synchronous_standby_names.
type standbyNames struct {
	count int
	names []string
}

var countedNames = regexp.MustCompile(`(?is)^\s*(?:(?:any|first)\s+)?(\d+)\s*\((.*)\)\s*$`)

func parseStandbyNames(value string) standbyNames {
	s := standbyNames{count: 1}
	if m := countedNames.FindStringSubmatch(value); m != nil {
		s.count, value = attr.Number(m[1]), m[2]
	}
	for name := range strings.SplitSeq(value, ",") {
		if name = strings.Trim(name, " \t\r\n\""); name != "" {
			s.names = append(s.names, name)
		}
	}
	return s
}

// has ignores the case of letters, as PostgreSQL does.
func (s standbyNames) has(name string) bool {
	return slices.ContainsFunc(s.names, func(n string) bool { return strings.EqualFold(n, name) })
}

// meansCopies: the list says "any of the copies", by a star or by their names.
func (s standbyNames) meansCopies(nodes []string) bool {
	namesAll := len(s.names) == len(nodes) && !slices.ContainsFunc(nodes, func(n string) bool { return !s.has(n) })
	return s.count < len(nodes) && (s.has("*") || s.has(starMark) || namesAll)
}

// usersNames is the value that the user has given, which the agent's own hides.
func (v syncView) usersNames() string {
	if parseStandbyNames(v.Names).has(agentsMark) {
		return v.InFile
	}
	return v.Names
}

func (v syncView) fixed() bool { return v.Source == "command line" }

func (v syncView) commitsWait() bool { return v.Commit != "off" && v.Commit != "local" }

// ownReplication is what the database's own settings ask for.
func (v syncView) ownReplication(nodes []string) v1.Replication {
	switch users := parseStandbyNames(v.usersNames()); {
	case len(users.names) == 0:
		return v1.Replication_REPLICATION_ASYNCHRONOUS
	case users.meansCopies(nodes) && v.commitsWait() && !v.fixed():
		return v1.Replication_REPLICATION_STRICT
	}
	return v1.Replication_REPLICATION_UNMANAGED
}

// wantedNames is the value that carries out the cluster's orders.
func (p postgres) wantedNames(v syncView) string {
	orders := p.duties.Commits
	mode, count := orders.Replication, 1
	if mode == 0 {
		mode, count = v.ownReplication(p.nodes), parseStandbyNames(v.usersNames()).count
	}
	switch {
	case orders.Step == 0, v.fixed():
		return v.Names
	case orders.Replication == 0 && !state.Synchronous(mode):
		return v.usersNames()
	case mode != v1.Replication_REPLICATION_STRICT && len(orders.Acknowledgers) == 0:
		return ""
	}
	mark := agentsMark
	if orders.Replication == 0 && v.usersNames() != v.InFile {
		mark = starMark
	}
	names := append(slices.Clone(orders.Acknowledgers), mark)
	return fmt.Sprintf(`ANY %d ("%s")`, count, strings.Join(names, `", "`))
}

// hazard names a setting that a person should change.
func (p postgres) hazard(v syncView) string {
	const choose = "set the attribute Replication of the Leader"
	switch users := parseStandbyNames(v.usersNames()); {
	case state.Synchronous(p.duties.Commits.Replication) && v.Exempt != "":
		return fmt.Sprintf("%s has its own synchronous_commit, so its commits wait for no follower, and a failover "+
			"may lose them", v.Exempt)
	case p.duties.Commits.Replication != 0:
	case v.ownReplication(p.nodes) == v1.Replication_REPLICATION_UNMANAGED:
		return fmt.Sprintf("Holdfast leaves synchronous_standby_names = '%s' alone, so it does not know which copy "+
			"has a commit; %s", v.usersNames(), choose)
	case users.has("*"), users.has(starMark):
		return "a * in synchronous_standby_names lets a backup acknowledge commits that no copy has, so Holdfast " +
			"names the copies instead; " + choose + " to strict"
	}
	return ""
}

// unprotected says why commits may not wait as the cluster has ordered; empty: they do.
func (p postgres) unprotected(v syncView) string {
	orders := p.duties.Commits
	acknowledgers := standbyNames{names: orders.Acknowledgers}
	namesake := slices.IndexFunc(v.Senders, func(s syncSender) bool { return s.Foreign && acknowledgers.has(s.Name) })
	switch {
	case len(orders.Acknowledgers) == 0:
	case namesake >= 0:
		return fmt.Sprintf("a subscriber or backup calls itself %s, so it acknowledges commits that no copy has; "+
			"give it another application_name", v.Senders[namesake].Name)
	case v.fixed():
		return "Holdfast can't set synchronous_standby_names; remove it from Options, and restart the copy"
	case !v.commitsWait():
		return fmt.Sprintf("synchronous_commit is %s, so commits wait for no follower; set it to on", v.Commit)
	case orders.Confirmed && v.Names != p.wantedNames(v):
		return "somebody has changed synchronous_standby_names, and Holdfast sets it back; to change who " +
			"acknowledges, set the attribute Replication of the Leader"
	}
	return ""
}

// setNames writes the wanted names, and waits a moment until all processes of the server obey them. It says whether
// they do, and returns a view from after that.
func (p postgres) setNames(ctx context.Context, v syncView) (_ syncView, inForce bool, err error) {
	wanted := p.wantedNames(v)
	if v.Names == wanted && (p.duties.Commits.Confirmed || wanted == "") {
		return v, true, nil
	}
	switch wanted {
	case v.Names:
	case v.InFile: // so that the user's later changes of that file count
		err = p.unconfigure("synchronous_standby_names")
	default:
		err = p.configure("synchronous_standby_names", wanted)
	}
	if err == nil && v.Names != wanted { // an earlier reload may have met a mistake that is corrected by now
		err = p.reloadSettings()
	}
	if err != nil {
		return v, false, err
	}
	names := parseStandbyNames(wanted)
	stale := func(s syncSender) bool { return s.Counts && !names.has(s.Name) }
	for end := time.Now().Add(currentWithin); ; _ = retry.Sleep(ctx, 4*pollPause) {
		// A checkpointer that sleeps has taken the signal that came before this view.
		inForce = v.Names == wanted && !slices.ContainsFunc(v.Senders, stale) && sleeps(v.Checkpointer)
		if v, err = p.syncView(ctx); err != nil {
			return v, false, err
		}
		if inForce = inForce && v.Checkpointer != 0; inForce || time.Now().After(end) {
			return v, inForce, nil
		}
	}
}

func sleeps(pid int) bool {
	status, _ := host.ReadKernel(fmt.Sprintf("/proc/%d/status", pid))
	return strings.Contains(string(status), "State:\tS")
}

// prepareCommits makes the first commit of a new primary wait as the cluster has ordered.
func (p postgres) prepareCommits(ctx context.Context) error {
	if p.duties.Commits.Step == 0 {
		return nil
	}
	v, err := p.syncView(ctx)
	if err != nil {
		return err
	}
	v, inForce, err := p.setNames(ctx, v)
	switch {
	case err != nil || inForce:
		return err
	case v.Names != p.wantedNames(v):
		return fmt.Errorf("it does not reload its settings, so synchronous_standby_names stays '%s': "+
			"correct the error that its log names", v.Names)
	}
	_, err = p.psql(ctx, ownSession, "CHECKPOINT") // the checkpointer reads its settings before it begins one
	return err
}

// describeLead completes the bid of a primary, and carries out the cluster's orders on who acknowledges.
func (p postgres) describeLead(ctx context.Context, bid *v1.Bid) error {
	v, err := p.syncView(ctx)
	if err != nil {
		return err
	}
	bid.Replication, bid.Hazard, bid.Unprotected = v.ownReplication(p.nodes), p.hazard(v), p.unprotected(v)
	v, inForce, err := p.setNames(ctx, v)
	if err != nil {
		bid.Hazard = "Holdfast can't set synchronous_standby_names: " + err.Error()
	} else if v.Names != p.wantedNames(v) {
		bid.Hazard = "the server does not reload its settings; correct the error that its log names"
	}
	if v.Position == 0 {
		return err
	}
	bid.Position = v.Position
	if bid.Followers, err = p.watchFollowers(ctx, v); err != nil {
		return err
	}
	orders := p.duties.Commits
	hasAll := func(f *v1.Follower) bool {
		return f.GetState() == v1.Follower_STATE_CURRENT && slices.Contains(orders.Acknowledgers, f.GetNode())
	}
	names := parseStandbyNames(v.Names)
	named := names.has(agentsMark) || names.has(starMark)
	if inForce && named && bid.Unprotected == "" && (orders.Confirmed || slices.ContainsFunc(bid.Followers, hasAll)) {
		bid.ConfirmedStep = orders.Step
	}
	return nil
}

// senderTo returns the sender that serves the copy on a node; zero: it is not connected. A connection that has died may
// still be listed beside its successor.
func (v syncView) senderTo(node string) (best syncSender) {
	for _, s := range v.Senders {
		if s.Copy && !s.Foreign && s.Name == node && s.Flushed > best.Flushed {
			best = s
		}
	}
	return best
}

// watchFollowers finds out how the copies get on toward the end of the log in the first view.
func (p postgres) watchFollowers(ctx context.Context, first syncView) (followers []*v1.Follower, err error) {
	began, v := time.Now(), first
	pauses := backoff.Doubling(4*pollPause, time.Hour)
	for {
		followers = nil
		var patience time.Duration
		for _, node := range p.nodes {
			f := &v1.Follower{Node: node, State: v1.Follower_STATE_CURRENT, Position: first.senderTo(node).Flushed,
				Applied: first.senderTo(node).Applied}
			switch now := v.senderTo(node).Flushed; {
			case f.Position == 0 || now == 0:
				continue
			case now >= first.Position:
			case now > f.Position:
				f.State, patience = v1.Follower_STATE_BEHIND, max(patience, currentWithin)
			default:
				f.State, patience = v1.Follower_STATE_STALLED, stalledAfter
			}
			followers = append(followers, f)
		}
		left := patience - time.Since(began)
		if left <= 0 {
			return followers, nil
		}
		_ = retry.Sleep(ctx, min(pauses.Next(), left))
		if v, err = p.syncView(ctx); err != nil {
			return nil, err
		}
	}
}
