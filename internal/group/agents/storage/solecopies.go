package storage

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// The monitor of CVMCluster tells the cluster which volumes would fail with this node.

const (
	// masterPatience is how long a monitor waits for the masters of the shared disk groups.
	masterPatience = 3 * time.Second
	// handOverTime is how long a finding outlasts its evidence. While a disk group changes its master, nobody answers
	// for it, and its copying stops for a moment. A node that is being stopped must not slip out just then.
	handOverTime = 15 * time.Second
)

// soleCopies remembers the volumes whose only complete copy is on this node, by GROUP/VOLUME.
type soleCopies struct {
	mu      sync.Mutex
	volumes map[string]soleCopy
}

// soleCopyLists has those of each host.
var soleCopyLists = host.State[*soleCopies]{
	New: func(*host.Host) *soleCopies { return &soleCopies{} },
}

// A soleCopy has the times at which it was last seen to be the only one, and at which another one was catching up.
type soleCopy struct {
	seen, copying time.Time
	// outdated: the volume has another copy, which lacks writes.
	outdated bool
}

// note what a master says of a volume.
func (s *soleCopies) note(v *v1.VolumeInfo, node string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := v.GetGroup() + "/" + v.GetName()
	if v.GetState() == v1.VolumeState_VOLUME_STATE_FAILED {
		return // a new master may not serve it yet
	}
	if !slices.Contains(v.GetSoleNodes(), node) {
		delete(s.volumes, name)
		return
	}
	if s.volumes == nil {
		s.volumes = map[string]soleCopy{}
	}
	c := s.volumes[name]
	c.seen = now
	inactive := func(p *v1.PlexInfo) bool { return p.GetState() != states.PlexActive }
	c.outdated = slices.ContainsFunc(v.GetPlexes(), inactive)
	if slices.ContainsFunc(v.GetPlexes(), catchesUp) {
		c.copying = now
	}
	s.volumes[name] = c
}

// keep the findings on a disk group that nobody has imported, since nothing is copied then. It returns the volumes
// whose other copy is outdated.
func (s *soleCopies) keep(group string, now time.Time) (outdated []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, c := range s.volumes {
		if !strings.HasPrefix(name, group+"/") {
			continue
		}
		c.seen = now
		s.volumes[name] = c
		if c.outdated {
			outdated = append(outdated, name)
		}
	}
	slices.Sort(outdated)
	return outdated
}

func catchesUp(p *v1.PlexInfo) bool {
	return p.GetState() == states.PlexReturning || p.GetState() == states.PlexTemp
}

// list returns the names, and whether a copy of one of them is catching up.
func (s *soleCopies) list(now time.Time) (names []string, copying bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, c := range s.volumes {
		if now.Sub(c.seen) > handOverTime {
			delete(s.volumes, name)
			continue
		}
		names = append(names, name)
		copying = copying || now.Sub(c.copying) <= handOverTime
	}
	slices.Sort(names)
	return names, copying
}

// monitorSharedVolumes completes the monitor of a node that takes part in the shared disk groups. A master that does
// not answer is no fault of this node.
func monitorSharedVolumes(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	ctx, cancel := context.WithTimeout(ctx, masterPatience)
	defer cancel()
	v := VolumeManager(h)
	cluster, _ := v.cluster(ctx)
	var problems []string
	var ill []string  // the disk group of each ailing volume
	changing := false // a copy may begin or end at any moment
	for _, g := range cluster.GetGroups() {
		if g.GetMaster() == "" {
			for _, name := range soleCopyLists.Of(h).keep(g.GetName(), time.Now()) {
				problems = append(problems, "volume "+name+" has an outdated copy until its disk group is imported")
			}
			continue
		}
		all, err := v.atMaster.List(ctx, &v1.ListVolumesRequest{Group: g.GetName()})
		if err != nil {
			continue
		}
		for _, x := range all.GetVolumes() {
			soleCopyLists.Of(h).note(x, h.Node, time.Now())
			changing = changing || ailing[x.State] != "" && slices.Contains(x.GetSoleNodes(), h.Node)
			// No DiskGroup resource speaks for the volumes that guests and CVMVolDg use, so their master does.
			if how := ailing[x.State]; how != "" && len(x.GetUsers()) > 0 && g.GetMaster() == h.Node {
				problems = append(problems, "volume "+x.GetGroup()+"/"+x.GetName()+" "+how)
				ill = append(ill, x.GetGroup())
			}
		}
	}
	r := redundant(h, c, problems)
	names, copying := soleCopyLists.Of(h).list(time.Now())
	r.Copies = &v1.CopyFacts{SoleVolumes: names}
	if len(ill) == len(problems) {
		r.Copies.DiskGroups = slices.Compact(ill)
	}
	r.Copying = copying
	if (changing || copying) && len(problems) == 0 {
		monitorSoon(h, c)
	}
	return r
}

// copyFacts are those of the volumes of a disk group that a resource speaks for.
func copyFacts(h *host.Host, group string, volumes ...*v1.VolumeInfo) *v1.CopyFacts {
	facts := &v1.CopyFacts{DiskGroups: []string{group}}
	for _, v := range volumes {
		if slices.Contains(v.GetSoleNodes(), h.Node) {
			facts.SoleVolumes = append(facts.SoleVolumes, group+"/"+v.GetName())
		}
	}
	return facts
}
