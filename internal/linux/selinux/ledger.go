package selinux

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/holdfast-ha/holdfast/internal/linux/ledger"
)

// A Ledger knows which equivalences were added for which service. A comment in their file can't: semanage drops it.
type Ledger struct {
	// StateDir of the node.
	StateDir string
}

// ledgerLock is held from reading the ledger until both files are written. Only clusterd writes the ledger.
var ledgerLock sync.Mutex

// entries are the lines of each service.
type entries map[string][]string

func (l Ledger) path() string { return filepath.Join(l.StateDir, "selinux.json") }

func (l Ledger) read() (entries, error) {
	return ledger.Read[string](l.path(), "remove the equivalences of deleted services")
}

// has says whether a line was added for any service.
func (all entries) has(line string) bool {
	for _, lines := range all {
		if slices.Contains(lines, line) {
			return true
		}
	}
	return false
}

// Add directories, each with the path whose labels it gets. A line that the administrator has for one of them stays
// the administrator's, also if it says the same.
func (l Ledger) Add(e Equivalences, service string, like map[string]string) error {
	for dir, path := range like {
		if err := errors.Join(CheckPath(dir), CheckPath(path)); err != nil {
			return err
		}
	}
	ledgerLock.Lock()
	defer ledgerLock.Unlock()
	all, err := l.read()
	if err != nil {
		return err
	}
	return e.change(func(lines []string) ([]string, error) {
		for _, dir := range slices.Sorted(maps.Keys(like)) {
			line := dir + " " + like[dir]
			missing := likeIn(lines, dir) == ""
			if missing {
				lines = append(lines, line)
			}
			if (missing || all.has(line)) && !slices.Contains(all[service], line) {
				all[service] = append(all[service], line)
			}
		}
		return lines, ledger.Write(l.path(), all) // first, so that no crash leaves a line without its entry
	})
}

// Remove the lines that were added for a service, unless another one needs the same.
func (l Ledger) Remove(e Equivalences, service string) error {
	ledgerLock.Lock()
	defer ledgerLock.Unlock()
	all, err := l.read()
	own := all[service]
	if err != nil || len(own) == 0 {
		return err
	}
	delete(all, service)
	needless := func(line string) bool {
		line = strings.Join(strings.Fields(line), " ")
		return slices.Contains(own, line) && !all.has(line)
	}
	err = e.change(func(lines []string) ([]string, error) { return slices.DeleteFunc(lines, needless), nil })
	if err != nil {
		return err
	}
	return ledger.Write(l.path(), all)
}
