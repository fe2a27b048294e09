package fscmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func grow(a *kit.App) *cobra.Command {
	c := &cobra.Command{
		Use: "grow FS SIZE", Short: "Grow a file system and its volume while they are in use", Args: kit.Args(2, 2),
		Long:    `Grow a file system and its volume while they are in use. "+10G" adds to the size. XFS never shrinks.`,
		Example: "  holdfast fs grow data/home +10G",
	}
	a.WithRehearsal(c)
	return withFS(a, c, func(ctx context.Context, r run, args []string) error {
		text, adds := strings.CutPrefix(args[0], "+")
		size, err := kit.ParseSize(text)
		if err != nil {
			return err
		}
		q := &v1.GrowFSRequest{Fs: r.fs.GetVolume(), Size: size, Relative: adds}
		return r.runAndShow(ctx, q, q.Fs)
	})
}

func check(a *kit.App) *cobra.Command {
	q := &v1.CheckFSRequest{}
	c := &cobra.Command{
		Use: "check FS", Short: "Check an unmounted file system, or repair it", Args: kit.Args(1, 1),
		Long: `Check an unmounted file system with xfs_repair or fsck.gfs2. The check only replays XFS's log.
A repair may move damaged files to lost+found, or delete them. Take a snapshot before it.`,
	}
	c.Flags().BoolVar(&q.Repair, "repair", false, "repair what is damaged")
	c.Flags().BoolVar(&q.DiscardLog, "discard-log", false,
		"with --repair: go on although the log can't be replayed; the last changes are lost")
	c.Flags().BoolVar(&q.Resume, "resume", false, "with --repair: go on after an interrupted repair of a GFS2")
	return withFS(a, c, func(ctx context.Context, r run, _ []string) error {
		q.Fs = r.fs.GetVolume()
		stream, err := r.cluster.Contents.CheckFS(ctx, q)
		if err != nil {
			return r.cluster.Failed(err)
		}
		defer stream.Close()
		for stream.Receive() {
			fmt.Fprintf(r.Err, "%s", stream.Msg().GetOutput())
		}
		if err := stream.Err(); err != nil {
			return r.cluster.Failed(err)
		}
		return r.Did(q.Fs, q.Fs+kit.Either(q.Repair, " is repaired", " has no damage"))
	})
}
