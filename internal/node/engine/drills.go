package engine

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// compareDrillsEvery is how soon status shows that somebody has repaired a difference between two nodes.
const compareDrillsEvery = 30 * time.Second

// repeatDifferingDrills does for a difference what the agents do by themselves for a drill that fails.
func (e *Engine) repeatDifferingDrills() {
	g := &e.groups
	if e.s == nil || e.now < g.compareDrillsAt {
		return
	}
	g.compareDrillsAt = e.now + compareDrillsEvery
	for _, group := range state.SortedKeys(e.s.GetGroups()) {
		for _, resource := range state.DiffersOn(e.s, e.s.Groups[group], e.node) {
			g.runtime.RepeatDrill(e.now, group, resource)
		}
	}
}
