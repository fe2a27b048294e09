package gfs2

import (
	"os"
	"path/filepath"
	"strconv"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
)

// Commands of the program that the agent runs.
const (
	// Daemon controls the kernel's lock manager.
	Daemon = "dlmd"
	// Call mounts or unmounts in a process of its own.
	Call = "gfs2-call"
)

// Dir is where a node's agent and its dlmd meet.
type Dir string

// DirOf returns the Dir in a run directory.
func DirOf(runDir string) Dir { return Dir(filepath.Join(runDir, "dlm")) }

// Lock is the file that dlmd holds while it runs.
func (d Dir) Lock() string { return filepath.Join(string(d), "dlmd.lock") }

// Failure is the file in which dlmd says why it has ended.
func (d Dir) Failure() string { return filepath.Join(string(d), "failure") }

// SetReady tells the agent that a member may mount.
func (d Dir) SetReady(lockspace string, member uint64) error {
	return atomicfile.Write(filepath.Join(string(d), lockspace), strconv.AppendUint(nil, member, 10), 0o600)
}

// Ready says whether dlmd has prepared the kernel for a member.
func (d Dir) Ready(lockspace string, member uint64) bool {
	text, _ := os.ReadFile(filepath.Join(string(d), lockspace)) // it is missing before the first mount
	return string(text) == strconv.FormatUint(member, 10)
}
