package upgrade

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
)

const (
	format       = 1
	recordName   = "record.json"
	previousName = "previous"
)

// A Record is what a machine keeps of its last upgrade (docs/formats/upgrade.md).
type Record struct {
	Format int `json:"format"`
	// Version of the previous program, and the highest protocol that it speaks. Empty: none is kept.
	Version  string `json:"version,omitempty"`
	Protocol uint32 `json:"protocol,omitempty"`
	// Level is the highest level of disk groups that it imports; 0 stands for 1.
	Level uint32 `json:"level,omitempty"`
	// Unfinished is set from before the node stops until all is as before.
	Unfinished *Before `json:"unfinished,omitempty"`
	// ArbiterDown is set from before the arbiter stops until it answers again.
	ArbiterDown bool `json:"arbiterDown,omitempty"`

	dir string
}

// Load reads the record in a directory, or returns an empty one.
func Load(dir string) (*Record, error) {
	r := &Record{Format: format, dir: dir}
	path := filepath.Join(dir, recordName)
	raw, err := os.ReadFile(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
	case err != nil:
		return nil, err
	case json.Unmarshal(raw, r) != nil || r.Format != format:
		return nil, fmt.Errorf("%s is damaged or of a later release; remove it to upgrade without it", path)
	}
	return r, nil
}

// Interrupted says that an upgrade has stopped a daemon, and has not seen it come back.
func (r *Record) Interrupted() bool { return r.Unfinished != nil || r.ArbiterDown }

// Save the record durably.
func (r *Record) Save() error {
	raw, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(r.dir, recordName), append(raw, '\n'), 0o600)
}

// Program is the path of the previous program.
func (r *Record) Program() string { return filepath.Join(r.dir, previousName) }

// Keep copies the running program, whose file the installation has removed. Installing the same program once more
// keeps the way back that there is.
func (r *Record) Keep(running, installed, version string, protocol, level uint32) error {
	old, err := os.ReadFile(running)
	if err != nil {
		return err
	}
	if now, err := os.ReadFile(installed); err != nil || bytes.Equal(old, now) {
		return err
	}
	// A crash in between must not leave one program with the version of another.
	r.Version, r.Protocol = "", 0
	if err := r.Save(); err != nil {
		return err
	}
	if err := atomicfile.Write(r.Program(), old, 0o700); err != nil {
		return err
	}
	r.Version, r.Protocol, r.Level = version, protocol, level
	return r.Save()
}

// MayGoBack says why a cluster that speaks a protocol can't have the previous program (U3).
func (r *Record) MayGoBack(protocol uint32) error {
	switch {
	case r.Version == "":
		return errors.New("this machine has no previous program: holdfast upgrade keeps one")
	case protocol > r.Protocol:
		return fmt.Errorf("the cluster uses protocol %d, and the previous program knows only %d", protocol, r.Protocol)
	}
	return nil
}

// MayImport says why the previous program can't have a disk group.
func (r *Record) MayImport(group string, level uint32) error {
	if known := max(r.Level, 1); level > known {
		return fmt.Errorf("disk group %s has level %d, and the previous program knows only %d", group, level, known)
	}
	return nil
}

// Restore puts the previous program in the place of the installed one.
func (r *Record) Restore(installed string) error {
	old, err := os.ReadFile(r.Program())
	if err != nil {
		return err
	}
	return atomicfile.Write(installed, old, 0o755)
}
