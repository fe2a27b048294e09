package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

func (s *site) applyText(node, text string) {
	s.t.Helper()
	file := filepath.Join(s.t.TempDir(), "groups.yaml")
	s.must(os.WriteFile(file, []byte(text), 0o600))
	s.cli(node, "apply", "-f", file)
}

// awaitResource waits until a resource has a state on a node, with these words in its message.
func (s *site) awaitResource(node, group, name string, state v1.ResourceState, words string) {
	s.t.Helper()
	for {
		out := s.cli(node, "resource", "show", name)
		for line := range strings.Lines(strings.ToUpper(out)) {
			if f := strings.Fields(line); len(f) > 1 && f[0] == strings.ToUpper(node) &&
				"RESOURCE_STATE_"+f[1] == state.String() && strings.Contains(line, strings.ToUpper(words)) {
				return
			}
		}
		if pause(s.ctx, 100*time.Millisecond) != nil {
			s.t.Fatalf("%s of %s is not %s on %s with %q:\n%s", name, group, state, node, words, out)
		}
	}
}

// PostgreSQL with a copy on each node keeps each commit over a switch and the loss of its leader.
func TestLeaderGroup(t *testing.T) {
	r := newReader(t, Options{})
	dir, err := os.MkdirTemp("", "copies")
	r.must(err)
	t.Cleanup(func() {
		for _, node := range r.Nodes() {
			_, _ = r.Kill(node)
		}
		os.RemoveAll(dir)
	})
	bins, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(bins) == 0 {
		t.Fatal("PostgreSQL is not installed")
	}
	asPostgres := "cd /; setpriv --reuid=postgres --regid=postgres --clear-groups " + bins[len(bins)-1]
	r.shell("n1", fmt.Sprintf(`chown postgres %[1]s; %[2]s/initdb -N -A trust --wal-segsize=1 %[1]s/n1
		printf 'host all all all trust\nhost replication all all trust\n' >>%[1]s/n1/pg_hba.conf
		printf "listen_addresses='*'\nsynchronous_standby_names='ANY 1 (*)'\n" >>%[1]s/n1/postgresql.conf
		echo wal_keep_size=64MB >>%[1]s/n1/postgresql.conf
		cp -a %[1]s/n1 %[1]s/n2; cp -a %[1]s/n1 %[1]s/n3`, dir, asPostgres))
	var hosts, local []string
	for _, n := range r.rec.Plan.Nodes {
		hosts = append(hosts, n.Ports[0].Address.Addr().String())
		local = append(local, fmt.Sprintf("%[1]s: {DataDir: %[2]s/%[1]s, SocketDir: %[2]s/%[1]s}", n.Name, dir))
	}
	r.applyText("n1", fmt.Sprintf(`
kind: Group
name: copies
parallel: true
systemList: [n1, n2, n3]
autoStartList: [n1, n2, n3]
resources:
- name: pg
  type: PostgreSQL
  attributes: {LeaderHosts: %s, Rewind: true, Options: --fsync=off --shared_buffers=8MB}
  nodeAttributes: {%s}
  checks: [{tcp: "127.0.0.1:5432"}]
  limits: {monitorInterval: 2s}
---
kind: Group
name: leader
systemList: [n1, n2, n3]
autoStartList: [n1, n2, n3]
dependsOn: [{group: copies}]
resources:
- {name: role, type: Leader, attributes: {Resource: pg}}
`, strings.Join(hosts, " "), strings.Join(local, ", ")))
	sql := func(node, query string) string {
		return strings.TrimSpace(r.shell(node,
			fmt.Sprintf(`%s/psql -XAtq -h %s/%s -c "%s"`, asPostgres, dir, node, query)))
	}
	const rows = "SELECT string_agg(n, ' ' ORDER BY n) FROM t"

	first := r.site.await("leader", "")
	sql(first, "CREATE TABLE t (n text); INSERT INTO t VALUES ('1')")
	second, third := r.others(first)[0], r.others(first)[1]
	r.cli(first, "group", "switch", "leader", "--to", second)
	sql(second, "INSERT INTO t VALUES ('2')")

	// Only the last node of the list gets the next commit, so that one must lead next.
	r.cli(second, "group", "offline", "copies", "--node", first)
	sql(second, "INSERT INTO t VALUES ('3')")
	_, err = r.Kill(second)
	r.must(err)
	r.awaitCLI(third, "of the 2 copies that MinCandidates asks for", "group", "show", "leader")
	r.cli(third, "group", "online", "copies", "--node", first)
	if now := r.site.await("leader", second); now != third {
		t.Fatalf("UNSAFE: %s leads, and only %s has all commits", now, third)
	}
	sql(third, "INSERT INTO t VALUES ('4')")

	r.must(r.Start(second))
	r.awaitResource(second, "copies", "pg", v1.ResourceState_RESOURCE_STATE_ONLINE, "")
	for _, node := range r.Nodes() {
		for got := ""; got != "1 2 3 4"; r.pause(100 * time.Millisecond) {
			out, _ := r.Output(r.ctx, node, "sh", "-c",
				fmt.Sprintf(`%s/psql -XAtq -h %s/%s -c "%s"`, asPostgres, dir, node, rows))
			got = strings.TrimSpace(string(out))
		}
		if follows := sql(node, "SELECT pg_is_in_recovery()") == "t"; follows == (node == third) {
			t.Errorf("UNSAFE: %s leads, and %s is in recovery: %v", third, node, follows)
		}
	}
}

// The types that watch parts of the cluster follow the loss of those parts.
func TestClusterPartsAsResources(t *testing.T) {
	r := newReader(t, Options{Nodes: 2, Arbiters: 1})
	const online, faulted = v1.ResourceState_RESOURCE_STATE_ONLINE, v1.ResourceState_RESOURCE_STATE_FAULTED
	r.applyText("n1", `
kind: Group
name: parts
parallel: true
systemList: [n1, n2]
resources:
- {name: points, type: CoordPoint, critical: false, limits: {monitorInterval: 1s, offlineMonitorInterval: 1s}}
- {name: mail, type: NotifierMngr, critical: false, limits: {monitorInterval: 1s, offlineMonitorInterval: 1s}}
`)
	r.awaitResource("n1", "parts", "mail", faulted, "has no notifiers")
	r.must(r.AddPoints(r.ctx))
	r.awaitResource("n1", "parts", "points", online, "")
	_, err := r.Kill(r.Arbiters()[0])
	r.must(err)
	r.awaitResource("n1", "parts", "points", faulted, "")
	r.must(r.Start(r.Arbiters()[0]))
	r.awaitResource("n1", "parts", "points", online, "")
}

// The other cluster of a RemoteGroup is this one, reached as any other is: by TLS, with the certificate of a user.
func TestRemoteGroup(t *testing.T) {
	r := newReader(t, Options{Nodes: 2})
	const online, offline = v1.ResourceState_RESOURCE_STATE_ONLINE, v1.ResourceState_RESOURCE_STATE_OFFLINE
	r.cli("n1", "user", "add", "neighbour", "--role", "operator")
	r.cli("n1", "cluster", "client", "neighbour", "--authority", filepath.Join(r.Dir(), "authority"), "--out",
		r.home+"/key")
	r.applyText("n1", fmt.Sprintf(`
kind: Group
name: far
systemList: [n2]
resources: [{name: file, type: FileOnOff, attributes: {PathName: %[1]s/file}}]
---
kind: Group
name: near
systemList: [n1, n2]
autoFailOver: 0
resources:
- name: remote
  type: RemoteGroup
  attributes: {IpAddress: "%[2]s:1 %[2]s:7946", GroupName: far, CredentialsDir: %[1]s/key, ControlMode: OnOff}
  limits: {monitorInterval: 1s}
`, r.home, r.rec.Plan.Nodes[1].Ports[0].Address.Addr()))
	r.awaitResource("n2", "far", "file", offline, "")
	for _, node := range r.Nodes() {
		r.awaitResource(node, "near", "remote", offline, "")
	}
	r.cli("n1", "group", "online", "near", "--node", "n1")
	r.awaitResource("n2", "far", "file", online, "")
	r.cli("n1", "group", "offline", "near")
	r.awaitResource("n2", "far", "file", offline, "")
	r.cli("n1", "group", "online", "near", "--node", "n1")
	r.cli("n1", "group", "offline", "far")
	r.awaitResource("n1", "near", "remote", v1.ResourceState_RESOURCE_STATE_FAULTED,
		"is not online in the other cluster")
}
