package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// A copySite runs a copy of a database on each node, in the groups copies and leader.
type copySite struct {
	*reader
	// dir has a directory for each node, which the database's user can reach.
	dir string
	// client is a command line that lacks only a query. %[1]s is the node's directory.
	client string
	// election has further attributes of the Leader, each after a comma.
	election string
}

func newCopySite(t *testing.T, nodes int, user string) *copySite {
	c := &copySite{reader: newReader(t, Options{Nodes: nodes, Arbiters: 3 - nodes})}
	if nodes == 2 {
		c.must(c.AddPoints(c.ctx))
	}
	var err error
	c.dir, err = os.MkdirTemp("", "copies")
	c.must(err)
	t.Cleanup(func() {
		for _, node := range c.Nodes() {
			if t.Failed() {
				out, _ := c.Output(c.ctx, node, "sh", "-c", "tail -n 40 /run/holdfast/log/* "+c.dir+"/*/log")
				t.Logf("logs of %s:\n%s", node, out)
			}
			_, _ = c.Kill(node)
		}
		os.RemoveAll(c.dir)
	})
	c.shell("n1", fmt.Sprintf("cd %s; mkdir %s; chown -R %s .", c.dir, strings.Join(c.Nodes(), " "), user))
	return c
}

// apply the groups. In local, which has the attributes that differ, DIR is the node's directory.
func (c *copySite) apply(kind, attributes, local, more string) {
	types := ""
	if agent, ok := strings.CutPrefix(kind, "ocf-"); ok {
		types = c.shell("n1", "holdfast type import-ocf heartbeat:"+agent+" 2>/dev/null") + "---\n"
	}
	var all []string
	for _, node := range c.Nodes() {
		all = append(all, node+": {"+strings.ReplaceAll(local, "DIR", filepath.Join(c.dir, node))+"}")
	}
	c.applyText("n1", types+fmt.Sprintf(`
kind: Group
name: copies
parallel: true
systemList: [%[1]s]
autoStartList: [%[1]s]
resources:
- {name: db, type: %s, attributes: {%s}, nodeAttributes: {%s}, limits: {monitorInterval: 2s}}
---
kind: Group
name: leader
systemList: [%[1]s]
autoStartList: [%[1]s]
dependsOn: [{group: copies}]
resources:
- {name: role, type: Leader, attributes: {Resource: db%[6]s}, limits: {offlineMonitorInterval: 2s}}
%[5]s`, strings.Join(c.Nodes(), ", "), kind, attributes, strings.Join(all, ", "), more, c.election))
	if c.t.Failed() {
		c.t.FailNow()
	}
}

func (c *copySite) command(node, query string) string {
	return "cd /; " + fmt.Sprintf(c.client, filepath.Join(c.dir, node)) + " " + query
}

func (c *copySite) ask(node, query string) string {
	return strings.TrimSpace(c.shell(node, c.command(node, query)))
}

// answers waits until the copies on these nodes give an answer.
func (c *copySite) answers(query, want string, nodes ...string) {
	c.t.Helper()
	for _, node := range nodes {
		for {
			out, err := c.Output(c.ctx, node, "sh", "-c", c.command(node, query))
			if strings.Join(strings.Fields(string(out)), " ") == want {
				break
			}
			if retry.Sleep(c.ctx, 200*time.Millisecond) != nil {
				c.t.Fatalf("%s answers %s with %q, not %q: %v", node, query, out, want, err)
			}
		}
	}
}

// makePostgreSQL makes one database, and copies it to all nodes. It returns the directory of the programs.
func (c *copySite) makePostgreSQL(settings string) string {
	bins, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(bins) == 0 {
		c.t.Fatal("PostgreSQL is not installed")
	}
	bin := bins[len(bins)-1]
	as := "setpriv --reuid=postgres --regid=postgres --clear-groups " + bin
	c.client = as + "/psql -XAtq -h %s -c"
	c.shell("n1", fmt.Sprintf(`cd %s; %s/initdb -N -A trust --wal-segsize=1 data
		printf 'host all all all trust\nhost replication all all trust\n' >>data/pg_hba.conf
		sed -i /^unix_socket_directories/d data/postgresql.conf
		printf "listen_addresses='*'\nwal_keep_size=64MB\nfsync=off\nshared_buffers=8MB\n%s\n" >>data/postgresql.conf
		for node in n?; do cp -a data $node/; done`, c.dir, as, settings))
	return bin
}

const allRows = `"SELECT n FROM t ORDER BY n"`

// The bundled type keeps each commit over a switch and the loss of its leader, which then follows.
func TestLeaderGroup(t *testing.T) {
	c := newCopySite(t, 3, "postgres")
	c.makePostgreSQL("synchronous_standby_names='ANY 1 (*)'")
	c.apply("PostgreSQL", "LeaderHosts: n1 n2 n3, Rewind: true", "DataDir: DIR/data, SocketDir: DIR", "")
	first := c.site.await("leader", "")
	c.ask(first, `"CREATE TABLE t (n int); INSERT INTO t VALUES (1)"`)
	second, third := c.others(first)[0], c.others(first)[1]
	c.cli(first, "group", "switch", "leader", "--to", second)
	c.ask(second, `"INSERT INTO t VALUES (2)"`)

	// Only the third node gets the next commit. Its bid is enough once the cluster has noted that.
	c.cli(second, "group", "offline", "copies", "--node", first)
	c.ask(second, `"INSERT INTO t VALUES (3)"`)
	c.awaitCLI(second, third+" leads and no commit is lost", "group", "show", "leader")
	_, err := c.Kill(second)
	c.must(err)
	if now := c.site.await("leader", second); now != third {
		t.Fatalf("UNSAFE: %s leads, and only %s has all commits", now, third)
	}
	c.awaitCLI(third, "wait for a follower", "status")
	c.cli(third, "group", "online", "copies", "--node", first)
	c.ask(third, `"INSERT INTO t VALUES (4)"`)

	c.must(c.Start(second))
	c.answers(allRows, "1 2 3 4", c.Nodes()...)
	c.answers(`"SELECT pg_is_in_recovery()"`, "t", first, second)
}

// Two nodes begin with one database. The follower takes over only while it is known to have each commit.
func TestSynchronousPair(t *testing.T) {
	t.Parallel() // it mostly waits for its database
	c := newCopySite(t, 2, "postgres")
	c.makePostgreSQL("")
	c.shell("n1", "rm -r "+c.dir+"/n2/data")
	c.election = ", Replication: synchronous"
	c.apply("PostgreSQL", "LeaderHosts: n1 n2, Rewind: true, Reclone: true", "DataDir: DIR/data, SocketDir: DIR", "")
	c.awaitCLI("n1", "if n1 fails, n2 leads and no commit is lost", "group", "show", "leader")
	c.ask("n1", `"CREATE TABLE t (n int); INSERT INTO t VALUES (1)"`)
	_, err := c.Kill("n1")
	c.must(err)
	c.site.await("leader", "n1")
	c.ask("n2", `"INSERT INTO t VALUES (2)"`)

	c.must(c.Start("n1"))
	c.awaitCLI("n2", "if n2 fails, n1 leads and no commit is lost", "group", "show", "leader")
	c.cli("n2", "group", "offline", "copies", "--node", "n1")
	c.ask("n2", `"INSERT INTO t VALUES (3)"`)
	_, err = c.Kill("n2")
	c.must(err)
	c.cli("n1", "group", "online", "copies", "--node", "n1")
	c.awaitCLI("n1", "since n2 had no synchronous follower", "group", "show", "leader")
	c.must(c.Start("n2"))
	c.answers(allRows, "1 2 3", c.Nodes()...)

	// A leader that loses its data is replaced at once, and made anew.
	c.awaitCLI("n1", "leads and no commit is lost", "group", "show", "leader")
	lost := c.site.await("leader", "")
	c.shell(lost, fmt.Sprintf("cd %s/%s; pid=$(head -1 data/postmaster.pid); mv data gone; kill -9 $pid", c.dir, lost))
	c.ask(c.site.await("leader", lost), `"INSERT INTO t VALUES (4)"`)
	c.answers(allRows, "1 2 3 4", c.Nodes()...)
}
