package fscmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func quota(a *kit.App) *cobra.Command {
	q := &v1.SetFSQuotaRequest{}
	var space kit.SizeValue
	var files uint64
	c := &cobra.Command{
		Use: "quota FS", Short: "Show or limit what users, groups and directories store", Args: kit.Args(1, 1),
		Long: `Show or limit what users, groups and directories store.
With --directory the command visits all files below it. --space 0 --files 0 ends a directory's quota.`,
		Example: `  holdfast fs quota data/home
  holdfast fs quota data/home --user www-data --space 5G --files 100000
  holdfast fs quota data/home --directory /srv/home/shop --space 5G`,
	}
	f := c.Flags()
	f.StringVar(&q.User, "user", "", "the user to limit, by name or number")
	f.StringVar(&q.Group, "group", "", "the group to limit, by name or number")
	f.StringVar(&q.Directory, "directory", "", "the directory to limit, with all that is below it")
	f.Var(&space, "space", "most space; 0: no limit")
	f.Uint64Var(&files, "files", 0, "most files; 0: no limit")
	return withFS(a, c, func(ctx context.Context, r run, _ []string) (err error) {
		if f.Changed("space") {
			q.MaxBytes = new(uint64(space))
		}
		if f.Changed("files") {
			q.MaxFiles = &files
		}
		var all *v1.FSQuotas
		sets := proto.Size(q) > 0
		q.Fs = r.fs.GetVolume()
		if sets {
			all, err = kit.CallUnlimited(ctx, r.cluster, r.cluster.Contents.SetQuota, q)
		} else {
			all, err = kit.CallUnlimited(ctx, r.cluster, r.cluster.Contents.ListQuotas,
				&v1.ListFSQuotasRequest{Fs: q.Fs})
		}
		if err != nil {
			return err
		}
		return r.showQuotas(all)
	})
}

func (r run) showQuotas(all *v1.FSQuotas) error {
	return r.Show("fs-quotas/1", all, func(w io.Writer) {
		rows := [][]string{{"KIND", "NAME", "SPACE", "MOST", "FILES", "MOST"}}
		for _, q := range all.GetQuotas() {
			rows = append(rows, []string{
				q.GetKind(), printable.Name(q.GetName()),
				kit.Size(int64(q.GetBytes())), kit.Either(q.GetMaxBytes() > 0, kit.Size(int64(q.GetMaxBytes())), ""),
				fmt.Sprint(q.GetFiles()), kit.Either(q.GetMaxFiles() > 0, fmt.Sprint(q.GetMaxFiles()), ""),
			})
		}
		kit.Table(w, rows...)
	})
}
