package health

import (
	"fmt"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func (j *judge) security() {
	for _, p := range j.Local.Peers.GetPeers() {
		if p.GetDuplicate() != 0 {
			j.add(duplicate, args{"node": p.GetNode()})
		}
	}
	for _, e := range state.Endings(j.State, j.Now.Add(j.CertificatesAhead)) {
		k, a := authorityEnds, args{"what": e.What, "command": e.GetAdvice()}
		if e.GetKind() != "authority" {
			k, a["name"] = certificateEnds, e.GetKind()+"/"+e.GetName()
		}
		if c := j.add(k, a); e.Degrades() {
			c.level = degrades
		}
	}
	j.openRotation(statepb.Rotate_WHAT_AUTHORITY, "authority", "authority")
	j.openRotation(statepb.Rotate_WHAT_HEARTBEAT_KEY, "heartbeat", "heartbeat key")
	if sites := state.SitesWithOldKey(j.State); len(sites) > 0 {
		j.add(siteKey, args{"sites": sites})
	}
}

func (j *judge) openRotation(what statepb.Rotate_What, name, secret string) {
	progress := j.Rotation(what).GetProgress()
	if progress == "" {
		return
	}
	c := j.add(rotationOpen, args{"name": name, "secret": secret, "progress": progress})
	if j.Now.Sub(time.UnixMilli(RotationOf(j.State, what).GetStartedMs())).Abs() > rotationPatience {
		c.level = degrades
	}
}

// rotationPatience is how long a rotation may wait, such as for a node that reboots, until the cluster is degraded.
const rotationPatience = time.Hour

func (f *Facts) Rotation(what statepb.Rotate_What) *v1.RotationInfo {
	r := RotationOf(f.State, what)
	info := &v1.RotationInfo{Generation: state.Generation(r)}
	waits := strings.Join(state.RotationWaitsFor(f.State, what), ", ")
	switch r.GetPhase() {
	case statepb.RotationPhase_ROTATION_PHASE_SPREADING:
		info.Progress = fmt.Sprintf("generation %d is being handed out; waiting for %s",
			r.GetNext().GetGeneration(), waits)
	case statepb.RotationPhase_ROTATION_PHASE_SWITCHING:
		info.Progress = fmt.Sprintf("generation %d takes the place of generation %d; waiting for %s",
			r.GetCurrent().GetGeneration(), r.GetPrevious().GetGeneration(), waits)
		if r.GetCurrent().GetOffline() {
			info.Progress += ", for which holdfast cluster rotate-authority --authority DIR signs"
		}
	}
	return info
}

func RotationOf(s *statepb.State, what statepb.Rotate_What) *statepb.Rotation {
	if what == statepb.Rotate_WHAT_AUTHORITY {
		return s.GetAuthority()
	}
	return s.GetHeartbeatKey()
}
