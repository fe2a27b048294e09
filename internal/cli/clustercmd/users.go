package clustercmd

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
)

var Roles = map[string]v1.Role{"guest": v1.Role_ROLE_GUEST, "operator": v1.Role_ROLE_OPERATOR,
	"administrator": v1.Role_ROLE_ADMINISTRATOR}

func userCommand(a *kit.App) *cobra.Command {
	list := a.WithOutput(&cobra.Command{
		Use: "list", Short: "List users and their roles", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Users.List, &v1.ListUsersRequest{})
			if err != nil {
				return err
			}
			return a.Show("users/1", m, func(w io.Writer) {
				kit.Heading(w, m.GetSource())
				rows := [][]string{{"USER", "ROLES"}}
				for _, u := range m.GetUsers() {
					rows = append(rows, []string{u.GetName(), terms.RolesOf(u)})
				}
				kit.Table(w, rows...)
			})
		}),
	})
	remove := a.Simple("delete USER", "Delete a user and revoke the user's certificates", kit.NoNames,
		"is deleted",
		func(ctx context.Context, c *kit.Client, name string) error {
			_, err := kit.Call(ctx, c, c.Users.Delete, &v1.DeleteUserRequest{Name: name})
			return err
		})
	whoami := a.WithOutput(&cobra.Command{
		Use: "whoami", Short: "Show your user name and roles", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Users.Whoami, &v1.WhoamiRequest{})
			if err != nil {
				return err
			}
			return a.Show("whoami/1", m, func(w io.Writer) {
				roles := "administrator"
				if m.GetUser() != nil {
					roles = terms.RolesOf(m.GetUser())
				}
				fmt.Fprintf(w, "%s: %s\n", m.GetWho(), roles)
			})
		}),
	})
	return kit.Grouped(&cobra.Command{Use: "user", Short: "Manage users and their roles",
		Long: `Users: who may do what. A user is a system user of that name on any node (known
by the kernel on the API socket), and the holder of a client certificate of that
name. root on a node is always an administrator.`},
		userAddCommand(a), list, remove, userCertCommand(a), userPasswordCommand(a), whoami)
}

func userAddCommand(a *kit.App) *cobra.Command {
	var role string
	var groups []string
	var only bool
	c := a.WithOutput(&cobra.Command{
		Use: "add USER --role ROLE [--group GROUP…]", Short: "Give a user a role, in the whole cluster or of groups",
		Args: kit.Args(1, 1), ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Give a user a role, in the whole cluster or of groups:

  guest          sees everything but secrets
  operator       also brings online and offline, switches, clears, freezes
  administrator  also changes the configuration, nodes and users; of a group: the group

An administrator of the cluster can run any program as root on every node. So can
an administrator of a group, unless the cluster has restrictGroupAdministrators,
as new clusters do: then groupGrants say which programs may run as which users.

What the user may do already stays, unless --only is given.`,
		Example: "  holdfast user add alice --role operator --group web\n  holdfast user add bob --role guest",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			r, ok := Roles[role]
			if !ok {
				return kit.Usage("--role %q: the roles are guest, operator and administrator", role)
			}
			u := &v1.User{Name: args[0]}
			if len(groups) == 0 {
				u.Role = r
			} else {
				u.Groups = map[string]v1.Role{}
				for _, g := range groups {
					u.Groups[g] = r
				}
			}
			m, err := kit.Call(ctx, c, c.Users.Set, &v1.SetUserRequest{User: u, Add: !only})
			if err != nil {
				return err
			}
			if m.GetWarning() != "" {
				fmt.Fprintln(a.Err, "warning:", m.GetWarning())
			}
			return a.Did(args[0], fmt.Sprintf("%s is %s", args[0], terms.RolesOf(m.GetUser())))
		}),
	})
	c.Flags().StringVar(&role, "role", "", "guest, operator or administrator")
	c.Flags().StringArrayVar(&groups, "group", nil, "only of this group; may be given more than once")
	c.Flags().BoolVar(&only, "only", false, "remove the user's other roles")
	return c
}

func userCertCommand(a *kit.App) *cobra.Command {
	var out string
	c := &cobra.Command{
		Use: "cert USER --out DIR", Short: "Issue a client certificate for a user, for the API over https",
		Args: kit.Args(1, 1), ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Issue a client certificate for a user. The key is made here and written into DIR
together with the certificate; the cluster only signs.`,
		Example: "  holdfast user cert alice --out alice\n  holdfast status --api https://n1:7946 --client-dir alice",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			if out == "" {
				return kit.Usage("name a new directory for the certificate with --out")
			}
			if _, err := os.Lstat(out); err == nil {
				return &kit.Failure{Code: errcode.Usage, Message: out + " exists already; nothing was changed",
					Next: "choose another directory, or move it away"}
			}
			key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
			if err != nil {
				return err
			}
			public, err := x509.MarshalPKIXPublicKey(key.Public())
			if err != nil {
				return err
			}
			private, err := x509.MarshalPKCS8PrivateKey(key)
			if err != nil {
				return err
			}
			m, err := kit.Call(ctx, c, c.Users.Certificate,
				&v1.UserCertificateRequest{Name: args[0], PublicKey: public})
			if err != nil {
				return err
			}
			if err := os.MkdirAll(filepath.Dir(filepath.Clean(out)), 0o700); err != nil {
				return err
			}
			if err := os.Mkdir(out, 0o700); err != nil {
				return err
			}
			for name, content := range map[string][]byte{
				identity.FileAuthority: m.GetAuthority(), identity.FileClientCertificate: m.GetCertificate(),
				identity.FileClientKey: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
			} {
				if err := os.WriteFile(filepath.Join(out, name), content, 0o600); err != nil {
					return err
				}
			}
			_, err = fmt.Fprintf(a.Out, "made %s: use it with --client-dir %s --api https://NODE:%d\n", out, out,
				link.DefaultPort)
			return err
		}),
	}
	c.Flags().StringVar(&out, "out", "", "directory for the certificate and its key")
	kit.Must(c.MarkFlagDirname("out"))
	return c
}
