package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// slowStopper does not end while its node has the file /run/hold.
const slowStopper = `#!/bin/sh
trap 'while [ -e /run/hold ]; do sleep 0.1; done; exit' TERM
while :; do sleep 1000 & wait; done
`

const heldGroup = `{kind: Group, name: db, clusterList: [east, west], systemList: [%s], autoStartList: [%[1]s],
  resources: [{name: role, type: ReplicaPrimary, attributes: {DiskGroup: %s}},
    {name: app, type: Process, attributes: {PathName: %s, StopWait: 5m}}]}`

// One election is cancelled. The next is interrupted after its consent has lapsed, and elects nobody. The third loses
// its command, its daemon and its node, and ends all the same.
func TestElectionOutlivesItsNode(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("the nodes need namespaces of their own: run as root")
	}
	r := newReader(t, Options{Nodes: 5, Clusters: []string{"east", "west"}, Sample: "volumes"})
	do := func(lines ...string) {
		for _, line := range lines {
			t.Log(line)
			r.follow(manualStep{line: line})
		}
	}
	until := func(node, command string) string { return node + "# until " + command + "; do sleep 0.2; done" }
	app := filepath.Join(r.home, "app")
	r.must(os.WriteFile(app, []byte(slowStopper), 0o700))
	for _, node := range []string{"n1", "n4"} {
		group := fmt.Appendf(nil, heldGroup, node, r.rename("data"), app)
		r.must(os.WriteFile(filepath.Join(r.home, node), group, 0o600))
		do(node + "# holdfast dg create data --shared --init /dev/sdb")
	}
	do("n1# holdfast volume create data/db --size 10M && holdfast site join --disk-group data > token",
		"n4# holdfast site join --token-file token && holdfast apply -f n4",
		"n1# holdfast replica create data/db --to west --link-timeout 2s --wait && holdfast apply -f n1",
		until("n1", `holdfast site list | grep "online on n1" && holdfast site ready`))
	_, err := r.Split([]string{"n4", "n5"}, []string{"n1", "n2", "n3"}, false)
	r.must(err)
	do(until("n4", "holdfast site takeover db --provisional --dry-run"),
		"n4# holdfast site takeover db --provisional --force",
		"heal n4",
		until("n3", "holdfast site list | grep 'online on n4' && holdfast site elect db | grep -o 'conflict .*' > id"))
	r.shell("n4", "touch /run/hold")

	const stopping = "holdfast site run west operation list | grep offline && holdfast operation list | grep 'step 1'"
	electAndGet := func(signal string) {
		do("n3# holdfast site elect db --force --$(cat id) & until " + stopping + "; do kill -0 $!; sleep 0.2; done; " +
			"holdfast operation list | grep -o '^run-[a-z0-9]*' > run; kill -" + signal + " $!; ! wait $!")
	}
	killDaemon := func() {
		_, _, err := r.KillProcesses("n3", isDaemon("clusterd"))
		r.must(err)
	}
	const show = "holdfast operation show $(cat run)"
	electAndGet("INT")
	do("n3# " + show + " | grep 'State.*cancelled'")

	electAndGet("KILL")
	time.Sleep(10 * time.Second) // a consent lasts so long
	killDaemon()
	do(until("n3", show+" | grep 'State.*failed'"),
		until("n3", "holdfast events | grep 'could not elect this site.*consent to its risks is too old'"),
		until("n3", `holdfast site elect db | grep -F "$(cat id)"`))

	electAndGet("KILL")
	killDaemon()
	// Only a daemon that takes the step knows its progress.
	do(until("n3", show+" | grep -e 'at site west: ' -e 'State.*failed'"),
		"kill n3",
		until("n1", show+" | grep -e 'Node.*n[12]' -e 'State.*failed'"))
	r.shell("n4", "rm /run/hold")
	do("n2# holdfast operation watch $(cat run)",
		"n1# holdfast replica wait data/db && holdfast site list | grep 'east.*online on n1.*has the ticket'")
	t.Log(r.shell("n1", "holdfast operation list --all; holdfast operation show $(cat run)"))
}
