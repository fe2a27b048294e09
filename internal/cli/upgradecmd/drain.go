package upgradecmd

import (
	"context"
	"os/signal"
	"path/filepath"

	"golang.org/x/sys/unix"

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
	// A signal must not end this process while it holds requests back.
	ctx, stop := signal.NotifyContext(ctx, unix.SIGINT, unix.SIGTERM)
	defer stop()
	release, err := iod.Drain(ctx, runDir)
	if err != nil {
		return notDrained(err.Error() + "; nothing was changed")
	}
	return release()
}

func notDrained(why string) error {
	return &kit.Failure{
		Code:    errcode.Conflict,
		Message: "the old iod goes on serving, since block devices would get errors if it ended: " + why,
		Next:    keeper.RefusalAdvice + "; then repeat this command",
	}
}
