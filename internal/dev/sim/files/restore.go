package files

import "time"

// restore ends a run: somebody puts the volume back to its first state, under clients that have seen later ones.
func (w *world) restore() {
	w.restored = true
	w.endServer(w.server)
	w.disk.age = 0
	if !w.runUntil(5*time.Second, func() bool { return w.seen["restore noticed"] > 0 }) {
		w.found("a restored volume is served to clients that have cached a later state")
	}
}

// noticeRestore is told that a server has given up for that reason.
func (w *world) noticeRestore(s *serverProcess) {
	w.seen["restore noticed"]++
	if !w.restored {
		w.found("server %d takes the volume for a restored one", s.number)
	}
}
