package manager

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
)

// reshape has people add, remove, delete and grow volumes at a site, whoever is cut off, or fill its disk group.
func (c *country) reshape(s *rigSite, fill byte) {
	name := []string{"wal", "index"}[c.rand.IntN(2)]
	var q proto.Message
	switch n := c.rand.IntN(12); {
	case n < 4:
		if layout.Find(s.config(), name) == nil {
			_, _ = s.try(&v1.CreateVolumeRequest{Group: "data", Name: name, Size: (1 + c.rand.Int64N(2)) * mib})
		}
		_ = s.fill(name, 0, 1, fill)
		q = &v1.AddReplicaVolumesRequest{Volumes: []string{name}, Force: true, Existing: n == 0}
	case n < 6:
		q = &v1.RemoveReplicaVolumesRequest{Volumes: []string{name}}
	case n < 7:
		q = &v1.DeleteVolumeRequest{Volume: "data/" + name, Purge: true}
	case n < 9:
		q = &v1.ResizeReplicaRequest{Volume: name, Size: mib, Relative: true}
	case n < 11:
		c.t.Logf("%8.3f %s fills its disk group", c.now.Seconds(), s.name)
		s.fillGroup(c.rand.Int64N(2) * c.rand.Int64N(16))
		return
	default:
		q = &v1.DeleteVolumeRequest{Volume: "data/filler", Purge: true}
	}
	_, err := s.try(q)
	c.t.Logf("%8.3f %s: %T %[3]v: %v", c.now.Seconds(), s.name, q, err)
}

// split has a Secondary take over from a Primary that is only cut off. People change the volumes on both sides.
func (c *country) split(primary, secondary *rigSite) {
	c.reshape(primary, '0')
	primary.cut = true
	c.runFor(time.Second, nil)
	secondary.do(&v1.TakeoverReplicaRequest{Force: true})
	for step := range 16 {
		c.reshape([]*rigSite{primary, secondary}[step%2], byte('1'+step))
	}
	primary.cut = false
}

var renameAdvice = regexp.MustCompile(`holdfast volume set (\S+) --name ([\w.-]*\w)`)

// heedAdvice does what the site's status says, and nothing else.
func (s *rigSite) heedAdvice(choice *rand.Rand) {
	if len(s.replicas()) == 0 {
		return
	}
	advice := strings.Join(s.show().Conditions, "\n")
	var q proto.Message
	switch rename := renameAdvice.FindStringSubmatch(advice); {
	case rename != nil:
		q = &v1.SetVolumeRequest{Volume: rename[1], NewName: &rename[2]}
	case strings.Contains(advice, "holdfast replica resync data/db --no-snapshots") && choice.IntN(2) == 0:
		q = &v1.ResyncReplicaRequest{Force: true}
	case strings.Contains(advice, "holdfast dg add-disk data") && s.replica().Obstacle() != "":
		path := fmt.Sprint("/new", len(s.disks))
		s.plug(path)
		q = &v1.AddDiskRequest{Group: "data", Disks: []string{path}}
	default:
		return
	}
	s.t.Logf("%8.3f %s heeds its advice: %T %[3]v", s.c.now.Seconds(), s.name, q)
	s.do(q)
	s.c.runFor(2*calls.LookEvery, nil)
}

// settlesWithAdvice: people do what they are told until all Secondaries of this Primary have applied all.
func (s *rigSite) settlesWithAdvice() {
	s.t.Helper()
	lags := func(m *v1.ReplicaMember) bool { return m.State != "replicating" || m.BehindBytes+m.Unapplied > 0 }
	for range 20 {
		if s.c.runFor(time.Second, nil); !slices.ContainsFunc(s.show().Members, lags) {
			break
		}
		for _, site := range s.c.sites {
			site.heedAdvice(s.c.rand)
		}
	}
	s.settles()
}
