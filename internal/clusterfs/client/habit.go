package client

// syncHabit notices programs that sync a file, or unlock it, after each single write, as with a database's log. Their
// writes then bring the flush along, which saves a round trip. A wrong guess costs one flush.
type syncHabit struct {
	// writes since the last sync, and how many syncs in a row have followed a single one.
	writes, streak int
}

// wrote counts a write, and says whether a sync is likely to follow.
func (h *syncHabit) wrote() bool {
	const habit = 2
	if h.writes++; h.writes > 1 {
		h.streak = 0
	}
	return h.streak >= habit
}

func (h *syncHabit) synced() {
	if h.writes == 1 {
		h.streak++
	}
	h.writes = 0
}
