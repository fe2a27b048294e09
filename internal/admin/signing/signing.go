// Package signing takes part in a rotation with an authority whose key no daemon may see.
package signing

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/keyops"
)

// A Rotation is one that a command watches, and signs for if it has the directory of an authority.
type Rotation struct {
	keyops.Rotation
	dir       string
	authority *identity.Authority
	// stolen nodes get no certificate.
	stolen []string
}

// Prepare reads the authority in dir, or makes the next one there. Without a directory the nodes sign.
func Prepare(ctx context.Context, s admin.Session, what v1.Rotatable, dir string, stolen []string) (*Rotation, error) {
	r := &Rotation{Rotation: keyops.Rotation{Cluster: s.Cluster, What: what}, dir: dir, stolen: stolen}
	if dir == "" {
		return r, nil
	}
	if err := r.Look(ctx); err != nil {
		return nil, err
	}
	if err := r.openAuthority(ctx); err != nil {
		return nil, err
	}
	r.Offline = r.authority.Certificate()
	return r, nil
}

// SignDuring answers the nodes' requests while wait runs.
func (r *Rotation) SignDuring(ctx context.Context, wait func() error) error {
	if r.authority == nil {
		return wait()
	}
	ctx, stop := context.WithCancel(ctx)
	unsigned := make(chan error)
	signer := *r // it has its own view of the cluster
	go func() { unsigned <- signer.keepSigning(ctx) }()
	err := wait()
	stop()
	if last := <-unsigned; err != nil && last != nil {
		return failure.WithNext(err, "signing has failed: "+last.Error())
	}
	return err
}

// keepSigning returns the result of its last round. A node may have made another request meanwhile, so a refusal counts
// only if it lasts.
func (r *Rotation) keepSigning(ctx context.Context) (last error) {
	const pause = 200 * time.Millisecond
	for retry.Sleep(ctx, pause) == nil {
		err := r.Look(ctx)
		if err == nil {
			err = r.sign(ctx)
		}
		if ctx.Err() == nil {
			last = err
		}
	}
	return last
}

// openAuthority reads the directory, or makes the next authority there.
func (r *Rotation) openAuthority(ctx context.Context) (err error) {
	if len(r.Last.GetCredentials()) == 0 { // it would ignore the offline authority
		return &failure.Error{Code: errcode.Conflict, Message: "that node runs an older release: upgrade it first"}
	}
	replaces, present := r.What == v1.Rotatable_ROTATABLE_AUTHORITY, r.Last.GetAuthority()
	underWay := replaces && present.GetProgress() != ""
	if _, err := os.Stat(r.dir); errors.Is(err, fs.ErrNotExist) && replaces {
		generation := present.GetGeneration() + 1
		if underWay {
			generation++ // it overtakes the one that may be on its way to the nodes
		}
		return r.makeAuthority(ctx, generation)
	}
	if r.authority, err = identity.LoadAuthority(r.dir); err != nil {
		return failure.Usage("%s has no authority that can be used: %v", r.dir, err)
	}
	if replaces && !underWay && r.authority.Generation <= present.GetGeneration() {
		return failure.Usage("%s has an authority that was in use: name a new directory for the next one", r.dir)
	}
	return nil
}

// makeAuthority stores its key before any node depends on it.
func (r *Rotation) makeAuthority(ctx context.Context, generation uint64) error {
	m, err := operation.Ask[v1.ShowClusterResponse](ctx, r.Cluster, &v1.ShowClusterRequest{})
	if err != nil {
		return err
	}
	if r.authority, err = identity.NewAuthority(m.GetCluster().GetUuid(), generation); err != nil {
		return err
	}
	return r.authority.Write(r.dir)
}

// sign what the nodes ask for, with the offline authority.
func (r *Rotation) sign(ctx context.Context) error {
	if r.authority.Generation > r.Last.GetAuthority().GetGeneration() {
		return nil
	}
	for _, n := range r.Last.GetNodes() {
		if len(n.GetCertificateRequest()) == 0 || n.GetAbsent() || slices.Contains(r.stolen, n.GetNode()) {
			continue
		}
		formerEnd := time.UnixMilli(n.GetCertificateEndsMs())
		answer, err := r.authority.Answer(n.GetNode(), n.GetCertificateGeneration(), n.CertificateRequest, formerEnd)
		if err != nil {
			return err
		}
		q := &v1.CertifyRequest{Node: n.GetNode(), Certificates: answer}
		if err := operation.Tell(ctx, r.Cluster, q); err != nil {
			return err
		}
	}
	return nil
}
