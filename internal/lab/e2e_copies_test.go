package lab

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
)

// startAt boots a node that is off with other addresses: format takes the number of a link. The scripts run first.
func (s *site) startAt(node, format string, scripts ...string) {
	s.t.Helper()
	release := s.startHeld(node)
	for i := range 2 {
		script := fmt.Sprintf("ip addr flush dev eth%d; ip addr add %s/24 dev eth%[1]d", i, fmt.Sprintf(format, i+1))
		scripts = append(scripts, script)
	}
	for _, script := range scripts {
		_, err := s.Output(s.ctx, node, "sh", "-ec", script)
		s.must(err)
	}
	release()
}

// startHeld boots a node that is off. Its guard waits until the release.
func (s *site) startHeld(node string) (release func()) {
	s.t.Helper()
	file := s.stateFile(node, identity.FileIdentity)
	s.must(os.Rename(file, file+".later"))
	s.must(s.Start(node))
	return func() { s.must(os.Rename(file+".later", file)) }
}

func (s *site) copyDisk(from, to string) {
	s.t.Helper()
	const clone = `rm -rf "$1"/*; cp -a "$0/." "$1"`
	s.must(exec.Command("sh", "-ec", clone, s.stateFile(from, ""), s.stateFile(to, "")).Run())
}

// pairWithCopy leaves two members. The third machine is off, and has a copy of the disk of the one that serves.
func pairWithCopy(t *testing.T, o Options) (s *site, original, peer, clone string) {
	t.Helper()
	s = newSite(t, o)
	original = s.steady()
	peer, clone = s.others(original)[0], s.others(original)[1]
	s.switchOff(clone)
	s.awaitWords(original, "status", "node "+clone+" has failed")
	s.copyDisk(original, clone)
	return s, original, peer, clone
}

// The copy and the peer are a majority of the view that both remember.
func TestCopyMakesNoQuorumWithANodeThatBoots(t *testing.T) {
	s, original, peer, clone := pairWithCopy(t, Options{Arbiters: 1})
	s.switchOff(peer)
	s.awaitWords(original, "status", "node "+peer+" has failed")
	s.startAt(clone, "10.77.%d."+strings.TrimPrefix(original, "n"))
	s.must(s.Start(peer))
	s.awaitWords(peer, "status", "two machines have run as node "+original)
	if s.hasHadLease(clone) {
		t.Error("UNSAFE: the copy has had a lease")
	}
	s.switchOff(clone)
	_, err := s.Output(s.ctx, peer, "ip", "neigh", "flush", "all") // Linux would take half a minute
	s.must(err)
	s.awaitWords(original, "events", "two machines that run as node "+original)
}

func TestCopyThatReachesOnlyAPoint(t *testing.T) {
	for name, o := range map[string]Options{"arbiter": {Arbiters: 1}, "disk": {LockDisks: 1}} {
		t.Run(name, func(t *testing.T) {
			s, original, peer, clone := pairWithCopy(t, o)
			release := s.startHeld(clone)
			_, err := s.Split([]string{clone}, []string{original, peer}, false)
			s.must(err)
			release()
			s.awaitWords(clone, "status", "may be a copy")
			if s.hasHadLease(clone) {
				t.Error("UNSAFE: the copy has had a lease")
			}
		})
	}
}

// The copy's log makes it the only voter.
func TestCopyOfASoleMember(t *testing.T) {
	s, original, peer, clone := pairWithCopy(t, Options{Arbiters: 1})
	s.switchOff(peer)
	s.awaitWords(original, "events", peer+" was evicted")
	s.copyDisk(original, clone)
	s.must(s.Start(clone))
	s.awaitWords(clone, "status", "may be a copy")
	s.switchOff(clone, "a1") // it must remember
	s.must(s.Start(clone))
	s.awaitWords(clone, "status", "may be a copy")
	if s.hasHadLease(clone) {
		t.Error("UNSAFE: the copy has had a lease")
	}
	s.switchOff(original)
	s.must(os.Remove(s.stateFile(clone, identity.FileMachine)))
	s.eventually("the last machine becomes the node", func() bool { return s.hasHadLease(clone) })
}

// A node that joins after a reboot frees its detached groups. A copy must not.
func TestOtherMachineFreesNoDetachedGroup(t *testing.T) {
	s, original, peer, clone := pairWithCopy(t, Options{})
	_, err := s.Output(s.ctx, original, s.rec.Binary, "node", "stop", original, "--detach")
	s.must(err)
	_, err = s.Cut(original) // the copy gets all of its packets
	s.must(err)
	s.startAsOtherMachine(clone, original)
	p, _ := s.rec.Plan.node(clone)
	s.eventually("the copy hears that it must join", func() bool {
		log, _ := os.ReadFile(p.LogFile())
		return strings.Contains(string(log), "this node was removed from the cluster")
	})
	s.awaitWords(clone, "status", "may be a copy")
	events, err := s.Output(s.ctx, peer, s.rec.Binary, "events")
	s.must(err)
	if strings.Contains(string(events), original+" is joining") {
		t.Errorf("UNSAFE: the copy joins:\n%s", events)
	}
}

// hasHadLease looks at the machine's last guard.
func (s *site) hasHadLease(node string) bool {
	p, _ := s.rec.Plan.node(node)
	log, err := os.ReadFile(p.LogFile())
	s.must(err)
	guards := strings.Split(string(log), `msg="guard started"`)
	return strings.Contains(guards[len(guards)-1], "held=true")
}

// The site's watcher fails the test if the service is ever on two machines.
func TestCopyOfANode(t *testing.T) {
	s := fsSite{site: newSite(t, Options{Arbiters: 1})}
	original := s.steady()
	witness, spare := s.others(original)[0], s.others(original)[1]
	s.switchOff(spare)
	s.awaitWords(witness, "status", "node "+spare+" has failed")
	s.copyDisk(original, spare)
	s.startAt(spare, "10.77.%d."+strings.TrimPrefix(original, "n"))
	s.awaitWords(witness, "status", "two machines have run as node "+original)
	p, _ := s.rec.Plan.node(spare)
	s.eventually("the copy gives up", func() bool {
		log, _ := os.ReadFile(p.LogFile())
		return strings.Contains(string(log), "switch the copy off")
	})
	s.switchOff(spare)
	s.steady()
}

// startAsOtherMachine boots a node that is off with a UUID other than the one that has last run it.
func (s *site) startAsOtherMachine(node, addressesOf string) {
	s.t.Helper()
	const firmware = `mount -t tmpfs none /sys/class; mkdir -p /sys/class/dmi/id
		echo new >/sys/class/dmi/id/product_uuid`
	s.must(os.WriteFile(s.stateFile(node, identity.FileMachine), []byte("old\n"), 0o600))
	s.startAt(node, "10.77.%d."+strings.TrimPrefix(addressesOf, "n"), firmware)
}

// If n2 is a copy, its original may have gone on with n3, and n1 would not know.
func TestOtherMachineJoinsAQuorumButMakesNone(t *testing.T) {
	s := fsSite{site: newSite(t, Options{})}
	s.steady()
	s.switchOff("n1", "n2", "n3")
	s.must(s.Start("n1"))
	s.startAsOtherMachine("n2", "n2")
	p, _ := s.rec.Plan.node("n2")
	s.eventually("n2 turns n1 away", func() bool {
		log, _ := os.ReadFile(p.LogFile())
		return strings.Contains(string(log), `error="this node has last run on another machine`)
	})
	s.awaitWords("n1", "status", "no quorum")
	s.must(s.Start("n3"))
	s.awaitWords("n1", "status", "all 3 nodes up")
}

// A copy has run as the node meanwhile, or the machine's disk was set back.
func TestNodeWhoseIncarnationWasUsed(t *testing.T) {
	s := fsSite{site: newSite(t, Options{})}
	witness := s.steady()
	node := s.others(witness)[0]
	for _, last := range []string{"100", "1"} {
		s.switchOff(node)
		s.awaitWords(witness, "status", "node "+node+" has failed")
		s.must(os.WriteFile(s.stateFile(node, "guard.incarnation"), []byte(last), 0o600))
		s.must(s.Start(node))
		s.awaitWords(witness, "status", "healthy: all 3 nodes up")
	}
}

func TestAllNodesBootWithNewAddresses(t *testing.T) {
	s := fsSite{site: newStorageSite(t, Options{Nodes: 2})}
	const readdress = "cluster readdress n1=10.88.1.1,10.88.2.1 n2=10.88.1.2,10.88.2.2"
	s.refused("n1", "one link at a time", s.rec.Binary+" "+readdress)
	s.switchOff("n1", "n2")
	s.startAt("n1", "10.88.%d.1")
	s.awaitWords("n1", "status", "no quorum")
	s.refused("n1", "does not have the address", s.rec.Binary+" cluster readdress n1=10.99.1.1,10.99.2.1")
	s.holdfast("n1", readdress)
	s.switchOff("n1") // it must remember
	s.startAt("n1", "10.88.%d.1")
	s.startAt("n2", "10.88.%d.2")
	s.awaitWords("n2", "status", "no quorum")
	s.holdfast("n2", readdress)
	s.awaitWords("n2", "export", "address: 10.88.2.1")
	s.awaitWords("n1", "status", "all 2 nodes up")
}
