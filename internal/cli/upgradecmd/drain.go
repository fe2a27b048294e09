package upgradecmd

import (
	"context"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/node/iod"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
)

var runDir = filepath.Dir(kit.DefaultAPI)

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

func notDrained(why string) error {
	return &kit.Failure{
		Code:    errcode.Conflict,
		Message: "the old iod goes on serving, since it can't be replaced safely: " + why,
		Next:    keeper.RefusalAdvice + "; then repeat this command",
	}
}
