package target

import "slices"

// Error makes a PlexFailed the reason why a table is refused.
func (e PlexFailed) Error() string { return e.Err.Error() }

// Unwrap returns what the disk has answered.
func (e PlexFailed) Unwrap() error { return e.Err }

// blameFailedPlex names a plex whose map a new table could not be written to, if a whole one has taken it: a table
// without that plex may succeed. failed has a bit for each plex.
func (m *mirror) blameFailedPlex(failed uint32, why error) error {
	refuses := func(p *plex) bool { return failed&(1<<p.number) != 0 && p.active() }
	if !slices.ContainsFunc(m.plexes, func(p *plex) bool { return p.whole() && !refuses(p) }) {
		return why
	}
	e := m.failure(m.plexes[slices.IndexFunc(m.plexes, refuses)])
	e.Err = why
	return e
}
