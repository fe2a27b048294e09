// Package statedir makes the state directories of nodes, while no daemon runs on them.
package statedir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
)

// AuthorityDir is where init puts the authority, beside the nodes' directories.
const AuthorityDir = "authority"

// Init writes the directories of a new cluster below out.
func Init(a admin.Session, cfg *v1.Configuration, out string) error {
	plan, err := identity.Init(identity.Spec{Configuration: cfg})
	if err != nil {
		return &failure.Error{Code: errcode.BadConfig, Message: err.Error()}
	}
	for _, n := range plan.Nodes() {
		if n == AuthorityDir {
			return &failure.Error{Code: errcode.BadConfig,
				Message: fmt.Sprintf("no node can be called %s: the authority gets that directory",
					AuthorityDir)}
		}
	}
	if err := writeNew(plan, out); err != nil {
		return err
	}
	fmt.Fprintf(a.Out, "made cluster %s, %s\n", plan.Configuration.GetCluster().GetName(),
		plan.Configuration.GetCluster().GetUuid())
	for _, n := range plan.Nodes() {
		fmt.Fprintf(a.Out, "  %s: move it to %s as /var/lib/holdfast\n", filepath.Join(out, n), n)
	}
	fmt.Fprintf(a.Out, "  %s: keep it safe; it signs certificates of the cluster\n",
		filepath.Join(out, AuthorityDir))
	return nil
}

// writeNew writes all of a new cluster, or nothing.
func writeNew(plan *identity.Plan, out string) error {
	authority := filepath.Join(out, AuthorityDir)
	if _, err := os.Lstat(authority); err == nil {
		return &failure.Error{Code: errcode.Usage, Message: authority + " exists already; nothing was changed",
			Next: "choose another directory, or move it away"}
	}
	if err := plan.WriteNodeDirs(out); err != nil {
		return err
	}
	err := plan.Authority.Write(authority)
	if err == nil {
		return nil
	}
	for _, n := range plan.Nodes() {
		err = errors.Join(err, os.RemoveAll(filepath.Join(out, n)))
	}
	return err
}
