package cli

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

func (a *app) volumeDiff() *cobra.Command {
	c := a.withOutput(&cobra.Command{
		Use: "diff GROUP/SNAPSHOT [GROUP/SNAPSHOT]", Short: "Print or copy what has changed since a snapshot",
		Args: args(1, 2), ValidArgsFunction: a.completeVolumes(snapshotNames),
		Long: `Print the ranges of bytes in which a snapshot may differ from its source, or from a
second snapshot. All else is equal, or zeroes where the volume has grown. The answer
comes from maps; no data is compared.

--stream and --into copy these ranges of the second snapshot, for incremental backups.
Run them on the group's master, or attach the snapshot with --here first.

--into refuses a file that is no image of the first snapshot. It reads all of a file to
find that out, unless it has written the file itself last time.`,
		Example: `  holdfast volume diff data/db.monday
  holdfast volume diff data/db.monday data/db.tuesday --into /backup/db.img`,
	})
	stream := c.Flags().Bool("stream", false, `write the data to standard output, in the format "rbd diff v1"`)
	into := c.Flags().String("into", "", "update this file, which is an image of the first snapshot")
	c.RunE = a.onNames(func(ctx context.Context, v *volumes, group string, names []string) error {
		q, copies := &v1.DiffSnapshotsRequest{Group: group, From: names[0]}, *stream || *into != ""
		switch {
		case *stream && (*into != "" || a.Width > 0):
			return usage("--stream writes binary data: send it to a file or a pipe, or use --into instead")
		case len(names) == 2:
			q.To = names[1]
		case copies:
			return usage("a volume changes while it is read: take a second snapshot, and name both")
		}
		var data io.ReaderAt
		if copies { // first, since a snapshot that is open can't be refreshed
			opened, done, err := a.openSnapshot(ctx, v, group+"/"+q.To)
			if err != nil {
				return err
			}
			defer done()
			data = opened
		}
		m, err := changedRanges(ctx, v, q)
		switch {
		case err != nil:
			return err
		case *stream:
			second, err := findImaged(ctx, v, group+"/"+q.To)
			if err != nil {
				return err
			}
			if second.flaw != "" {
				fmt.Fprintln(a.Err, "warning:", second.flaw)
			}
			return a.streamDiff(ctx, m, data)
		case *into != "":
			return a.updateImage(ctx, v, group+"/"+q.From, group+"/"+q.To, *into, m, data)
		}
		return a.show("volume-diff/1", m, func(w io.Writer) {
			rows := [][]string{{"OFFSET", "LENGTH"}}
			for _, r := range m.Ranges {
				rows = append(rows, []string{fmt.Sprint(r.Offset), fmt.Sprint(r.Length)})
			}
			table(w, rows...)
			fmt.Fprintf(a.Err, "%s of %s may differ\n", size(changedBytes(m)), size(m.Size))
		})
	})
	return c
}

func changedRanges(ctx context.Context, v *volumes, q *v1.DiffSnapshotsRequest) (*v1.DiffSnapshotsResponse, error) {
	all := &v1.DiffSnapshotsResponse{}
	for {
		m, err := call(ctx, v.client, v.snapshots.Diff, q)
		if err != nil {
			return nil, err
		}
		all.Ranges, all.Size = append(all.Ranges, m.Ranges...), m.Size
		if q.Offset = m.Next; m.Next == 0 {
			return all, nil
		}
	}
}

func changedBytes(m *v1.DiffSnapshotsResponse) (n int64) {
	for _, r := range m.Ranges {
		n += r.Length
	}
	return n
}

// openSnapshot at its NBD socket on this machine.
func (a *app) openSnapshot(ctx context.Context, v *volumes, name string) (io.ReaderAt, func(), error) {
	m, err := call(ctx, v.client, v.volumes.Show, &v1.ShowVolumeRequest{Volume: name})
	if err != nil {
		return nil, nil, err
	}
	if m.Volume.GetRole() != "snapshot" {
		return nil, nil, usage("%s changes while it is read: take a second snapshot, and name that", name)
	}
	for _, where := range []string{"nbd/" + name, "here/" + name, "nbd/" + m.Volume.Id, "here/" + m.Volume.Id} {
		socket, err := a.beside(where)
		if err != nil {
			return nil, nil, err
		}
		if c, err := remote.DialURI(ctx, "nbd+unix:///?socket="+url.QueryEscape(socket), time.Minute); err == nil {
			return c, c.Close, nil
		}
	}
	return nil, nil, &failure{code: errcode.Conflict, message: "this machine does not serve " + name,
		next: "run this on the group's master, or first: holdfast volume attach " + name + " --here --read-only"}
}

// readRanges hands on ranges piece by piece, with progress.
func (a *app) readRanges(
	ctx context.Context, verb string, m *v1.DiffSnapshotsResponse, data io.ReaderAt,
	to func(piece []byte, at int64) error,
) error {
	const most = 1 << 20
	p, buffer := &progress{a: a}, make([]byte, most)
	defer p.end()
	done, total := int64(0), changedBytes(m)
	for _, r := range m.Ranges {
		for at, end := r.Offset, r.Offset+r.Length; at < end; at += most {
			piece := buffer[:min(most, end-at)]
			if _, err := data.ReadAt(piece, at); err != nil {
				return fmt.Errorf("read the snapshot at byte %d: %w", at, err)
			}
			if err := cmp.Or(to(piece, at), ctx.Err()); err != nil {
				return err
			}
			if done += int64(len(piece)); a.Terminal {
				p.show(fmt.Sprintf("%s %d %% of %s", verb, 100*done/total, size(total)))
			}
		}
	}
	return nil
}

// streamDiff writes the format of docs/formats/volume-diff.md.
func (a *app) streamDiff(ctx context.Context, m *v1.DiffSnapshotsResponse, data io.ReaderAt) error {
	w := bufio.NewWriter(a.Out) // it keeps its first error
	record := func(tag string, payload []byte, numbers ...int64) error {
		_, _ = w.WriteString(tag)
		_ = binary.Write(w, binary.LittleEndian, numbers)
		_, err := w.Write(payload)
		return err
	}
	_ = record("rbd diff v1\ns", nil, m.Size)
	err := a.readRanges(ctx, "copied", m, data, func(piece []byte, at int64) error {
		if !slices.ContainsFunc(piece, func(b byte) bool { return b != 0 }) {
			return record("z", nil, at, int64(len(piece)))
		}
		return record("w", piece, at, int64(len(piece)))
	})
	if err != nil {
		return err
	}
	_ = record("e", nil)
	return w.Flush()
}
