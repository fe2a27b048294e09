package lab

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const consoleGroups = `
kind: Group
name: shop
owner: sales
systemList: [n1, n2, n3]
autoStartList: [n1]
resources:
- {name: shop-nic, type: NIC, attributes: {Device: eth0}}
- {name: shop-ip, type: IP, requires: [shop-nic], attributes: {Address: 10.77.1.150/24, Device: eth0}}
- {name: shop-data, type: FileOnOff, attributes: {PathName: /run/shop-data}, limits: {monitorInterval: 1s}}
- name: shop-app
  type: Process
  requires: [shop-ip, shop-data]
  attributes: {PathName: /bin/sleep, Arguments: "9001", Environment: "NOTE=<b>bold</b> PASSWORD=tiger"}
---
kind: Group
name: reports
takeover: power
systemList: [n3, n1, n2]
autoStartList: [n3]
resources:
- {name: reports-app, type: Process, attributes: {PathName: /bin/sleep, Arguments: "9002"}}
---
kind: Group
name: extra
autoStart: false
systemList: [n1, n2]
resources:
- {name: extra-flag, type: FileOnOff, attributes: {PathName: /run/extra}}
---
kind: Group
name: guest
systemList: [n1, n2]
autoStartList: [n1]
resources: [{name: guest-machine, type: ocf-Dummy}]
`

// TestConsole lets a browser go through console/tests/lab.test.ts.
func TestConsole(t *testing.T) {
	const password = "a long enough password"
	needBrowser(t)
	// A browser is a heavy neighbour, so the nodes are patient with each other.
	s := newSite(t, Options{Sample: "volumes", Arbiters: 1, Tune: Tuning{PeerInact: 3 * time.Second}})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	s.ctx = ctx
	s.watcher.close() // it would take a core for minutes
	s.watcher = nil
	s.must(s.AddPoints(ctx))
	file := func(name, content string) string {
		path := filepath.Join(s.Dir(), name)
		s.must(os.WriteFile(path, []byte(content), 0o600))
		return path
	}
	cluster, _, _ := strings.Cut(s.cli("n1", "export"), "---\n")
	s.cli("n1", "apply", "-f", file("groups.yaml", cluster+"console: {requireReason: true}\n---\n"+
		s.cli("n1", "type", "import-ocf", "heartbeat:Dummy")+"---"+consoleGroups))
	s.cli("n1", "user", "add", "alice", "--role", "operator", "--group", "shop")
	s.cli("n1", "user", "password", "alice", "--password-file", file("password", "\ufeff"+password+"\r\n"))
	s.consoleVolumes(file)
	s.relayServes()
	if t.Failed() {
		t.FailNow()
	}

	browse(ctx, t, s.Lab, "test:lab", "CLUSTER="+s.status().Cluster, "PASSWORD="+password)
}

const consoleSources = "../../console"

func needBrowser(t *testing.T) {
	if _, err := os.Stat(consoleSources + "/node_modules"); err != nil || os.Geteuid() != 0 {
		t.Skip("this needs root, and npm ci in console")
	}
}

// browse runs a script of the console's package where it reaches the lab's nodes.
func browse(ctx context.Context, t *testing.T, l *Lab, script string, env ...string) {
	cmd := exec.CommandContext(ctx, "npm", "run", "--silent", script)
	out := t.Output()
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = consoleSources, out, out, time.Second
	cmd.Env = append(append(os.Environ(), "HOLDFAST="+l.rec.Binary, "LAB="+l.Name()), env...)
	err := startInNetns(l.rec.Plan.ProbeNetns, cmd.Start)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		t.Error(err)
	}
}

// consoleVolumes are a mirror, a copy that takes long, and a replica.
func (s *site) consoleVolumes(file func(name, content string) string) {
	disk := func(name string) string { return filepath.Join(s.Dir(), name) }
	host := func(i int) string { return s.rec.Plan.Nodes[i].Ports[0].Address.Addr().String() }
	s.cli("n3", "disk", "init", "--create", "384M", disk("d1"), disk("d2"))
	s.cli("n3", "dg", "create", "data", "d1="+disk("d1"), "d2="+disk("d2"))
	s.cli("n3", "volume", "create", "data/db", "--size", "64M", "--mirrors", "2")
	s.cli("n3", "volume", "create", "data/archive", "--size", "96M")
	s.cli("n2", "disk", "init", "--create", "384M", disk("d3"))
	s.cli("n2", "dg", "create", "far", disk("d3"))
	token, err := s.Output(s.ctx, "n3", "sh", "-c",
		shellQuote(s.rec.Binary)+" replica pair data --name east --address "+host(2)+" 2>/dev/null")
	s.must(err)
	s.cli("n2", "replica", "pair", "far", "--name", "west", "--address", host(1),
		"--token-file", file("token", string(token)))
	s.cli("n3", "replica", "create", "data/db", "--to", "west")
	s.cli("n3", "volume", "set", "data/archive", "--copy-rate", "64K")
	s.cli("n3", "plex", "add", "data/archive")
}

// relayServes: the address that make demo prints works on this machine.
func (s *site) relayServes() {
	address, err := s.Console(s.ctx)
	s.must(err)
	u, err := url.Parse(address)
	s.must(err)
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	answer, err := (&http.Client{Transport: transport}).Post("https://"+u.Host+"/console/sign-in", "application/json",
		strings.NewReader(`{"ticket": "`+strings.TrimPrefix(u.Fragment, "ticket=")+`"}`))
	s.must(err)
	if answer.Body.Close(); answer.StatusCode != http.StatusOK {
		s.t.Errorf("the ticket of %s gives %s", address, answer.Status)
	}
}
