package manager

import (
	"maps"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
)

// expectedGroups are the private disk groups that this host imports at each boot. Their disks say that too, but can't
// once they are all gone. The list decides no import: it only lets the host miss a group.
type expectedGroups struct {
	// names by identity.
	names map[string]string
	// stored is what the next manager would read.
	stored  map[string]string
	storing fiber.Lock
}

func newExpectedGroups(stored map[string]string) *expectedGroups {
	e := &expectedGroups{names: map[string]string{}, stored: stored}
	maps.Copy(e.names, stored)
	return e
}

// storeExpected brings the list up to date with the imported groups, and stores it if it has changed.
func (m *Manager) storeExpected() error {
	e := m.expected
	defer m.Lock(&e.storing)()
	for _, g := range m.groups {
		// A group that was made anew replaces its lost namesake.
		maps.DeleteFunc(e.names, func(id, name string) bool { return id == g.ID().String() || name == g.Config().Name })
		if !g.Shared() && !g.Temporary() && !g.Config().NoAutoimport {
			e.names[g.ID().String()] = g.Config().Name
		}
	}
	if maps.Equal(e.names, e.stored) {
		return nil
	}
	next := maps.Clone(e.names)
	err := m.Machine.KeepExpected(next)
	if err == nil {
		e.stored = next
	}
	return m.warnOnce(err, "the list of this host's disk groups can't be stored")
}

// absentGroups are the names of the expected groups that are not imported.
func (m *Manager) absentGroups() (names []string) {
	for id, name := range m.expected.names {
		if m.lookup(id) == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// forgetAbsent stops expecting a group, and reports whether it was absent.
func (m *Manager) forgetAbsent(name string) bool {
	if m.lookup(name) != nil || !slices.Contains(m.absentGroups(), name) {
		return false
	}
	maps.DeleteFunc(m.expected.names, func(_, other string) bool { return other == name })
	return true
}
