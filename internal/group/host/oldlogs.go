package host

import (
	"path/filepath"
	"strings"
)

// Logged are the resources that have a log on this node.
func (h *Host) Logged() (keys []Key) {
	for name := range h.allLogs() {
		group, resource, _ := strings.Cut(strings.TrimSuffix(name, ".log"), ".")
		k := Key{Group: PlainName(group), Resource: PlainName(resource)}
		if filepath.Base(h.Place(k).LogFile()) == name { // other files are not Holdfast's
			keys = append(keys, k)
		}
	}
	return keys
}
