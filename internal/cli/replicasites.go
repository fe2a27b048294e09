package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

const (
	addressHelp = "HOST or HOST:PORT at which other sites reach it; one for each machine that may have the group"
	listenHelp  = "HOST:PORT on which it listens; data takes the next port"
)

func (a *app) replicaPair() *cobra.Command {
	invite := &v1.InviteSiteRequest{Site: &v1.SiteIdentity{}}
	c := a.withOutput(&cobra.Command{
		Use: "pair GROUP [--token-file FILE]", Short: "Make two disk groups trust each other", Args: args(1, 1),
		ValidArgsFunction: a.completeVolumes(diskGroupNames),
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
	c.RunE = a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
		switch invite.Group = args[0]; {
		case !f.Changed("token") && !f.Changed("token-file"):
			return a.invite(ctx, v, invite)
		case f.Changed("token") && f.Changed("token-file") || f.Changed("valid"):
			return usage("give only one of --token, --token-file and --valid").hint(c)
		case f.Changed("token-file"):
			raw, err := a.readToken(*file)
			if err != nil {
				return usage("the token can't be read: %v", err)
			}
			*token = string(raw)
		}
		// Terminals and mail programs break long lines.
		q := &v1.PairSiteRequest{Group: args[0], Site: invite.Site, Token: strings.Join(strings.Fields(*token), "")}
		if q.Token = strings.ToValidUTF8(strings.TrimPrefix(q.Token, "\ufeff"), "?"); q.Token == "" {
			return usage("the token is empty; holdfast replica pair GROUP at the other site prints one")
		}
		m, err := call(ctx, v.client, v.sites.Pair, q)
		if err != nil {
			return err
		}
		return a.show("pairing/1", m, func(w io.Writer) { writeSites(w, m.GetLocal(), m.GetRemote()) })
	})
	return c
}

func (a *app) invite(ctx context.Context, v *volumes, q *v1.InviteSiteRequest) error {
	m, err := call(ctx, v.client, v.sites.Invite, q)
	if err != nil {
		return err
	}
	return a.show("site-token/1", m, func(w io.Writer) {
		fmt.Fprintln(w, m.GetToken())
		fmt.Fprintf(a.Err, "site %s at %s; the token works once, until %s\n"+
			"at the other site: holdfast replica pair GROUP --token-file FILE\n",
			m.GetSite().GetName(), strings.Join(m.GetSite().GetAddresses(), ", "), timeOf(m.GetExpires()))
	})
}

func writeSites(w io.Writer, sites ...*v1.SiteInfo) {
	rows := [][]string{{"GROUP", "SITE", "ADDRESSES", "KEY", "REPLICAS", "NOTE"}}
	for _, s := range sites {
		rows = append(rows, []string{s.GetGroup(), s.GetName() + onlyIf(s.GetLocal(), " (here)"),
			strings.Join(s.GetAddresses(), ","), s.GetFingerprint(), strings.Join(s.GetReplicas(), ","),
			listed(onlyIf(s.GetRemoteGroup() != "", "group "+s.GetRemoteGroup()+" there"),
				onlyIf(s.GetInvitations() > 0, count(int(s.GetInvitations()), "open token")), s.GetFault())})
	}
	table(w, rows...)
}

func (a *app) replicaSites() *cobra.Command {
	q := &v1.ListSitesRequest{}
	c := a.withOutput(&cobra.Command{
		Use: "sites [GROUP]", Short: "List this site and those that it is paired with", Args: args(0, 1),
		ValidArgsFunction: a.completeVolumes(diskGroupNames),
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
			q.Group = strings.Join(args, "")
			m, err := call(ctx, v.client, v.sites.List, q)
			if err != nil {
				return err
			}
			return a.show("sites/1", m, func(w io.Writer) { writeSites(w, m.GetSites()...) })
		}),
	})
	c.Flags().BoolVar(&q.Probe, "probe", false, "call each site, and note why it does not answer")
	return c
}

func (a *app) replicaUnpair() *cobra.Command {
	q := &v1.UnpairSiteRequest{}
	c := a.withOutput(&cobra.Command{
		Use: "unpair GROUP SITE", Short: "End the trust in a site that shares no replica", Args: args(2, 2),
		ValidArgsFunction: a.completeVolumes(diskGroupNames),
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
			q.Group, q.Site = args[0], args[1]
			m, err := call(ctx, v.client, v.sites.Unpair, q)
			if err != nil {
				return err
			}
			return a.didWith(q.Site, "site "+q.Site+" is no longer paired with "+q.Group, m.GetNotes())
		}),
	})
	c.Flags().BoolVar(&q.Force, "force", false, "even if it does not answer")
	return a.thenComplete(c, siteNames)
}

// didWith prints that something was done, and the notes on it.
func (a *app) didWith(object, message string, notes []string) error {
	return a.did(object, strings.Join(append([]string{message}, notes...), "\n"))
}

func (a *app) replicaSetSite() *cobra.Command {
	q := &v1.SetSiteRequest{}
	c := a.withOutput(&cobra.Command{
		Use: "set-site GROUP [SITE]", Short: "Change the addresses of this site, or of another", Args: args(1, 2),
		ValidArgsFunction: a.completeVolumes(diskGroupNames),
		Example:           "  holdfast replica set-site data west --address 192.0.2.7,192.0.2.8",
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
			if q.Group, q.Site = args[0], strings.Join(args[1:], ""); q.Addresses == nil && q.Listen == nil {
				return usage("nothing to change: give --address or --listen")
			}
			m, err := call(ctx, v.client, v.sites.Set, q)
			if err != nil {
				return err
			}
			return a.show("site/1", m, func(w io.Writer) {
				writeSites(w, m.GetSite())
				a.writeNotes(w, m.GetNotes()...)
			})
		}),
	})
	c.Flags().StringSliceVar(&q.Addresses, "address", nil, addressHelp)
	c.Flags().Var(textValue{"string", func(at string) error { q.Listen = &at; return nil }}, "listen", listenHelp)
	return a.thenComplete(c, siteNames)
}
