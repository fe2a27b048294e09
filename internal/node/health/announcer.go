package health

import (
	"path"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// settleTime is how long a cause must have been there, or gone, until that is an event.
const settleTime = 30 * time.Second

// An Announcer finds the causes whose beginning or end is due as an event. Each node announces its private ones, and
// the leader all others. The state has what was announced, so a restart or a new leader repeats nothing.
type Announcer struct {
	// since when a condition has differed from what was announced, by id.
	since map[string]time.Duration
}

// Due returns what to commit; nil: nothing. present are all conditions if this node leads, else those of [OfMachine].
func (a *Announcer) Due(now time.Duration, f *Facts, present []*v1.Condition) *statepb.AnnounceConditions {
	before := a.since
	a.since = map[string]time.Duration{}
	if !f.hasQuorum() || f.GetProtocol() < state.HealthProtocol {
		return nil
	}
	settled := func(id string) bool {
		since, known := before[id]
		if !known {
			since = now
		}
		if now-since >= settleTime {
			return true // the next change has to settle anew
		}
		a.since[id] = since
		return false
	}
	byID := map[string]*v1.Condition{}
	for _, c := range present {
		byID[c.GetId()] = c
	}
	due := &statepb.AnnounceConditions{Begun: map[string]*v1.Event{}}
	for id, c := range byID {
		if f.GetAnnounced()[id] == nil && isNews(c, byID[c.GetCause()]) && f.announces(id, c.GetNode()) && settled(id) {
			due.Begun[id] = &v1.Event{Severity: c.GetSeverity(), Node: c.GetNode(), Group: c.GetGroup(),
				Resource: c.GetResource(), Message: c.GetMessage()}
		}
	}
	for _, id := range state.SortedKeys(f.GetAnnounced()) {
		gone := byID[id].GetSeverity() < v1.Severity_SEVERITY_WARNING
		if gone && f.announces(id, f.GetAnnounced()[id].GetNode()) && settled(id) {
			due.Ended = append(due.Ended, id)
		}
	}
	for _, id := range state.SortedKeys(f.GetAcknowledged()) { // the next fault of its kind is news again
		code, _, _ := strings.Cut(id, "/")
		ofLink := code == linkDown.code || code == jeopardy.code // only its two ends see it
		gone := byID[id] == nil && f.GetAnnounced()[id] == nil && !ofLink
		if gone && f.announces(id, path.Base(id)) && settled(id) {
			due.Ended = append(due.Ended, id)
		}
	}
	if len(due.Begun)+len(due.Ended) == 0 {
		return nil
	}
	return due
}

func isNews(c, cause *v1.Condition) bool {
	k := kinds[c.GetCode()]
	hasOwnEvent := k != nil && k.event != ""
	folded := cause.GetHealth() >= c.GetHealth()
	return c.GetSeverity() >= v1.Severity_SEVERITY_WARNING && c.GetAcknowledged() == nil && !folded && !hasOwnEvent
}

func (f *Facts) announces(id, node string) bool {
	code, _, _ := strings.Cut(id, "/")
	if k := kinds[code]; k != nil && k.private && f.GetNodes()[node] != nil {
		return node == f.Local.Node
	}
	return f.Local.Leader == f.Local.Node
}
