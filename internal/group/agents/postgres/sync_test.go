package postgres

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

func TestWhatUsersSettingsAskFor(t *testing.T) {
	const (
		async     = v1.Replication_REPLICATION_ASYNCHRONOUS
		strict    = v1.Replication_REPLICATION_STRICT
		unmanaged = v1.Replication_REPLICATION_UNMANAGED
		ours      = `ANY 1 ("n2", "holdfast-mark")`
		ourStar   = `ANY 1 ("n2", "holdfast-star")`
	)
	for _, c := range []struct {
		view   syncView
		mode   v1.Replication
		wanted string
	}{
		{syncView{}, async, ""},
		{syncView{Names: "*", InFile: "*"}, strict, ours},
		{syncView{Names: "any 2(*)", InFile: "any 2(*)"}, strict, `ANY 2 ("n2", "holdfast-mark")`},
		{syncView{Names: `FIRST 1 (N1, "n2", n3)`, InFile: `FIRST 1 (N1, "n2", n3)`}, strict, ours},
		{syncView{Names: ours, InFile: "ANY 1 (*)"}, strict, ours},
		{syncView{Names: ours}, async, ""}, // the user has removed the line
		{syncView{Names: "ANY 1 (*)"}, strict, ourStar},
		{syncView{Names: ourStar}, strict, ourStar},
		{syncView{Names: "ANY 3 (*)"}, unmanaged, "ANY 3 (*)"},
		{syncView{Names: "n2, remote"}, unmanaged, "n2, remote"},
		{syncView{Names: "*", Commit: "local"}, unmanaged, "*"},
		{syncView{Names: "*", Source: "command line"}, unmanaged, "*"},
	} {
		p := postgres{nodes: []string{"n1", "n2", "n3"},
			duties: agent.Duties{Commits: agent.Commits{Step: 1, Acknowledgers: []string{"n2"}}}}
		if mode, wanted := c.view.ownReplication(p.nodes), p.wantedNames(c.view); mode != c.mode || wanted != c.wanted {
			t.Errorf("%+v: %v with %q; want %v with %q", c.view, mode, wanted, c.mode, c.wanted)
		}
	}
}

// bids repeats the question for the role until the bid is as wanted.
func (c *pgCopy) bids(what string, wanted func(*v1.Bid) bool) (b *v1.Bid) {
	c.T.Helper()
	agenttest.Until(c.T, c.name+" "+what, func() bool {
		b = c.must(agent.Role).Bid
		return b != nil && wanted(b)
	})
	return b
}

// bid returns the first one that the copy makes. A standby makes none until it has replayed its log.
func (c *pgCopy) bid() *v1.Bid {
	c.T.Helper()
	return c.bids("bids", func(*v1.Bid) bool { return true })
}

func (c *pgCopy) orders(step uint64, acknowledgers ...string) {
	c.duties.Commits = agent.Commits{Step: step, Replication: v1.Replication_REPLICATION_SYNCHRONOUS,
		Acknowledgers: acknowledgers}
}

func TestPostgreSQLAcknowledgers(t *testing.T) {
	copies := newPGCopies(t, 3, "")
	if copies == nil {
		return
	}
	a, b := copies[0], copies[1]
	const counting = "SELECT string_agg(application_name, ' ') FROM pg_stat_replication WHERE sync_priority > 0"
	a.orders(1, "n2")
	a.bids("confirms", func(b *v1.Bid) bool { return b.GetConfirmedStep() == 1 })
	// The sender to n2 may take the new names late. That delays commits, and loses none.
	var got string
	agenttest.Until(t, "somebody acknowledges", func() bool { got = a.sql(counting); return got != "" })
	if got != "n2" {
		t.Fatalf("%q acknowledge", got)
	}

	// A change by hand is reported, and undone.
	a.duties.Commits.Confirmed = true
	a.sql("ALTER SYSTEM SET synchronous_standby_names = ''")
	a.sql("SELECT pg_reload_conf()")
	a.bids("has been unprotected", func(b *v1.Bid) bool { return b.GetUnprotected() != "" })
	a.bids("is protected again", func(b *v1.Bid) bool { return b.GetConfirmedStep() == 1 })

	// A database that has opted out is named.
	a.sql("ALTER DATABASE template1 SET synchronous_commit = off")
	a.bids("names it", func(b *v1.Bid) bool { return strings.HasPrefix(b.GetHazard(), "database template1 has") })
	a.sql("ALTER DATABASE template1 RESET synchronous_commit")

	// So is a backup that has the name of an acknowledger.
	backup := exec.Command(filepath.Join(filepath.Dir(agenttest.Must(locatePostgres(a.a))), "pg_receivewal"),
		"--synchronous",
		"-D", t.TempDir(), "-d", "host=127.0.0.1 port=5501 user=copier application_name=N2")
	if err := backup.Start(); err != nil {
		t.Fatal(err)
	}
	a.bids("names it", func(b *v1.Bid) bool { return strings.Contains(b.GetUnprotected(), "calls itself N2") })
	_ = backup.Process.Kill()
	_ = backup.Wait()

	// A follower that lacks earlier commits confirms no step.
	a.orders(2, "n3")
	a.bids("confirms", func(b *v1.Bid) bool { return b.GetConfirmedStep() == 2 })
	b.signal(unix.SIGSTOP)
	defer b.signal(unix.SIGCONT)
	a.sql("INSERT INTO t VALUES ('1')")
	a.orders(3, "n2")
	bid := a.must(agent.Role).Bid
	if bid.GetConfirmedStep() != 0 || bid.GetFollowers()[0].GetState() != v1.Follower_STATE_STALLED {
		t.Fatalf("UNSAFE: %v", bid)
	}
	a.orders(4)
	a.must(agent.Role)
	a.sql("INSERT INTO t VALUES ('alone')")
}

func TestPostgreSQLBallot(t *testing.T) {
	copies := newPGCopies(t, 3, "")
	if copies == nil {
		return
	}
	a, b, c := copies[0], copies[1], copies[2]
	c.shows("SELECT count(*) FROM pg_replication_slots WHERE restart_lsn IS NOT NULL", "2")
	b.must(agent.Offline)
	a.sql("INSERT INTO t VALUES ('1')")
	c.has("1")
	a.must(agent.Clean)
	b.must(agent.Online)

	// n2 fetches the row from n3.
	newest := c.bids("is idle", (*v1.Bid).GetIdle)
	b.duties = agent.Duties{Ballot: 1,
		Source: agent.Source{Node: "n3", Generation: newest.GetGeneration(), Position: newest.GetPosition()}}
	b.bids("catches up", func(b *v1.Bid) bool { return b.GetPosition() >= newest.GetPosition() })

	// An interrupted promotion leaves nothing that keeps a copy from starting.
	next := newest.GetGeneration() + 1
	agenttest.RunAs(t, "postgres", "touch", fmt.Sprintf("%s/pg_wal/%08X.history", c.a["DataDir"], next))
	c.restart()

	// The next timeline may have been begun elsewhere, so n2 skips it. All copies follow.
	b.duties = agent.Duties{Generation: next + 1}
	b.must(agent.Promote)
	if got := b.must(agent.Role).Bid.GetGeneration(); got != next+1 {
		t.Fatalf("UNSAFE: it leads in timeline %d, not %d", got, next+1)
	}
	b.warned("resource.timeline-skipped", fmt.Sprint(next))
	b.sql("INSERT INTO t VALUES ('2')")
	c.has("1 2")
	c.restart()
	c.bids("follows", func(b *v1.Bid) bool { return !b.GetIdle() && b.GetRefusal() == "" })
}

// A target that a restore has left behind costs no commit.
func TestPostgreSQLIgnoresRecoveryTargets(t *testing.T) {
	copies := newPGCopies(t, 2, "")
	if copies == nil {
		return
	}
	a, b := copies[0], copies[1]
	b.append("postgresql.conf", "recovery_target_name = 'here'")
	b.restart()
	b.streams()
	a.sql("SELECT pg_create_restore_point('here')")
	a.sql("INSERT INTO t VALUES ('1')")
	a.switchTo(b)
	if got := b.sql("TABLE t"); got != "1" {
		t.Fatalf("UNSAFE: the new primary has %q", got)
	}

	// A copy that was promoted by hand starts beside a later timeline, and is made anew.
	a.streams()
	a.a = agenttest.With(a.a, "Reclone", "true")
	a.sql("SELECT pg_promote()")
	a.must(agent.Demote)
	a.says("promoted without the cluster")
	b.must(agent.Demote)
	b.duties.Generation = a.must(agent.Role).Bid.GetGeneration() + 1
	b.must(agent.Promote)
	b.sql("INSERT INTO t VALUES ('2')")
	a.bids("has diverged", func(bid *v1.Bid) bool { return strings.HasPrefix(bid.GetRefusal(), hasDiverged) })
	a.restart()
	a.has("1 2")
}

// A follower that somebody has run as a primary claims no commit that it lacks, whatever its timeline and position.
func TestPostgreSQLStrayedCopy(t *testing.T) {
	copies := newPGCopies(t, 2, "", "Reclone", "true")
	if copies == nil {
		return
	}
	a, b := copies[0], copies[1]
	runByHand := func(c *pgCopy, promote bool, statement string) {
		c.must(agent.Offline)
		data, sockets := c.a["DataDir"], filepath.Dir(c.a["DataDir"])
		if !promote {
			agenttest.RunAs(t, "postgres", "rm", filepath.Join(data, standbySignal))
		}
		c.program("pg_ctl", "start", "-D", data, "-l", sockets+"/by-hand.log", "-o",
			"-F -p 5599 -c listen_addresses= -c synchronous_standby_names= -c primary_conninfo= -k "+sockets)
		if promote {
			c.program("pg_ctl", "promote", "-D", data)
		}
		c.program("psql", "-h", sockets, "-p", "5599", "-c", statement)
		c.program("pg_ctl", "stop", "-D", data)
	}
	for i, promote := range []bool{false, true} {
		runByHand(b, promote, "CREATE TABLE scratch AS SELECT generate_series(1, 20000)")
		if promote { // the cluster takes the same timeline
			a.must(agent.Demote)
			a.must(agent.Promote)
		}
		a.sql(fmt.Sprintf("INSERT INTO t VALUES ('%d')", i))
		b.must(agent.Online)
		leader, stray := a.must(agent.Role).Bid, b.must(agent.Role).Bid
		if stray.GetGeneration() == leader.GetGeneration() && stray.GetPosition() >= leader.GetPosition() {
			t.Fatalf("UNSAFE: it bids %v without the last commit of %v", stray, leader)
		}
		b.says(hasStrayed)
		b.must(agent.Action)
		b.warned("resource.data-discarded", "its old data is in")
		b.streams()
	}
	b.has("0 1")

	// Work by hand on the newest copy of a stopped database counts.
	a.must(agent.Demote)
	b.shows("SELECT pg_last_wal_replay_lsn()", a.sql("SELECT pg_last_wal_replay_lsn()"))
	runByHand(a, false, "INSERT INTO t VALUES ('2')")
	a.must(agent.Online)
	if worked, other := a.bid(), b.bid(); worked.GetPosition() <= other.GetPosition() {
		t.Fatalf("it bids %v, and the other copy %v", worked, other)
	}
	a.must(agent.Promote)
	b.has("0 1 2")
}

// A follower that lacks commits is promoted by hand. The copy that has them keeps them, and may still lead.
func TestPostgreSQLPromotionByHand(t *testing.T) {
	copies := newPGCopies(t, 2, "default_transaction_isolation = serializable", "Rewind", "true")
	if copies == nil {
		return
	}
	a, b := copies[0], copies[1]
	b.must(agent.Offline)
	a.sql("INSERT INTO t VALUES ('1')")
	led := a.must(agent.Role).Bid
	for _, c := range copies {
		c.duties.Last = agent.Last{Node: "n1", Generation: led.GetGeneration(), Issued: led.GetGeneration(), Gone: true}
	}
	a.must(agent.Offline)
	b.must(agent.Online)
	b.program("pg_ctl", "promote", "-D", b.a["DataDir"])
	b.must(agent.Monitor)
	a.must(agent.Online)
	if got := a.sql("SHOW primary_conninfo"); !strings.HasSuffix(got, nowhere) {
		t.Fatalf("UNSAFE: it would receive from %s", got)
	}
	a.refuses(agent.Action, "not the leader that the cluster has chosen")
	b.must(agent.Demote)
	good, stray := a.bid(), b.bid()
	if good.GetRefusal() != "" || good.GetPosition() < led.GetPosition() || stray.GetHazard() != hasStrayed {
		t.Fatalf("UNSAFE: the last leader bids %v, the other one %v", good, stray)
	}
	a.duties.Last.Gone = false
	a.must(agent.Promote)
	a.has("1")

	// The last leader's data is replaced after its demotion, and run by hand. Its position proves nothing.
	a.must(agent.Demote)
	a.duties.Last.Gone, a.duties.Last.Ended = true, true
	a.must(agent.Offline)
	data, sockets := a.a["DataDir"], filepath.Dir(a.a["DataDir"])
	agenttest.RunAs(t, "postgres", "rm", filepath.Join(data, standbySignal), filepath.Join(data, followedFile))
	a.program("pg_ctl", "start", "-D", data, "-l", sockets+"/by-hand.log", "-o", "-F -p 5599 -k "+sockets)
	a.program("pg_ctl", "stop", "-D", data)
	a.must(agent.Online)
	if bid := a.must(agent.Role).Bid; bid.GetPosition() > 1 {
		t.Fatalf("UNSAFE: it bids %v", bid)
	}
}
