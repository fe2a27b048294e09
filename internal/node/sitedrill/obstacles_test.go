package sitedrill_test

import (
	"net"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func TestDrillFailsIfTheNodeHasItsPort(t *testing.T) {
	r := newRig(t)
	r.probe("busybox httpd -p 192.0.2.9:8081")
	for address, result := range map[string]string{"127.0.0.1:8081": state.DrillPassed, ":8081": state.DrillFailed} {
		server, err := net.Listen("tcp", address)
		r.must(err)
		r.ends(result)
		server.Close()
	}
}

func TestDrillFailsAsTheNodesFileSystemWould(t *testing.T) {
	for spoil, want := range map[string]string{
		"mount -o remount,ro /var/log":      "Read-only file system",
		"mount -o remount,noexec /var/log":  "Permission denied",
		"cat /dev/zero >/var/log/full || :": "/var/log is full on n1",
	} {
		r := newRig(t)
		r.probe("cp /bin/true /var/log; /var/log/true")
		r.shell("mount -t tmpfs -o size=1m tmpfs /var/log; " + spoil) // only this test's node sees it
		r.ends(state.DrillFailed, want)
		r.shell("umount /var/log")
	}
}

func TestDrillFailsIfTheNodeLacksWhatAStubNeeds(t *testing.T) {
	r := newRig(t)
	r.probe(":")
	r.state.GroupStatus["db"].Nodes["n1"] = &statepb.GroupOnNode{
		Resources: map[string]*v1.ResourceStatus{"address": {Unready: "there is no network card eth9"}},
	}
	r.ends(state.DrillFailed, "n1 is not ready: address: there is no network card eth9")
}

func TestDrillFailsIfNoNodeMayRunTheGroup(t *testing.T) {
	r := newRig(t)
	r.probe(":")
	r.state.Groups["db"].DisabledNodes = r.state.Groups["db"].GetSystemList()
	r.ends(state.DrillFailed, "a takeover would not start: no node can run db")
}

func TestDrillLacksTheDeviceThatATakeoverWouldLack(t *testing.T) {
	r := newRig(t)
	r.probe("test -b " + volume)
	r.state.Sites.Tickets["db"].Replicas = map[string]*statepb.TicketReplica{
		"data": {Identity: "01", Volumes: []string{"data/db"}, Unattached: []string{"data/db"}},
	}
	r.ends(state.DrillFailed, "probe has not come online")
	r.add("volume", "Volume", map[string]string{"DiskGroup": "data", "Volume": "db"})
	r.passes()
}
