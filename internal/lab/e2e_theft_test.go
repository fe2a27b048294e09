package lab

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
)

// awaitOneAuthority waits until n1 and the arbiter trust no former one.
func (s fsSite) awaitOneAuthority() {
	s.t.Helper()
	s.eventually("n1 forgets the former authorities", func() bool { return s.papers("n1").Trusts() == 1 })
	n1 := s.papers("n1")
	show := "arbiter show " + n1.ClusterUUID + " --dir " + filepath.Join(s.Dir(), "arbiters", "a1", "state")
	s.awaitWords("a1", show, fmt.Sprintf("Authorities:  %x\n", sha256.Sum256(n1.AuthorityCertificate().Raw)))
}

// The stolen node has the key of a rotation that is under way.
func TestStolenNode(t *testing.T) {
	s := fsSite{site: newSite(t, Options{Nodes: 2, Arbiters: 1})}
	s.switchOff("a1")
	s.holdfast("n1", "cluster rotate-authority --no-wait")
	s.awaitWords("n1", "cluster security", "generation 2 takes the place")
	rotateAll := s.rec.Binary + " cluster rotate-all --timeout 1s "
	s.refused("n1", "it is a member", rotateAll+"--stolen n2")
	s.refused("n1", "name a new directory", rotateAll+"--authority "+filepath.Join(s.Dir(), "authority"))

	s.switchOff("n2")
	s.must(s.Start("a1"))
	s.awaitWords("n1", "events", "n2 is proven to run nothing")
	if report := s.holdfast("n1", "cluster rotate-all --stolen n2"); !strings.Contains(report, "removed n2") {
		t.Error(report)
	}
	s.awaitOneAuthority()
	n1, stolen := s.papers("n1"), s.papers("n2")
	if known, _ := stolen.Authorities(); n1.AuthorityGeneration() <= known {
		t.Errorf("the stolen node has the key of authority %d, which still counts", known)
	}
	stolenKeys, err := stolen.Keys()
	s.must(err)
	s.eventually("n1 has only a new heartbeat key", func() bool {
		keys, err := n1.Keys()
		return err == nil && keys.Old.Generation == 0 && !bytes.Equal(keys.Current.Secret, stolenKeys.Current.Secret)
	})
	s.awaitWords("n1", "status", "1 of 1 group online")
}

// The directory of one rotation is lost halfway, and the arbiter misses the end of the next.
func TestInterruptedRotation(t *testing.T) {
	s := fsSite{site: newSite(t, Options{Nodes: 2, Arbiters: 1})}
	safe := filepath.Join(s.Dir(), "safe")
	for range 2 {
		s.must(os.RemoveAll(safe))
		s.refused("n1", "not done yet", s.rec.Binary+" cluster rotate-authority --timeout 0s --authority "+safe)
		next, err := identity.LoadAuthority(safe)
		s.must(err)
		for _, node := range s.Nodes() {
			s.eventually("the switch", func() bool { return s.papers(node).AuthorityGeneration() == next.Generation })
		}
	}
	s.awaitWords("n1", "status", "the old authority still counts")
	s.holdfast("n1", "user add alice --role guest")
	s.refused("n1", "no ca.key", s.rec.Binary+" user cert alice --out "+filepath.Join(s.Dir(), "alice"))
	if strings.Contains(s.holdfast("n1", "events"), "user.certificate") {
		t.Error("an event says that alice has got a certificate")
	}

	s.switchOff("a1")
	s.refused("n1", "the old authority at arbiter a1", s.rec.Binary+" cluster rotate-all --authority "+safe)
	for _, node := range s.Nodes() {
		s.eventually("the end of the rotation", func() bool { return s.papers(node).Trusts() == 1 })
	}
	s.switchOff("n1", "n2")
	for _, machine := range []string{"a1", "n1", "n2"} {
		s.must(s.Start(machine))
	}
	s.awaitOneAuthority()
}

// Every node has the keys of shared disk groups in its log, but only vold can replace them.
func TestRotateAllWithoutVolumes(t *testing.T) {
	s := fsSite{site: newSite(t, Options{Nodes: 2, Sample: "volumes"})}
	sh := func(node, script string) {
		_, err := s.Output(s.ctx, node, "sh", "-c", script)
		s.must(err)
	}
	disk := filepath.Join(s.Dir(), "disk")
	sh("n1", "truncate -s 100M "+disk)
	s.holdfast("n1", "dg create data --shared --init "+disk)
	s.holdfast("n1", "replica pair data")
	report := s.holdfast("n2", "cluster rotate-all")
	if !strings.Contains(report, "replaced the key of disk group data") {
		t.Error(report)
	}
	rotateAll := s.rec.Binary + " cluster rotate-all"
	sh("n2", "mv /run/holdfast/vold.sock /run/holdfast/away.sock")
	s.refused("n2", "the key of shared disk group", rotateAll)
}

// A thief is an administrator until the old authority ends, and may make a token meanwhile.
func TestTokenDuringRotateAll(t *testing.T) {
	s := fsSite{site: newSite(t, Options{Nodes: 2, Arbiters: 1})}
	s.switchOff("a1")
	ended := make(chan error, 1)
	go func() {
		_, err := s.Output(s.ctx, "n1", s.rec.Binary, "cluster", "rotate-all")
		ended <- err
	}()
	s.awaitWords("n1", "cluster security", "generation 2 takes the place")
	s.holdfast("n1", "node token late --link link0=10.77.1.9 --link link1=10.77.2.9")
	s.must(s.Start("a1"))
	s.must(<-ended)
	if tokens := s.holdfast("n1", "node tokens"); strings.Contains(tokens, "late") {
		t.Error(tokens)
	}
}
