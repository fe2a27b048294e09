package clustercmd

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/signing"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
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
	what    v1.Rotatable
	timeout time.Duration
	// dir has the key of an offline authority, which signs here; empty: the nodes sign.
	dir string
}

func (r *rotation) command(use, short, long string) *cobra.Command {
	var noWait bool
	c := r.a.WithOutput(&cobra.Command{
		Use: use, Short: short, Long: long, Args: kit.Args(0, 0),
		RunE: r.a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			if noWait && r.dir != "" {
				return kit.Usage("--authority signs while the command waits: leave out --no-wait")
			}
			s := r.a.Session(c, nil)
			change, err := signing.Prepare(ctx, s, r.what, r.dir, nil)
			if err != nil {
				return err
			}
			if err := change.Begin(ctx); err != nil {
				return err
			}
			if noWait {
				return r.a.Did(use, "begun; holdfast cluster security shows its progress")
			}
			if err := change.SignDuring(ctx, func() error { return change.Await(ctx, s, r.timeout) }); err != nil {
				return err
			}
			return r.a.Did("cluster", "done on all nodes"+r.remark(change.Last))
		}),
	})
	c.Flags().BoolVar(&noWait, "no-wait", false, "only begin")
	c.Flags().DurationVar(&r.timeout, "timeout", time.Minute, "stop waiting after this time; the operation continues")
	return c
}

// remark is what the administrator must know afterwards.
func (r *rotation) remark(last *v1.SecurityResponse) string {
	keyless := nodesWhere(last, (*v1.NodeSecurity).GetKeyless)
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
