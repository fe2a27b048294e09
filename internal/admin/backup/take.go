package backup

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/backup/schedule"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// tidyLimit is for what must be done even after an interruption.
const tidyLimit = time.Minute

// Properties of a volume in a manifest. Tags of a service have their own names.
const (
	propertyMirrors     = "mirrors"
	propertyNoChecksums = "no-checksums"
	propertyUnlock      = "unlock"
	propertySectorSize  = "sector-size"
)

// TakeOptions are those of one backup.
type TakeOptions struct {
	NoFreeze bool
	// ReadAll trusts no bitmap.
	ReadAll bool
}

// A taking is one backup of a subject. Its snapshots stay until the next one, which asks them for the changes.
type taking struct {
	Node
	*subject
	repository *repo.Repository
	options    TakeOptions
}

// A content is that of a snapshot. A refresh makes it another one.
type content struct {
	*v1.SnapshotInfo
	volume *v1.VolumeInfo
}

func (c content) identity() string {
	return fmt.Sprintf("%s %d", c.volume.GetId(), c.GetTaken().AsTime().UnixNano())
}

func (c content) isSound() bool { return c.GetState() == states.SnapshotReady && c.GetReadOnly() }

// Take a backup of a service, or of volumes.
func (n Node) Take(ctx context.Context, r *repo.Repository, names []string, o TakeOptions) (repo.Backup, error) {
	s, err := findSubject(ctx, n.Session, names)
	if err != nil {
		return repo.Backup{}, err
	}
	n, unlock, err := n.claim(ctx, s)
	if err != nil {
		return repo.Backup{}, err
	}
	defer unlock()
	return n.take(ctx, r, s, o)
}

func (n Node) take(ctx context.Context, r *repo.Repository, s *subject, o TakeOptions) (repo.Backup, error) {
	t := &taking{Node: n, subject: s, repository: r, options: o}
	all, err := r.List(ctx)
	if err != nil {
		return repo.Backup{}, err
	}
	var kept repo.Backup
	if series := repo.OfSeries(all, s.series()); len(series) > 0 {
		kept = series[len(series)-1]
	}
	documents, err := n.documents(ctx, s.service)
	if err != nil {
		return repo.Backup{}, err
	}
	t.keepOnly(ctx, kept) // a run that has died has left its own
	made, err := t.send(ctx, documents)
	if err == nil {
		kept = made
	}
	t.keepOnly(ctx, kept)
	return made, err
}

// comment marks the snapshots of one series in one repository.
func (t *taking) comment() string { return schedule.KeptComment(t.repository.String(), t.series()) }

// snapshotsWith returns those of a disk group that have a comment.
func (n Node) snapshotsWith(ctx context.Context, group, comment string) (own []content, _ error) {
	volumes, err := operation.Ask[v1.ListVolumesResponse](ctx, n.Volumes, &v1.ListVolumesRequest{Group: group})
	if err != nil {
		return nil, err
	}
	snapshots, err := operation.Ask[v1.ListSnapshotsResponse](ctx, n.Volumes, &v1.ListSnapshotsRequest{Group: group})
	for _, s := range snapshots.GetSnapshots() {
		if v := named.Find(volumes.GetVolumes(), s.GetName()); v.GetComment() == comment {
			own = append(own, content{s, v})
		}
	}
	return own, err
}

// findSound returns a snapshot that still has exactly that content.
func (t *taking) findSound(ctx context.Context, identity string) (content, error) {
	own, err := t.snapshotsWith(ctx, t.group, t.comment())
	if err != nil {
		return content{}, err
	}
	i := slices.IndexFunc(own, func(c content) bool { return c.identity() == identity })
	switch {
	case i < 0:
		return content{}, failure.Conflict("the backup's snapshot has been deleted or refreshed").
			Then("repeat the backup")
	case !own[i].isSound():
		return content{}, failure.Conflict("snapshot %s/%s is %s, and must be ready and read-only: %s",
			t.group, own[i].GetName(), own[i].GetState(), own[i].GetReason()).Then("see holdfast volume list")
	}
	return own[i], nil
}

func (t *taking) keepOnly(ctx context.Context, b repo.Backup) {
	t.deleteSnapshots(ctx, t.group, t.comment(), b)
}

// deleteSnapshots spares those of one backup. It only warns, since the next backup tries again.
func (n Node) deleteSnapshots(ctx context.Context, group, comment string, spared repo.Backup) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tidyLimit)
	defer cancel()
	own, err := n.snapshotsWith(ctx, group, comment)
	q := &v1.DeleteSnapshotsRequest{Group: group}
	for _, c := range own {
		if !slices.ContainsFunc(spared.Volumes, func(v repo.Volume) bool { return v.Snapshot == c.identity() }) {
			q.Snapshots = append(q.Snapshots, c.GetName())
		}
	}
	if len(q.Snapshots) > 0 {
		err = operation.Tell(ctx, n.Volumes, q)
	}
	if err != nil {
		fmt.Fprintf(n.Err, "warning: snapshots of earlier backups stay in %s: %v\n", group, err)
	}
}

// snapshot returns one for each volume, in their order.
func (t *taking) snapshot(ctx context.Context) (fresh []content, _ error) {
	q := &v1.CreateSnapshotsRequest{
		Group: t.group, Sources: &v1.SnapshotSources{Volumes: t.volumeNames()}, Names: map[string]string{},
		ReadOnly: true, Comment: t.comment(), NoFreeze: t.options.NoFreeze,
	}
	for _, name := range t.volumeNames() { // a name has at most 63 bytes
		q.Names[name] = name[:min(len(name), 47)] + ".backup-" + strings.ToLower(rand.Text()[:8])
	}
	if err := operation.Tell(ctx, t.Volumes, q); err != nil {
		return nil, err
	}
	own, err := t.snapshotsWith(ctx, t.group, t.comment())
	if err != nil {
		return nil, err
	}
	for _, name := range t.volumeNames() {
		fresh = append(fresh, content{})
		if i := slices.IndexFunc(own, func(c content) bool { return c.GetName() == q.Names[name] }); i >= 0 {
			fresh[len(fresh)-1] = own[i]
		}
	}
	return fresh, t.confirm(ctx, fresh)
}

func (t *taking) confirm(ctx context.Context, fresh []content) error {
	for _, c := range fresh {
		if _, err := t.findSound(ctx, c.identity()); err != nil {
			return err
		}
	}
	return nil
}

func (t *taking) send(ctx context.Context, documents map[string][]byte) (repo.Backup, error) {
	fresh, err := t.snapshot(ctx)
	if err != nil {
		return repo.Backup{}, err
	}
	q := repo.Request{Documents: documents, Confirm: func() error { return t.confirm(ctx, fresh) }}
	q.Series, q.Name, q.Service, q.Taken = t.series(), t.name(), t.service, fresh[0].GetTaken().AsTime()
	q.Follows = t.follows()
	following, stopFollowing := context.WithCancel(ctx)
	defer stopFollowing()
	p := &pace{}
	go p.follow(following, t.RunDir, t.volumes)
	for i, c := range fresh {
		if why := c.volume.GetEncryption().GetLocked(); why != "" {
			return repo.Backup{}, failure.Conflict("%s/%s is locked on this node: %s", t.group, c.GetSource(), why)
		}
		data, err := t.dial(ctx, c.volume)
		if err != nil {
			return repo.Backup{}, err
		}
		defer data.close()
		source := repo.Source{Volume: describeVolume(t.volumes[i], c), Data: pacedReader{p, data}, Holes: data.holes}
		if !t.options.ReadAll {
			source.Since = func(identity string) repo.Diff { return t.since(ctx, identity, c) }
		}
		q.Sources = append(q.Sources, source)
	}
	progress, stop := Watch(t.Session, "backup of "+t.name())
	defer stop()
	q.Progress = progress
	return t.repository.Backup(ctx, q)
}

func describeVolume(v *v1.VolumeInfo, c content) repo.Volume {
	described := repo.Volume{Name: v.GetName(), Size: c.volume.GetSize(), Snapshot: c.identity(),
		Properties: map[string]string{propertyMirrors: strconv.Itoa(mirrorsOf(v))}}
	if e := v.GetEncryption(); e != nil {
		described.Encrypted = true
		described.Properties[propertyUnlock] = strings.Join(e.GetUnlock(), " ")
		described.Properties[propertySectorSize] = fmt.Sprint(e.GetSectorSize())
	}
	if !v.GetChecksums() {
		described.Properties[propertyNoChecksums] = "true"
	}
	for _, tag := range []string{recipe.TagFill, recipe.TagFrom, recipe.TagLogin} {
		if value := v.GetTags()[tag]; value != "" {
			described.Properties[tag] = value
		}
	}
	return described
}

// mirrorsOf counts the copies of the part that has the most.
func mirrorsOf(v *v1.VolumeInfo) int {
	most, copies := 1, map[string]int{}
	for _, p := range v.GetPlexes() {
		copies[p.GetVolume()]++
		most = max(most, copies[p.GetVolume()])
	}
	return most
}

// since trusts an answer only if the old snapshot is the very one of the backup before, also afterwards (K2).
func (t *taking) since(ctx context.Context, identity string, fresh content) repo.Diff {
	old, err := t.findSound(ctx, identity)
	if err != nil || old.GetSource() != fresh.GetSource() {
		return nil
	}
	return func(offset int64) (changed block.Spans, next int64, _ error) {
		q := &v1.DiffSnapshotsRequest{Group: t.group, From: old.GetName(), To: fresh.GetName(), Offset: offset}
		m, err := operation.Ask[v1.DiffSnapshotsResponse](ctx, t.Volumes, q)
		if err != nil {
			return nil, 0, err
		}
		for _, r := range m.GetRanges() {
			changed = append(changed, block.Span{From: r.GetOffset(), To: r.GetOffset() + r.GetLength()})
		}
		after, err := t.findSound(ctx, identity)
		if err == nil && after.GetName() != old.GetName() {
			err = failure.Conflict("snapshot %s has been renamed", old.GetName())
		}
		return changed, m.GetNext(), err
	}
}
