package agents

import (
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// alone runs the calling test beside others, in a network of its own that has only a loopback card. In there it
// returns a rig and a directory that all users can enter; outside, nil.
func alone(t *testing.T) (*rig, string) {
	t.Helper()
	if t.Parallel(); !inNetwork(t) {
		return nil, ""
	}
	if err := netlink.LinkSetUp(must(netlink.LinkByName("lo"))); err != nil {
		t.Fatal(err)
	}
	dir := must(os.MkdirTemp("", "agent"))
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return newRig(t, "cgroups"), dir
}

// writeIn writes a file in which DIR stands for its directory.
func writeIn(t *testing.T, dir, name, content string) string {
	t.Helper()
	file := filepath.Join(dir, name)
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(content, "DIR", dir)), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

// runAs runs a program that must succeed.
func runAs(t *testing.T, user string, argv ...string) string {
	t.Helper()
	out, err := commandAs(t, user, argv...).CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", argv, err, out)
	}
	return strings.TrimSpace(string(out))
}

func commandAs(t *testing.T, user string, argv ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), must(installed(argv[0])), argv[1:]...)
	cmd.Dir, cmd.Env = "/", []string{defaultPath, "LANG=C.UTF-8"}
	if user != "root" {
		owner, _, err := credential(user)
		if err != nil {
			t.Fatal(err)
		}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: owner}
	}
	return cmd
}

func with(a map[string]string, pairs ...string) map[string]string {
	a = maps.Clone(a)
	for i := 0; i < len(pairs); i += 2 {
		a[pairs[i]] = pairs[i+1]
	}
	return a
}

// slowly is do with time for a busy machine.
func (r *rig) slowly(typ string, e agent.EntryPoint, a map[string]string) {
	r.t.Helper()
	if res := r.call(agent.Call{Type: typ, Entry: e, Attributes: a, Timeout: 50 * time.Second}); res.Err != "" {
		r.t.Fatalf("%s: %+v", e, res)
	}
}

// fails wants an entry point to fail with these words.
func (r *rig) fails(typ string, e agent.EntryPoint, a map[string]string, words string) {
	r.t.Helper()
	res := r.call(agent.Call{Type: typ, Entry: e, Attributes: a, Name: reloadAction})
	if res.Err == "" || !strings.Contains(res.Err+res.LastWords, words) {
		r.t.Fatalf("%s should fail with %q: %+v", e, words, res)
	}
}

func (r *rig) signalAll(by unix.Signal) {
	r.t.Helper()
	for range 2 { // the first round may miss a child that is being born
		for _, m := range r.members() {
			_ = m.signal(by)
		}
	}
}

// serves takes a server through its life and through the faults that all servers have. use does what a client does.
func (r *rig) serves(typ string, a map[string]string, use func()) {
	t := r.t
	t.Helper()
	r.wantState(typ, a, isOffline)
	drill := agent.Call{Type: typ, Entry: agent.Action, Name: agent.DrillAction, Attributes: a}
	if res := r.call(drill); res.Err != "" {
		t.Fatalf("drill: %+v", res)
	}
	r.slowly(typ, agent.Online, a)
	use() // at once: online has waited
	r.slowly(typ, agent.Online, a)
	if res := r.watchState(typ, a, isOnline); res.Watched || !res.WatchedPartly {
		t.Fatalf("its process is to be watched, and it is to be asked all the same: %+v", res)
	}

	var res agent.Result
	for try := 0; res.State != isFaulted && try < 100; try++ { // threads do not all stop at once
		r.signalAll(unix.SIGSTOP)
		res = r.call(agent.Call{Type: typ, Entry: agent.Monitor, Attributes: a, Timeout: 3 * time.Second})
	}
	if res.State != isFaulted || !strings.Contains(res.Message, "no answer within") {
		t.Fatalf("hung: %+v", res)
	}
	r.slowly(typ, agent.Clean, a)
	r.wantState(typ, a, isOffline)

	r.slowly(typ, agent.Online, a)
	use()
	r.watchState(typ, a, isOnline)
	r.signalAll(unix.SIGKILL)
	r.notice()
	until(t, "its death is seen", func() bool { return r.monitor(typ, a).State != isOnline })
	r.slowly(typ, agent.Clean, a)

	r.slowly(typ, agent.Online, a)
	use()
	r.reopen()
	r.wantState(typ, a, isOnline)
	if res := r.call(agent.Call{Type: typ, Entry: agent.Offline, Attributes: a,
		Timeout: 50 * time.Second}); res.Err+res.KilledAfter != "" {
		t.Fatalf("offline: %+v", res)
	}
	if r.wantState(typ, a, isOffline); len(r.members()) > 0 {
		t.Fatalf("processes are left: %v", r.members())
	}
}

// testWebServer wants a configuration that serves TEXT at port 8080.
func testWebServer(t *testing.T, r *rig, dir, typ, config string) {
	configure := func(text string) string { return writeIn(t, dir, "conf", strings.ReplaceAll(config, "TEXT", text)) }
	const url = "http://127.0.0.1:8080/"
	a := map[string]string{"ConfigFile": configure("first"), "URL": url, "Expect": "first"}
	says := func(text string) error { return askHTTP(t.Context(), &v1.Check{Http: url, Expect: text}) }
	r.serves(typ, a, func() {
		if err := says("first"); err != nil {
			t.Fatal(err)
		}
	})

	taken := must(net.Listen("tcp", "127.0.0.1:8080"))
	go func() {
		for c, err := taken.Accept(); err == nil; c, err = taken.Accept() {
			c.Close()
		}
	}()
	r.fails(typ, agent.Online, a, "exited with status 1")
	taken.Close()
	r.slowly(typ, agent.Clean, a)

	r.slowly(typ, agent.Online, a)
	writeIn(t, dir, "conf", "nonsense here;\n")
	r.fails(typ, agent.Action, a, "status 1")
	r.wantState(typ, a, isOnline)
	configure("second")
	if res := r.call(agent.Call{Type: typ, Entry: agent.Action, Name: reloadAction, Attributes: a}); res.Err != "" {
		t.Fatalf("reload: %+v", res)
	}
	until(t, "the new answer is a fault", func() bool {
		res := r.monitor(typ, a)
		return res.State == isFaulted && strings.Contains(res.Message, `lacks "first"`)
	})
	r.slowly(typ, agent.Offline, a)

	writeIn(t, dir, "conf", "nonsense here;\n")
	r.fails(typ, agent.Online, a, "status 1")
	r.fails(typ, agent.Online, with(a, "Program", "/no/such/program"), "is not installed")
	r.wantState(typ, with(a, "Program", "/no/such/program"), isOffline)
}

func TestApache(t *testing.T) {
	if r, dir := alone(t); r != nil {
		writeIn(t, dir, "envvars", "export APACHE_RUN_USER=nobody\n")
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
	if r, dir := alone(t); r != nil {
		testWebServer(t, r, dir, "Nginx", `pid DIR/pid; error_log stderr; events {}
http { access_log off; server { listen 127.0.0.1:8080; return 200 TEXT; } }`)
	}
}

func TestHAProxy(t *testing.T) {
	if r, dir := alone(t); r != nil {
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
	r, dir := alone(t)
	if r == nil {
		return
	}
	config := "[global]\nmap to guest = bad user\nload printers = no\ndisable spoolss = yes\nlog file = DIR/log\n"
	for _, place := range []string{"private dir", "lock directory", "state directory", "cache directory",
		"pid directory", "ncalrpc dir"} {
		config += place + " = DIR\n"
	}
	a := map[string]string{"ConfigFile": writeIn(t, dir, "conf", config+"[files]\npath = DIR\nguest ok = yes\n")}
	writeIn(t, dir, "letter", "dear reader")
	r.serves("SambaServer", a, func() {
		got := runAs(t, "root", "smbclient", "-s", a["ConfigFile"], "-U%", "//127.0.0.1/files", "-c", "get letter -")
		if !strings.Contains(got, "dear reader") {
			t.Fatal(got)
		}
	})
	r.fails("SambaServer", agent.Online, with(a, "ConfigFile", dir+"/none"), "testparm")
}

func TestMySQL(t *testing.T) {
	r, dir := alone(t)
	if r == nil {
		return
	}
	a := map[string]string{"DataDir": dir + "/data", "Socket": dir + "/run/socket", "Port": "3307",
		"ConfigFile": writeIn(t, dir, "conf", "[mysqld]\ninnodb_log_file_size=4M\ninnodb_buffer_pool_size=16M\n")}
	r.fails("MySQL", agent.Online, a, "is its file system mounted?")
	runAs(t, "root", "mariadb-install-db", "--defaults-file="+a["ConfigFile"], "--datadir="+a["DataDir"],
		"--user=mysql",
		"--skip-name-resolve", "--innodb-flush-method=nosync")
	rows := 0
	r.serves("MySQL", a, func() { // each row outlives a kill
		rows++
		got := runAs(t, "root", "mariadb", "--no-defaults", "--socket="+a["Socket"], "-BNe",
			"USE test; CREATE TABLE IF NOT EXISTS t (n int); INSERT INTO t VALUES (1); SELECT count(*), @@port FROM t")
		if got != fmt.Sprintf("%d\t3307", rows) {
			t.Fatal(got)
		}
		for query, want := range map[string]v1.ResourceState{"SELECT n FROM t": isOnline,
			"SELECT n FROM gone": isFaulted} {
			check := &v1.Check{Sql: "mysql:///test?socket=" + a["Socket"], Query: query, Expect: "1"}
			res := r.call(agent.Call{Type: "MySQL", Entry: agent.Monitor, Attributes: a, Checks: []*v1.Check{check}})
			if res.State != want {
				t.Fatalf("%s: %+v", query, res)
			}
		}
	})
}

// startableNamed configures a name server with the zone example.test, which takes signed updates.
func startableNamed(t *testing.T, dir string) (attributes map[string]string, keyFile string) {
	const key = "key \"k\" { algorithm hmac-sha256; secret \"%s\"; };\n"
	keyFile = writeIn(t, dir, "key", fmt.Sprintf(key, "c2VjcmV0IG9mIHRoZSB0ZXN0"))
	writeIn(t, dir, "wrong", fmt.Sprintf(key, "YW5vdGhlciBzZWNyZXQ="))
	writeIn(t, dir, "zone", "$TTL 60\n@ SOA ns admin 1 60 60 60 60\n@ NS ns\nns A 127.0.0.1\n")
	config := writeIn(t, dir, "conf", `include "DIR/key";
options { directory "DIR"; pid-file none; session-keyfile none; recursion no; notify no; dnssec-validation no;
	listen-on port 5300 { 127.0.0.1; }; listen-on-v6 { none; }; };
controls {};
zone "example.test" { type primary; file "zone"; allow-update { key k; }; };`)
	// Where AppArmor confines named, it does so by its path.
	program := filepath.Join(dir, "named")
	if err := os.WriteFile(program, must(os.ReadFile(must(installed("named")))), fs.ModePerm); err != nil {
		t.Fatal(err)
	}
	return map[string]string{"ConfigFile": config, "Address": "127.0.0.1:5300", "Query": "example.test",
		"Program": program, "Options": "-n 1"}, keyFile
}

func dig(t *testing.T, name, kind string) string {
	return runAs(t, "root", "dig", "+short", "+tcp", "-p", "5300", "@127.0.0.1", name, kind)
}

func TestNamed(t *testing.T) {
	r, dir := alone(t)
	if r == nil {
		return
	}
	a, _ := startableNamed(t, dir)
	r.serves("Named", a, func() {
		if got := dig(t, "ns.example.test", "A"); got != "127.0.0.1" {
			t.Fatal(got)
		}
	})
	r.slowly("Named", agent.Online, a)
	if res := r.wantState("Named", with(a, "Query", "other.test"), isFaulted); !strings.Contains(res.Message,
		"authority") {
		t.Fatal(res.Message)
	}
	r.slowly("Named", agent.Offline, a)
	writeIn(t, dir, "conf", "nonsense;")
	r.fails("Named", agent.Online, a, "nonsense")
}

func TestDNS(t *testing.T) {
	r, dir := alone(t)
	if r == nil {
		return
	}
	named, key := startableNamed(t, dir)
	r.slowly("Named", agent.Online, named)
	// Two nodes, and a second server that is away.
	n1, n2 := newRig(t, "sessions"), newRig(t, "sessions")
	a1 := map[string]string{"Domain": "example.test", "StealthMasters": "127.0.0.1:5301 127.0.0.1:5300",
		"TSIGKeyFile": key,
		"ResRecord":   "db=192.0.2.1 db=2001:DB8::1 www=db", "OffDelRR": "true"}
	a2 := with(a1, "ResRecord", "db=192.0.2.2", "StealthMasters", "127.0.0.1:5300")
	n1.fails("DNS", agent.Online, with(a1, "TSIGKeyFile", dir+"/wrong"), "NOTAUTH")
	n1.wantState("DNS", a1, isOffline)
	n1.do("DNS", agent.Online, a1)
	if got := dig(t, "www.example.test", "AAAA"); got != "db.example.test.\n2001:db8::1" {
		t.Fatal(got)
	}
	if res := n1.wantState("DNS", a1, isOnline); res.Confidence != 50 {
		t.Fatalf("a server is away: %+v", res)
	}
	n2.wantState("DNS", a1, isOffline)

	n2.do("DNS", agent.Online, a2)
	n1.wantState("DNS", a1, isFaulted)
	n1.do("DNS", agent.Clean, a1)
	if got := dig(t, "db.example.test", "A") + dig(t, "db.example.test", "AAAA"); got != "192.0.2.2" {
		t.Fatalf("after the clean of the former node: %s", got)
	}
	r.slowly("Named", agent.Offline, named)
	n2.wantState("DNS", a2, isOnline)
	n2.do("DNS", agent.Offline, a2)
	n2.wantState("DNS", a2, isOffline)
}
