package sitecmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

const addressHelp = "HOST or HOST:PORT at which other sites reach each node"

// joining is one run of holdfast site join.
type joining struct {
	*kit.App
	c                     *kit.Client
	addresses, diskGroups []string
}

func joinCommand(a *kit.App) *cobra.Command {
	j, file := &joining{App: a}, ""
	c := a.WithOutput(&cobra.Command{
		Use: "join [--token-file FILE]", Short: "Make two clusters trust each other", Args: kit.Args(0, 0),
		Long: `Make two clusters trust each other. Without a token the command prints one. Give that to
the same command in the other cluster. A token works once, for an hour; keep it secret.

Each site must reach all nodes of the other on TCP port 7951. Root at one site is an
administrator of the other. With --disk-group, the token also pairs that disk group for
replicas; it needs the same name at both sites.`,
		Example: `  holdfast site join --disk-group data > token
  holdfast site join --token-file token`,
	})
	c.Flags().StringSliceVar(&j.addresses, "address", nil, addressHelp+" (default: the addresses of the links)")
	c.Flags().StringSliceVar(&j.diskGroups, "disk-group", nil, "a disk group that the new token pairs too")
	c.Flags().StringVar(&file, "token-file", "", "file with the other site's token, - for standard input")
	c.RunE = a.WithClient(func(ctx context.Context, client *kit.Client, _ []string) error {
		j.c = client
		if !c.Flags().Changed("token-file") {
			return j.invite(ctx)
		}
		if len(j.diskGroups) > 0 {
			return kit.Usage("the token names its disk groups: leave out --disk-group").Hint(c)
		}
		token, err := a.ReadToken(file)
		if err != nil {
			return kit.Usage("the token can't be read: %v", err)
		}
		return j.join(ctx, strings.ToValidUTF8(string(token), "?"))
	})
	return c
}

func (j *joining) invite(ctx context.Context) error {
	q := &v1.InviteClusterRequest{Addresses: j.addresses, DiskGroups: j.diskGroups}
	m, err := kit.Call(ctx, j.c, j.c.Global.Invite, q)
	switch {
	case kit.HasCode(err, errcode.BadRequest):
		return kit.Usage("%v", err)
	case err != nil:
		return err
	case !slices.Equal(m.GetDiskGroups(), j.diskGroups):
		return j.c.HandBack()
	}
	return j.Show("cluster-token/1", m, func(w io.Writer) {
		fmt.Fprintln(w, m.GetToken())
		fmt.Fprintf(j.Err, "site %s at %s; the token works once, until %s\n"+
			"in the other cluster: holdfast site join --token-file FILE\n",
			m.GetSite().GetName(), kit.Few(m.GetSite().GetAddresses(), 4), kit.Clock(m.GetExpiresMs()))
	})
}

func (j *joining) join(ctx context.Context, text string) error {
	m := &v1.JoinClusterResponse{}
	run, err := j.Run(ctx, j.c, &v1.JoinClusterRequest{Token: text, Addresses: j.addresses}, nil, m)
	if err != nil {
		return err
	}
	return j.Show("cluster-join/1", m, func(w io.Writer) { fmt.Fprintln(w, run.GetMessage()) })
}

func setCommand(a *kit.App) *cobra.Command {
	q := &v1.SetClusterAddressesRequest{}
	var role string
	c := a.WithOutput(&cobra.Command{
		Use: "set [SITE] [--address HOST,...] [--role ROLE]", Short: "Change the addresses or the role of a site",
		Args:              kit.Args(0, 1),
		ValidArgsFunction: completeSite(a),
		Long: `Change the addresses of this site, which tells the others. With --address "" it goes back
to those of its links. Name another site if that can no longer be reached at its old ones.

With --role, nobody at the named site may do more here than that role allows, not even root.
Votes, replication and automatic takeovers need no role.`,
	})
	c.Flags().StringSliceVar(&q.Addresses, "address", nil, addressHelp)
	c.Flags().StringVar(&role, "role", "", "guest, operator or administrator")
	c.RunE = a.WithClient(func(ctx context.Context, client *kit.Client, args []string) error {
		if c.Flags().Changed("address") == c.Flags().Changed("role") {
			return kit.Usage("give --address or --role, one at a time").Hint(c)
		}
		if c.Flags().Changed("role") {
			return setRole(ctx, a, client, kit.ArgAt(args, 0), role)
		}
		q.Name = kit.ArgAt(args, 0)
		if _, err := kit.Call(ctx, client, client.Global.SetAddresses, q); err != nil {
			return err
		}
		return a.Did(q.Name, "the addresses are changed")
	})
	return c
}

func setRole(ctx context.Context, a *kit.App, c *kit.Client, site, name string) error {
	role := v1.Role(v1.Role_value["ROLE_"+strings.ToUpper(name)])
	if site == "" || role == v1.Role_ROLE_UNSPECIFIED {
		return kit.Usage("name another site, and one of the roles guest, operator and administrator")
	}
	if _, err := kit.Call(ctx, c, c.Global.SetRole, &v1.SetClusterRoleRequest{Name: site, Role: role}); err != nil {
		return err
	}
	return a.Did(site, "callers from site "+site+" are at most "+kit.Word(role)+"s here")
}
