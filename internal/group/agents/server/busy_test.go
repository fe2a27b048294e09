package server

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// crowd opens connections that send the beginning of a request and no more.
func crowd(t *testing.T, network, address, words string, n int) (leave func()) {
	var all []net.Conn
	for range n {
		if c, err := net.DialTimeout(network, address, time.Second); err == nil {
			_, _ = io.WriteString(c, words)
			all = append(all, c)
		}
	}
	leave = func() {
		for _, c := range all {
			c.Close()
		}
	}
	t.Cleanup(leave)
	return leave
}

// hasUnread says whether connections or bytes wait for the server on a port.
func hasUnread(r *agenttest.Rig, port uint16) bool {
	waits := func(s TCPSocket) bool { return s.local.Port() == port && s.unread }
	return slices.ContainsFunc(tcpTable(r.Members()[0].Pid), waits)
}

// glance is a monitor with little patience.
func glance(r *agenttest.Rig, typ string, a map[string]string, checks ...*v1.Check) agent.Result {
	return r.Call(agent.Call{Type: typ, Entry: agent.Monitor, Attributes: a, Checks: checks, Timeout: 4 * time.Second})
}

// busyNotDead wants a server to be busy while it is full, faulted while it is frozen as well, and then well again.
func busyNotDead(r *agenttest.Rig, typ string, a map[string]string, words string, fill func() (leave func())) {
	r.T.Helper()
	var leaves []func()
	var res agent.Result
	// After a reload, old workers may take some of the clients.
	for !strings.Contains(res.Message, words) && res.State != agenttest.Faulted && len(leaves) < 10 {
		leaves = append(leaves, fill())
		res = glance(r, typ, a)
	}
	if res.State != agenttest.Online || res.Confidence != host.BusyConfidence || !strings.Contains(res.Message, words) {
		r.T.Fatalf("full: %+v", res)
	}
	r.SignalAll(unix.SIGSTOP)
	agenttest.Until(r.T, "it is stopped", func() bool { return runState(r.Members()[0].Pid) == 'T' })
	if res := glance(r, typ, a); res.State != agenttest.Faulted {
		r.T.Fatalf("full and frozen: %+v", res)
	}
	r.SignalAll(unix.SIGCONT)
	for _, leave := range leaves {
		leave()
	}
	agenttest.Until(r.T, "it has room again", func() bool {
		res := r.Monitor(typ, a)
		return res.State == agenttest.Online && res.Confidence == 0
	})
}

// explains wants the reason itself, not only the end of the log, to have these words.
func explains(r *agenttest.Rig, typ string, e agent.EntryPoint, a map[string]string, words string) {
	r.T.Helper()
	res := r.Call(agent.Call{Type: typ, Entry: e, Attributes: a, Name: reloadAction, Timeout: 50 * time.Second})
	if !strings.Contains(strings.ToLower(res.Err), words) {
		r.T.Fatalf("%s should fail with %q: %+v", e, words, res)
	}
}

// testFullWebServer wants a configuration for port 8080, and the line that adds an ADDRESS in place of MORE.
func testFullWebServer(t *testing.T, r *agenttest.Rig, dir, typ, config, listen, limit string) {
	configure := func(address string) string {
		more := ""
		if address != "" {
			more = strings.ReplaceAll(listen, "ADDRESS", address)
		}
		return agenttest.WriteIn(t, dir, "conf", strings.ReplaceAll(config, "MORE", more))
	}
	a := map[string]string{"ConfigFile": configure("127.0.0.1:8081"), "URL": "http://127.0.0.1:8080/"}
	taken := agenttest.Must(net.Listen("tcp", "127.0.0.1:8081"))
	explains(r, typ, agent.Online, a, "address already in use")
	r.Slowly(typ, agent.Clean, a)

	configure("")
	r.Slowly(typ, agent.Online, a)
	for address, words := range map[string]string{
		"127.0.0.1:8081": "address already in use", "192.0.2.1:8080": "cannot assign requested address",
	} {
		configure(address)
		explains(r, typ, agent.Action, a, words)
		r.WantState(typ, a, agenttest.Online)
	}
	taken.Close()
	configure("127.0.0.1:8081")
	if res := r.Call(agent.Call{Type: typ, Entry: agent.Action, Name: reloadAction, Attributes: a}); res.Err != "" {
		t.Fatalf("reload: %+v", res)
	}
	r.WantState(typ, agenttest.With(a, "URL", "http://127.0.0.1:8081/"), agenttest.Online)

	if res := glance(r, typ, agenttest.With(a, "URL", a["URL"]+"later")); res.Confidence != host.BusyConfidence {
		t.Fatalf("503: %+v", res)
	}
	if res := glance(r, typ, a, &v1.Check{Http: a["URL"] + "later"}); res.Confidence != host.BusyConfidence {
		t.Fatalf("503 to a check: %+v", res)
	}
	busyNotDead(r, typ, a, limit, func() func() {
		leave := crowd(t, "tcp", "127.0.0.1:8080", "GET / HTTP/1.1\r\n", 12)
		if typ == "Nginx" { // it would drop a client that it has not read yet, and serve the monitor instead
			agenttest.Until(t, "nginx has read its clients", func() bool { return !hasUnread(r, 8080) })
		}
		return leave
	})
	r.Slowly(typ, agent.Clean, a)
}

func TestBusyNginx(t *testing.T) {
	if r, dir := agenttest.Alone(t, families...); r != nil {
		testFullWebServer(t, r, dir, "Nginx", `pid DIR/pid; error_log DIR/errors; events { worker_connections 8; }
http { access_log off; server { listen 127.0.0.1:8080; MORE
location / { return 200; } location /later { return 503; } } }`, "listen ADDRESS;", "worker_connections")
	}
}

func TestBusyHAProxy(t *testing.T) {
	if r, dir := agenttest.Alone(t, families...); r != nil {
		testFullWebServer(t, r, dir, "HAProxy", `global
  maxconn 8
frontend web
  mode http
  timeout client 1m
  bind 127.0.0.1:8080
  MORE
  http-request return status 200 unless { path /later }
`, "bind ADDRESS", "maxconn")
	}
}

func TestBusyApache(t *testing.T) {
	const config = `ServerRoot DIR
ServerName localhost
LoadModule authz_core_module /usr/lib/apache2/modules/mod_authz_core.so
LoadModule alias_module /usr/lib/apache2/modules/mod_alias.so
LoadModule mpm_event_module /usr/lib/apache2/modules/mod_mpm_event.so
ServerLimit 2
StartServers 1
ThreadsPerChild 2
MaxRequestWorkers 2
User nobody
Group nogroup
Listen 127.0.0.1:8080
MORE
<IfModule ssl_module>
Listen 192.0.2.1:443
</IfModule>
PidFile DIR/pid
ErrorLog DIR/errors
Redirect 503 /later
Redirect / http://other.invalid/
`
	r, dir := agenttest.Alone(t, families...)
	if r == nil {
		return
	}
	testFullWebServer(t, r, dir, "Apache", config, "Listen ADDRESS", "MaxRequestWorkers")
	// Only its own log tells of this.
	a := map[string]string{"URL": "http://127.0.0.1:8082/",
		"ConfigFile": agenttest.WriteIn(t, dir, "conf", strings.ReplaceAll(config, "MORE", "TransferLog DIR"))}
	explains(r, "Apache", agent.Online, a, "is a directory")
}

func TestBusySamba(t *testing.T) {
	r, dir := agenttest.Alone(t, families...)
	if r == nil {
		return
	}
	const limit = 6
	config := "[global]\nload printers = no\nsmb ports = 445\nlog file = DIR/log.%m\n" +
		fmt.Sprintf("max smbd processes = %d\n", limit)
	for _, place := range []string{"private dir", "lock directory", "state directory", "cache directory",
		"pid directory", "ncalrpc dir"} {
		config += place + " = DIR\n"
	}
	a := map[string]string{"ConfigFile": agenttest.WriteIn(t, dir, "conf", config)}
	taken := agenttest.Must(net.Listen("tcp", ":445"))
	explains(r, "SambaServer", agent.Online, agenttest.With(a, "Address", "127.0.0.1:446"), "address already in use")
	taken.Close()
	r.Slowly("SambaServer", agent.Clean, a)
	r.Slowly("SambaServer", agent.Online, a)
	busyNotDead(r, "SambaServer", a, "max smbd processes", func() func() {
		// The process that has answered a monitor keeps its place until it ends. The crowd must get that place.
		agenttest.Until(t, "smbd has room", func() bool { return len(r.Members())-1 < limit })
		return crowd(t, "tcp", "127.0.0.1:445", "", limit+2)
	})
	r.Slowly("SambaServer", agent.Clean, a)
}

func TestBusyMySQL(t *testing.T) {
	r, dir := agenttest.Alone(t, families...)
	if r == nil {
		return
	}
	a := map[string]string{"DataDir": dir + "/data", "Socket": dir + "/run/socket", "Port": "3307",
		"ConfigFile": agenttest.WriteIn(t, dir, "conf",
			"[mysqld]\ninnodb_log_file_size=4M\ninnodb_buffer_pool_size=16M\n"+
				"max_connections=10\nconnect_timeout=300\nlog_error=own\nskip_name_resolve\n")}
	agenttest.RunAs(t, "root", "mariadb-install-db", "--defaults-file="+a["ConfigFile"], "--datadir="+a["DataDir"],
		"--user=mysql", "--skip-name-resolve", "--innodb-flush-method=nosync")
	old := agenttest.Must(os.OpenFile(filepath.Join(a["DataDir"], "own.err"), os.O_WRONLY|os.O_APPEND, 0))
	fmt.Fprint(old, "[ERROR] one\n[ERROR] two\n[ERROR] three of an earlier run\n")
	old.Close()
	taken := agenttest.Must(net.Listen("tcp", ":3307"))
	explains(r, "MySQL", agent.Online, a, "address already in use")
	taken.Close()
	r.Slowly("MySQL", agent.Clean, a)
	r.Slowly("MySQL", agent.Online, a)
	leave := crowd(t, "unix", a["Socket"], "", 10)
	agenttest.Until(t, "only the connection for administrators is left", func() bool {
		return strings.Contains(r.WantState("MySQL", a, agenttest.Online).Message, "max_connections = 10")
	})
	leave()
	agenttest.Until(t, "they have left", func() bool { return r.Monitor("MySQL", a).Confidence == 0 })
	busyNotDead(r, "MySQL", a, "Too many connections", func() func() {
		leaves := []func(){crowd(t, "unix", a["Socket"], "", 12)}
		file := map[string]string{"PathName": a["ConfigFile"]}
		checks := []*v1.Check{{Sql: "mysql:///?socket=" + a["Socket"]}, {Tcp: "127.0.0.1:3307", Expect: "MariaDB"}}
		for _, k := range checks {
			res := glance(r, "FileOnOff", file, k)
			// An earlier session that was still ending has kept a place from the crowd, and has freed it since.
			for res.State == agenttest.Online && res.Confidence != host.BusyConfidence && len(leaves) < 10 {
				leaves = append(leaves, crowd(t, "unix", a["Socket"], "", 12))
				res = glance(r, "FileOnOff", file, k)
			}
			if res.State != agenttest.Online || res.Confidence != host.BusyConfidence {
				t.Fatalf("%v: %+v", k, res)
			}
		}
		return func() {
			for _, leave := range leaves {
				leave()
			}
		}
	})
	r.Slowly("MySQL", agent.Clean, a)
}

func TestBusyNamed(t *testing.T) {
	r, dir := agenttest.Alone(t, families...)
	if r == nil {
		return
	}
	a, _ := startableNamed(t, dir)
	a["Options"] += " -g"
	config := strings.Replace(string(agenttest.Must(os.ReadFile(a["ConfigFile"]))), "notify no;",
		"notify no; tcp-clients 3;", 1)
	agenttest.WriteIn(t, dir, "conf", config)
	r.Slowly("Named", agent.Online, a)
	busyNotDead(r, "Named", a, "tcp-clients", func() func() { return crowd(t, "tcp", a["Address"], "", 6) })
	agenttest.WriteIn(t, dir, "conf", strings.Replace(config, "notify no;",
		`notify no; managed-keys-directory "DIR/none";`, 1))
	explains(r, "Named", agent.Action, a, "reloading configuration failed")
	r.Slowly("Named", agent.Clean, a)
}

func TestChecksTellBusyFromBroken(t *testing.T) {
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if q.URL.RawQuery != "" {
			w.Header().Set("Retry-After", q.URL.RawQuery)
		}
		w.WriteHeader(attr.Number(q.URL.Path[1:]))
	}))
	defer web.Close()
	r := newRig(t, "sessions")
	a := map[string]string{"PathName": agenttest.WriteIn(t, t.TempDir(), "file", "")}
	cases := map[string]bool{"429": true, "503?5": true, "503": false, "500?5": false, "429 500": false}
	for paths, busy := range cases {
		var checks []*v1.Check
		for _, path := range strings.Fields(paths) {
			checks = append(checks, &v1.Check{Http: web.URL + "/" + path})
		}
		res := glance(r, "FileOnOff", a, checks...)
		if (res.State == agenttest.Online) != busy || (res.Confidence == host.BusyConfidence) != busy {
			t.Errorf("%s: %+v", paths, res)
		}
	}
	start := agent.Call{Type: "FileOnOff", Entry: agent.Online, Attributes: a, Timeout: 8 * time.Second,
		Checks: []*v1.Check{{Http: web.URL + "/429"}}}
	if res := r.Call(start); res.Err != "" {
		t.Errorf("a service that stays busy has started: %+v", res)
	}
}
