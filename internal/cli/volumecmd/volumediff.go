package volumecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/backup"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

func volumeDiff(a *kit.App) *cobra.Command {
	c := a.WithOutput(&cobra.Command{
		Use: "diff GROUP/SNAPSHOT [GROUP/SNAPSHOT]", Short: "Print or copy what has changed since a snapshot",
		Args: kit.Args(1, 2), ValidArgsFunction: a.CompleteVolumes(snapshotNames),
		Long: `Print the ranges of bytes in which a snapshot may differ from its source, or from a
second snapshot. All else is equal, or zeroes where the volume has grown. The answer
comes from maps; no data is compared.

--stream and --into copy these ranges of the second snapshot, for incremental backups.
Run them on the group's master, or attach the snapshot with --here first.

--into refuses a file that is not an image of the first snapshot. It reads the data of both to
find that out, unless it has written the file itself last time.`,
		Example: `  holdfast volume diff data/db.monday
  holdfast volume diff data/db.monday data/db.tuesday --into /backup/db.img`,
	})
	stream := c.Flags().Bool("stream", false, `write the data to standard output, in the format "rbd diff v1"`)
	into := c.Flags().String("into", "", "update this file, which is an image of the first snapshot")
	c.RunE = onNames(a, func(ctx context.Context, v *kit.VolumeClient, group string, names []string) error {
		q, copies := &v1.DiffSnapshotsRequest{Group: group, From: names[0]}, *stream || *into != ""
		switch {
		case *stream && (*into != "" || a.Width > 0):
			return kit.Usage("--stream writes binary data: send it to a file or a pipe, or use --into instead")
		case len(names) == 2:
			q.To = names[1]
		case copies:
			return kit.Usage("a volume changes while it is read: take a second snapshot, and name both")
		}
		var data io.ReaderAt
		if copies { // first, since a snapshot that is open can't be refreshed
			opened, done, err := openSnapshot(ctx, a, v, group+"/"+q.To)
			if err != nil {
				return err
			}
			defer done()
			data = opened
		}
		s := a.Session(nil, v)
		if !a.Terminal {
			s.Progress = nil
		}
		m, err := changedRanges(ctx, v, q)
		switch {
		case err != nil:
			return err
		case *stream:
			return backup.Stream(ctx, s, group+"/"+q.To, m, data)
		case *into != "":
			if err := backup.UpdateImage(ctx, s, group+"/"+q.From, group+"/"+q.To, *into, m, data); err != nil {
				return err
			}
			copied := kit.Size(backup.ChangedBytes(m))
			return a.Did(*into, fmt.Sprintf("copied %s of %s to %s", copied, kit.Size(m.Size), *into))
		}
		return a.Show("volume-diff/1", m, func(w io.Writer) {
			rows := [][]string{{"OFFSET", "LENGTH"}}
			for _, r := range m.Ranges {
				rows = append(rows, []string{fmt.Sprint(r.Offset), fmt.Sprint(r.Length)})
			}
			kit.Table(w, rows...)
			fmt.Fprintf(a.Err, "%s of %s may differ\n", kit.Size(backup.ChangedBytes(m)), kit.Size(m.Size))
		})
	})
	return c
}

func changedRanges(
	ctx context.Context, v *kit.VolumeClient, q *v1.DiffSnapshotsRequest,
) (*v1.DiffSnapshotsResponse, error) {
	all := &v1.DiffSnapshotsResponse{}
	for {
		m, err := kit.Call(ctx, v.Client, v.Snapshots.Diff, q)
		if err != nil {
			return nil, err
		}
		all.Ranges, all.Size = append(all.Ranges, m.Ranges...), m.Size
		if q.Offset = m.Next; m.Next == 0 {
			return all, nil
		}
	}
}

// openSnapshot at its NBD socket on this machine.
func openSnapshot(ctx context.Context, a *kit.App, v *kit.VolumeClient, name string) (io.ReaderAt, func(), error) {
	m, err := kit.Call(ctx, v.Client, v.Volumes.Show, &v1.ShowVolumeRequest{Volume: name})
	if err != nil {
		return nil, nil, err
	}
	if m.Volume.GetRole() != states.VolumeSnapshot {
		return nil, nil, kit.Usage("%s changes while it is read: take a second snapshot, and name that", name)
	}
	c, err := dialVolume(ctx, a, m.Volume, "nbd", "here")
	if c != nil {
		return c, c.Close, nil
	}
	return nil, nil, cmp.Or[error](err, &kit.Failure{Code: errcode.Conflict,
		Message: "this machine does not serve " + name,
		Next:    "run this on the group's master, or first: holdfast volume attach " + name + " --here --read-only"})
}

// openAtMaster opens a volume whose disk group this machine has.
func openAtMaster(ctx context.Context, a *kit.App, v *kit.VolumeClient, name string) (*remote.Conn, error) {
	m, err := kit.Call(ctx, v.Client, v.Volumes.Show, &v1.ShowVolumeRequest{Volume: name})
	if err != nil {
		return nil, err
	}
	c, err := dialVolume(ctx, a, m.Volume, "nbd")
	if c == nil && err == nil {
		err = &kit.Failure{Code: errcode.Conflict, Message: "this machine does not present " + name,
			Next: "run this on the node that has its disk group; holdfast volume show " + name + " must call it served"}
	}
	return c, err
}

// dialVolume at its socket in one of some directories. It returns nil if none answers.
func dialVolume(ctx context.Context, a *kit.App, v *v1.VolumeInfo, dirs ...string) (*remote.Conn, error) {
	for _, name := range []string{v.Group + "/" + v.Name, v.Id} {
		for _, dir := range dirs {
			socket, err := a.Beside(dir + "/" + name)
			if err != nil {
				return nil, err
			}
			if c, err := remote.DialURI(ctx, "nbd+unix:///?socket="+url.QueryEscape(socket), time.Minute); err == nil {
				return c, nil
			}
		}
	}
	return nil, nil
}
