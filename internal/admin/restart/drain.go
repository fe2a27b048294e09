package restart

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/node/iod"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
)

var runDir = filepath.Dir(admin.DefaultAPI)

// checkDevices tries what volumed does before it replaces iod, so that a refusal comes before anything has changed.
func (u *upgradeRun) checkDevices(ctx context.Context) error {
	if len(u.outdated("iod")) == 0 {
		return nil
	}
	if err := iod.TryDrain(ctx, runDir); err != nil {
		return notDrained(err.Error() + "; nothing was changed")
	}
	return nil
}

// checkDevicesGoBack refuses while there is a device that earlier releases can't serve.
func checkDevicesGoBack(ctx context.Context) error {
	links, err := attach.TooNewForRollback(ctx, runDir)
	if err != nil {
		return fmt.Errorf("the block devices can't be checked: %w; nothing was changed", err)
	}
	if len(links) == 0 {
		return nil
	}
	return &failure.Error{
		Code:    errcode.Conflict,
		Message: "the previous program can't take over " + human.List(links) + "; nothing was changed",
		Next:    "move their groups away, or unmount and detach the volumes; then repeat this command",
	}
}

func notDrained(why string) error {
	return &failure.Error{
		Code:    errcode.Conflict,
		Message: "the old iod goes on serving, since it can't be replaced safely: " + why,
		Next:    keeper.RefusalAdvice + "; then repeat this command",
	}
}
