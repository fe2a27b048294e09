package host

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/guest/vitals"
)

// Record is what is remembered of a service in the run directory, so that the next host finds it.
type Record struct {
	// Main process; Pid 0: none in particular, any member of the service will do.
	Main    Process `json:"main"`
	Session int     `json:"session,omitempty"`
	// FileUntil: by then, on the clock of the machine since it was started, the service must have written its pid file.
	FileUntil time.Duration `json:"fileUntil,omitempty"`
	// Init is the first process of a container, and StopSignal asks it to end.
	Init       Process        `json:"init,omitzero"`
	StopSignal syscall.Signal `json:"stopSignal,omitempty"`
	// Unstarted counts the monitors in a row whose health command could not be started.
	Unstarted int `json:"unstarted,omitempty"`
	// Inside is the container in which an online is under way.
	Inside string `json:"inside,omitempty"`
	// Forked: the program that was started has ended and left a daemon.
	Forked bool `json:"forked,omitempty"`
	// Logins are the control groups of login sessions that have processes of it, separated by blanks.
	Logins string `json:"logins,omitempty"`
	// Starting: online is under way.
	Starting bool `json:"starting,omitempty"`
	// Stage of a resource of which nothing else tells whether it is online.
	Stage Stage `json:"stage,omitempty"`
	// Route as it was before a SourceAddress changed it.
	Route FormerRoute `json:"route,omitzero"`
	// Card that is the active one of several.
	Card string `json:"card,omitempty"`
	// Missed are the name servers that have not taken the last update, separated by blanks.
	Missed string `json:"missed,omitempty"`
	// Health of the inside of a virtual machine.
	Health vitals.State `json:"health,omitzero"`
}

// Stage is how far a resource has got that is online because it was brought online, and for no other reason.
type Stage string

const (
	// HalfStarted: whoever began its start has not ended it.
	HalfStarted Stage = "starting"
	Started     Stage = "started"
	// Arriving: it has come from another node, or may come, and has not run here yet.
	Arriving Stage = "arriving"
)

func (h *Host) RecordsDir() string { return filepath.Join(h.RunDir, "agents") }

func (p Place) RecordFile() string {
	return filepath.Join(p.Host.RecordsDir(), FileName(p.Group)+"."+FileName(p.Resource)+".json")
}

// records are those that have been read or written, so that a monitor need not read a file.
type records struct {
	mu  sync.Mutex
	all map[Key]Record
}

func (r *records) get(k Key) (Record, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	one, ok := r.all[k]
	return one, ok
}

func (r *records) set(k Key, one Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all[k] = one
}

func (r *records) forget(k Key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.all, k)
}

// Record returns what is remembered; nothing if that can't be read, as after a reboot.
func (p Place) Record() Record {
	if r, ok := p.Host.records.get(p.Key()); ok {
		return r
	}
	r := p.readRecord()
	p.Host.records.set(p.Key(), r)
	return r
}

func (p Place) readRecord() Record {
	var r Record
	b, err := os.ReadFile(p.RecordFile())
	if err == nil {
		err = json.Unmarshal(b, &r)
	}
	if err != nil {
		return Record{}
	}
	return r
}

func (p Place) Save(r Record) error {
	if r.Starting {
		r.Inside = p.Inside
	}
	b, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := atomicfile.WriteVolatile(p.RecordFile(), b, 0o600); err != nil {
		return err
	}
	p.Host.records.set(p.Key(), r)
	return nil
}

// Keep remembers a record for this host only, where it can't be saved.
func (p Place) Keep(r Record) { p.Host.records.set(p.Key(), r) }

func (p Place) ForgetRecord() error {
	if r, known := p.Host.records.get(p.Key()); known && r == (Record{}) {
		return nil // there is nothing to forget
	}
	if err := os.Remove(p.RecordFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	p.Host.records.set(p.Key(), Record{})
	return nil
}

// FormerRoute is a route as it was before its source was changed.
type FormerRoute struct {
	Source  string `json:"source,omitempty"`
	Gateway string `json:"gateway,omitempty"`
	Card    int    `json:"card,omitempty"`
	Metric  int    `json:"metric,omitempty"`
	Origin  int    `json:"origin,omitempty"`
	Scope   int    `json:"scope,omitempty"`
	Flags   int    `json:"flags,omitempty"`
}
