package replicacmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

const (
	addressHelp = "HOST or HOST:PORT at which other sites reach it; one for each machine that may have the group"
	listenHelp  = "HOST:PORT on which it listens; data takes the next port"
)

func replicaPair(a *kit.App) *cobra.Command {
	invite := &v1.InviteSiteRequest{Site: &v1.SiteIdentity{}}
	c := a.WithOutput(&cobra.Command{
		Use: "pair GROUP [--token-file FILE]", Short: "Make two disk groups trust each other", Args: kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		Long: `Make two disk groups trust each other. Without a token the command prints one. Give that
to the same command at the other site. A token works once; keep it secret until then.

Each site must reach the other on TCP ports 7949 and 7950. A paired site can overwrite
the volumes of this group.`,
		Example: `  holdfast replica pair data --name east --address east.example.org
  holdfast replica pair data --name west --address west.example.org --token-file token`,
	})
	f := c.Flags()
	f.StringVar(&invite.Site.Name, "name", "", "name of this site (default: the machine's)")
	f.StringSliceVar(&invite.Site.Addresses, "address", nil,
		addressHelp+" (default: the cluster's nodes, or the machine)")
	f.StringVar(&invite.Site.Listen, "listen", "", listenHelp+" (default: all interfaces)")
	f.Var(parsed("duration", parseSpan, intoDuration(&invite.Valid)), "valid",
		"how long a new token works (default 1h)")
	token := f.String("token", "", "the other site's token; other users can see it in the list of processes")
	file := f.String("token-file", "", "file with that token, - for standard input")
	c.RunE = a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
		switch invite.Group = args[0]; {
		case !f.Changed("token") && !f.Changed("token-file"):
			return inviteSite(ctx, a, v, invite)
		case f.Changed("token") && f.Changed("token-file") || f.Changed("valid"):
			return kit.Usage("give only one of --token, --token-file and --valid").Hint(c)
		case f.Changed("token-file"):
			raw, err := a.ReadToken(*file)
			if err != nil {
				return kit.Usage("the token can't be read: %v", err)
			}
			*token = string(raw)
		}
		// Terminals and mail programs break long lines.
		q := &v1.PairSiteRequest{Group: args[0], Site: invite.Site, Token: strings.Join(strings.Fields(*token), "")}
		if q.Token = strings.ToValidUTF8(strings.TrimPrefix(q.Token, "\ufeff"), "?"); q.Token == "" {
			return kit.Usage("the token is empty; holdfast replica pair GROUP at the other site prints one")
		}
		m, err := kit.Call(ctx, v.Client, v.Sites.Pair, q)
		if err != nil {
			return err
		}
		return a.Show("pairing/1", m, func(w io.Writer) { writeSites(w, m.GetLocal(), m.GetRemote()) })
	})
	return c
}

func inviteSite(ctx context.Context, a *kit.App, v *kit.VolumeClient, q *v1.InviteSiteRequest) error {
	m, err := kit.Call(ctx, v.Client, v.Sites.Invite, q)
	if err != nil {
		return err
	}
	return a.Show("site-token/1", m, func(w io.Writer) {
		fmt.Fprintln(w, m.GetToken())
		fmt.Fprintf(a.Err, "site %s at %s; the token works once, until %s\n"+
			"at the other site: holdfast replica pair GROUP --token-file FILE\n",
			m.GetSite().GetName(), strings.Join(m.GetSite().GetAddresses(), ", "), TimeOf(m.GetExpires()))
	})
}

func writeSites(w io.Writer, sites ...*v1.SiteInfo) {
	rows := [][]string{{"GROUP", "SITE", "ADDRESSES", "KEY", "REPLICAS", "NOTE"}}
	for _, s := range sites {
		rows = append(rows, []string{s.GetGroup(), s.GetName() + OnlyIf(s.GetLocal(), " (here)"),
			strings.Join(s.GetAddresses(), ","), s.GetFingerprint(), strings.Join(s.GetReplicas(), ","),
			listed(OnlyIf(s.GetRemoteGroup() != "", "group "+s.GetRemoteGroup()+" there"),
				OnlyIf(s.GetInvitations() > 0, human.Count(int(s.GetInvitations()), "open token")), s.GetFault())})
	}
	kit.Table(w, rows...)
}

func replicaSites(a *kit.App) *cobra.Command {
	q := &v1.ListSitesRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "sites [GROUP]", Short: "List this site and those that it is paired with", Args: kit.Args(0, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q.Group = strings.Join(args, "")
			m, err := kit.Call(ctx, v.Client, v.Sites.List, q)
			if err != nil {
				return err
			}
			return a.Show("sites/1", m, func(w io.Writer) { writeSites(w, m.GetSites()...) })
		}),
	})
	c.Flags().BoolVar(&q.Probe, "probe", false, "call each site, and note why it does not answer")
	return c
}

func replicaUnpair(a *kit.App) *cobra.Command {
	q := &v1.UnpairSiteRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "unpair GROUP SITE", Short: "End the trust in a site that shares no replica", Args: kit.Args(2, 2),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q.Group, q.Site = args[0], args[1]
			m, err := kit.Call(ctx, v.Client, v.Sites.Unpair, q)
			if err != nil {
				return err
			}
			return didWith(a, q.Site, "site "+q.Site+" is no longer paired with "+q.Group, m.GetNotes())
		}),
	})
	c.Flags().BoolVar(&q.Force, "force", false, "even if it does not answer")
	return thenComplete(a, c, siteNames)
}

// didWith prints that something was done, and the notes on it.
func didWith(a *kit.App, object, message string, notes []string) error {
	return a.Did(object, strings.Join(append([]string{message}, notes...), "\n"))
}

func replicaSetSite(a *kit.App) *cobra.Command {
	q := &v1.SetSiteRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "set-site GROUP [SITE]", Short: "Change the addresses of this site, or of another", Args: kit.Args(1, 2),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		Example:           "  holdfast replica set-site data west --address 192.0.2.7,192.0.2.8",
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			if q.Group, q.Site = args[0], strings.Join(args[1:], ""); q.Addresses == nil && q.Listen == nil {
				return kit.Usage("nothing to change: give --address or --listen")
			}
			m, err := kit.Call(ctx, v.Client, v.Sites.Set, q)
			if err != nil {
				return err
			}
			return a.Show("site/1", m, func(w io.Writer) {
				writeSites(w, m.GetSite())
				a.WriteNotes(w, m.GetNotes()...)
			})
		}),
	})
	c.Flags().StringSliceVar(&q.Addresses, "address", nil, addressHelp)
	c.Flags().Var(textValue{"string", func(at string) error { q.Listen = &at; return nil }}, "listen", listenHelp)
	return thenComplete(a, c, siteNames)
}

func replicaRotateKey(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "rotate-key GROUP", Short: "Replace the key of this site, and tell the others", Args: kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		Long: `Replace the key with which a disk group proves itself to other sites. Do this when one of
its disks or machines is in other hands. The links of its replicas connect again.`,
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			if err := v.RotateSiteKey(ctx, args[0]); err != nil {
				return err
			}
			return a.Did(args[0], "the key is replaced, and all other sites refuse the old one")
		}),
	})
}
