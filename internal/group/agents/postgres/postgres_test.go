package postgres

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// database is a resource of type PostgreSQL, with its Leader.
type database struct {
	*agenttest.Rig
	name string
	a    map[string]string
}

func newDatabase(t *testing.T, r *agenttest.Rig, dir, name string, port int) database {
	if err := host.OwnDirectory(dir+"/pg", "postgres"); err != nil {
		t.Fatal(err)
	}
	return database{r, name, map[string]string{"DataDir": dir + "/pg/" + name, "SocketDir": dir + "/sockets",
		"Port": fmt.Sprint(port), "Options": "--fsync=off --shared_buffers=8MB --wal_keep_size=64MB"}}
}

func (d database) program(name string, args ...string) string {
	d.T.Helper()
	bin := filepath.Dir(agenttest.Must(locatePostgres(d.a)))
	return agenttest.RunAs(d.T, "postgres", append([]string{filepath.Join(bin, name)}, args...)...)
}

func (d database) init() {
	d.program("initdb", "--no-sync", "--auth=trust", "--wal-segsize=1", d.a["DataDir"])
}

func (d database) sql(query string) string {
	d.T.Helper()
	return d.program("psql", "-XAtq", "-h", d.a["SocketDir"], "-p", d.a["Port"], "-c", query)
}

func (d database) copy(e agent.EntryPoint) agent.Result {
	d.T.Helper()
	res := d.Call(agent.Call{Resource: d.name, Type: "PostgreSQL", Entry: e, Attributes: d.a,
		Timeout: 50 * time.Second})
	if res.Err != "" {
		d.T.Fatalf("%s of %s: %+v", e, d.name, res)
	}
	return res
}

func (d database) leader(e agent.EntryPoint) agent.Result {
	d.T.Helper()
	led := &agent.Call{Group: "web", Resource: d.name, Type: "PostgreSQL", Attributes: map[string]string{}}
	for _, a := range postgresKind().Type.GetAttributes() {
		led.Attributes[a.GetName()] = a.GetDefault()
	}
	for name, value := range d.a {
		led.Attributes[name] = value
	}
	res := d.Call(agent.Call{Group: "leader", Resource: d.name + "-lead", Type: "Leader", Entry: e, Led: led,
		Attributes: map[string]string{"Resource": d.name}, Timeout: 50 * time.Second})
	if res.Err != "" {
		d.T.Fatalf("%s of the Leader of %s: %+v", e, d.name, res)
	}
	return res
}

// follower waits for the bid of a copy that must not lead.
func (d database) follower() (bid *v1.Bid) {
	d.T.Helper()
	agenttest.Until(d.T, d.name+" bids", func() bool {
		res := d.leader(agent.Monitor)
		if bid = res.Bid; res.State != agenttest.Offline {
			d.T.Fatalf("UNSAFE: %s leads: %+v", d.name, res)
		}
		return bid != nil
	})
	return bid
}

func (d database) has(rows string) {
	d.T.Helper()
	agenttest.Until(d.T, d.name+" has "+rows,
		func() bool { return d.sql("SELECT string_agg(n, ' ' ORDER BY n) FROM t") == rows })
}

func TestPostgreSQL(t *testing.T) {
	r, dir := agenttest.Alone(t, families...)
	if r == nil {
		return
	}
	d := newDatabase(t, r, dir, "app", 5432)
	r.Fails("PostgreSQL", agent.Online, d.a, "has no database")
	d.init()
	rows := 0
	r.Serves("PostgreSQL", d.a, func() { // each row outlives a kill
		rows++
		if got := d.sql("CREATE TABLE IF NOT EXISTS t (); INSERT INTO t DEFAULT VALUES; SELECT count(*) FROM " +
			"t"); !strings.HasSuffix(got, fmt.Sprint(rows)) {
			t.Fatal(got)
		}
		for query, want := range map[string]v1.ResourceState{"SELECT 'well' FROM t": agenttest.Online,
			"SELECT 'ill'": agenttest.Faulted, "TABLE gone": agenttest.Faulted} {
			check := &v1.Check{Sql: "postgresql://postgres@127.0.0.1/postgres", Query: query, Expect: "well",
				User: "nobody"}
			res := r.Call(agent.Call{Type: "PostgreSQL", Entry: agent.Monitor, Attributes: d.a,
				Checks: []*v1.Check{check}})
			if res.State != want {
				t.Fatalf("%s: %+v", query, res)
			}
		}
	})

	// One that was started by hand is found and stopped.
	d.program("pg_ctl", "start", "-D", d.a["DataDir"], "-l", d.a["DataDir"]+"/log", "-o", "-k "+d.a["SocketDir"])
	r.WantState("PostgreSQL", d.a, agenttest.Online)
	r.Slowly("PostgreSQL", agent.Offline, d.a)
	if !host.Missing(d.a["DataDir"] + "/postmaster.pid") {
		t.Fatal("it was not shut down")
	}
}

// A server that somebody has just stopped by hand may still be there. The start waits for its end, and starts another.
func TestPostgreSQLStartsAfterOneThatIsEnding(t *testing.T) {
	r, dir := agenttest.Alone(t, families...)
	if r == nil {
		return
	}
	d := newDatabase(t, r, dir, "app", 5432)
	d.a["SocketDir"] = dir + "/pg"
	d.init()
	d.program("pg_ctl", "start", "-D", d.a["DataDir"], "-l", dir+"/pg/log", "-o", "-F -k "+d.a["SocketDir"])
	psql := filepath.Join(filepath.Dir(agenttest.Must(locatePostgres(d.a))), "psql")
	session := agenttest.CommandAs(t, "postgres", psql, "-h", d.a["SocketDir"], "-d", "application_name=lasting")
	input := agenttest.Must(session.StdinPipe())
	if err := session.Start(); err != nil {
		t.Fatal(err)
	}
	agenttest.Until(t, "the session is open", func() bool { // by its name: that of the last query may still be ending
		return d.sql("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'lasting'") == "1"
	})
	d.program("pg_ctl", "stop", "-D", d.a["DataDir"], "--mode=smart", "--no-wait") // it waits for the session
	logged := func(words string) func() bool {
		return func() bool { return strings.Contains(string(agenttest.Must(os.ReadFile(dir+"/pg/log"))), words) }
	}
	agenttest.Until(t, "the server is ending", logged("smart shutdown"))

	started := make(chan agent.Result, 1)
	go func() {
		started <- r.Call(agent.Call{Resource: d.name, Type: "PostgreSQL", Entry: agent.Online, Attributes: d.a,
			Timeout: 50 * time.Second})
	}()
	agenttest.Until(t, "the agent has asked it", logged("the database system is shutting down"))
	if err := errors.Join(input.Close(), session.Wait()); err != nil {
		t.Fatal(err)
	}
	if res := <-started; res.Err != "" {
		t.Fatal(res.Err)
	}
	d.sql("SELECT 1")
	d.copy(agent.Offline)
}

func TestPostgreSQLReplication(t *testing.T) {
	r, dir := agenttest.Alone(t, families...)
	if r == nil {
		return
	}
	a, b := newDatabase(t, r, dir, "a", 5501), newDatabase(t, r, dir, "b", 5502)
	for _, d := range []database{a, b} {
		d.a["LeaderHosts"], d.a["Options"] = "127.0.0.1:5501 127.0.0.1:5502", d.a["Options"]+" --wal_log_hints=on"
	}
	if bid := a.follower(); bid.GetRefusal() != "it does not run" {
		t.Fatal(bid)
	}
	a.init()
	a.copy(agent.Online)
	first := a.follower()
	a.leader(agent.Online)
	if res := a.leader(agent.Monitor); res.State != agenttest.Online ||
		res.Bid.GetGeneration() != first.GetGeneration()+1 {
		t.Fatalf("promoted: %+v after %v", res, first)
	}
	a.sql("CREATE TABLE t (n text); INSERT INTO t VALUES ('1')")
	a.program("pg_basebackup", "--no-sync", "-c", "fast", "-h", "127.0.0.1", "-p", "5501", "-D", b.a["DataDir"])
	b.copy(agent.Online)
	agenttest.Until(t, "b streams", func() bool { return b.copy(agent.Monitor).Confidence == 100 })

	// A switch loses nothing, and leaves both with the same bid.
	a.sql("INSERT INTO t VALUES ('2')")
	a.leader(agent.Offline)
	if x, y := a.follower(), b.follower(); x.GetPosition() == 0 || x.String() != y.String() {
		t.Fatalf("a bids %v, b %v", x, y)
	}
	if res := a.copy(agent.Monitor); res.State != agenttest.Online || res.Confidence != 50 {
		t.Fatalf("demoted, and without a primary: %+v", res)
	}
	b.leader(agent.Online)
	b.sql("INSERT INTO t VALUES ('3')")
	a.has("1 2 3")

	// A leader dies with a row that its follower lacks. It comes back as a follower with the better bid.
	a.copy(agent.Offline)
	b.sql("INSERT INTO t VALUES ('lost')")
	for _, m := range agenttest.Must(host.Place{Host: r.Host, Group: "web", Resource: "b"}.Members()) {
		_ = m.Signal(unix.SIGKILL)
	}
	b.copy(agent.Clean)
	b.leader(agent.Clean)
	a.copy(agent.Online)
	b.copy(agent.Online)
	if x, y := a.follower(), b.follower(); x.GetGeneration() != y.GetGeneration() ||
		x.GetPosition() >= y.GetPosition() {
		t.Fatalf("a bids %v, b %v", x, y)
	}

	// The other one is promoted all the same. The row stays until somebody allows to discard it.
	a.leader(agent.Online)
	a.sql("INSERT INTO t VALUES ('4')")
	agenttest.Until(t, "b knows that it has diverged", func() bool {
		return strings.HasPrefix(b.follower().GetRefusal(), hasDiverged)
	})
	// A monitor that the primary does not answer at once leaves the diagnosis to the next one.
	agenttest.Until(t, "b names the remedy", func() bool {
		res := b.copy(agent.Monitor)
		if res.State != agenttest.Online {
			t.Fatalf("%+v", res)
		}
		return strings.Contains(res.Message, "set Rewind")
	})
	b.copy(agent.Clean)
	b.copy(agent.Online)
	b.has("1 2 3 lost")
	b.a["Rewind"] = "true"
	a.sql("CHECKPOINT")
	agenttest.Until(t, "b faults", func() bool { return b.copy(agent.Monitor).State == agenttest.Faulted })
	b.copy(agent.Clean)
	b.copy(agent.Online)
	b.has("1 2 3 4")
	b.follower()

	// A clean ends a leader that can't be demoted.
	if err := os.Remove(a.a["DataDir"] + "/PG_VERSION"); err != nil {
		t.Fatal(err)
	}
	a.leader(agent.Clean)
	if res := a.copy(agent.Monitor); res.State != agenttest.Offline {
		t.Fatalf("%+v", res)
	}
}
