package serviceops

import (
	"context"
	"fmt"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// growsInUse says whether the data can grow on a node without being unmounted.
func (r *run) growsInUse(ctx context.Context, node string) (bool, error) {
	found, err := r.survey(ctx, node, &v1.SurveyRequest{})
	return found.GetGrowsMounted() || r.storage() != recipe.Files, err
}

// tagGrowing is on a volume whose file system may not fill it yet.
const tagGrowing = "growing"

// resize the volume and its file system. It never shrinks them.
func (r *run) resize(ctx context.Context, size int64) error {
	v := r.volume()
	now, err := v.Info(ctx)
	if err != nil {
		return err
	}
	size = max(size, now.GetSize())
	r.ShowBy(v.Zeroing)
	if r.storage() != recipe.Files {
		return operation.Tell(ctx, r.Volumes, &v1.ResizeVolumeRequest{Volume: v.Name, Size: size})
	}
	if err := r.tag(ctx, map[string]string{tagGrowing: "yes"}); err != nil {
		return err
	}
	if err := operation.Tell(ctx, r.Volumes, &v1.ResizeFileSystemRequest{Volume: v.Name, Size: size}); err != nil {
		return failure.WithNext(err, fmt.Sprintf("then run holdfast service grow %s %s", r.name, human.ExactSize(size)))
	}
	return r.tag(ctx, map[string]string{tagGrowing: ""})
}

func growthTitle(size int64) string { return "grow the data to " + human.Size(size) }

// addPausedGrowth prefers a mounted file system, whose journal covers the growth.
func (r *run) addPausedGrowth(size int64) {
	r.addShield()
	r.step(guardedStep, growthTitle(size), func(ctx context.Context) error {
		if err := r.undoAttempt(ctx); err != nil {
			return err
		}
		node, err := r.reach(ctx, unmounted)
		if err != nil {
			return err
		}
		inUse, err := r.growsInUse(ctx, node)
		switch {
		case err != nil:
		case inUse:
			_, err = r.reach(ctx, mounted)
		default:
			err = r.takeSnapshot(ctx, r.guard())
		}
		if err != nil {
			return err
		}
		return r.resize(ctx, size)
	})
	r.step("unguard", "tidy up", r.withDisks(func(ctx context.Context) error {
		return r.deleteSnapshot(ctx, r.guard())
	}))
}

// growsFrom is the percentage in use at which a service with a limit grows by a quarter.
const growsFrom = 80

// IsFilling says whether a service should grow, if its limit allows that.
func IsFilling(space *v1.FileSpace) bool {
	isLow := func(free, total int64) bool { return free < total/100*(100-growsFrom) }
	return isLow(space.GetFreeBytes(), space.GetSizeBytes()) || isLow(space.GetFreeInodes(), space.GetInodes())
}

// NextGrowth returns the request by which a filling service grows; nil: it has reached its limit.
func NextGrowth(ctx context.Context, vold operation.Daemon, main *v1.Group) (*v1.ChangeServiceRequest, error) {
	limit, err := human.ParseSize(main.GetService().GetGrowLimit())
	if err != nil {
		return nil, err
	}
	m, err := (&service{name: main.GetName(), main: main, vold: vold}).mirror(ctx)
	size := m.data.GetSize()
	if err != nil || size+rounding > limit {
		return nil, err
	}
	next := min(limit, (size+size/4)/rounding*rounding)
	return &v1.ChangeServiceRequest{Name: main.GetName(), Size: human.ExactSize(next)}, nil
}
