package lab

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// The demo as make demo-sites runs it. Its lab then meets what the demo does not show.
func TestSitesDemo(t *testing.T) {
	t.Parallel() // it mostly waits for time-outs
	name := testName(t)
	defer func() {
		if l, err := Open(name, ""); err == nil {
			for i := 0; t.Failed() && i < len(l.Nodes()); i++ {
				t.Logf("%s:\n%s", l.Nodes()[i], runLab(t, name, "logs", l.Nodes()[i], "-n", "60"))
			}
			_ = l.Down()
		}
	}()
	out := runLab(t, name, "demo-sites", "--dir", filepath.Join(t.TempDir(), "lab"))
	for _, want := range []string{
		"has passed 1 check", "at site west", "east takes database over by itself", "both sites have the same bytes",
	} {
		if !strings.Contains(out, want) {
			t.Fatalf("the demo does not say %q:\n%s", want, out)
		}
	}
	l := resumeSites(t, name)
	east, west := l.active, l.standby
	try := func(what string, all ...func(context.Context) error) {
		t.Helper()
		if err := within(t.Context(), faultLimit, what, func(ctx context.Context) error {
			return steps(ctx, all...)
		}); err != nil {
			t.Fatal(err)
		}
	}
	refused := func(s siteCluster, saying string, args ...string) {
		t.Helper()
		if err := s.run(args...)(t.Context()); err == nil || !strings.Contains(err.Error(), saying) {
			t.Fatalf("%v at %s is not refused with %q: %v", args, s.name(), saying, err)
		}
	}
	refused(west, "site east has its ticket", "group", "online", databaseGroup)
	refused(west, "the ticket answers", "site", "takeover", databaseGroup, "--force")
	refused(east, "site east has its ticket", "site", "run", "west", "resource", "online", "role", "--node", "n3")
	refused(east, "on its clusterList", "site", "remove", "west")
	refused(east, "both clusters are called east", "site", "join", "--token-file", filepath.Join(l.lab.Dir(), "token"))

	says := func(s siteCluster, want string, args ...string) {
		t.Helper()
		out, err := s.lab.Output(t.Context(), s.node(), append([]string{l.lab.rec.Binary}, args...)...)
		if err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("%v at %s does not say %q: %v\n%s", args, s.name(), want, err, out)
		}
	}
	try("a synchronous link", l.synchronous)
	testDrills(t, l.siteLab)
	try("the isolation of east", func(ctx context.Context) error {
		_, err := newTakeoverBench(l.siteLab, 1).round(ctx, takeoverFaults[1])
		return err
	})
	says(east, "site.expired", "events", "-o", "json")
	says(east, "reads and writes fail: the ticket of database has expired", "events", "-o", "json")
	try("a move back", l.moveTo(east, east))
	says(west, "|ONLINE|", "hagrp", "-state", databaseGroup, "-clus", "east")
	try("an operation at another site", west.run("hagrp", "-online", databaseGroup, "-any", "-clus", "east"))

	// From here on a person decides.
	file := filepath.Join(l.lab.Dir(), "east-replica.yaml")
	text, err := os.ReadFile(file)
	if err == nil {
		text = []byte(strings.Replace(string(text), "clusterFailOverPolicy: auto", "", 1))
		err = os.WriteFile(file, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	try("the policy manual", east.run("apply", "-f", file), l.commits, l.synchronous, func(ctx context.Context) error {
		return west.awaitGlobal(ctx, func(at *v1.GroupAtSite) string {
			if at.GetSite() == "west" && !strings.Contains(at.GetNoTakeover(), "is not auto at site east") {
				return "west has not heard of it"
			}
			return ""
		})
	})
	says(west, "at west, a takeover loses nothing that was flushed", "simulate", "--fail-site", "east")
	try("a takeover at west", l.powerOff, west.alone, l.forceTicket)
	try("east's return without a link", func(context.Context) error {
		err := l.lab.change(func() error { // Split needs both sides to run
			return errors.Join(l.lab.deafen("n3", east.lab.Nodes(), nil), l.lab.deafen("n4", east.lab.Nodes(), nil))
		})
		return errors.Join(err, l.lab.StartAll())
	}, east.online(replicationGroup), east.alone, func(ctx context.Context) error {
		_, err := east.lab.AwaitStatus(ctx, func(st *v1.StatusResponse) string {
			if st.GetGlobalGroups()[0].GetSites()[0].GetActive() {
				return "UNSAFE: east starts the database with its old data"
			}
			if !strings.Contains(st.GetVerdict(), "needs the vote of site west") {
				return st.GetVerdict()
			}
			return ""
		})
		return err
	})
	refused(east, "needs the vote of site west", "group", "online", databaseGroup)
	try("the way back", l.heal, l.synchronous, east.settled, east.dropBranches, l.ready, l.moveTo(east, west))
	try("a move over IPv6", l.moveToIPv6, l.commits, l.synchronous, l.ready, l.moveTo(west, west))
	l.client.stop()
	if _, err := l.client.check(t.Context()); err != nil {
		t.Fatal(err)
	}

	// West has the ticket and east the role, as in the middle of a move. Each takes the other half.
	offline := west.run("group", "offline", databaseGroup)
	try("a takeover of the role", l.synchronous, offline, west.run("replica", "migrate", "data/db", "--to", "east"),
		func(context.Context) error {
			_, err := l.lab.Split(east.lab.Nodes(), west.lab.Nodes(), false)
			return err
		}, east.alone, west.alone, west.run("site", "takeover", databaseGroup, "--force"), offline)
	try("a takeover of the ticket", east.run("site", "takeover", databaseGroup, "--force"), l.heal,
		east.until("a conflict, not a loss of the role", func(m *v1.ReplicaMember) bool { return m.Conflict != nil }))
}
