package clustercmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/statedir"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
)

func backupCommand(a *kit.App) *cobra.Command {
	var passphraseFile string
	c := a.WithOutput(&cobra.Command{
		Use: "backup FILE", Short: "Back up the configuration, administrators' orders and users", Args: kit.Args(1, 1),
		Long: `Write the configuration, administrators' orders and users to a new file. It holds no
keys, so a restored cluster gets new ones.

With --passphrase-file it also holds the certificate authority, encrypted, so the uuid
and user certificates survive a restore. Keep the passphrase outside the cluster and
apart from the backups: anyone with both can issue certificates.`,
		Example: `  head -c 24 /dev/urandom | base64 > /root/holdfast.passphrase; chmod 600 /root/holdfast.passphrase
  holdfast cluster backup /backup/shop-$(date +%F) --passphrase-file /root/holdfast.passphrase`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			req := &v1.BackupRequest{}
			if passphraseFile != "" {
				passphrase, err := passphrase(a, passphraseFile)
				if err != nil {
					return err
				}
				s, err := identity.NewSealing(passphrase)
				if err != nil {
					return &kit.Failure{Code: errcode.Usage, Message: err.Error(),
						Next: "holdfast cluster backup --help shows how to make a good one"}
				}
				req.Authority = &v1.Sealing{Key: s.Key, Salt: s.Salt, Iterations: uint32(s.Iterations)}
			}
			m, err := kit.Call(ctx, c, c.Cluster.Backup, req)
			if err != nil {
				return err
			}
			if n := m.GetSource().GetNote(); n != "" {
				fmt.Fprintln(a.Err, n)
			}
			if err := kit.WriteNewFile(args[0], m.GetBackup()); err != nil {
				return err
			}
			return a.Did(args[0], fmt.Sprintf("%s: index %d as %s knows it", args[0], m.GetSource().GetAppliedIndex(),
				m.GetSource().GetNode()))
		}),
	})
	c.Flags().StringVar(&passphraseFile, "passphrase-file", "",
		"include the authority, encrypted with the first line of this file (- for standard input)")
	return c
}

// passphrase is the first line of a file.
func passphrase(a *kit.App, file string) (string, error) {
	raw, err := a.ReadToken(file)
	if err != nil {
		return "", &kit.Failure{Code: errcode.Usage, Message: err.Error()}
	}
	line, _, _ := strings.Cut(string(raw), "\n")
	return strings.TrimRight(line, "\r"), nil
}

func restoreCommand(a *kit.App) *cobra.Command {
	var node, out, passphraseFile string
	var despite bool
	c := &cobra.Command{
		Use: "restore FILE --node NODE --out DIR", Short: "Recreate a cluster from a backup, starting with one node",
		Args: kit.Args(1, 1),
		Long: `Recreate a cluster from a backup. DIR/NODE becomes the state directory of the first
node. The others join with tokens (holdfast node token).

Make sure that no node of the old cluster runs, or both will run the same groups.

Without --passphrase-file, the cluster gets a new uuid, authority and keys, and users
need new certificates (holdfast user cert). With it, the uuid, authority and user
certificates stay valid, and old node certificates are refused. The command then checks
the coordination points first. It refuses if they have seen another node recently, or if
no majority answers; --despite-points overrides that.`,
		Example: "  holdfast cluster restore backup --node n1 --out new\n  scp -r new/n1 n1:/var/lib/holdfast",
		RunE: func(c *cobra.Command, args []string) error {
			if node == "" || out == "" {
				return kit.Usage("name the first node with --node, and a new directory with --out")
			}
			o := statedir.Restoration{File: args[0], Node: node, Out: out, DespitePoints: despite}
			if passphraseFile != "" {
				o.Passphrase = func() (string, error) { return passphrase(a, passphraseFile) }
			}
			return statedir.Restore(c.Context(), a.Session(nil, nil), o)
		},
	}
	c.Flags().StringVar(&node, "node", "", "node that the cluster begins with")
	kit.Must(c.RegisterFlagCompletionFunc("node", cobra.NoFileCompletions))
	c.Flags().StringVar(&out, "out", "", "output directory")
	kit.Must(c.MarkFlagDirname("out"))
	c.Flags().StringVar(&passphraseFile, "passphrase-file", "",
		"keep the backup's authority; file with the passphrase (- for standard input)")
	c.Flags().BoolVar(&despite, "despite-points", false, "continue even if coordination points object or do not answer")
	return c
}
