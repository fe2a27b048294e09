package manager

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/replication"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// TestReplicasInChaos: people give any commands at any of three sites, while links are cut and power fails in the
// middle of changes. Volumes come, go and grow, and disk groups fill up. Afterwards all members become equal, by
// themselves or by the commands that their status names, and a delete leaves nothing behind.
func TestReplicasInChaos(t *testing.T) {
	for seed := range testkit.Seeds(0, 4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c := newCountry(t)
			c.rand = rand.New(rand.NewPCG(seed, 0))
			c.level = uint32(2 + seed/2%2)
			east, west, north := c.site("east", false, 1), c.site("west", false, 1), c.site("north", false, 1)
			east.pair(west)
			east.pair(north)
			west.pair(north)
			east.create("db", 4)
			east.create("wal", 1)
			east.replicate(&v1.NewSecondary{Site: "west"}, &v1.NewSecondary{Site: "north"})
			if seed%2 == 1 {
				c.split(east, west)
			}
			for step := range 60 {
				c.disturb(byte('A' + step))
			}
			c.recovers()
		})
	}
}

// primary of the highest term; nil: there is none.
func (c *country) primary() (best *rigSite) {
	for _, s := range c.sites {
		if len(s.replicas()) > 0 && s.state().GetRole() == replicapb.Role_ROLE_PRIMARY &&
			(best == nil || s.state().Term > best.state().Term) {
			best = s
		}
	}
	return best
}

func (c *country) disturb(fill byte) {
	s, other := c.sites[c.rand.IntN(3)], c.sites[c.rand.IntN(3)]
	if p := c.primary(); p != nil && c.rand.IntN(3) > 0 {
		s = p
	}
	commands := []proto.Message{
		&v1.MigrateReplicaRequest{Site: other.name}, &v1.TakeoverReplicaRequest{},
		&v1.PauseReplicaRequest{Site: other.name}, &v1.ResumeReplicaRequest{},
		&v1.ResizeReplicaRequest{Volume: "db", Size: mib, Relative: true},
		&v1.ResizeReplicaRequest{Size: mib, Relative: true}, &v1.VerifyReplicaRequest{Site: other.name},
		&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}, Existing: true},
		&v1.RemoveReplicaVolumesRequest{Volumes: []string{"wal"}}, &v1.RemoveSecondaryRequest{Site: other.name},
		&v1.AddSecondaryRequest{Secondary: &v1.NewSecondary{Site: other.name, Existing: true}},
		&v1.SetReplicaRequest{Settings: &v1.ReplicaSettings{Synchronous: new([]string{"off", "override"}[fill%2])}},
	}
	switch n := c.rand.IntN(14); {
	case n >= 10:
		c.reshape(s, fill)
	case n < 3:
		err := s.fill("db", c.rand.Int64N(2), 1+c.rand.Int64N(3), fill)
		c.t.Logf("%8.3f %s writes %c: %v", c.now.Seconds(), s.name, fill, err)
	case n < 4:
		other.cut = !other.cut && c.rand.IntN(2) == 0
		c.t.Logf("%8.3f %s is cut off: %v", c.now.Seconds(), other.name, other.cut)
	case n < 5:
		other.writes = 1 + c.rand.IntN(8)
	default:
		q := commands[c.rand.IntN(len(commands))]
		_, err := s.try(q)
		c.t.Logf("%8.3f %s: %T %[3]v: %v", c.now.Seconds(), s.name, q, err)
	}
	c.runFor(time.Duration(c.rand.ExpFloat64()*float64(20*time.Millisecond)), nil)
	for _, s := range c.sites {
		if s.writes == 0 {
			c.t.Logf("%8.3f %s loses its power", c.now.Seconds(), s.name)
			s.reboot()
		}
	}
}

func (c *country) recovers() {
	for _, s := range c.sites {
		if s.cut = false; s.writes == 0 {
			s.reboot()
		}
		s.writes = -1
	}
	c.runFor(2*replication.InquireEvery, nil)
	p := c.primary()
	if p == nil {
		c.t.Fatal("no site is Primary")
	}
	if strings.Contains(fmt.Sprint(p.show()), "conflict") {
		p.do(&v1.TakeoverReplicaRequest{Force: true})
		c.runFor(time.Second, nil)
	}
	p.do(&v1.ResumeReplicaRequest{})
	p.settlesWithAdvice()
	members := slices.DeleteFunc(slices.Clone(c.sites), func(s *rigSite) bool {
		return layout.MemberNamed(p.replica().Config(), s.name) == nil
	})
	for _, s := range members {
		for _, v := range p.replica().Config().Volumes { // it may have grown in a branch that was lost
			if got, want := s.content(v.Name), p.content(v.Name); !strings.HasPrefix(got, want) {
				c.t.Errorf("UNSAFE: %s has %q in %s, and the Primary %q", s.name, got, v.Name, want)
			}
		}
		if s != p { // as the Primary it gives the others its lengths
			p.do(&v1.MigrateReplicaRequest{Site: s.name})
			c.runFor(2*calls.LookEvery, nil)
			p = s
			p.settlesWithAdvice()
		}
	}
	for _, s := range members {
		for _, v := range p.replica().Config().Volumes {
			s.has(v.Name, p.content(v.Name))
		}
		c.eventually(s.name+" keeps no snapshot for itself", func() bool {
			return s.marked(layout.ForResync)+s.marked(layout.ForVerify)+s.marked(layout.ForBranch) == ""
		})
		if slices.Contains(s.events, "replica.differs") {
			c.t.Errorf("UNSAFE: %s has found a difference", s.name)
		}
	}
	p.do(&v1.DeleteReplicaRequest{})
	for _, s := range members {
		if len(s.replicas()) > 0 {
			c.t.Errorf("%s keeps %s", s.name, s.volumes())
		}
	}
}
