// Package backup takes the backups of volumes and services, restores and drills them, and runs their schedules. It also
// copies what has changed between two snapshots into a stream or an image; only those sessions may lack a Progress.
package backup

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/human"
)

// Stream writes the changed ranges of the snapshot to, whose data it is given.
func Stream(ctx context.Context, a admin.Session, to string, m *v1.DiffSnapshotsResponse, data io.ReaderAt) error {
	second, err := findImaged(ctx, a, to)
	if err != nil {
		return err
	}
	if second.flaw != "" {
		fmt.Fprintln(a.Err, "warning:", second.flaw)
	}
	return streamDiff(ctx, a, m, data)
}

// ChangedBytes is the sum of the ranges.
func ChangedBytes(m *v1.DiffSnapshotsResponse) (n int64) {
	for _, r := range m.Ranges {
		n += r.Length
	}
	return n
}

// readRanges hands on ranges piece by piece, with progress.
func readRanges(
	ctx context.Context, a admin.Session, verb string, m *v1.DiffSnapshotsResponse, data io.ReaderAt,
	to func(piece []byte, at int64) error,
) error {
	const most = 1 << 20
	buffer := make([]byte, most)
	if a.Progress != nil {
		defer a.End()
	}
	done, total := int64(0), ChangedBytes(m)
	for _, r := range m.Ranges {
		for at, end := r.Offset, r.Offset+r.Length; at < end; at += most {
			piece := buffer[:min(most, end-at)]
			if _, err := data.ReadAt(piece, at); err != nil {
				return fmt.Errorf("read the snapshot at byte %d: %w", at, err)
			}
			if err := cmp.Or(to(piece, at), ctx.Err()); err != nil {
				return err
			}
			if done += int64(len(piece)); a.Progress != nil {
				a.Show(fmt.Sprintf("%s %d %% of %s", verb, 100*done/total, human.Size(total)))
			}
		}
	}
	return nil
}

// streamDiff writes the format of docs/formats/volume-diff.md.
func streamDiff(ctx context.Context, a admin.Session, m *v1.DiffSnapshotsResponse, data io.ReaderAt) error {
	w := bufio.NewWriter(a.Out) // it keeps its first error
	record := func(tag string, payload []byte, numbers ...int64) error {
		_, _ = w.WriteString(tag)
		_ = binary.Write(w, binary.LittleEndian, numbers)
		_, err := w.Write(payload)
		return err
	}
	_ = record("rbd diff v1\ns", nil, m.Size)
	err := readRanges(ctx, a, "copied", m, data, func(piece []byte, at int64) error {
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
