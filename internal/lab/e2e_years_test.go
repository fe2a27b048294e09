package lab

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
)

const year = 365 * 24 * time.Hour

// certificateClock returns a function that sets it for all machines of the labs that this test makes.
func certificateClock(t *testing.T) func(ahead time.Duration) {
	path := filepath.Join(t.TempDir(), "clock")
	t.Setenv(identity.ClockVariable, path)
	return func(ahead time.Duration) {
		if err := atomicfile.WriteVolatile(path, []byte(ahead.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func (s *site) stateFile(node, name string) string {
	p, err := s.rec.Plan.node(node)
	s.must(err)
	return filepath.Join(p.StateDir(), name)
}

func (s *site) papers(node string) *identity.Identity {
	s.t.Helper()
	id, err := identity.Papers(s.stateFile(node, ""))
	s.must(err)
	return id
}

func (s *site) awaitRenewal(nodes ...string) {
	s.t.Helper()
	s.eventually("a renewal", func() bool {
		return !slices.ContainsFunc(nodes, func(node string) bool { return s.papers(node).RenewalDue() })
	})
}

// awaitWords waits until a command prints them, whether or not it fails.
func (s *site) awaitWords(node, command, words string) {
	s.t.Helper()
	var last []byte
	defer func() {
		if s.t.Failed() {
			s.t.Logf("%s on %s:\n%s", command, node, last)
		}
	}()
	s.eventually(fmt.Sprintf("%s says %q", command, words), func() bool {
		if out, _ := s.Output(s.ctx, node, "sh", "-c", s.rec.Binary+" "+command+" 2>&1; true"); len(out) > 0 {
			last = out
		}
		return strings.Contains(string(last), words)
	})
}

func (s *site) switchOff(nodes ...string) {
	s.t.Helper()
	for _, node := range nodes {
		_, err := s.Kill(node)
		s.must(err)
	}
}

// Two sites live through twelve years under a database, and nobody types a command. Then a machine is stolen.
func TestTwelveYears(t *testing.T) {
	setClock := certificateClock(t)
	binary, err := holdfast()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 12*time.Minute)
	defer cancel()
	l := &siteLab{databaseLab: databaseLab{stage: stage{w: io.Discard}}, global: true}
	o := Options{Name: testName(t), Dir: filepath.Join(t.TempDir(), "lab"), Attached: true, Binary: binary}
	o.Progress = func(string) {}
	err = l.bring(ctx, o, "")
	s := fsSite{site: &site{t: t, Lab: l.lab, ctx: ctx}}
	if l.lab != nil {
		defer func() {
			if l.close(); t.Failed() {
				s.dump()
			}
			s.must(l.lab.Down())
		}()
	}
	s.must(err)
	east, west := l.active, l.standby
	s.must(l.standsBy(ctx))

	running := s.Nodes()
	for years := 1; years <= 12; years++ {
		setClock(time.Duration(years) * year)
		switch years {
		case 5: // n4 misses the end of its own certificate, and that of the authority's first one
			s.switchOff("n4")
			running = s.others("n4")
		case 11:
			s.must(s.Start("n4"))
			running = s.Nodes()
		}
		s.awaitRenewal(running...)
		s.must(l.commits(ctx))
	}
	s.must(l.standsBy(ctx))
	for _, node := range s.Nodes() {
		s.awaitWords(node, "status", "healthy: ")
		if events := s.holdfast(node, "events -o json --limit 1000"); strings.Contains(events, "certificate.ending") {
			t.Errorf("%s has called for a person", node)
		}
	}
	// A takeover needs new connections everywhere, and so does the return with a clock that is set back.
	s.must(l.loseActiveSite(ctx))
	setClock(0)
	s.must(steps(ctx, l.powerOn, east.dropBranches, l.standsBy))

	l.client.pause()
	report := s.holdfast(west.node(), "cluster rotate-all")
	for _, want := range []string{"replaced the key towards other sites", "replaced the key of disk group data"} {
		if !strings.Contains(report, want) {
			t.Errorf("rotate-all does not say %q:\n%s", want, report)
		}
	}
	s.awaitWords(east.node(), "events", "site west has the new key")
	s.must(steps(ctx, l.commits, l.standsBy))
	t.Logf("the longest pause of rotate-all: %v", l.client.pause())
	s.holdfast(east.node(), "site set west --role operator")
	file := filepath.Join(s.Dir(), "east-replica.yaml")
	s.refused(west.node(), "its site is only operator", binary+" site run east apply -f "+file)
	s.must(steps(ctx, l.moveTo(east, west), l.standsBy))
	commits, err := l.verify(ctx)
	s.must(err)
	t.Logf("all %d commits are there", commits)
}

func TestOfflineAuthority(t *testing.T) {
	setClock := certificateClock(t)
	s := fsSite{site: newSite(t, Options{Nodes: 2, Arbiters: 1})}
	s.must(os.Remove(s.stateFile("n2", identity.FileAuthorityKey)))
	s.holdfast("n1", "cluster rotate-authority")
	s.awaitOneAuthority()
	setClock(4 * year)
	s.awaitRenewal("n1", "n2")
	if s.papers("n1").Keyless() || !s.papers("n2").Keyless() {
		t.Fatal("ca.key is not on n1 alone")
	}

	safe := filepath.Join(s.Dir(), "safe")
	s.holdfast("n2", "cluster rotate-authority --authority "+safe)
	if !s.papers("n1").Keyless() || !s.papers("n2").Keyless() {
		t.Fatal("a node has the key of an offline authority")
	}
	s.refused("n1", "--authority DIR", s.rec.Binary+" cluster rotate-certs")

	// Nobody heeds the warnings. The cluster starts all the same, and one command repairs it.
	setClock(20 * year)
	s.awaitWords("n1", "events --severity critical", "the certificate of node n2 ended")
	s.switchOff("n1", "n2")
	s.must(s.Start("n1"))
	s.must(s.Start("n2"))
	s.settle()
	s.must(s.AwaitPoints(s.ctx))
	s.awaitWords("n1", "status",
		"degraded: all groups are online, but the certificate of the cluster's authority ended")
	s.holdfast("n1", "cluster rotate-certs --authority "+safe)
	s.awaitWords("n1", "status", "healthy: ")
}
