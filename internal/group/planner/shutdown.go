package planner

import "github.com/holdfast-ha/holdfast/internal/cluster/state"

// A machine that shuts down takes everything on it along. A freeze, a maintenance or a wait for a person can't keep a
// group running there: they would only turn its orderly stop into a kill.

// shutsDown reports whether the machine of a node shuts down.
func (p *pass) shutsDown(node string) bool {
	_, leaving := p.leaving[node]
	return leaving && state.ShutsDown(p.s, node)
}

// stopForShutdown takes an instance that is held offline on such machines. Its hold still keeps it from starting
// elsewhere.
func (w *work) stopForShutdown() {
	for _, sp := range w.spots {
		if !sp.member || !w.shutsDown(sp.node) || w.leftRunning(sp) {
			continue
		}
		up := sp.want() == wantOnline || sp.alone() != "" || sp.want() != wantOffline && sp.runs()
		if !up || w.relied(sp) != "" {
			continue
		}
		w.goOff(sp, sp.node+" shuts down")
		if sp.node == w.book.Active {
			w.book.Active = ""
			w.book.Online = false
		}
	}
}
