package catalog

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

func TestChecksOfAnyResource(t *testing.T) {
	var asked atomic.Int32
	handler := http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		switch q.URL.Path {
		case "/late":
			if asked.Add(1) < 4 {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		case "/hangs":
			<-q.Context().Done()
		case "/endless":
			for q.Context().Err() == nil {
				fmt.Fprint(w, "and so on ")
			}
		case "/moved":
			http.Redirect(w, q, "/ill", http.StatusFound)
		case "/ill":
			w.WriteHeader(http.StatusInternalServerError)
		}
		fmt.Fprint(w, "all is well")
	})
	web, secure := httptest.NewServer(handler), httptest.NewTLSServer(handler)
	defer web.Close()
	defer secure.Close()
	mail := agenttest.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer mail.Close()
	go func() {
		for c, err := mail.Accept(); err == nil; c, err = mail.Accept() {
			_, _ = io.WriteString(c, "220 ready\r\n")
			c.Close()
		}
	}()

	r := newRig(t, "sessions")
	call := func(e agent.EntryPoint, checks ...*v1.Check) agent.Result {
		return r.Call(agent.Call{Type: "FileOnOff", Entry: e, Checks: checks, Watch: true,
			Attributes: map[string]string{"PathName": filepath.Join(r.Options.RunDir, "file")}})
	}
	if res := call(agent.Monitor, &v1.Check{Http: web.URL + "/late"}); res.State != agenttest.Offline ||
		asked.Load() > 0 {
		t.Fatalf("what is offline is not asked: %+v", res)
	}
	if res := call(agent.Online, &v1.Check{Http: web.URL + "/late"}); res.Err != "" || asked.Load() != 4 {
		t.Fatalf("online waits for the answer: %+v after %d", res, asked.Load())
	}
	for _, c := range []struct {
		check *v1.Check
		fault string
	}{
		{&v1.Check{Http: web.URL, Expect: "is well"}, ""},
		{&v1.Check{Http: web.URL + "/moved"}, ""},
		{&v1.Check{Http: web.URL, Expect: "fine"}, `lacks "fine"; it begins with "all is well"`},
		{&v1.Check{Http: web.URL + "/ill"}, "status 500"},
		{&v1.Check{Http: web.URL + "/endless", Expect: "end"}, "lacks"},
		{&v1.Check{Http: web.URL + "/hangs", Timeout: durationpb.New(100 * time.Millisecond)},
			"no answer within 100ms"},
		{&v1.Check{Http: secure.URL}, "certificate"},
		{&v1.Check{Http: secure.URL, Insecure: true}, ""},
		{&v1.Check{Tcp: mail.Addr().String(), Expect: "220 "}, ""},
		{&v1.Check{Tcp: mail.Addr().String(), Expect: "+OK"}, "lacks"},
	} {
		res := call(agent.Monitor, &v1.Check{Tcp: mail.Addr().String()}, c.check)
		if (res.State == agenttest.Online) != (c.fault == "") || !strings.Contains(res.Message, c.fault) ||
			res.Watched ||
			res.Err != "" {
			t.Errorf("%v: %+v", c.check, res)
		}
	}
}

func TestEverydayAttributes(t *testing.T) {
	good := map[string]map[string]string{
		"PostgreSQL":   {"DataDir": "/d", "LeaderHosts": "n1 10.0.0.2:5433 [2001:db8::1]"},
		"Nginx":        {"ConfigFile": "/c"},
		"DNS":          {"Domain": "example.test.", "ResRecord": "a=192.0.2.1 b=a", "StealthMasters": "ns"},
		"Route":        {"Destination": "10.1.0.0/16", "Gateway": "10.0.0.1"},
		"FirewallMark": {"Address": "10.0.0.9", "Mark": "3", "Protocol": "tcp", "Ports": "80 8000-8010"},
		"CFSShare":     {"PathName": "/srv/home", "Client": "*", "Options": "rw,sync"},
		"Share":        {"PathName": "/srv/a b", "Client": "2001:db8::/64", "Options": "rw,fsid=7"},
		"MDArray":      {"Device": "/dev/md/data", "UUID": "01234567:89abcdef:01234567:89ABCDEF"},
		"ISCSITarget": {"IQN": "iqn.2020-01.test.example:a", "LUNs": "0=/dev/a",
			"Initiators": "iqn.2020-01.test.example:b"},
		"RemoteGroup": {"IpAddress": "far:7946", "GroupName": "db", "CredentialsDir": "/c"},

		"LVMVolumeGroup": {"VolumeGroup": "my-data"},
	}
	for typ, a := range good {
		if errs := Check(&v1.Resource{Type: typ, Attributes: a}); len(errs) > 0 {
			t.Errorf("%s: %v", typ, errs)
		}
	}
	for _, bad := range [][3]string{
		{"PostgreSQL", "LeaderHosts", "'n1 sslmode=disable'"}, {"PostgreSQL", "LeaderHosts", "n1:70000"},
		{"PostgreSQL", "ReplicationUser", "a b"}, {"PostgreSQL", "Port", "0"},
		{"Nginx", "URL", "localhost/health"}, {"Nginx", "Expect", "ok"},
		{"DNS", "ResRecord", "'a=b\nsend'"}, {"DNS", "ResRecord", "a=192.0.2.300"}, {"DNS", "Domain", "a..b"},
		{"Route", "Destination", "10.1.0.1/16"}, {"Route", "Gateway", "2001:db8::1"}, {"Route", "Gateway", ""},
		{"FirewallMark", "Ports", "90-80"}, {"FirewallMark", "Protocol", ""}, {"FirewallMark", "Address", "any; drop"},
		{"Share", "Client", "-a"}, {"Share", "Options", "rw, sync"}, {"Share", "PathName", "/srv/"},
		{"CFSShare", "Options", "rw,async"}, {"CFSShare", "Options", "fsid=7"}, {"CFSShare", "GraceTime", "1"},
		{"MDArray", "Device", "/dev/sda"}, {"MDArray", "UUID", "0123"},
		{"ISCSITarget", "IQN", "iqn.2020-01.a/../b"}, {"ISCSITarget", "LUNs", "0=/dev/a 0=/dev/b"},
		{"ISCSITarget", "Portals", "10.0.0.1"}, {"RemoteGroup", "IpAddress", "far"},
		{"LVMVolumeGroup", "VolumeGroup", "-f"},
	} {
		if errs := Check(&v1.Resource{Type: bad[0],
			Attributes: agenttest.With(good[bad[0]], bad[1], bad[2])}); len(errs) != 1 {
			t.Errorf("%q: %v", bad, errs)
		}
	}
}
