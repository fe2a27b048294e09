package lab

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// probeScript fails if it gets out of a drill. Its arguments are a file of the node, and the arbiter's address.
const probeScript = `#!/bin/bash
fail() { echo "UNSAFE: $*"; exit 1; }
echo leak >"$1" && echo leak >` + databaseMount + `/leak || exit 2
(exec 3<>/dev/tcp/$2/7947) 2>/dev/null && fail it reaches the arbiter
[ -z "$(find /run -type s)" ] || fail it sees sockets
[ "$(find /dev -type b)" = ` + databaseDevice + ` ] || fail it sees other devices
mknod /dev/other b 7 0 2>/dev/null && fail it makes devices
grep -qa 'cluster[d]' /proc/[0-9]*/cmdline && fail it sees clusterd
(echo 60 >/proc/sys/kernel/hostname) 2>/dev/null && fail it changes settings
setsid sleep 1000 >/dev/null 2>&1 &
`

// testDrills needs the database at east, and leaves it there.
func testDrills(t *testing.T, l *siteLab) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*faultLimit)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	east, west, dir := l.active, l.standby, l.lab.Dir()
	script, leak := filepath.Join(dir, "probe"), filepath.Join(dir, "leak")
	plain, probed := filepath.Join(dir, "west-replica.yaml"), filepath.Join(dir, "probed.yaml")
	text, err := os.ReadFile(plain)
	must(err)
	start := fmt.Sprint(script, " ", leak, " ", l.lab.rec.Plan.Arbiters[0].Arbiter.Addr())
	text = fmt.Appendf(text, "- {name: probe, type: Application, requires: [files], "+
		"attributes: {StartProgram: %s, MonitorProcesses: sleep 1000}}\n", start)
	text = append(text, "- {name: spare, type: IP, attributes: {Address: 192.0.2.9/24, Device: spare0}}\n"...)
	must(os.WriteFile(probed, text, 0o600))
	must(os.WriteFile(script, []byte(probeScript), 0o755))
	must(west.run("apply", "-f", probed)(ctx))
	say := func(s siteCluster, args ...string) string {
		out, err := s.lab.Output(ctx, s.node(), append([]string{l.lab.rec.Binary}, args...)...)
		return fmt.Sprint(string(out), err)
	}
	await := func(s siteCluster, want string, args ...string) {
		t.Helper()
		for out := say(s, args...); !strings.Contains(out, want); out = say(s, args...) {
			if retry.Sleep(ctx, statusPoll) != nil {
				t.Fatalf("%v does not say %q:\n%s", args, want, out)
			}
		}
	}

	// A stub hides no missing card, and each drill looks anew.
	await(east, "there is no network card spare0", "site", "drill", databaseGroup)
	for _, node := range west.lab.Nodes() {
		_, err := west.lab.Output(ctx, node, "sh", "-c",
			"ip link add spare0 type veth peer name spare1 && ip link set spare0 up && ip link set spare1 up")
		must(err)
	}
	must(east.run("site", "drill", databaseGroup)(ctx))
	if _, err := os.Stat(leak); err == nil {
		t.Fatal("UNSAFE: the drill has written a file of the node")
	}

	// A person cancels a drill that hangs.
	must(os.WriteFile(script, []byte("#!/bin/sh\nexec sleep 1001\n"), 0o755))
	node, err := west.serving(ctx, replicationGroup)
	must(err)
	hangs := func() bool {
		_, err := west.lab.Output(ctx, node, "pgrep", "-xf", "sleep 1001")
		return err == nil
	}
	beginHanging := func() {
		go say(west, "site", "drill", databaseGroup)
		for !hangs() {
			must(retry.Sleep(ctx, statusPoll))
		}
	}
	mustBeGone := func() {
		t.Helper()
		if out := say(west, "snapshot", "list"); hangs() || strings.Contains(out, "drill-") {
			t.Fatalf("UNSAFE: something of the drill is left:\n%s", out)
		}
	}
	beginHanging()
	must(east.run("site", "drill", databaseGroup, "--cancel")(ctx))
	mustBeGone()
	await(east, "no drill of "+databaseGroup+" is running at site west", "site", "drill", databaseGroup, "--cancel")

	// It ends with its clusterd too, and the next clusterd tidies up.
	beginHanging()
	must(l.lab.killOn(node, "clusterd"))
	await(east, "its last drill has failed: clusterd on "+node+" has restarted", "site", "ready")
	mustBeGone()

	// After the loss of its node, the cluster tidies up where the disk group arrives.
	beginHanging()
	_, err = l.lab.Kill(node)
	must(err)
	await(east, node+" has left the cluster", "site", "drills")
	if out := say(west, "snapshot", "list"); strings.Contains(out, "drill-") {
		t.Fatalf("snapshots of the drill are left:\n%s", out)
	}
	must(l.powerOn(ctx))
	node, err = west.serving(ctx, replicationGroup)
	must(err)

	// The real group does not wait for it, and has none of its writes.
	beginHanging()
	must(west.run("apply", "-f", plain)(ctx))
	must(steps(ctx, l.ready, l.moveTo(west, east)))
	await(east, "the group itself has come", "site", "drills", databaseGroup)
	if _, err := west.lab.Output(ctx, node, "test", "!", "-e", databaseMount+"/leak"); err != nil || hangs() {
		t.Fatalf("UNSAFE: the drill goes on, or has written the live volume: %v", err)
	}
	must(steps(ctx, l.ready, l.moveTo(east, east), l.standsBy))

	// The resources name no replica, so the role could not move beside a second one.
	must(east.run("volume", "create", "data/second", "--size", "16M")(ctx))
	must(east.run("replica", "create", "data/second", "--to", "west", "--log-size", "16M", "--wait")(ctx))
	await(east, "has several replicas", "group", "switch", databaseGroup, "--to-site", "west", "--dry-run")
	must(east.run("replica", "delete", "data/second")(ctx))
	must(l.standsBy(ctx))
}
