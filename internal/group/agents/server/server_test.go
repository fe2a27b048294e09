package server

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// testWebServer wants a configuration that serves TEXT at port 8080.
func testWebServer(t *testing.T, r *agenttest.Rig, dir, typ, config string) {
	configure := func(text string) string {
		return agenttest.WriteIn(t, dir, "conf", strings.ReplaceAll(config, "TEXT", text))
	}
	const url = "http://127.0.0.1:8080/"
	a := map[string]string{"ConfigFile": configure("first"), "URL": url, "Expect": "first"}
	says := func(text string) error { return host.AskHTTP(t.Context(), &v1.Check{Http: url, Expect: text}) }
	r.Serves(typ, a, func() {
		if err := says("first"); err != nil {
			t.Fatal(err)
		}
	})

	taken := agenttest.Must(net.Listen("tcp", "127.0.0.1:8080"))
	go func() {
		for c, err := taken.Accept(); err == nil; c, err = taken.Accept() {
			c.Close()
		}
	}()
	r.Fails(typ, agent.Online, a, "exited with status 1")
	taken.Close()
	r.Slowly(typ, agent.Clean, a)

	r.Slowly(typ, agent.Online, a)
	agenttest.WriteIn(t, dir, "conf", "nonsense here;\n")
	r.Fails(typ, agent.Action, a, "status 1")
	r.WantState(typ, a, agenttest.Online)
	configure("second")
	if res := r.Call(agent.Call{Type: typ, Entry: agent.Action, Name: reloadAction, Attributes: a}); res.Err != "" {
		t.Fatalf("reload: %+v", res)
	}
	agenttest.Until(t, "the new answer is a fault", func() bool {
		res := r.Monitor(typ, a)
		return res.State == agenttest.Faulted && strings.Contains(res.Message, `lacks "first"`)
	})
	r.Slowly(typ, agent.Offline, a)

	agenttest.WriteIn(t, dir, "conf", "nonsense here;\n")
	r.Fails(typ, agent.Online, a, "status 1")
	r.Fails(typ, agent.Online, agenttest.With(a, "Program", "/no/such/program"), "is not installed")
	r.WantState(typ, agenttest.With(a, "Program", "/no/such/program"), agenttest.Offline)
}

func TestApache(t *testing.T) {
	if r, dir := agenttest.Alone(t, families...); r != nil {
		agenttest.WriteIn(t, dir, "envvars", "export APACHE_RUN_USER=nobody\n")
		testWebServer(t, r, dir, "Apache", `ServerRoot DIR
ServerName localhost
LoadModule mpm_event_module /usr/lib/apache2/modules/mod_mpm_event.so
LoadModule authz_core_module /usr/lib/apache2/modules/mod_authz_core.so
LoadModule alias_module /usr/lib/apache2/modules/mod_alias.so
User ${APACHE_RUN_USER}
Group nogroup
Listen 127.0.0.1:8080
PidFile DIR/pid
ErrorLog DIR/errors
Redirect / http://TEXT.invalid/
`)
	}
}

func TestNginx(t *testing.T) {
	if r, dir := agenttest.Alone(t, families...); r != nil {
		testWebServer(t, r, dir, "Nginx", `pid DIR/pid; error_log stderr; events {}
http { access_log off; server { listen 127.0.0.1:8080; return 200 TEXT; } }`)
	}
}

func TestHAProxy(t *testing.T) {
	if r, dir := agenttest.Alone(t, families...); r != nil {
		testWebServer(t, r, dir, "HAProxy", `global
  daemon
  maxconn 100
frontend web
  mode http
  timeout client 1m
  bind 127.0.0.1:8080
  http-request return status 200 content-type text/plain string TEXT
`)
	}
}

func TestSamba(t *testing.T) {
	r, dir := agenttest.Alone(t, families...)
	if r == nil {
		return
	}
	config := "[global]\nmap to guest = bad user\nload printers = no\ndisable spoolss = yes\nlog file = DIR/log\n"
	for _, place := range []string{"private dir", "lock directory", "state directory", "cache directory",
		"pid directory", "ncalrpc dir"} {
		config += place + " = DIR\n"
	}
	a := map[string]string{"ConfigFile": agenttest.WriteIn(t, dir, "conf",
		config+"[files]\npath = DIR\nguest ok = yes\n")}
	agenttest.WriteIn(t, dir, "letter", "dear reader")
	defer enforce(t, "usr.sbin.smbd")(`"` + dir + `/{,**}" rwkl, # holdfast: `)
	r.Serves("SambaServer", a, func() {
		got := agenttest.RunAs(t, "root", "smbclient", "-s", a["ConfigFile"], "-U%", "//127.0.0.1/files", "-c",
			"get letter -")
		if !strings.Contains(got, "dear reader") {
			t.Fatal(got)
		}
	})
	r.Fails("SambaServer", agent.Online, agenttest.With(a, "ConfigFile", dir+"/none"), "testparm")
}

func TestMySQL(t *testing.T) {
	r, dir := agenttest.Alone(t, families...)
	if r == nil {
		return
	}
	a := map[string]string{"DataDir": dir + "/data", "Socket": dir + "/run/socket", "Port": "3307",
		"ConfigFile": agenttest.WriteIn(t, dir, "conf",
			"[mysqld]\ninnodb_log_file_size=4M\ninnodb_buffer_pool_size=16M\n")}
	r.Fails("MySQL", agent.Online, a, "is its file system mounted?")
	agenttest.RunAs(t, "root", "mariadb-install-db", "--defaults-file="+a["ConfigFile"], "--datadir="+a["DataDir"],
		"--user=mysql",
		"--skip-name-resolve", "--innodb-flush-method=nosync")
	defer enforce(t, "usr.sbin.mysqld")(`/data/{,**}" rwkl`, `/run/socket" rwkl`, `/run/socket.pid" rwkl`)
	rows := 0
	r.Serves("MySQL", a, func() { // each row outlives a kill
		rows++
		got := agenttest.RunAs(t, "root", "mariadb", "--no-defaults", "--socket="+a["Socket"], "-BNe",
			"USE test; CREATE TABLE IF NOT EXISTS t (n int); INSERT INTO t VALUES (1); SELECT count(*), @@port FROM t")
		if got != fmt.Sprintf("%d\t3307", rows) {
			t.Fatal(got)
		}
		for query, want := range map[string]v1.ResourceState{"SELECT n FROM t": agenttest.Online,
			"SELECT n FROM gone": agenttest.Faulted} {
			check := &v1.Check{Sql: "mysql:///test?socket=" + a["Socket"], Query: query, Expect: "1"}
			res := r.Call(agent.Call{Type: "MySQL", Entry: agent.Monitor, Attributes: a, Checks: []*v1.Check{check}})
			if res.State != want {
				t.Fatalf("%s: %+v", query, res)
			}
		}
	})
}

// startableNamed configures a name server with the zone example.test, which takes signed updates.
func startableNamed(t *testing.T, dir string) (attributes map[string]string, keyFile string) {
	const key = "key \"k\" { algorithm hmac-sha256; secret \"%s\"; };\n"
	keyFile = agenttest.WriteIn(t, dir, "key", fmt.Sprintf(key, "c2VjcmV0IG9mIHRoZSB0ZXN0"))
	agenttest.WriteIn(t, dir, "wrong", fmt.Sprintf(key, "YW5vdGhlciBzZWNyZXQ="))
	agenttest.WriteIn(t, dir, "zone", "$TTL 60\n@ SOA ns admin 1 60 60 60 60\n@ NS ns\nns A 127.0.0.1\n")
	config := agenttest.WriteIn(t, dir, "conf", `include "DIR/key";
options { directory "DIR"; pid-file none; session-keyfile none; recursion no; notify no; dnssec-validation no;
	listen-on port 5300 { 127.0.0.1; }; listen-on-v6 { none; }; };
controls {};
zone "example.test" { type primary; file "zone"; allow-update { key k; }; };`)
	// Where AppArmor confines named, it does so by its path.
	program := filepath.Join(dir, "named")
	if err := os.WriteFile(program, agenttest.Must(os.ReadFile(agenttest.Must(host.Installed("named")))),
		fs.ModePerm); err != nil {
		t.Fatal(err)
	}
	return map[string]string{"ConfigFile": config, "Address": "127.0.0.1:5300", "Query": "example.test",
		"Program": program, "Options": "-n 1"}, keyFile
}

func dig(t *testing.T, name, kind string) string {
	return agenttest.RunAs(t, "root", "dig", "+short", "+tcp", "-p", "5300", "@127.0.0.1", name, kind)
}

func TestNamed(t *testing.T) {
	r, dir := agenttest.Alone(t, families...)
	if r == nil {
		return
	}
	a, _ := startableNamed(t, dir)
	defer enforce(t, "usr.sbin.named")(`"` + dir + `/{,**}" rwkl`)
	r.Serves("Named", a, func() {
		if got := dig(t, "ns.example.test", "A"); got != "127.0.0.1" {
			t.Fatal(got)
		}
	})
	r.Slowly("Named", agent.Online, a)
	if res := r.WantState("Named", agenttest.With(a, "Query", "other.test"),
		agenttest.Faulted); !strings.Contains(res.Message,
		"authority") {
		t.Fatal(res.Message)
	}
	r.Slowly("Named", agent.Offline, a)
	agenttest.WriteIn(t, dir, "conf", "nonsense;")
	r.Fails("Named", agent.Online, a, "nonsense")
}

func TestDNS(t *testing.T) {
	r, dir := agenttest.Alone(t, families...)
	if r == nil {
		return
	}
	named, key := startableNamed(t, dir)
	r.Slowly("Named", agent.Online, named)
	// Two nodes, and a second server that is away.
	n1, n2 := newRig(t, "sessions"), newRig(t, "sessions")
	a1 := map[string]string{"Domain": "example.test", "StealthMasters": "127.0.0.1:5301 127.0.0.1:5300",
		"TSIGKeyFile": key,
		"ResRecord":   "db=192.0.2.1 db=2001:DB8::1 www=db", "OffDelRR": "true"}
	a2 := agenttest.With(a1, "ResRecord", "db=192.0.2.2", "StealthMasters", "127.0.0.1:5300")
	n1.Fails("DNS", agent.Online, agenttest.With(a1, "TSIGKeyFile", dir+"/wrong"), "NOTAUTH")
	n1.WantState("DNS", a1, agenttest.Offline)
	n1.Do("DNS", agent.Online, a1)
	if got := dig(t, "www.example.test", "AAAA"); got != "db.example.test.\n2001:db8::1" {
		t.Fatal(got)
	}
	if res := n1.WantState("DNS", a1, agenttest.Online); res.Confidence != 50 {
		t.Fatalf("a server is away: %+v", res)
	}
	n2.WantState("DNS", a1, agenttest.Offline)

	n2.Do("DNS", agent.Online, a2)
	n1.WantState("DNS", a1, agenttest.Faulted)
	n1.Do("DNS", agent.Clean, a1)
	if got := dig(t, "db.example.test", "A") + dig(t, "db.example.test", "AAAA"); got != "192.0.2.2" {
		t.Fatalf("after the clean of the former node: %s", got)
	}
	r.Slowly("Named", agent.Offline, named)
	n2.WantState("DNS", a2, agenttest.Online)
	n2.Do("DNS", agent.Offline, a2)
	n2.WantState("DNS", a2, agenttest.Offline)
}

func TestNameServerReturnsWithOldRecords(t *testing.T) {
	r, dir := agenttest.Alone(t, families...)
	if r == nil {
		return
	}
	named, key := startableNamed(t, dir)
	r.Slowly("Named", agent.Online, named)
	// The server on port 5301 is away.
	n1 := newRig(t, "sessions")
	a := map[string]string{"Domain": "example.test", "TSIGKeyFile": key, "ResRecord": "db=192.0.2.1",
		"StealthMasters": "127.0.0.1:5300 127.0.0.1:5301"}
	n1.Do("DNS", agent.Online, a)
	r.Slowly("Named", agent.Offline, named)

	returned, _ := startableNamed(t, dir)
	config := string(agenttest.Must(os.ReadFile(returned["ConfigFile"])))
	agenttest.WriteIn(t, dir, "conf", strings.NewReplacer("5300", "5301", `"zone"`, `"old"`).Replace(config))
	agenttest.WriteIn(t, dir, "old", "$TTL 60\n@ SOA ns admin 1 60 60 60 60\n@ NS ns\nns A 127.0.0.1\ndb A 192.0.2.9\n")
	returned["Address"] = "127.0.0.1:5301"
	r.Slowly("Named", agent.Online, returned)
	n1.WantState("DNS", a, agenttest.Online)
	got := agenttest.RunAs(t, "root", "dig", "+short", "+tcp", "-p", "5301", "@127.0.0.1", "db.example.test")
	if got != "192.0.2.1" {
		t.Errorf("the server that has returned answers %s", got)
	}
	r.Slowly("Named", agent.Offline, returned)
}
