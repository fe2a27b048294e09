package postgres

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// pgCopy is a copy of PostgreSQL on a node of its own. HOLDFAST_TEST_POSTGRES may name the programs of another version.
type pgCopy struct {
	database
	nodes    []string
	duties   agent.Duties
	warnings []agent.Warning
}

// newPGCopies returns a primary and its standbys, which stream. All have the settings and the attributes.
func newPGCopies(t *testing.T, count int, settings string, attributes ...string) []*pgCopy {
	first, dir := agenttest.Alone(t, families...)
	if first == nil {
		return nil
	}
	var copies []*pgCopy
	var nodes, hosts []string
	for i := range count {
		nodes = append(nodes, fmt.Sprint("n", i+1))
		hosts = append(hosts, fmt.Sprint("127.0.0.1:", 5501+i))
	}
	for i, node := range nodes {
		r := first
		if i > 0 {
			r = &agenttest.Rig{T: t, Options: host.Options{Node: node, RunDir: t.TempDir(),
				CgroupRoot: first.Options.CgroupRoot, Families: families}}
			r.Open()
			t.Cleanup(func() {
				_ = host.Place{Host: r.Host, Group: "web", Resource: node}.Kill(context.Background())
				r.Host.Close()
			})
		}
		d := newDatabase(t, r, dir, node, 5501+i)
		d.a = agenttest.With(agenttest.With(d.a, "LeaderHosts", strings.Join(hosts, " "), "ReplicationUser", "copier",
			"Options", "--fsync=off --shared_buffers=8MB", "BinDir", os.Getenv("HOLDFAST_TEST_POSTGRES")),
			attributes...)
		copies = append(copies, &pgCopy{database: d, nodes: nodes})
	}
	a := copies[0]
	a.init()
	a.append("postgresql.conf", "max_wal_size = 4MB\nmin_wal_size = 2MB")
	a.append("postgresql.conf", strings.ReplaceAll(settings, "DIR", dir+"/pg"))
	a.program("pg_ctl", "start", "-D", a.a["DataDir"], "-l", dir+"/pg/log", "-o", "-F -p 5501 -k "+dir+"/pg")
	a.program("psql", "-h", dir+"/pg", "-p", "5501", "-c",
		"CREATE ROLE copier LOGIN REPLICATION; CREATE TABLE t (n text)")
	a.program("pg_ctl", "stop", "-D", a.a["DataDir"])
	for _, c := range copies[1:] {
		agenttest.RunAs(t, "postgres", "cp", "-a", a.a["DataDir"], c.a["DataDir"])
	}
	a.must(agent.Online)
	a.must(agent.Promote)
	for _, c := range copies[1:] {
		c.must(agent.Online)
		c.streams()
	}
	return copies
}

func (c *pgCopy) append(file, lines string) {
	name := filepath.Join(c.a["DataDir"], file)
	if err := os.WriteFile(name, append(agenttest.Must(os.ReadFile(name)), lines+"\n"...), 0o600); err != nil {
		c.T.Fatal(err)
	}
}

func (c *pgCopy) try(e agent.EntryPoint) agent.Result {
	call := agent.Call{Resource: c.name, Type: "PostgreSQL", Entry: e, Attributes: c.a, Nodes: c.nodes,
		Duties: c.duties, MayRepair: e == agent.Monitor, Timeout: 50 * time.Second}
	if e == agent.Action {
		call.Name = cloneAction
	}
	res := c.Call(call)
	c.warnings = append(c.warnings, res.Warnings...)
	return res
}

func (c *pgCopy) must(e agent.EntryPoint) agent.Result {
	c.T.Helper()
	res := c.try(e)
	if res.Err != "" {
		c.T.Fatalf("%s of %s: %+v", e, c.name, res)
	}
	return res
}

func (c *pgCopy) refuses(e agent.EntryPoint, words string) {
	c.T.Helper()
	if res := c.try(e); !strings.Contains(res.Err, words) {
		c.T.Fatalf("%s of %s should fail with %q: %+v", e, c.name, words, res)
	}
}

// monitorUntil repeats the monitor until its result is as wanted.
func (c *pgCopy) monitorUntil(what string, wanted func(agent.Result) bool) {
	c.T.Helper()
	var res agent.Result
	reached := false
	defer func() {
		if !reached {
			c.T.Logf("%+v\n%s", res, c.place().LogTail())
		}
	}()
	agenttest.Until(c.T, c.name+" "+what, func() bool {
		res = c.try(agent.Monitor)
		return wanted(res)
	})
	reached = true
}

func (c *pgCopy) streams() {
	c.T.Helper()
	c.monitorUntil("streams", func(r agent.Result) bool { return r.Confidence > doesNotFollow })
}

func (c *pgCopy) says(words string) {
	c.T.Helper()
	c.monitorUntil("says "+words, func(r agent.Result) bool { return strings.Contains(r.Message, words) })
}

// shows monitors until a query has an answer.
func (c *pgCopy) shows(query, want string) {
	c.T.Helper()
	c.monitorUntil(query+" = "+want, func(r agent.Result) bool {
		return r.State == agenttest.Online &&
			c.sql(query) == want
	})
}

func (c *pgCopy) warned(code, words string) string {
	c.T.Helper()
	i := slices.IndexFunc(c.warnings, func(w agent.Warning) bool {
		return w.Code == code && strings.Contains(w.Text, words)
	})
	if i < 0 {
		c.T.Fatalf("%s has no warning %s with %q: %v", c.name, code, words, c.warnings)
	}
	return c.warnings[i].Text
}

func (c *pgCopy) place() host.Place { return host.Place{Host: c.Host, Group: "web", Resource: c.name} }

func (c *pgCopy) signal(by unix.Signal) {
	for range 2 { // the first round may miss a child that is being born
		for _, m := range agenttest.Must(c.place().Members()) {
			_ = m.Signal(by)
		}
	}
}

func (c *pgCopy) restart() {
	c.T.Helper()
	c.must(agent.Clean)
	c.must(agent.Online)
}

// writeLog fills so many segments of 1 MiB, and removes those that nothing keeps.
func (c *pgCopy) writeLog(segments int) {
	c.sql(strings.Repeat("SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal();", segments) + "CHECKPOINT")
	c.sql("CHECKPOINT")
}

func (c *pgCopy) switchTo(next *pgCopy) {
	c.T.Helper()
	c.must(agent.Demote)
	next.must(agent.Promote)
}

// failOver loses a row on c, and promotes next.
func (c *pgCopy) failOver(next *pgCopy, row string) {
	c.T.Helper()
	next.must(agent.Offline)
	c.sql("INSERT INTO t VALUES ('" + row + "')")
	c.must(agent.Clean)
	next.must(agent.Online)
	next.must(agent.Promote)
}

const slotNames = "SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM pg_replication_slots"

func TestPostgreSQLSwitchWaitsForNobody(t *testing.T) {
	copies := newPGCopies(t, 3, "wal_level = logical\nwal_sender_timeout = 0\narchive_mode = on\n"+
		"archive_command = 'while [ -e DIR/stuck ]; do sleep 0.1; done; cp %p DIR/archived.%f'")
	if copies == nil {
		return
	}
	frozen, a, b := copies[0], copies[1], copies[2]
	frozen.switchTo(a)
	frozen.streams()
	b.streams()
	dir := filepath.Dir(a.a["DataDir"])
	a.sql("SELECT pg_create_logical_replication_slot('theirs', 'test_decoding')")
	consumer := agenttest.CommandAs(t, "postgres",
		filepath.Join(filepath.Dir(agenttest.Must(locatePostgres(a.a))), "pg_recvlogical"),
		"-h", "127.0.0.1", "-p", "5502", "-d", "postgres", "-S", "theirs", "--start", "-f", "/dev/null")
	if err := consumer.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = consumer.Wait() })
	a.shows("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", "3")
	_ = consumer.Process.Signal(unix.SIGSTOP)
	frozen.signal(unix.SIGSTOP)
	agenttest.WriteIn(t, dir, "stuck", "")
	// That is more than their sockets hold.
	a.sql("SELECT pg_logical_emit_message(true, '', repeat('x', 1e6::int)) FROM generate_series(1, 12)")
	a.sql("INSERT INTO t VALUES ('1')")
	last := a.sql("SELECT pg_walfile_name(pg_current_wal_lsn())")

	a.must(agent.Demote) // PostgreSQL would wait for ever
	if x, y := a.bid(), b.bid(); x.GetPosition() == 0 || x.GetPosition() != y.GetPosition() {
		t.Fatalf("the follower that lives lacks the end of the log: %v and %v", x, y)
	}
	if log := a.place().LogTail(); !strings.Contains(log, "database system was shut down at") {
		t.Fatalf("the shutdown was not clean:\n%s", log)
	}
	a.warned("resource.log-unarchived", "lacks")

	// The frozen host is the first of LeaderHosts, and takes connections.
	b.must(agent.Promote)
	b.sql("INSERT INTO t VALUES ('2')")
	a.has("1 2")
	if err := os.Remove(dir + "/stuck"); err != nil {
		t.Fatal(err)
	}
	a.monitorUntil("archives the rest", func(agent.Result) bool { return !host.Missing(dir + "/archived." + last) })
}

func TestPostgreSQLLimits(t *testing.T) {
	copies := newPGCopies(t, 2, "")
	if copies == nil {
		return
	}
	a, b := copies[0], copies[1]
	const limits = "SELECT current_setting('max_connections') || ' ' || current_setting('max_wal_senders')"

	// Lowered everywhere.
	a.must(agent.Demote)
	for _, c := range copies {
		c.must(agent.Offline)
		c.append("postgresql.conf", "max_connections = 50\nmax_wal_senders = 5")
		c.must(agent.Online)
	}
	a.must(agent.Promote)
	a.shows(limits, "50 5")
	b.says("a restart is pending: max_connections is 100, not 50")
	b.must(agent.Offline)
	b.must(agent.Online)
	b.shows(limits, "50 5")

	// Raised on the leader only. Version 13 ends instead of pausing, and the runtime restarts it.
	raised := func() {
		if agenttest.RunAs(t, "postgres", "cat", b.a["DataDir"]+"/PG_VERSION") == "13" {
			b.monitorUntil("ends", func(r agent.Result) bool { return r.State != agenttest.Online })
			b.restart()
		}
	}
	a.sql("ALTER SYSTEM SET max_connections = 70")
	a.sql("SELECT pg_reload_conf()")
	a.says("a restart is pending for max_connections")
	a.switchTo(a)
	a.sql("INSERT INTO t VALUES ('1')")
	raised()
	b.shows(limits, "70 5")
	b.has("1")
	b.says("max_connections is 70, not 50")

	// Raised while the follower is away, and again just before a failover.
	b.must(agent.Offline)
	a.sql("ALTER SYSTEM SET max_locks_per_transaction = 200")
	a.switchTo(a)
	b.must(agent.Online)
	b.monitorUntil("has the raised value", func(r agent.Result) bool {
		if r.State != agenttest.Online {
			b.restart()
		}
		return strings.Contains(r.Message, "max_locks_per_transaction is 200")
	})
	a.sql("ALTER SYSTEM SET max_prepared_transactions = 3")
	a.switchTo(a)
	a.sql("INSERT INTO t VALUES ('2')")
	raised()
	a.shows("SELECT count(*) FROM pg_stat_replication WHERE flush_lsn = pg_current_wal_lsn()", "1")
	a.must(agent.Clean)
	b.must(agent.Promote)
	b.has("1 2")
	b.shows(limits, "50 5")

	// Lowered in the file of a standby that runs.
	b.must(agent.Demote)
	b.append("postgresql.conf", "max_wal_senders = 4")
	b.must(agent.Promote)
	b.shows(limits, "50 4")
}

func TestPostgreSQLSlots(t *testing.T) {
	copies := newPGCopies(t, 3, "primary_slot_name = 'mine'\nmax_replication_slots = 1", "SlotLimitMB", "16")
	if copies == nil {
		return
	}
	a, b, c := copies[0], copies[1], copies[2]
	a.shows(slotNames+" WHERE active", "holdfast_n2 holdfast_n3")
	b.shows(slotNames, "holdfast_n1 holdfast_n3")

	// A standby lets go of what all have, and keeps the log for a copy that is away.
	a.writeLog(2)
	b.shows("SELECT restart_lsn >= '"+a.sql("SELECT pg_current_wal_lsn()")+
		"' FROM pg_replication_slots WHERE slot_name = 'holdfast_n3'", "t")
	c.must(agent.Offline)
	a.writeLog(8)
	b.streams()
	a.switchTo(b)
	b.writeLog(2)
	b.sql("INSERT INTO t VALUES ('1')")
	c.must(agent.Online)
	c.has("1")

	// The limit holds for Holdfast's slots. The user's are only reported.
	c.must(agent.Offline)
	b.sql("SELECT pg_create_physical_replication_slot('mine', true)")
	for range 2 {
		b.writeLog(9)
		b.shows("SELECT restart_lsn = pg_current_wal_lsn() FROM pg_replication_slots WHERE active", "t")
	}
	b.says("nobody reads slot mine")
	b.warned("resource.slot", "nobody reads slot mine")
	b.warned("resource.slot", "holdfast_n3")
	b.sql("SELECT pg_drop_replication_slot('mine')")
	b.writeLog(1)
	c.must(agent.Online)
	c.says("the primary has removed the log that it needs; to copy the primary, run: holdfast resource action n3 clone")
	c.a["Reclone"] = "true"
	c.monitorUntil("faults", func(r agent.Result) bool { return r.State == agenttest.Faulted })
	c.restart()
	c.streams()

	// A node leaves.
	c.must(agent.Offline)
	b.nodes = b.nodes[:2]
	b.shows(slotNames, "holdfast_n1")
}

func TestPostgreSQLFailoverSlots(t *testing.T) {
	programs := cmp.Or(os.Getenv("HOLDFAST_TEST_POSTGRES"), os.Getenv("HOLDFAST_TEST_NEWEST_POSTGRES"))
	copies := newPGCopies(t, 2, "wal_level = logical", "BinDir", programs)
	if copies == nil {
		return
	}
	a, b := copies[0], copies[1]
	if attr.Number(a.sql("SHOW server_version_num")) < 170000 {
		a.shows("SHOW hot_standby_feedback", "off") // it has no such slots, and gets none of their settings
		return
	}
	synced := func(from, to *pgCopy) {
		agenttest.Until(t, "the slot is on "+to.name, func() bool {
			from.sql("SELECT pg_log_standby_snapshot()")
			from.must(agent.Monitor)
			from.sql("SELECT count(*) FROM pg_logical_slot_get_changes('theirs', NULL, NULL)")
			to.must(agent.Monitor)
			return to.sql(slotNames+" WHERE synced AND NOT temporary") == "theirs"
		})
	}
	a.sql("SELECT pg_create_logical_replication_slot('theirs', 'test_decoding', failover => true)")
	a.shows("SHOW synchronized_standby_slots", "holdfast_n2")
	synced(a, b)
	a.sql("INSERT INTO t VALUES ('unread')")
	a.sql("CREATE TABLE later ()")
	const positions = "SELECT restart_lsn || ' ' || catalog_xmin FROM pg_replication_slots WHERE failover"
	b.shows(positions, a.sql(positions))

	// There and back, while the consumer sleeps.
	a.switchTo(b)
	b.writeLog(1)
	a.shows(slotNames+" WHERE slot_type = 'logical' HAVING bool_and(synced)", "theirs")
	if bid := a.must(agent.Role).Bid; bid.GetHazard() != "" {
		t.Fatalf("it has the slot, and bids %v", bid)
	}
	b.switchTo(a)
	if got := a.sql("SELECT data FROM pg_logical_slot_peek_changes('theirs', NULL, NULL)"); !strings.Contains(got,
		"unread") {
		t.Fatal(got)
	}

	// A new copy can't have the slot before its consumer wakes up, and says so.
	b.must(agent.Action)
	b.says("it lacks the logical slot theirs")
	if bid := b.must(agent.Role).Bid; bid.GetHazard() == "" || bid.GetScore() >= 0 {
		t.Fatalf("it lacks the slot, and bids %v", bid)
	}
	synced(a, b)
	b.must(agent.Offline)
	a.shows("SHOW synchronized_standby_slots", "")
}

func TestPostgreSQLRewind(t *testing.T) {
	copies := newPGCopies(t, 2, "", "Rewind", "true")
	if copies == nil {
		return
	}
	a, b := copies[0], copies[1]
	a.failOver(b, "lost-row")
	b.sql("INSERT INTO t VALUES ('1')")

	// It names a missing step, and waits for it.
	hba := filepath.Join(b.a["DataDir"], "pg_hba.conf")
	rules := string(agenttest.Must(os.ReadFile(hba)))
	agenttest.WriteIn(t, b.a["DataDir"], "pg_hba.conf", "host postgres copier all reject\n"+rules)
	b.sql("SELECT pg_reload_conf()")
	a.must(agent.Online)
	a.says("let copier connect to the database postgres")
	a.has("lost-row")
	agenttest.WriteIn(t, b.a["DataDir"], "pg_hba.conf", rules)
	b.sql("SELECT pg_reload_conf()")
	a.monitorUntil("faults", func(r agent.Result) bool { return r.State == agenttest.Faulted })
	a.restart()
	a.has("1")
	_, kept, _ := strings.Cut(a.warned("resource.data-discarded", "B of log"), "is kept in ")
	agenttest.RunAs(t, "postgres", "grep", "-rq", "lost-row", kept)

	// pg_rewind dies halfway.
	b.failOver(a, "lost-too")
	programs := filepath.Join(filepath.Dir(b.a["DataDir"]), "bin")
	real := filepath.Dir(agenttest.Must(locatePostgres(b.a)))
	agenttest.RunAs(t, "postgres", "cp", "-rs", real, programs)
	agenttest.RunAs(t, "postgres", "rm", programs+"/pg_rewind")
	dying := agenttest.WriteIn(t, programs, "pg_rewind", "#!/bin/sh\ncase $* in *dry-run*) ;; *) exit 9; esac")
	agenttest.RunAs(t, "root", "chmod", "755", dying)
	b.a["BinDir"] = programs
	agenttest.Until(t, "b is rewound", func() bool {
		b.must(agent.Clean)
		return strings.Contains(b.try(agent.Online).Err, "status 9")
	})
	b.Reopen()
	b.a["Rewind"] = "false"
	b.refuses(agent.Online, isUnfinished)
	if bid := b.must(agent.Role).Bid; bid.GetRefusal() == "" {
		t.Fatalf("UNSAFE: it bids %v", bid)
	}
	b.a["Rewind"] = "true"
	b.must(agent.Online)
	b.has("1")
}

func TestPostgreSQLClone(t *testing.T) {
	copies := newPGCopies(t, 2, "")
	if copies == nil {
		return
	}
	a, b := copies[0], copies[1]
	a.refuses(agent.Action, "this copy is the primary")

	// A copy that has diverged. Without a primary, its data may be the newest.
	a.failOver(b, "lost-row")
	b.sql("INSERT INTO t VALUES ('1')")
	b.must(agent.Demote)
	a.refuses(agent.Action, "nothing was changed")
	b.must(agent.Promote)
	a.must(agent.Online)
	a.says("holdfast resource action n1 clone --node n1")
	a.must(agent.Action)
	a.has("1")
	_, kept, _ := strings.Cut(a.warned("resource.data-discarded", "of log"), "is kept in ")
	agenttest.RunAs(t, "postgres", "grep", "-rq", "lost-row", kept)

	// Another database is never replaced unasked, and is kept.
	a.must(agent.Offline)
	agenttest.RunAs(t, "postgres", "rm", "-r", a.a["DataDir"])
	a.init()
	a.a["Reclone"] = "true"
	a.must(agent.Online)
	a.says(isForeign + "; to copy")
	if bid := a.must(agent.Role).Bid; bid.GetRefusal() != isForeign {
		t.Fatalf("UNSAFE: it bids %v", bid)
	}
	_, old, _ := strings.Cut(a.must(agent.Action).Output, "its old data is in ")
	if host.Missing(strings.TrimSuffix(old, " until you remove it") + "/PG_VERSION") {
		t.Fatalf("UNSAFE: its data is not in %q", old)
	}
	a.has("1")

	// A wrong directory, and an empty mount point.
	a.must(agent.Offline)
	agenttest.RunAs(t, "postgres", "rm", "-r", a.a["DataDir"])
	agenttest.RunAs(t, "postgres", "mkdir", "-p", a.a["DataDir"]+"/photos")
	a.refuses(agent.Online, "has files that are no database")
	if err := unix.Mount("none", a.a["DataDir"], "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(a.a["DataDir"], unix.MNT_DETACH) })
	agenttest.RunAs(t, "root", "chown", "postgres", a.a["DataDir"])
	a.a["Reclone"] = "false"
	a.refuses(agent.Online, "has no database")
	if res := a.must(agent.Action); !res.Mended {
		t.Fatalf("%+v", res)
	}

	// The power fails while old and new data change places.
	agenttest.RunAs(t, "postgres", "touch", a.a["DataDir"]+".holdfast/"+swapMark)
	agenttest.RunAs(t, "postgres", "rm", "-r", a.a["DataDir"]+"/PG_VERSION", a.a["DataDir"]+"/base")
	a.must(agent.Online)
	a.has("1")
}

func TestPostgreSQLBusyOrFailing(t *testing.T) {
	copies := newPGCopies(t, 1, "max_connections = 4\nmax_wal_senders = 2\nlogging_collector = on")
	if copies == nil {
		return
	}
	a := copies[0]
	// take all places of a kind, and return what frees them. A refusal does not show that we have all: a session of the
	// agent may still be ending.
	take := func(places int, parameters string) func() {
		var taken []net.Conn
		agenttest.Until(t, "all places are taken", func() bool {
			c := agenttest.Must(net.Dial("tcp", "127.0.0.1:5501"))
			hello := "\x00\x03\x00\x00user\x00postgres\x00" + parameters + "\x00"
			agenttest.Must(c.Write(append([]byte{0, 0, 0, byte(4 + len(hello))}, hello...)))
			answer := make([]byte, 1)
			agenttest.Must(c.Read(answer))
			if answer[0] == 'E' {
				c.Close()
			} else {
				taken = append(taken, c)
			}
			return len(taken) == places
		})
		return func() {
			for _, c := range taken {
				c.Close()
			}
		}
	}
	leads := func(generation uint64) {
		t.Helper()
		if res := a.must(agent.Monitor); res.State != agenttest.Online {
			t.Fatalf("%+v", res)
		}
		agenttest.Until(t, "it tells its generation", func() bool {
			res := a.must(agent.Role)
			if res.State != agenttest.Online {
				t.Fatalf("%+v", res)
			}
			return res.Bid.GetGeneration() == generation
		})
	}
	freeClients := take(4, "")
	leads(2)
	freeSenders := take(2, "replication\x00true\x00")
	leads(0)
	freeClients()
	leads(2)
	freeSenders()

	a.must(agent.Offline)
	a.append("pg_hba.conf", "host all all nonsense")
	a.refuses(agent.Online, "could not load")
	a.must(agent.Clean)
	a.append("postgresql.conf", "shared_bufers = 1")
	a.refuses(agent.Online, `unrecognized configuration parameter "shared_bufers"`)
}
