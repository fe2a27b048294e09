package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// imageAttribute of a file says which snapshot it shows: docs/formats/volume-diff.md.
const imageAttribute = "user.holdfast.snapshot"

// An imaged snapshot is one content of a name: a refresh makes it another one.
type imaged struct {
	name, identity string
	size           int64
	// flaw says why it is no good backup; "": it is one.
	flaw string
}

func findImaged(ctx context.Context, a admin.Session, name string) (imaged, error) {
	shown, err := operation.Ask[v1.ShowVolumeResponse](ctx, a.Volumes, &v1.ShowVolumeRequest{Volume: name})
	if err != nil {
		return imaged{}, err
	}
	m, err := operation.Ask[v1.ListSnapshotsResponse](ctx, a.Volumes,
		&v1.ListSnapshotsRequest{Group: shown.Volume.GetGroup()})
	if err != nil {
		return imaged{}, err
	}
	for _, s := range m.Snapshots {
		if s.Name == shown.Volume.GetName() {
			identity := fmt.Sprintf("%s %d", shown.Volume.Id, s.Taken.AsTime().UnixNano())
			found := imaged{name: name, identity: identity, size: s.Size}
			if s.State == states.SnapshotTorn {
				found.flaw = fmt.Sprintf("snapshot %s is torn: %s", name, s.Reason)
			}
			return found, nil
		}
	}
	return imaged{}, failure.Usage("%s is not a snapshot", name)
}

// UpdateImage turns an image of the snapshot from into one of to.
func UpdateImage(
	ctx context.Context, a admin.Session, from, to, path string, m *v1.DiffSnapshotsResponse,
	data io.ReaderAt,
) error {
	first, err := findImaged(ctx, a, from)
	if err != nil {
		return err
	}
	second, err := findImaged(ctx, a, to)
	if err != nil {
		return err
	}
	return patchImage(ctx, a, first, second, path, m, data)
}

// patchImage makes an image of the second snapshot of one of the first. After an interruption it can be repeated.
func patchImage(
	ctx context.Context, a admin.Session, first, second imaged, path string, m *v1.DiffSnapshotsResponse,
	data io.ReaderAt,
) error {
	if second.flaw != "" {
		return &failure.Error{Code: errcode.Conflict, Message: second.flaw + "; the image stays as it is",
			Next: "to keep that snapshot too, copy all of it to another file"}
	}
	info, err := os.Stat(path)
	if err == nil && !info.Mode().IsRegular() {
		return failure.Usage("%s is not a regular file, and --into updates only those: keep the image in a file, "+
			"or copy all of %s there", path, second.name)
	}
	if err != nil || info.Size() != first.size && info.Size() != m.Size {
		return failure.Usage("%s is not an image of %s, which has %d bytes: copy all of that snapshot there first",
			path, first.name, first.size)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close() // Sync reports the errors
	// Other errors come from file systems without locks.
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		return failure.Usage("another program is updating %s: wait until that has ended", path)
	}
	if !isStamped(f, first) {
		if err := compareImage(ctx, a, f, first, m, data); err != nil {
			return err
		}
	}
	_ = unix.Fremovexattr(int(f.Fd()), imageAttribute) // it may have none
	if err = errors.Join(f.Sync(), f.Truncate(m.Size)); err == nil {
		write := func(piece []byte, at int64) error { return writeSparse(f, piece, at) }
		err = readRanges(ctx, a, "copied", m, data, write)
	}
	if err := errors.Join(err, f.Sync()); err != nil {
		return fmt.Errorf("%w; %s is half updated: repeat this command", err, path)
	}
	_ = unix.Fsetxattr(int(f.Fd()), imageAttribute, stamp(f, second), 0) // without it the next run compares
	return nil
}

// stamp of a file that shows a snapshot. Any other write to the file makes it another one.
func stamp(f *os.File, s imaged) []byte {
	info, err := f.Stat()
	if err != nil {
		return nil
	}
	return fmt.Appendf(nil, "1 %s %d %d", s.identity, info.Size(), info.ModTime().UnixNano())
}

func isStamped(f *os.File, s imaged) bool {
	has := make([]byte, 256)
	n, err := unix.Fgetxattr(int(f.Fd()), imageAttribute, has)
	return err == nil && n > 0 && bytes.Equal(has[:n], stamp(f, s))
}

// compareImage with the second snapshot, wherever nothing will be copied.
func compareImage(
	ctx context.Context, a admin.Session, f *os.File, first imaged, m *v1.DiffSnapshotsResponse, data io.ReaderAt,
) error {
	leftOut, err := commonHoles(f, m.Size, data)
	if err != nil {
		return err
	}
	for _, r := range m.Ranges {
		leftOut = append(leftOut, block.Span{From: r.Offset, To: r.Offset + r.Length})
	}
	rest := &v1.DiffSnapshotsResponse{}
	for _, x := range block.Joined(leftOut).Gaps(0, m.Size) {
		rest.Ranges = append(rest.Ranges, &v1.ChangedRange{Offset: x.From, Length: x.To - x.From})
	}
	var has []byte
	return readRanges(ctx, a, "compared", rest, data, func(piece []byte, at int64) error {
		has = slices.Grow(has[:0], len(piece))[:len(piece)]
		n, err := f.ReadAt(has, at)
		if err != nil && err != io.EOF {
			return fmt.Errorf("read %s at byte %d: %w", f.Name(), at, err)
		}
		clear(has[n:]) // the file will grow by zeroes
		if bytes.Equal(has, piece) {
			return nil
		}
		return &failure.Error{
			Code: errcode.Conflict,
			Message: fmt.Sprintf("%s is not an image of %s: it differs in the %s from byte %d on, and stays as it is",
				f.Name(), first.name, human.Size(int64(len(piece))), at),
			Next: "name the snapshot that the file shows first, or copy all of the second snapshot there",
		}
	})
}

// commonHoles of an image and a snapshot of some size. They need no comparison, and may be terabytes.
func commonHoles(f *os.File, size int64, data io.ReaderAt) (block.Spans, error) {
	sparse, tells := data.(interface{ Holes() (block.Spans, error) })
	if !tells {
		return nil, nil
	}
	theirs, err := sparse.Holes()
	if err != nil {
		return nil, fmt.Errorf("ask the snapshot for its holes: %w", err)
	}
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	own := ring.FileHoles(int(f.Fd()), info.Size()).With(info.Size(), size) // the file will grow by zeroes
	return own.Intersect(theirs).Whole(block.Align), nil
}

// writeSparse leaves a hole for zeroes, so that the image of a volume that has grown takes no more space.
func writeSparse(f *os.File, piece []byte, at int64) error {
	const punch = unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE
	if bytes.Count(piece, []byte{0}) == len(piece) && unix.Fallocate(int(f.Fd()), punch, at, int64(len(piece))) == nil {
		return nil
	}
	_, err := f.WriteAt(piece, at)
	return err
}
