// Package mountdir is the directory in which a node's agent and daemons meet for one mount of a cluster file system.
package mountdir

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
)

// The daemons of a mount, by their commands.
const (
	Keeper = "fs-keeper"
	Client = "fs-client"
	Server = "fs-server"
)

// Preamble begins a connection to another node's server. The name of the file system follows, and then TLS.
const Preamble = "HfServe1"

// NameLength is that of each [Name].
const NameLength = 16

// Name stands for a volume in paths, which must be short enough for sockets.
func Name(volume string) string {
	sum := sha256.Sum256([]byte(volume))
	return hex.EncodeToString(sum[:NameLength/2])
}

// Dir is the directory of a mount.
type Dir string

// Of returns the directory of a volume's mount on the node of a run directory.
func Of(runDir, volume string) Dir { return Named(runDir, Name(volume)) }

// Named is Of for a [Name].
func Named(runDir, name string) Dir { return Dir(filepath.Join(runDir, "fs", name)) }

// All returns the directories of a node's mounts.
func All(runDir string) (all []Dir) {
	entries, _ := os.ReadDir(string(Named(runDir, ""))) // the first mount makes it
	for _, e := range entries {
		all = append(all, Named(runDir, e.Name()))
	}
	return all
}

func (d Dir) file(name string) string { return filepath.Join(string(d), name) }

// Lock is the file that a daemon holds while it runs.
func (d Dir) Lock(daemon string) string { return d.file(daemon + ".lock") }

// Socket is where a daemon listens.
func (d Dir) Socket(daemon string) string { return d.file(daemon + ".sock") }

// Arrivals is the socket at which the server takes the connections that vold has accepted for it.
func (d Dir) Arrivals() string { return d.file("arrivals.sock") }

// Order is what the agent asks of the daemons.
type Order struct {
	Volume   string `json:"volume"`
	Resource string `json:"resource"`
	Session  uint64 `json:"session"`
	Point    string `json:"point"`
	// Flags are those of mount(2).
	Flags uintptr `json:"flags"`
	// Label is the SELinux context of all files.
	Label string `json:"label,omitempty"`
	// Exportable: the kernel finds files by their handles. It learns that only at a mount, and not at an upgrade.
	Exportable bool `json:"exportable,omitempty"`
}

// Begin empties the directory, and leaves an order in it.
func (d Dir) Begin(o Order) error {
	if err := os.RemoveAll(string(d)); err != nil {
		return err
	}
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	text, _ := json.Marshal(o)
	return atomicfile.Write(d.file("order.json"), text, 0o600)
}

// Order reads the agent's order.
func (d Dir) Order() (o Order, _ error) {
	text, err := os.ReadFile(d.file("order.json"))
	if err == nil {
		err = json.Unmarshal(text, &o)
	}
	if err != nil {
		return o, fmt.Errorf("no CFSMount resource has ordered this mount: %w", err)
	}
	return o, nil
}

// The notes that the daemons leave for the agent.
const (
	// Begun: a keeper has made the kernel's side of the mount. No other may make a second one.
	Begun = "begun"
	// Ended says why the keeper has ended the mount.
	Ended = "ended"
	// Device is the kernel's number for the mount.
	Device = "device"
	// Waiting says why the client has long had no server.
	Waiting = "waiting"
	// Lost names the last file that has lost writes.
	Lost = "lost"
	// Damaged says that a request of this node has failed on a damaged part of XFS.
	Damaged = "damaged"
	// Failing says that programs get errors or no answers, for whatever reason.
	Failing = "failing"
	// Reserved says that locks wait for an export which no node runs.
	Reserved = "reserved"
	// Exports names the resource that exports this mount by NFS. This one the agent leaves for the client.
	Exports = "exports"
	// Silent lists the NFS clients whose lease was over at that resource's last monitor.
	Silent = "silent"
)

// OnSecondary is why a server can't start on a volume that another site changes.
const OnSecondary = "the volume is read-only, as at a replica's Secondary; see holdfast replica status"

// BothDead is why a mount has ended whose kernel side nobody has any more.
const BothDead = Keeper + " and " + Client + " have both died"

// Note leaves a note; an empty text removes it.
func (d Dir) Note(name, text string) error {
	if text == "" {
		return os.RemoveAll(d.file(name))
	}
	return atomicfile.Write(d.file(name), []byte(text), 0o600)
}

// Noted returns a note; empty: there is none.
func (d Dir) Noted(name string) string {
	text, _ := os.ReadFile(d.file(name))
	return string(text)
}
