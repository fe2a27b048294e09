//go:build long

package lab

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// firewalldScript gives a node a bus and settings of its own. Only the cluster's ports are open.
const firewalldScript = `mkdir -p /run/dbus
	mount -t tmpfs tmpfs /etc/firewalld; mkdir /etc/firewalld/zones
	echo IPv6_rpfilter=no >/etc/firewalld/firewalld.conf
	echo '<zone><port port="7946-7948" protocol="tcp"/><port port="7946" protocol="udp"/></zone>' |
		tee /etc/firewalld/zones/public.xml >/etc/firewalld/zones/internal.xml
	dbus-daemon --system --nopidfile --nosyslog >/dev/null 2>&1
	firewalld --nofork --nopid --log-file /run/firewalld.log --log-target file >/dev/null 2>&1 &
	echo $! >/run/firewalld.pid`

func (r *reader) startFirewalld(nodes ...string) {
	for _, node := range nodes {
		r.shell(node, firewalldScript)
	}
	r.await(func(*v1.StatusResponse) string {
		for _, node := range nodes {
			if state := r.says(node, "firewall-cmd --state || true"); !strings.HasPrefix(state, "running") {
				return node + ": firewalld: " + state
			}
		}
		return ""
	})
}

// pageRecipe serves a page on each node, so that its nodes can talk to each other too. With a local dependency, the
// address would start on whichever node has its server first.
const pageRecipe = `kind: Recipe
name: page
address: required
clientPorts: ["8080", 5353/udp]
peerPorts: ["8080"]
groups:
- name: ${name}-copies
  parallel: true
  resources:
  - {name: "${name}-server", type: Process, attributes: {PathName: /bin/busybox, Arguments: httpd -f -p 8080 -h /run}}
- name: ${name}
  dependsOn: [{group: "${name}-copies", location: global}]
`

const (
	createPage = "holdfast service create ./page.yaml page --node n1 --node n2 --address 10.77.1.150/24"
	getPage    = "busybox wget -qO- 10.77.1.150:8080/page"
	pageRule   = `'rule family="ipv4" destination address="10.77.1.150" port port="8080" protocol="tcp" accept'`
)

func newPageLab(t *testing.T) *reader {
	r := newServiceLab(t)
	r.must(os.WriteFile(filepath.Join(r.home, "page.yaml"), []byte(pageRecipe), 0o600))
	for _, node := range r.Nodes() {
		r.shell(node, "echo gloves >/run/page")
	}
	return r
}

// Clients get through firewalld on each node, a port that is closed later comes to light, and a deletion closes only
// what was opened for the service.
func TestFirewalldLetsClientsIn(t *testing.T) {
	r := newPageLab(t)
	r.says("n3", createPage+" --dry-run", "n1: firewalld is installed, but does not run",
		"firewall-offline-cmd --add-rich-rule "+pageRule)
	r.startFirewalld("n1", "n2")
	r.says("n1", "firewall-cmd --add-service mdns; firewall-cmd --add-port 9000/tcp") // a reload would drop these
	r.says("n2", "for p in '' --permanent; do firewall-cmd $p --zone internal --add-source 10.77.1.0/24; done")
	// A rule for a range and a peer does not let clients in.
	r.says("n1", `firewall-cmd --add-rich-rule \
		'rule family="ipv4" source address="10.77.1.9" port port="1024-65535" protocol="tcp" accept'`)

	r.says("n3", createPage+" --dry-run",
		"n2# firewall-cmd --permanent --zone internal --add-rich-rule "+pageRule,
		"n2: zone public of firewalld stays closed")
	r.says("n3", createPage, "8080/tcp from 10.77.1.2 to 10.77.1.1 in zone public of firewalld on n1",
		"done    connect to it from another node", "page runs on n1")
	r.says("n3", getPage, "gloves")
	r.says("n2", "busybox wget -qO- 10.77.1.1:8080/page", "gloves")
	r.refuses("n3", "busybox wget -qO- 10.77.1.1:8080/page")
	r.says("n3", "holdfast service test page", "confirm that clients got through")
	r.says("n2", "holdfast doctor", "firewalld has the ports of all services open")

	r.says("n2", "firewall-cmd --permanent --zone internal --remove-rich-rule "+pageRule)
	const closed = "firewalld refuses 8080/tcp to 10.77.1.150 in zone internal after its next reload"
	r.says("n2", "holdfast doctor", "service page: "+closed)
	r.refuses("n3", "holdfast service test page", "could not check that n2 could run page: n2: "+closed)
	r.says("n3", createPage, "open 8080/tcp to 10.77.1.150 in zone internal of firewalld on n2")
	r.says("n3", "holdfast group switch page --to n2; "+getPage, "gloves")

	r.says("n1", `p="firewall-cmd --permanent"
		$p --zone internal --add-source 10.77.1.3
		$p --direct --add-rule ipv4 filter INPUT 0 -s 10.77.1.8 -j DROP
		$p --add-forward-port port=8080:proto=tcp:toport=81
		$p --new-policy wall
		$p --policy wall --add-ingress-zone internal
		$p --policy wall --add-egress-zone HOST
		$p --policy wall --set-target REJECT`)
	r.says("n1", "holdfast doctor", "8080/tcp to 10.77.1.150 in zone internal after its next reload",
		"firewall-cmd --permanent --policy wall --add-rich-rule "+pageRule,
		"the direct rule ipv4 filter INPUT 0", "the forward of port 8080/tcp of zone public")
	r.says("n1", "firewall-cmd --permanent --remove-forward-port port=8080:proto=tcp:toport=81")

	r.says("n2", "kill $(cat /run/firewalld.pid)")
	r.await(func(*v1.StatusResponse) string { return r.shell("n2", "nft list tables | grep firewalld || true") })
	r.says("n3", "holdfast service delete page", "in zone internal of firewalld on n2")
	r.says("n1", "firewall-cmd --list-all", "mdns", "9000/tcp")
	r.refuses("n1", "nft list ruleset | grep 8080")
	for _, node := range []string{"n1", "n2"} {
		r.refuses(node, "grep 8080 /etc/firewalld/zones/*.xml")
	}
}

// Holdfast changes no other firewall, and reports no success while that keeps clients out.
func TestFirewallOfAnotherKind(t *testing.T) {
	r := newPageLab(t)
	const block = `nft 'add table inet own; add chain inet own in { type filter hook input priority 0; }
		add rule inet own in iifname eth0 tcp dport 8080 reject'`
	r.shell("n1", block)
	r.refuses("n3", createPage, "n2 can't connect to 10.77.1.150:8080 (connection refused) while page runs on n1",
		"the table inet own of nftables may keep clients out", "let in 8080/tcp to 10.77.1.150")
	r.says("n3", createPage+" --no-firewall", "page runs on n1")

	r.says("n3", "holdfast service test page")

	r.shell("n1", "nft delete table inet own")
	r.says("n3", createPage, "note its ports in the group page")
	r.shell("n2", block)
	r.refuses("n3", "holdfast service test page", "done    switch page to n1",
		"n1 can't connect to 10.77.1.150:8080 (connection refused) while page runs on n2")

	const front = "holdfast service create address front --address 10.77.1.151/24"
	r.refuses("n3", front+" --set ports=80/sctp", `"80/sctp" is no port`, "nothing was changed")
	r.says("n3", front+" --set ports=80", "Nothing listens at 10.77.1.151:80 yet")
}

// A machine behind firewalld joins if somebody agrees to open its ports. A script that knows no such question gets the
// commands.
func TestFirewalldAtSetup(t *testing.T) {
	r := newServiceLab(t)
	r.startFirewalld("n1")
	// The new node is a second one on the machine n1. It has no room for its state, so it stops after its checks.
	r.shell("n2", "holdfast node token n4 --link link0=10.77.1.1:8946 --link link1=10.77.2.1:8946 >token")
	const join = `unshare -m sh -ec 'mount -t tmpfs tmpfs /run/holdfast; mount -t tmpfs -o size=1M tmpfs /var/lib
		holdfast setup --join -'`
	r.refuses("n1", "cat token | "+join, "firewall-cmd --permanent --zone public --add-port 8946-8948/tcp",
		"the cluster's ports stay closed", "to 10.77.1.1:8946 is blocked", "nothing was changed")
	r.refuses("n1", "{ cat token; echo; } | "+join, "Open these ports? [yes]", "opened the cluster's ports",
		"reaches this machine at 10.77.1.1:8946 over TCP and UDP", "nothing else was changed")
	r.says("n1", "firewall-cmd --permanent --list-ports", "8946-8948/tcp", "8946/udp")
}
