package guestcmd

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
)

func stateCommand(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "state", Short: "Manage the volume with a guest's UEFI variables and TPM"},
		stateCreateCommand(a), stateResetCommand(a))
}

func stateCreateCommand(a *kit.App) *cobra.Command {
	var variables, tpm string
	var mirrors uint32
	c := a.WithOutput(&cobra.Command{
		Use: "create GROUP/DISK", Short: "Make the state volume for a guest's first disk", Args: kit.Args(1, 1),
		Long: `Make the volume GROUP/DISK.nvram for the attribute StateVolume. The guest gets new UEFI
variables and a new TPM at its next start, unless you name files to take in. Copy those
while the guest is off.`,
		Example: `  holdfast guest state create data/mail
  holdfast guest state create data/erp --variables erp_VARS.fd --tpm tpm2-00.permall`,
		ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			q := &v1.CreateGuestStateRequest{Disk: args[0], Mirrors: mirrors}
			if err := cmp.Or(readState(&q.Variables, variables), readState(&q.Tpm, tpm)); err != nil {
				return err
			}
			name := args[0] + nvram.Suffix
			if _, err := kit.CallUnlimited(ctx, c, c.Contents.CreateGuestState, q); err != nil {
				return err
			}
			return a.Did(name, "volume "+name+" is ready: set StateVolume: "+name+", and restart the guest")
		}),
	})
	f := c.Flags()
	f.StringVar(&variables, "variables", "", "file with UEFI variables to take in, such as libvirt's NVRAM")
	f.StringVar(&tpm, "tpm", "", "file with a TPM to take in: swtpm's tpm2-00.permall")
	f.Uint32Var(&mirrors, "mirrors", 0, "copies of the volume (default: as many as the disk has)")
	return c
}

// readInto reads the file of a flag, if that is given.
func readInto(content *[]byte, name string) (err error) {
	if name == "" {
		return nil
	}
	if *content, err = admin.ReadFile(name); err != nil {
		return &kit.Failure{Code: errcode.BadRequest, Message: err.Error()}
	}
	return nil
}

// readState refuses an empty file, with which the guest would get a new state without a word.
func readState(content *[]byte, name string) error {
	err := readInto(content, name)
	if err == nil && name != "" && len(*content) == 0 {
		return &kit.Failure{Code: errcode.BadRequest, Message: name + " is empty"}
	}
	return err
}

func stateResetCommand(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "reset-variables GROUP/VOLUME", Short: "Forget a guest's UEFI variables, and keep its TPM",
		Long: `Remove the UEFI variables from the state volume of a guest that is off. At its next start it
gets those of new firmware, with the keys of Secure Boot if SecureBoot is set. It loses its
boot entries, and BitLocker may ask for its recovery key.`,
		Example: "  holdfast guest state reset-variables data/mail.nvram",
		Args:    kit.Args(1, 1), ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			q := &v1.ResetGuestVariablesRequest{Volume: args[0]}
			if _, err := kit.CallUnlimited(ctx, c, c.Contents.ResetGuestVariables, q); err != nil {
				return err
			}
			return a.Did(args[0], "the guest gets new UEFI variables at its next start")
		}),
	})
}
