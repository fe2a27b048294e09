package clustercmd

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
)

const nextAuthorityHelp = "keep the new authority's key off all nodes, in this new `directory`"

func rotateKeyCommand(a *kit.App) *cobra.Command {
	r := &rotation{a: a, what: v1.Rotatable_ROTATABLE_HEARTBEAT_KEY}
	return r.command("rotate-key", "Replace the heartbeat key on all nodes, without a gap",
		`Replace the key that heartbeats are encrypted with. All members get the next one
from each other over TLS and accept it; then they send with it; then the one
before is refused. No heartbeat is lost meanwhile. A node that is down gets it when it comes back.`)
}

func rotateCertsCommand(a *kit.App) *cobra.Command {
	r := &rotation{a: a, what: v1.Rotatable_ROTATABLE_CERTIFICATES}
	c := r.command("rotate-certs", "Renew the certificates of all nodes",
		`Renew the certificate and the key of each node now, while it runs. The nodes also do that
by themselves, years before the end, unless none of them has the authority's key.

The old certificates count until they end. If a key has leaked, use rotate-all.`)
	c.Flags().StringVar(&r.dir, "authority", "", "sign with the offline authority in this `directory`")
	return c
}

func rotateAuthorityCommand(a *kit.App) *cobra.Command {
	r := &rotation{a: a, what: v1.Rotatable_ROTATABLE_AUTHORITY}
	c := r.command("rotate-authority", "Replace the authority that signs certificates",
		`Replace the authority that signs certificates. All nodes trust the next one first;
then their certificates are issued anew; then the one before is dropped. It waits
for every node that has ever joined: remove those that will not come back.

A node without ca.key gets no new one. If the command is interrupted with --authority,
repeat it with the same directory, or with a new one if that is lost.

Certificates of users end with the authority that has signed them: issue new ones.`)
	c.Flags().StringVar(&r.dir, "authority", "", nextAuthorityHelp)
	return c
}

// A rotation replaces one kind of secret.
type rotation struct {
	a       *kit.App
	c       *kit.Client
	what    v1.Rotatable
	timeout time.Duration
	// dir has the key of an offline authority, which signs here; empty: the nodes sign.
	dir       string
	authority *identity.Authority
	// before and last are the cluster's answers.
	before, last *v1.SecurityResponse
}

func (r *rotation) command(use, short, long string) *cobra.Command {
	var noWait bool
	c := r.a.WithOutput(&cobra.Command{
		Use: use, Short: short, Long: long, Args: kit.Args(0, 0),
		RunE: r.a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			if noWait && r.dir != "" {
				return kit.Usage("--authority signs while the command waits: leave out --no-wait")
			}
			r.c = c
			if err := r.begin(ctx); err != nil {
				return err
			}
			if noWait {
				return r.a.Did(use, "begun; holdfast cluster security shows its progress")
			}
			if err := r.await(ctx); err != nil {
				return err
			}
			return r.a.Did("cluster", "done on all nodes"+r.remark())
		}),
	})
	c.Flags().BoolVar(&noWait, "no-wait", false, "only begin")
	c.Flags().DurationVar(&r.timeout, "timeout", time.Minute, "stop waiting after this time; the operation continues")
	return c
}

// remark is what the administrator must know afterwards.
func (r *rotation) remark() string {
	keyless := nodesWhere(r.last, (*v1.NodeSecurity).GetKeyless)
	switch {
	case r.what == v1.Rotatable_ROTATABLE_CERTIFICATES:
		return "; the old certificates count until they end, or until rotate-authority"
	case r.what != v1.Rotatable_ROTATABLE_AUTHORITY || keyless == "":
		return ""
	case r.dir != "":
		return "; only " + r.dir + " has ca.key: keep it safe"
	}
	return "; ca.key stays off " + keyless
}

func (r *rotation) look(ctx context.Context) (err error) {
	r.last, err = kit.Call(ctx, r.c, r.c.Cluster.Security, &v1.SecurityRequest{})
	return err
}

func (r *rotation) begin(ctx context.Context) error {
	if err := r.look(ctx); err != nil {
		return err
	}
	r.before = r.last
	q := &v1.RotateRequest{What: r.what}
	if r.dir != "" {
		if err := r.openAuthority(ctx); err != nil {
			return err
		}
		q.OfflineAuthority = r.authority.Certificate()
	}
	_, err := kit.Call(ctx, r.c, r.c.Cluster.Rotate, q)
	return err
}

// openAuthority reads the directory, or makes the next authority there.
func (r *rotation) openAuthority(ctx context.Context) (err error) {
	if len(r.last.GetCredentials()) == 0 { // it would ignore the offline authority
		return &kit.Failure{Code: errcode.Conflict, Message: "that node runs an older release: upgrade it first"}
	}
	replaces, present := r.what == v1.Rotatable_ROTATABLE_AUTHORITY, r.last.GetAuthority()
	underWay := replaces && present.GetProgress() != ""
	if _, err := os.Stat(r.dir); errors.Is(err, fs.ErrNotExist) && replaces {
		generation := present.GetGeneration() + 1
		if underWay {
			generation++ // it overtakes the one that may be on its way to the nodes
		}
		return r.makeAuthority(ctx, generation)
	}
	if r.authority, err = identity.LoadAuthority(r.dir); err != nil {
		return kit.Usage("%s has no authority that can be used: %v", r.dir, err)
	}
	if replaces && !underWay && r.authority.Generation <= present.GetGeneration() {
		return kit.Usage("%s has an authority that was in use: name a new directory for the next one", r.dir)
	}
	return nil
}

// makeAuthority stores its key before any node depends on it.
func (r *rotation) makeAuthority(ctx context.Context, generation uint64) error {
	m, err := kit.Call(ctx, r.c, r.c.Cluster.Show, &v1.ShowClusterRequest{})
	if err != nil {
		return err
	}
	if r.authority, err = identity.NewAuthority(m.GetCluster().GetUuid(), generation); err != nil {
		return err
	}
	return r.authority.Write(r.dir)
}

func (r *rotation) await(ctx context.Context) error {
	end := time.Now().Add(r.timeout)
	var unsigned error
	return r.a.Wait(ctx, func(p *kit.Progress) (bool, error) {
		if err := r.look(ctx); err != nil {
			return false, err
		}
		open := r.open()
		if open == "" {
			return true, nil
		}
		// A node may have made another request meanwhile, so a refusal counts only if it lasts.
		if unsigned != nil {
			open += "; " + unsigned.Error()
		}
		p.Show(open)
		if time.Now().After(end) {
			return false, &kit.Failure{Code: errcode.WaitedTooLong, Message: "not done yet: " + open, Next: r.next()}
		}
		unsigned = r.sign(ctx)
		return false, nil
	})
}

func (r *rotation) next() string {
	if r.authority != nil {
		return "repeat the command when those nodes are up"
	}
	return "the rotation continues; holdfast status on a node that it waits for says why"
}

// sign what the nodes ask for, with the offline authority.
func (r *rotation) sign(ctx context.Context) error {
	if r.authority == nil || r.authority.Generation > r.last.GetAuthority().GetGeneration() {
		return nil
	}
	for _, n := range r.last.GetNodes() {
		if len(n.GetCertificateRequest()) == 0 || n.GetAbsent() {
			continue
		}
		formerEnd := time.UnixMilli(n.GetCertificateEndsMs())
		answer, err := r.authority.Answer(n.GetNode(), n.GetCertificateGeneration(), n.CertificateRequest, formerEnd)
		if err != nil {
			return err
		}
		q := &v1.CertifyRequest{Node: n.GetNode(), Certificates: answer}
		if _, err := kit.Call(ctx, r.c, r.c.Cluster.Certify, q); err != nil {
			return err
		}
	}
	return nil
}

// open says what is still waited for, empty: nothing.
func (r *rotation) open() string {
	switch r.what {
	case v1.Rotatable_ROTATABLE_HEARTBEAT_KEY:
		return r.last.GetHeartbeatKey().GetProgress()
	case v1.Rotatable_ROTATABLE_AUTHORITY:
		return r.last.GetAuthority().GetProgress()
	case v1.Rotatable_ROTATABLE_SITE_KEY:
		return r.last.GetSiteKey().GetProgress()
	}
	was := map[string]int64{}
	for _, n := range r.before.GetNodes() {
		was[n.GetNode()] = n.GetCertificateEndsMs()
	}
	waits := func(n *v1.NodeSecurity) bool {
		return n.GetProtocolMax() != 0 && n.GetCertificateEndsMs() == was[n.GetNode()]
	}
	if down := nodesWhere(r.last, func(n *v1.NodeSecurity) bool { return waits(n) && n.GetAbsent() }); down != "" {
		return "waiting for " + nodesWhere(r.last, waits) + "; not in the cluster now: " + down
	}
	if nodes := nodesWhere(r.last, waits); nodes != "" {
		return "waiting for " + nodes
	}
	return ""
}
