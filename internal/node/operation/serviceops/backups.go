package serviceops

import (
	"context"
	"maps"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	backups "github.com/holdfast-ha/holdfast/internal/backup/schedule"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// OtherSiteOf a group at a site; empty: it is no protected service.
func OtherSiteOf(main *v1.Group, here string) string {
	others := without(main.GetClusterList(), here)
	if len(others) != 1 || !recipe.IsService(main) || !recipe.IsSplit(main) {
		return ""
	}
	return others[0]
}

// ShareBackups tells the volume manager of a service's other site what is new about its schedule of backups.
func ShareBackups(ctx context.Context, ourVold, theirVold operation.Daemon, name string) error {
	here, there := &service{name: name, vold: ourVold}, &service{name: name, vold: theirVold}
	show := &v1.ShowVolumeRequest{Volume: here.volume().Name}
	ours, err := operation.Ask[v1.ShowVolumeResponse](ctx, ourVold, show)
	if err != nil || !backups.HasNews(ours.GetVolume().GetTags()) {
		return err
	}
	theirs, err := operation.Ask[v1.ShowVolumeResponse](ctx, theirVold, show)
	if err != nil {
		return err
	}
	series := backups.Series(ours.GetVolume().GetId())
	news := backups.NewsFor(theirs.GetVolume().GetTags(), ours.GetVolume().GetTags(), series)
	if len(news) == 0 {
		return nil
	}
	if err := requireOneReplica(ctx, here, there); err != nil {
		return err
	}
	return there.tag(ctx, news)
}

// requireOneReplica keeps a site that was given up from changing the service that has gone on without it.
func requireOneReplica(ctx context.Context, here, there *service) error {
	ours, err := here.replica(ctx)
	if err != nil {
		return err
	}
	theirs, err := there.replica(ctx)
	if err == nil && (ours == nil || ours.GetId() != theirs.GetId()) {
		return failure.Conflict("the sites no longer replicate %s to each other", here.name)
	}
	return err
}

// withoutBackups returns tags that also end a schedule, and leave nothing of it.
func withoutBackups(tags map[string]string) map[string]string {
	all := maps.Clone(tags)
	maps.Copy(all, new(backups.Schedule).Tags())
	return all
}
