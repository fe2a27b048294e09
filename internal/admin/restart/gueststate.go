package restart

import (
	"context"
	"os/exec"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/upgrade"
)

// checkGuestsGoBack refuses a program that would ignore the state volume of a guest that this node may run.
func (u *upgradeRun) checkGuestsGoBack(ctx context.Context) error {
	if !admin.IsNode() || knowsGuestState(ctx, u.record.Program()) {
		return nil
	}
	m, err := operation.Ask[v1.ExportResponse](ctx, u.Cluster, &v1.ExportRequest{HideSecrets: true})
	if err != nil && !u.Force {
		return &failure.Error{
			Code:    errcode.Conflict,
			Message: "this node can't tell whether a guest has a StateVolume: " + err.Error(),
			Next:    "run holdfast export on another node; if it shows none, add --force",
		}
	}
	guests := upgrade.GuestsWithState(m.GetConfiguration(), m.GetSource().GetNode())
	if len(guests) == 0 {
		return nil
	}
	return &failure.Error{
		Code: errcode.Conflict,
		Message: "the previous program ignores StateVolume, and would start " + human.List(guests) +
			" without UEFI variables and TPM; nothing was changed",
		Next: "take this node out of their groups' systemList, or remove the attribute; then repeat this command",
	}
}

// knowsGuestState asks a program for a flag that came with state volumes. Its protocol does not tell, and it prints
// help also for a command that it lacks.
func knowsGuestState(ctx context.Context, program string) bool {
	return exec.CommandContext(ctx, program, "guest", "state", "create", "--tpm=", "--help").Run() == nil
}
