package statedir

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A Restoration has the arguments of holdfast cluster restore.
type Restoration struct {
	File, Node, Out string
	// Passphrase reads that of the backup's authority. Nil: the cluster gets a new one.
	Passphrase    func() (string, error)
	DespitePoints bool
}

// Restore writes the directory of a cluster's first node from a backup.
func Restore(ctx context.Context, a admin.Session, o Restoration) error {
	raw, err := admin.ReadFile(o.File)
	if err != nil {
		return &failure.Error{Code: errcode.Usage, Message: err.Error()}
	}
	s, sealed, err := state.FromBackup(raw)
	if err != nil {
		return &failure.Error{Code: errcode.Usage, Message: o.File + ": " + err.Error()}
	}
	authority, err := sealedAuthority(a, o, s, sealed)
	if err != nil {
		return err
	}
	plan, err := identity.Restore(s, o.Node, authority, nil)
	if err != nil {
		return &failure.Error{Code: errcode.NotFound, Message: err.Error()}
	}
	dir := filepath.Join(o.Out, o.Node)
	if err := plan.WriteNodeDir(o.Node, dir); err != nil {
		return err
	}
	if authority != nil {
		id, err := identity.Load(dir)
		if err == nil {
			err = othersAreGone(ctx, a, id, s, false, o.DespitePoints)
		}
		if err == nil {
			err = identity.WriteVolumeKeys(dir, authority.VolumeKeys)
		}
		if err != nil {
			return errors.Join(err, os.RemoveAll(dir))
		}
	}
	if err := plan.Authority.Write(filepath.Join(o.Out, AuthorityDir)); err != nil {
		return errors.Join(err, os.RemoveAll(dir))
	}
	how := "with a new uuid and new keys"
	if authority != nil {
		how = "with its own authority"
	}
	fmt.Fprintf(a.Out, "made cluster %s anew, %s: %s\n", plan.Configuration.GetCluster().GetName(), how,
		plan.Configuration.GetCluster().GetUuid())
	fmt.Fprintf(a.Out, "  %s: move it to %s as /var/lib/holdfast; the other nodes join it with tokens\n", dir,
		o.Node)
	if len(s.DiskGroups) > 0 {
		fmt.Fprintln(a.Out, "  then share the disks of its disk groups, and import them: docs/tasks/backup.md")
	}
	return nil
}

// sealedAuthority of a backup, nil: the cluster gets another one.
func sealedAuthority(
	a admin.Session, o Restoration, s *statepb.State, sealed *statepb.SealedAuthority,
) (*identity.Authority, error) {
	switch {
	case o.Passphrase == nil && sealed != nil:
		fmt.Fprintln(a.Err,
			"the backup has the cluster's authority: with --passphrase-file, users' certificates would stay valid")
		return nil, nil
	case o.Passphrase == nil:
		return nil, nil
	case sealed == nil:
		return nil, &failure.Error{Code: errcode.Usage,
			Message: o.File + " holds no authority: it was made without --passphrase-file",
			Next:    "leave --passphrase-file out: the cluster gets new keys"}
	}
	passphrase, err := o.Passphrase()
	if err != nil {
		return nil, err
	}
	authority, err := identity.OpenAuthority(sealed, s.GetCluster().GetUuid(), passphrase)
	if err != nil {
		return nil, &failure.Error{Code: errcode.Usage, Message: err.Error(),
			Next: "without --passphrase-file the cluster can be restored with new keys"}
	}
	return authority, nil
}
