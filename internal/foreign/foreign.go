// Package foreign is what the importers of other cluster products share: the configuration that they draft, the
// report of what has no equal, and the check that apply would take the result.
//
// The caller reads the files, and says in [Options] what the machine has. An importer fills a [Draft], and ends with
// [Draft.Finish].
//
//	I1  a result has errors, each with its place in the files, or a configuration that passes config.Check
//	I2  all of the input is translated, is listed as harmless, or is a finding of at least a warning
//	I3  a group that lacks something that it needs is frozen, so that it does not start half-way or twice
//	I4  findings hold no passwords
//	I5  where the old cluster fenced, no group that may write shared data starts elsewhere on time alone
//
// docs/tasks/import.md describes the commands, and docs/reference/import.md what becomes of what.
package foreign

import (
	"io/fs"
	"net/netip"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// Options say what the old product's files do not. The zero value knows nothing.
type Options struct {
	// Base is the Holdfast cluster that the result is for. It gives the cluster's name and the nodes' links.
	Base *v1.Configuration
	// Addresses of nodes, one for each link. They count before those of Base and of the files.
	Addresses map[string][]string
	// Subnets give prefix lengths that the files leave out.
	Subnets []netip.Prefix
	// Frozen freezes all groups: the old cluster still runs them.
	Frozen bool
	// NoOldCluster: the files were written for this cluster, so there is no fencing to keep.
	NoOldCluster bool
	// Sites are the clusters between which Pacemaker's tickets moved.
	Sites []string
	// KeepAgents keeps OCF agents that have a bundled equal.
	KeepAgents bool
	// Scripts is the directory, on all nodes, for the programs that the import writes. Empty: it writes none.
	Scripts string

	// Read returns a file that another one names. Nil: there are no other files.
	Read func(path string) ([]byte, error)
	// List returns the names in a directory of the old cluster's node. Nil: there are no directories.
	List func(dir string) ([]string, error)
	// IsLink says whether a file of the old cluster's node is a symbolic link. Nil: none is known to be.
	IsLink func(path string) bool
	// OCF describes an agent of this machine. Nil: it has none.
	OCF func(provider, agent string) (*v1.ResourceType, error)
}

// Names lists a directory, and says whether it is there.
func (o Options) Names(dir string) ([]string, bool) {
	if o.List == nil {
		return nil, false
	}
	names, err := o.List(dir)
	return names, err == nil
}

// File reads a file.
func (o Options) File(path string) ([]byte, error) {
	if o.Read == nil {
		return nil, fs.ErrNotExist
	}
	return o.Read(path)
}

// An Importer translates the files of one product.
type Importer func(files []source.File, o Options) *Result

// A Result is errors, or a configuration with its report.
type Result struct {
	Errors source.Errors
	// Config has the documents to apply. It lacks cluster and nodes if their addresses are not known.
	Config  *v1.Configuration
	Report  Report
	Scripts []Script
}

// A Script is a program that the configuration needs at that path on every node.
type Script struct {
	Path string
	Text string
}

// YAML returns the documents.
func (r *Result) YAML() []byte { return config.Export(r.Config) }
