// Package encrypting gives a volume a new key, or its first one, by copying it while it is in use.
//
// Each round takes a snapshot, and copies what has changed since the one before. A tag of the copy names the snapshot
// whose data it has, so any later run goes on from there. The volume manager puts the copy in the volume's place, and
// checks by itself that no write is left behind.
package encrypting

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

const (
	// tagHas names the snapshot whose data the copy has, with its time.
	tagHas = "encrypts-from"
	// comment marks the snapshots of this package.
	comment = "for holdfast volume encrypt"
	// maxRounds of one run, and the bytes of a round after which another one would gain little.
	maxRounds  = 8
	smallRound = 64 << 20
	piece      = 4 << 20
)

// A Job has the arguments of holdfast volume encrypt.
type Job struct {
	admin.Session
	Volume string
	Unlock []string
	// CopyOnly leaves the volume in its place.
	CopyOnly bool
	// Open a volume of this machine.
	Open func(ctx context.Context, volume string) (*remote.Conn, error)

	group, name string
	// copy is GROUP/VOLUME.
	copy string
}

// Run copies the volume. If nobody uses it, the copy takes its place, and Run returns the new name of the former one.
func (j *Job) Run(ctx context.Context) (former string, _ error) {
	if err := j.begin(ctx); err != nil {
		return "", err
	}
	for round := 1; ; round++ {
		v, err := j.show(ctx, j.Volume)
		if err != nil {
			return "", err
		}
		snapshot, copied, err := j.round(ctx)
		switch {
		case err != nil:
			return "", failure.WithNext(err, "the volume is as it was; the same command goes on")
		case !isInUse(v) && !j.CopyOnly:
			return j.finish(ctx, snapshot)
		case copied <= smallRound || round == maxRounds:
			return "", nil
		}
	}
}

func (j *Job) begin(ctx context.Context) error {
	v, err := j.show(ctx, j.Volume)
	if err != nil {
		return err
	}
	j.group, j.name, j.Volume = v.Group, v.Name, v.Group+"/"+v.Name
	own, err := j.Open(ctx, j.Volume) // before anything is made
	if err != nil {
		return err
	}
	own.Close()
	q := &v1.BeginEncryptedCopyRequest{Volume: j.Volume, Unlock: j.Unlock}
	begun, err := operation.Ask[v1.BeginEncryptedCopyResponse](ctx, j.Volumes, q)
	for _, note := range begun.GetNotes() {
		fmt.Fprintln(j.Err, "note:", note)
	}
	j.copy = begun.GetCopy()
	return err
}

func (j *Job) show(ctx context.Context, volume string) (*v1.VolumeInfo, error) {
	m, err := operation.Ask[v1.ShowVolumeResponse](ctx, j.Volumes, &v1.ShowVolumeRequest{Volume: volume})
	return m.GetVolume(), err
}

// isInUse reports whether a volume has a block device. The volume manager refuses the end if it has other clients.
func isInUse(v *v1.VolumeInfo) bool {
	return len(v.Users) > 0 || slices.ContainsFunc(v.Exports, func(e *v1.ExportInfo) bool {
		return !strings.HasPrefix(e.Kind, "nbd") && e.Kind != "cluster"
	})
}

func identity(s *v1.SnapshotInfo) string { return fmt.Sprint(s.Name, " ", s.Taken.AsTime().UnixNano()) }

// round brings the copy up to a new snapshot.
func (j *Job) round(ctx context.Context) (snapshot string, copied int64, _ error) {
	target, err := j.show(ctx, j.copy)
	if err != nil {
		return "", 0, err
	}
	base, err := j.keepOnly(ctx, target.Tags[tagHas])
	if err != nil {
		return "", 0, err
	}
	name := fmt.Sprintf("%.38s.encrypting-%d", j.name, j.Now().UnixMilli()) // a name has at most 63 bytes
	q := &v1.CreateSnapshotsRequest{
		Group: j.group, Sources: &v1.SnapshotSources{Volumes: []string{j.name}}, ReadOnly: true, Comment: comment,
		Names: map[string]string{j.name: name}, NoFreeze: true, // the last one has no users
	}
	taken, err := operation.Ask[v1.CreateSnapshotsResponse](ctx, j.Volumes, q)
	if err != nil {
		return "", 0, err
	}
	i := slices.IndexFunc(taken.Snapshots, func(s *v1.SnapshotInfo) bool { return s.Source == j.name })
	if i < 0 {
		return "", 0, failure.Conflict("no snapshot of %s was taken", j.Volume)
	}
	next := taken.Snapshots[i]
	if base == nil || next.Size != target.Size {
		base = nil
		if err := j.startOver(ctx, target, next.Size); err != nil {
			return "", 0, err
		}
	}
	if copied, err = j.copyChanges(ctx, base, next); err != nil {
		return "", 0, err
	}
	if err := j.tag(ctx, identity(next)); err != nil {
		return "", 0, err
	}
	_, err = j.keepOnly(ctx, identity(next))
	return next.Name, copied, err
}

func (j *Job) tag(ctx context.Context, has string) error {
	return operation.Tell(ctx, j.Volumes, &v1.SetVolumeRequest{Volume: j.copy, Tags: map[string]string{tagHas: has}})
}

// keepOnly deletes the snapshots of earlier rounds but one, and returns that if it is still good.
func (j *Job) keepOnly(ctx context.Context, wanted string) (kept *v1.SnapshotInfo, _ error) {
	m, err := operation.Ask[v1.ListSnapshotsResponse](ctx, j.Volumes, &v1.ListSnapshotsRequest{Group: j.group})
	if err != nil {
		return nil, err
	}
	for _, s := range m.Snapshots {
		if s.Source != j.name {
			continue
		}
		if identity(s) == wanted && s.State == states.SnapshotReady && s.ReadOnly {
			kept = s
			continue
		}
		v, err := j.show(ctx, j.group+"/"+s.Name)
		if err == nil && v.Comment == comment {
			err = j.delete(ctx, s.Name)
		}
		if err != nil {
			return nil, err
		}
	}
	return kept, nil
}

// delete a snapshot. Our connection to it may not have ended yet.
func (j *Job) delete(ctx context.Context, snapshot string) error {
	q := &v1.DeleteSnapshotsRequest{Group: j.group, Snapshots: []string{snapshot}, Force: true}
	return operation.Tell(ctx, j.Volumes, q)
}

// startOver with a copy of the right size, of whose content nothing is known.
func (j *Job) startOver(ctx context.Context, target *v1.VolumeInfo, size int64) error {
	if err := j.tag(ctx, ""); err != nil || target.Size == size {
		return err
	}
	return operation.Tell(ctx, j.Volumes, &v1.ResizeVolumeRequest{Volume: j.copy, Size: size, Force: true})
}

// changes between two snapshots. Without the first, all has changed.
func (j *Job) changes(ctx context.Context, base, next *v1.SnapshotInfo) (all block.Spans, _ error) {
	if base == nil {
		return all.With(0, next.Size), nil
	}
	q := &v1.DiffSnapshotsRequest{Group: j.group, From: base.Name, To: next.Name}
	for {
		m, err := operation.Ask[v1.DiffSnapshotsResponse](ctx, j.Volumes, q)
		if err != nil {
			return nil, err
		}
		for _, r := range m.Ranges {
			all = all.With(r.Offset, r.Offset+r.Length)
		}
		if q.Offset = m.Next; m.Next == 0 {
			return all, nil
		}
	}
}

// copyChanges returns when they are durable in the copy.
func (j *Job) copyChanges(ctx context.Context, base, next *v1.SnapshotInfo) (copied int64, _ error) {
	changed, err := j.changes(ctx, base, next)
	if err != nil {
		return 0, err
	}
	from, err := j.Open(ctx, j.group+"/"+next.Name)
	if err != nil {
		return 0, err
	}
	defer from.Close()
	to, err := j.Open(ctx, j.copy)
	if err != nil {
		return 0, err
	}
	defer to.Close()
	holes, err := from.Holes()
	if err != nil {
		return 0, err
	}
	empty, err := to.Holes()
	if err != nil {
		return 0, err
	}
	holes = holes.Whole(block.Align)
	for _, s := range changed.Intersect(holes).Without(empty.Whole(block.Align)) {
		for at := s.From; at < s.To; at += 16 * piece {
			if err := cmp.Or(ctx.Err(), to.Zero(at, min(16*piece, s.To-at), false)); err != nil {
				return 0, fmt.Errorf("zero %s at byte %d: %w", j.copy, at, err)
			}
		}
	}
	data := changed.Without(holes)
	if err := j.copySpans(ctx, from, to, data); err != nil {
		return 0, err
	}
	return data.Bytes(), to.Flush()
}

func (j *Job) copySpans(ctx context.Context, from, to *remote.Conn, spans block.Spans) error {
	defer j.End()
	buffer := make([]byte, piece)
	done, total := int64(0), spans.Bytes()
	for _, s := range spans {
		for at := s.From; at < s.To; at += piece {
			b := buffer[:min(piece, s.To-at)]
			if _, err := from.ReadAt(b, at); err != nil {
				return fmt.Errorf("read %s at byte %d: %w", j.Volume, at, err)
			}
			if _, err := to.WriteAt(b, at); err != nil {
				return fmt.Errorf("write %s at byte %d: %w", j.copy, at, err)
			}
			if err := ctx.Err(); err != nil {
				return err
			}
			done += int64(len(b))
			j.Show(fmt.Sprintf("copied %d %% of %s", 100*done/total, human.Size(total)))
		}
	}
	return nil
}

func (j *Job) finish(ctx context.Context, snapshot string) (former string, _ error) {
	q := &v1.FinishEncryptedCopyRequest{Volume: j.Volume, Snapshot: snapshot}
	m, err := operation.Ask[v1.FinishEncryptedCopyResponse](ctx, j.Volumes, q)
	if err != nil {
		return "", err
	}
	if err := j.delete(ctx, snapshot); err != nil {
		fmt.Fprintf(j.Err, "note: the snapshot %s/%s is left: %v\n", j.group, snapshot, err)
	}
	return m.Former, nil
}
