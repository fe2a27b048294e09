package sites

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// A site that can neither run a group nor hand it over lets the ticket lapse: its nodes stop renewing it (G7). To the
// voters that is the loss of the site, so the rules of a takeover are all that safety needs.
// No error causes a lapse, and none prevents it: a site keeps the ticket by evidence that it can serve.

const (
	// servePatience is how long a site may be without that evidence. Requests wait as long for a log that has failed,
	// and another node of the site may reach the disks.
	servePatience = 30 * time.Second
	// lapseLimit is how long another site gets to take the ticket. This one then tries again itself, for as long.
	lapseLimit = 15 * time.Second
)

// lapse is what a keeper remembers for that. A new leader begins the waits again.
type lapse struct {
	// couldServeAt is the last time at which the site had the evidence, or needed none.
	couldServeAt time.Duration
	// until is when the present lapse ends, and notBefore when the next may begin.
	until, notBefore time.Duration
}

func (k *keeper) keepLapse() {
	now, term := k.c.now, k.heldTerm()
	if term == 0 || k.canServe() {
		k.lapse.couldServeAt = now
	}
	switch {
	case term == 0 || k.c.s.GetProtocol() < state.HealthProtocol: // an older node would go on renewing
		k.draft.LapsingTerm = 0
	case k.draft.LapsingTerm == term:
		if now >= k.lapse.until || !k.hasHeir() {
			k.draft.LapsingTerm = 0
			k.lapse.notBefore = now + lapseLimit
		}
	case now >= k.lapse.notBefore && k.isStranded() && k.hasHeir():
		k.draft.LapsingTerm = term
		k.lapse.until = now + lapseLimit
	}
}

// canServe says whether the group has its data at this site, and a node that runs it or may yet.
func (k *keeper) canServe() bool { return k.hasData() && !k.c.globals[k.group].Homeless }

// hasData says whether somebody has seen each of the group's replicas work at this site.
func (k *keeper) hasData() bool {
	return !slices.ContainsFunc(k.replicas(), func(replica string) bool { return !k.isSeenToWork(replica) })
}

func (k *keeper) isSeenToWork(replica string) bool {
	last := k.answers[replica]
	if last == nil || last.Response != nil { // the first call has a time limit
		return true
	}
	// A group that is online needs only the data path. Unless the volume manager denies it, another site's word will do.
	isOnline := len(k.c.globals[k.group].Nodes) > 0
	return isOnline && !last.Down && k.isFollowed()
}

// isFollowed says whether another site is ready for a move. It is only while its replicas hear a Primary that works.
func (k *keeper) isFollowed() bool {
	return slices.ContainsFunc(k.c.s.GetGroups()[k.group].GetClusterList(), func(site string) bool {
		peer := k.c.s.GetSites().GetPeers()[site]
		news := peer.GetNews().GetGroups()[k.group]
		return peer.GetConnected() && len(news.GetReplicas()) > 0 && news.GetUnready() == ""
	})
}

// isStranded says whether the group can't run here, and no planned move will take it away.
func (k *keeper) isStranded() bool {
	if state.MoveOf(k.c.s, k.group) != nil {
		return false
	}
	return k.c.now >= k.lapse.couldServeAt+servePatience || k.c.globals[k.group].Failed && k.readySite() == ""
}

// hasHeir says whether another site would take the group over if this one were lost.
func (k *keeper) hasHeir() bool {
	return slices.ContainsFunc(k.c.s.GetGroups()[k.group].GetClusterList(), func(site string) bool {
		takesOver, _ := judgeTakeover(k.c.s, takeoverBy(k.c.s, k.group, site, k.c.globals[k.group]))
		return takesOver
	})
}
