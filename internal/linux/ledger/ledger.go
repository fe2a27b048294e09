// Package ledger remembers what this node has added to a system's settings for each service, where those have no room
// for a mark. An entry is written before the thing is added, and only what has an entry is removed.
//
// docs/formats/services.md describes the files.
package ledger

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
)

// Read returns the entries of each service. byHand says what is left to the administrator if the file is damaged.
func Read[Entry any](path, byHand string) (map[string][]Entry, error) {
	all := map[string][]Entry{}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return all, nil
	}
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &all); err != nil || all == nil {
		return nil, fmt.Errorf("%s is damaged: remove it, and %s by hand", path, byHand)
	}
	return all, nil
}

// Write replaces the file.
func Write[Entry any](path string, all map[string][]Entry) error {
	text, err := json.MarshalIndent(all, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(path, append(text, '\n'), 0o600)
}
