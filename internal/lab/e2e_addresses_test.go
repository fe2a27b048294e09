package lab

import (
	"context"
	"fmt"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// ipv6Of is the new address of a node on a link.
func ipv6Of(node string, link int) string { return fmt.Sprintf("fd00:%d::%s", link+1, node[1:]) }

// onAll runs a script on each node of a cluster. It finds the node's number in $n, and the program in $holdfast.
func onAll(ctx context.Context, l *Lab, script string) error {
	for _, node := range l.Nodes() {
		if err := onNode(ctx, l, node, script); err != nil {
			return err
		}
	}
	return nil
}

func onNode(ctx context.Context, l *Lab, node, script string) error {
	out, err := l.Output(ctx, node, "bash", "-ec", fmt.Sprintf("n=%s holdfast=%s\n%s", node[1:], l.rec.Binary, script))
	if err != nil {
		return fmt.Errorf("%s on %s: %w\n%s", script, node, err, out)
	}
	return nil
}

const (
	addIPv6 = `for i in 0 1; do ip address add fd00:$((i+1))::$n/64 dev eth$i nodad; done`
	// The service's address is a secondary one, which would go with the node's own.
	removeIPv4 = `for i in 0 1; do
		echo 1 >/proc/sys/net/ipv4/conf/eth$i/promote_secondaries
		ip address del $(ip -4 -o address show dev eth$i primary | awk '{print $4}') dev eth$i
	done`
)

// moveLinks is the script that gives some links IPv6 addresses. links is a pattern for their numbers, from 1.
func moveLinks(links string) string {
	return `$holdfast export | sed -E 's/address: [0-9]+\.[0-9]+\.(` + links + `)\.([0-9])$/address: fd00:\1::\2/' |
		$holdfast apply -f -`
}

// linksUp waits until the first node, which takes the changes, has all its links.
func linksUp(ctx context.Context, l *Lab) error {
	_, err := l.AwaitStatus(ctx, saidBy(l.Nodes()[0], func(st *v1.StatusResponse) string {
		for _, n := range st.GetNodes() {
			for _, state := range n.GetLinkStates() {
				if state != v1.LinkState_LINK_STATE_UP {
					return st.GetVerdict()
				}
			}
		}
		return ""
	}))
	return err
}

// moveToIPv6 takes the steps of docs/tasks/addresses.md for a cluster's links.
func moveToIPv6(ctx context.Context, l *Lab) error {
	for _, link := range []string{"2", "1"} {
		if err := onNode(ctx, l, l.Nodes()[0], moveLinks(link)); err != nil {
			return err
		}
		if err := linksUp(ctx, l); err != nil {
			return err
		}
	}
	return nil
}

// moveToIPv6 gives both sites new addresses, and takes the old ones away.
func (l *siteLab) moveToIPv6(ctx context.Context) error {
	if err := onAll(ctx, l.lab, addIPv6); err != nil {
		return err
	}
	for _, s := range []siteCluster{l.active, l.standby} {
		nodes := s.lab.Nodes()
		addresses := ipv6Of(nodes[0], 0) + "," + ipv6Of(nodes[1], 0)
		err := steps(ctx, func(ctx context.Context) error { return moveToIPv6(ctx, s.lab) },
			s.run("site", "set", "--address", addresses), s.run("replica", "set-site", "data", "--address", addresses))
		if err != nil {
			return err
		}
	}
	return onAll(ctx, l.lab, removeIPv4)
}

func TestClusterFSFollowsNewAddresses(t *testing.T) {
	s := newFSSite(t)
	s.awaitCLI("n1", "healthy", "volume", "list")
	s.holdfast("n1", "volume set "+fsVolume+" --copy-rate 1K") // a copy that is dropped stays behind
	s.must(onAll(s.ctx, s.Lab, addIPv6))
	if err := onNode(s.ctx, s.Lab, "n1", moveLinks("[12]")); err == nil ||
		!strings.Contains(err.Error(), "would keep no link to n2 that works now") {
		t.Fatalf("a change of all links at once: %v", err)
	}
	s.must(moveToIPv6(s.ctx, s.Lab))
	s.must(onAll(s.ctx, s.Lab, removeIPv4))
	for _, node := range s.Nodes() {
		s.sh(node, "dd if=/dev/urandom of="+node+" bs=1M count=2 conv=fsync status=none")
	}

	t.Log("the second link becomes the only one")
	s.must(onNode(s.ctx, s.Lab, "n1", `$holdfast export | sed '/name: link0/,+1d' | $holdfast apply -f -`))
	s.must(linksUp(s.ctx, s.Lab))
	for _, node := range s.Nodes() {
		s.sh(node, "cat n1 n2 n3 >all-"+node+"; sync all-"+node)
	}
	s.holdfast("n1", "volume set "+fsVolume+" --copy-rate 2K") // a change of the records on all disks
	if shown := s.holdfast("n1", "volume show "+fsVolume); strings.Count(shown, " active ") != 3 {
		t.Errorf("the mirror has lost a copy:\n%s", shown)
	}
	if events := s.holdfast("n1", "events"); strings.Contains(events, "evicted") {
		t.Errorf("a node has left:\n%s", events)
	}
}
