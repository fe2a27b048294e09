package guestcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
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
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			state, err := stateOfFiles(variables, tpm)
			if err != nil {
				return &kit.Failure{Code: errcode.BadRequest, Message: err.Error()}
			}
			if mirrors == 0 {
				m, err := kit.Call(ctx, v.Client, v.Volumes.Show, &v1.ShowVolumeRequest{Volume: args[0]})
				if err != nil {
					return err
				}
				if mirrors, err = mirrorsOf(ctx, v, m.Volume); err != nil {
					return err
				}
			}
			name := args[0] + nvram.Suffix
			if _, err := makeState(ctx, v, name, mirrors, state); err != nil {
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

func stateOfFiles(variables, tpm string) (_ nvram.State, err error) {
	read := func(name string) (content []byte) {
		if name == "" || err != nil {
			return nil
		}
		if content, err = kit.ReadFile(name); err == nil && len(content) == 0 {
			err = errors.New(name + " is empty")
		}
		return content
	}
	flash, permanent := read(variables), read(tpm)
	if err != nil {
		return nvram.State{}, err
	}
	state, err := nvram.FromFiles(flash, permanent)
	if err == nil && len(flash) > 0 {
		err = qemu.CheckVariablesSize(int64(len(flash)))
	}
	return state, err
}

func stateResetCommand(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "reset-variables GROUP/VOLUME", Short: "Forget a guest's UEFI variables, and keep its TPM",
		Long: `Remove the UEFI variables from the state volume of a guest that is off. At its next start it
gets those of new firmware, with the keys of Secure Boot if SecureBoot is set. It loses its
boot entries, and BitLocker may ask for its recovery key.`,
		Example: "  holdfast guest state reset-variables data/mail.nvram",
		Args:    kit.Args(1, 1), ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			if err := withDevice(ctx, v, args[0], nvram.ForgetVariables); err != nil {
				return err
			}
			return a.Did(args[0], "the guest gets new UEFI variables at its next start")
		}),
	})
}

// mirrorsOf a volume. A snapshot without disks of its own has those of its cache, or one of its source's.
func mirrorsOf(ctx context.Context, v *kit.VolumeClient, volume *v1.VolumeInfo) (uint32, error) {
	if len(volume.Plexes) > 0 {
		return countPlexes(volume), nil
	}
	snapshot, err := snapshotInfo(ctx, v, volume.Group, volume.Name)
	if err != nil || snapshot.GetCache() == "" {
		return 1, err
	}
	cache := volume.Group + "/" + snapshot.Cache
	m, err := kit.Call(ctx, v.Client, v.Volumes.Show, &v1.ShowVolumeRequest{Volume: cache})
	if err != nil {
		return 0, err
	}
	return countPlexes(m.Volume), nil
}

// snapshotInfo of a volume; nil: it is no snapshot.
func snapshotInfo(ctx context.Context, v *kit.VolumeClient, group, name string) (*v1.SnapshotInfo, error) {
	m, err := kit.Call(ctx, v.Client, v.Snapshots.List, &v1.ListSnapshotsRequest{Group: group})
	if i := slices.Index(kit.NamesOf(m.GetSnapshots()), name); i >= 0 {
		return m.Snapshots[i], nil
	}
	return nil, err
}

func countPlexes(v *v1.VolumeInfo) (mirrors uint32) {
	for _, p := range v.Plexes {
		if p.Volume == v.Plexes[0].Volume {
			mirrors++
		}
	}
	return mirrors
}

// makeState makes a state volume, or completes one that no guest has used. made: it has not been there before.
func makeState(
	ctx context.Context, v *kit.VolumeClient, volume string, mirrors uint32, state nvram.State,
) (made bool, _ error) {
	group, name, found := strings.Cut(volume, "/")
	if !found {
		return false, kit.Usage("name the guest's first volume as GROUP/VOLUME")
	}
	m, err := kit.Call(ctx, v.Client, v.Groups.Show, &v1.ShowDiskGroupRequest{Name: group})
	if err != nil {
		return false, err
	}
	if !m.Group.Shared {
		return false, notShared(group)
	}
	if made = !slices.Contains(kit.NamesOf(m.Volumes), name); made {
		q := &v1.CreateVolumeRequest{
			Group: group, Name: name, Size: nvram.VolumeSize, Rules: &v1.VolumeRules{Mirrors: mirrors},
		}
		_, err := kit.Call(ctx, v.Client, v.Volumes.Create, q)
		if kit.HasCode(err, errcode.Conflict) && lacksRoom(ctx, v, q) {
			return false, withRoomAdvice(err, volume, mirrors)
		}
		if err != nil {
			return false, err
		}
	}
	return made, withDevice(ctx, v, volume, func(device string) error { return nvram.Format(device, state) })
}

// lacksRoom asks whether a volume is too large for its disk group. That refusal shares its code with others.
func lacksRoom(ctx context.Context, v *kit.VolumeClient, q *v1.CreateVolumeRequest) bool {
	largest, err := kit.Call(ctx, v.Client, v.Volumes.Largest, &v1.LargestVolumeRequest{Group: q.Group, Rules: q.Rules})
	return err == nil && largest.Size < q.Size
}

// withRoomAdvice says what to do if a disk group is too full for a state volume, as it is after a recipe's --size max.
func withRoomAdvice(err error, volume string, mirrors uint32) error {
	group, name, _ := strings.Cut(strings.TrimSuffix(volume, nvram.Suffix), "/")
	f := *kit.FailureOf(err)
	return f.Then(fmt.Sprintf("add a small disk for each copy with holdfast dg add-disk %s, or keep the state in "+
		"another shared disk group, where snapshots and replicas of the disk lack it: "+
		"holdfast guest state create OTHER/%s-%s --mirrors %d", group, group, name, max(mirrors, 1)))
}

// withDevice runs f on a state volume that no guest has.
func withDevice(ctx context.Context, v *kit.VolumeClient, volume string, f func(device string) error) error {
	if err := checkUnused(ctx, v, volume); err != nil {
		return err
	}
	m, err := kit.Call(ctx, v.Client, v.Volumes.Attach, &v1.AttachVolumeRequest{Volume: volume, Here: true})
	if err != nil {
		return err
	}
	if err = f(m.Device); err != nil {
		err = &kit.Failure{Code: errcode.Conflict, Message: fmt.Sprintf("volume %s: %v", volume, err),
			Next: "check the name; to give up what the volume has, run holdfast volume delete " + volume}
	}
	// Force is for a program such as udev that has the device open.
	q := &v1.DetachVolumeRequest{Volume: volume, Here: true, Force: true}
	_, detached := kit.Call(context.WithoutCancel(ctx), v.Client, v.Volumes.Detach, q)
	return cmp.Or(err, detached)
}

// checkUnused also finds a user on this node, whose attachment would pass for ours.
func checkUnused(ctx context.Context, v *kit.VolumeClient, volume string) error {
	m, err := kit.Call(ctx, v.Client, v.Groups.ShowCluster, &v1.ShowVolumeClusterRequest{})
	for _, g := range m.GetGroups() {
		for _, shared := range g.Volumes {
			if g.Name+"/"+shared.Name == volume && len(shared.Users) > 0 {
				return &kit.Failure{Code: errcode.Conflict, Message: shared.Users[0].Node + " uses volume " + volume,
					Next: "stop its guest first; if none runs, detach the volume on that node"}
			}
		}
	}
	return err
}
