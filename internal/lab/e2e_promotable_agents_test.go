//go:build long

package lab

import (
	"fmt"
	"testing"
)

// replicates goes through a switch, the loss of the leader and its return. add is a query with a place for a number.
func (c *copySite) replicates(first, add, all string) {
	c.ask(first, fmt.Sprintf(add, 1))
	c.answers(all, "1", c.Nodes()...)
	second := c.others(first)[1]
	c.cli(first, "group", "switch", "leader", "--to", second)
	c.ask(second, fmt.Sprintf(add, 2))
	c.answers(all, "1 2", c.Nodes()...)
	c.awaitCLI(first, "* Promoted: [ "+second+" ]", "crm_mon", "-1")

	_, err := c.Kill(second)
	c.must(err)
	c.ask(c.site.await("leader", second), fmt.Sprintf(add, 3))
	c.answers(all, "1 2 3", c.others(second)...)
	c.must(c.Start(second))
	c.answers(all, "1 2 3", second)
	c.cli(first, "group", "offline", "leader")
	c.cli(first, "group", "offline", "copies")
}

func TestRedisAgent(t *testing.T) {
	t.Parallel() // it mostly waits for its database
	c := newCopySite(t, 3, "redis")
	c.client = "redis-cli -e -s %s/redis.sock"
	c.shell("n1", "cd "+c.dir+`; for node in n?; do
		printf "dir $PWD/$node\nlogfile $PWD/$node/log\nprotected-mode no\nrepl-diskless-sync-delay 0\n" >$node/conf
		done`)
	c.apply("ocf-redis", "", "config: DIR/conf, rundir: DIR", "")
	c.replicates(c.site.await("leader", ""), "RPUSH rows %d", "LRANGE rows 0 -1")
}

func TestMySQLAgent(t *testing.T) {
	t.Parallel() // it mostly waits for its database
	c := newCopySite(t, 3, "mysql")
	c.client = "mariadb --no-defaults -N -S %s/socket shop -e"
	c.shell("n1", "cd "+c.dir+`; small="--innodb-log-file-size=4M --innodb-buffer-pool-size=8M"
		printf "%s;\n" "FLUSH PRIVILEGES" "CREATE DATABASE shop" "CREATE TABLE shop.t (n int PRIMARY KEY)" \
			"CREATE USER copy, copy@localhost" "GRANT ALL ON *.* TO copy, copy@localhost" >setup.sql
		mariadb-install-db --no-defaults --user=mysql --skip-test-db --datadir=$PWD/data --extra-file=$PWD/setup.sql \
			$small >/dev/null
		for i in 1 2 3; do
			cp -a data n$i/
			printf "[mysqld]\nserver-id=$i\nlog-bin=changes\nsync-binlog=1\nskip-name-resolve\n" >n$i/conf
			printf "%s\n" $small | cut -c3- >>n$i/conf
		done`)
	c.apply("ocf-mysql", "binary: /usr/sbin/mariadbd, replication_user: copy, replication_passwd: ''",
		"config: DIR/conf, datadir: DIR/data, log: DIR/log, pid: DIR/pid, socket: DIR/socket", "")
	c.replicates(c.site.await("leader", ""), `"INSERT INTO t VALUES (%d)"`, allRows)
}

// The agent pgsql promotes only the copy that its leader has marked as synchronous.
func TestPgsqlAgent(t *testing.T) {
	c := newCopySite(t, 2, "postgres")
	bin := c.makePostgreSQL("wal_retrieve_retry_interval=200ms")
	c.apply("ocf-pgsql", fmt.Sprintf("pgctl: %[1]s/pg_ctl, psql: %[1]s/psql, rep_mode: sync, node_list: n1 n2, "+
		"master_ip: 10.77.1.150, restore_command: /bin/false, xlog_check_count: 1", bin),
		"pgdata: DIR/data, config: DIR/data/postgresql.conf, tmpdir: DIR/tmp, socketdir: DIR, logfile: DIR/log, "+
			"start_opt: -k DIR",
		"- {name: address, type: IP, attributes: {Address: 10.77.1.150/24, Device: eth0}, requires: [role]}\n")
	first := c.site.await("leader", "")
	second := c.other(first)
	c.awaitCLI(first, "HS:sync", "node", "attribute", "list", "db-status")
	c.ask(first, `"CREATE TABLE t (n int); INSERT INTO t VALUES (1)"`)
	_, err := c.Kill(first)
	c.must(err)
	c.site.await("leader", first)
	c.ask(second, `"INSERT INTO t VALUES (2)"`)
	c.answers(allRows, "1 2", second)

	// The old leader refuses to start, as its agent does under Pacemaker, and the note about it outlives a restart.
	c.must(c.Start(first))
	c.awaitCLI(second, "My data may be inconsistent", "resource", "show", "db")
	if got := c.cli(second, "crm_attribute", "-N", first, "-n", "db-data-status", "-q"); got != "DISCONNECT\n" {
		t.Errorf("UNSAFE: the data of the old leader counts as %q", got)
	}
}
