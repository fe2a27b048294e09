//go:build long

package lab

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// importCrm imports and applies the text of crmsh. LOCAL in it becomes the parameters that differ between the nodes,
// and DIR in those the node's directory.
func (c *copySite) importCrm(text, local string) {
	var cancel context.CancelFunc
	c.ctx, cancel = context.WithTimeout(c.t.Context(), 10*time.Minute) // its databases start many times
	c.t.Cleanup(cancel)
	own := ""
	for _, node := range c.Nodes() {
		own += " params rule #uname eq " + node + " " + strings.ReplaceAll(local, "DIR", filepath.Join(c.dir, node))
	}
	text = "property stonith-enabled=false\n" + strings.ReplaceAll(text, "LOCAL", own)
	c.must(os.WriteFile(filepath.Join(c.dir, "crm.txt"), []byte(text), 0o600))
	c.shell("n1", "cd "+c.dir+`; holdfast export >new.yaml
		holdfast import pacemaker crm.txt --base new.yaml --keep-agents --accept warning --out imported.yaml
		holdfast apply -f imported.yaml`)
	if c.t.Failed() {
		c.t.FailNow()
	}
}

// Every copy takes commits. None is lost with a node, and after the loss of all only the newest copy begins again.
func TestGaleraAgent(t *testing.T) {
	t.Parallel() // it mostly waits for its database
	c := newCopySite(t, 3, "mysql")
	const socket = "/run/mysqld/mysqld.sock" // the agent's checks ignore its parameter
	c.client = "cd %s; mariadb --no-defaults -N -S " + socket + " shop -e"
	c.shell("n1", "cd "+c.dir+`; small="--innodb-log-file-size=4M --innodb-buffer-pool-size=8M"
		printf "%s;\n" "CREATE DATABASE shop" "CREATE TABLE shop.t (n int PRIMARY KEY)" >setup.sql
		mariadb-install-db --no-defaults --user=mysql --skip-test-db --datadir=$PWD/data --extra-file=$PWD/setup.sql \
			$small >/dev/null
		for i in 1 2 3; do
			cp -a data n$i/
			printf "%s\n" "[mysqld]" wsrep-on=ON wsrep-provider=/usr/lib/galera/libgalera_smm.so binlog-format=row \
				wsrep-node-address=10.77.1.$i wsrep-provider-options=gcache.size=8M skip-name-resolve \
				wsrep-cluster-address=gcomm://10.77.1.1,10.77.1.2,10.77.1.3 >n$i/conf
			printf "%s\n" $small | cut -c3- >>n$i/conf
		done`)
	c.importCrm(`primitive db galera LOCAL params binary=/usr/sbin/mariadbd check_user=root \
  wsrep_cluster_address="gcomm://10.77.1.1,10.77.1.2,10.77.1.3" \
  cluster_host_map="n1:10.77.1.1;n2:10.77.1.2;n3:10.77.1.3" op monitor interval=2s timeout=60s
clone copies db meta promotable=true promoted-max=3
primitive address IPaddr2 params ip=10.77.1.150 cidr_netmask=24 nic=eth0
colocation near inf: address copies:Promoted
order later Mandatory: copies:promote address:start
`, "config=DIR/conf datadir=DIR/data log=DIR/log pid=DIR/pid socket="+socket)
	insert := func(node string, n int) { c.ask(node, fmt.Sprintf(`"INSERT INTO t VALUES (%d)"`, n)) }
	whole := func(rows string) {
		c.awaitScript("n1", "holdfast crm_mon -1 | grep -F '* Promoted: [ n1 n2 n3 ]'") // n1 may have just started
		c.answers(`"SHOW STATUS LIKE 'wsrep_cluster_size'"`, "wsrep_cluster_size 3", c.Nodes()...)
		c.answers(allRows, rows, c.Nodes()...)
	}
	whole("")
	for i, node := range c.Nodes() {
		insert(node, i+1)
	}
	lost := c.site.await("address", "")
	_, err := c.Kill(lost)
	c.must(err)
	insert(c.site.await("address", lost), 4)
	c.must(c.Start(lost))
	whole("1 2 3 4")

	// Only n1 gets the last commit. The agent prefers n3 among equals.
	c.cli("n1", "group", "offline", "address")
	c.cli("n1", "group", "offline", "copies", "--node", "n3")
	c.cli("n1", "group", "offline", "copies", "--node", "n2")
	insert("n1", 5)
	_, err = c.Kill("n1")
	c.must(err)
	c.cli("n2", "group", "online", "copies", "--node", "n2", "--no-wait")
	c.cli("n2", "group", "online", "copies", "--node", "n3", "--no-wait")
	c.awaitCLI("n2", "has not let this copy be promoted", "resource", "show", "db")
	if status := c.cli("n2", "crm_mon", "-1"); strings.Contains(status, "Promoted") {
		t.Fatalf("UNSAFE: a copy serves without the last commit:\n%s", status)
	}
	c.must(c.Start("n1"))
	whole("1 2 3 4 5")
}

// PAF switches, recovers a crashed primary and a crashed standby in place, and fails over.
func TestPAFAgent(t *testing.T) {
	t.Parallel() // it mostly waits for its database
	c := newCopySite(t, 3, "postgres")
	bin := c.makePostgreSQL("wal_retrieve_retry_interval=200ms")
	c.shell("n1", "cd "+c.dir+`; for node in n?; do
		echo "primary_conninfo='host=10.77.1.150 application_name=$node connect_timeout=2'
			unix_socket_directories='$PWD/$node'" >>$node/data/postgresql.conf
		sed -i -e "1i host replication all 10.77.1.${node#n}/32 reject" \
			-e "1i host replication all 10.77.1.150/32 reject" $node/data/pg_hba.conf
		done`)
	c.importCrm(`primitive db pgsqlms LOCAL params bindir=`+bin+` op monitor interval=2s timeout=30s role=Master \
  op promote timeout=90s op demote timeout=120s
ms copies db meta notify=true
primitive address IPaddr2 params ip=10.77.1.150 cidr_netmask=24 nic=eth0
colocation near inf: address copies:Master
order up Mandatory: copies:promote address:start symmetrical=false
order down Mandatory: copies:demote address:stop symmetrical=false
`, "pgdata=DIR/data pghost=DIR")
	const leader = "copies-leader"
	insert := func(node string, n int) { c.ask(node, fmt.Sprintf(`"INSERT INTO t VALUES (%d)"`, n)) }
	eligible := func(nodes ...string) {
		for _, node := range nodes {
			c.awaitScript(node, `test "$(holdfast crm_master -r db -G -q -d 0)" -gt 1`)
		}
	}
	crash := func(node string) {
		c.shell(node, fmt.Sprintf("kill -9 $(head -1 %s/%s/data/postmaster.pid)", c.dir, node))
	}
	first := c.site.await(leader, "")
	c.ask(first, `"CREATE TABLE t (n int); INSERT INTO t VALUES (1)"`)
	c.answers(allRows, "1", c.Nodes()...)
	second, third := c.others(first)[0], c.others(first)[1]
	eligible(second)
	// The cluster hears of a score with that node's next monitor.
	c.awaitScript(first, "holdfast group switch "+leader+" --to "+second+" --dry-run | grep 'online "+leader+" on'")
	c.cli(first, "group", "switch", leader, "--to", second)
	c.shell(second, "grep -q 'Slave received the shutdown checkpoint' /run/holdfast/log/copies.db.log")
	insert(second, 2)
	c.answers(allRows, "1 2", c.Nodes()...)

	crash(third)
	insert(second, 3)
	c.answers(allRows, "1 2 3", c.Nodes()...)

	// No standby gets the next commit, so it survives only if the primary leads again.
	hba := filepath.Join(c.dir, second, "data/pg_hba.conf")
	c.shell(second, "sed -i '1i host replication all all reject' "+hba)
	c.ask(second, `"SELECT pg_reload_conf(), pg_sleep(1)"`)
	c.ask(second, `"SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_replication"`)
	insert(second, 4)
	crash(second)
	c.awaitScript(second, "grep -q 'Recovering old master' /run/holdfast/log/copies.db.log")
	c.answers(`"SELECT pg_is_in_recovery()"`, "f", second)
	c.shell(second, "sed -i 1d "+hba)
	c.ask(second, `"SELECT pg_reload_conf()"`)
	c.answers(allRows, "1 2 3 4", c.Nodes()...)

	eligible(first, third)
	_, err := c.Kill(second)
	c.must(err)
	next := c.site.await(leader, second)
	insert(next, 5)
	c.answers(allRows, "1 2 3 4 5", first, third)

	// The old primary stays down, as under Pacemaker, and does not disturb its successor.
	c.must(c.Start(second))
	c.awaitCLI(next, "db on "+second, "crm_mon", "-1")
	c.awaitCLI(next, "pgsqlms", "resource", "show", "db")
	insert(next, 6)
	if _, err := c.Output(c.ctx, second, "sh", "-c", c.command(second, allRows)); err == nil {
		t.Error("UNSAFE: the old primary answers")
	}
	c.cli(next, "group", "offline", leader)
	c.cli(next, "group", "offline", "copies")
}

// awaitScript waits until a script succeeds on a node.
func (c *copySite) awaitScript(node, script string) {
	for !strings.Contains(c.shell(node, "if "+script+"; then echo yes; fi"), "yes") {
		c.must(retry.Sleep(c.ctx, 200*time.Millisecond))
	}
}
