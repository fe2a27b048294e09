package contents

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/group/agents/guest"
	"github.com/holdfast-ha/holdfast/internal/guest/cloudinit"
	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/guestops"
	"github.com/holdfast-ha/holdfast/internal/node/operation/volumeops"
)

func (Node) CheckGuest(ctx context.Context, q *v1.CheckGuestRequest) (*v1.CheckGuestResponse, error) {
	if q.GetGuest() == nil {
		return nil, failure.Usage("describe the guest")
	}
	answer := &v1.CheckGuestResponse{}
	for _, lack := range guest.MachineLacks(ctx, q.GetGuest()) {
		answer.Lacks = append(answer.Lacks, fmt.Sprint(lack))
	}
	return answer, nil
}

func (n Node) WriteSeed(ctx context.Context, q *v1.WriteSeedRequest) (*v1.ContentResponse, error) {
	given := q.GetSeed()
	seed := cloudinit.Seed{
		Hostname: q.GetHostname(), Keys: given.GetSshKeys(), UserData: given.GetUserData(),
		NetworkConfig: given.GetNetworkConfig(),
	}
	image, err := seed.Image(ctx)
	if err != nil {
		return nil, &failure.Error{Code: errcode.BadRequest, Message: err.Error()}
	}
	if !q.GetDryRun() {
		err = n.overwrite(ctx, q.GetVolume(), func(device string) error { return writeDevice(device, image) })
	}
	return &v1.ContentResponse{Size: int64(len(image))}, err
}

func writeDevice(device string, image []byte) error {
	f, err := os.OpenFile(device, os.O_RDWR|unix.O_EXCL, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(image)
	return errors.Join(err, f.Sync(), f.Close())
}

func (n Node) ResetGuestVariables(ctx context.Context, q *v1.ResetGuestVariablesRequest) error {
	return withDevice(ctx, n.Volumes, q.GetVolume(), nvram.ForgetVariables)
}

// CreateGuestState is no operation, whose record would keep the TPM's secrets in the log. It can be repeated.
func (n Node) CreateGuestState(ctx context.Context, q *v1.CreateGuestStateRequest) error {
	state, err := nvram.FromFiles(q.GetVariables(), q.GetTpm())
	if err == nil && len(q.GetVariables()) > 0 {
		err = qemu.CheckVariablesSize(int64(len(q.GetVariables())))
	}
	if err != nil {
		return &failure.Error{Code: errcode.BadRequest, Message: err.Error()}
	}
	mirrors := q.GetMirrors()
	if mirrors == 0 {
		disk, err := n.volume(q.GetDisk()).Info(ctx)
		if err != nil {
			return err
		}
		if mirrors, err = volumeops.MirrorsOf(ctx, n.Volumes, disk); err != nil {
			return err
		}
	}
	return makeState(ctx, n.Volumes, q.GetDisk()+nvram.Suffix, mirrors, state)
}

// makeState makes a state volume, or completes one that no guest has used.
func makeState(
	ctx context.Context, vold operation.Daemon, volume string, mirrors uint32, state nvram.State,
) error {
	group, name, found := strings.Cut(volume, "/")
	if !found {
		return failure.Usage("name the guest's first volume as GROUP/VOLUME")
	}
	m, err := operation.Ask[v1.ShowDiskGroupResponse](ctx, vold, &v1.ShowDiskGroupRequest{Name: group})
	if err != nil {
		return err
	}
	if !m.Group.Shared {
		return guestops.NotShared(group)
	}
	if !slices.Contains(named.Names(m.Volumes), name) {
		q := &v1.CreateVolumeRequest{
			Group: group, Name: name, Size: nvram.VolumeSize, Rules: &v1.VolumeRules{Mirrors: mirrors},
		}
		// The secrets of a TPM need what the disk has.
		disk := named.Find(m.Volumes, strings.TrimSuffix(name, nvram.Suffix))
		q.Encryption = volumeops.EncryptedBy(disk.GetEncryption().GetUnlock())
		err := operation.Tell(ctx, vold, q)
		if operation.HasCode(err, errcode.Conflict) && lacksRoom(ctx, vold, q) {
			return withRoomAdvice(err, volume, mirrors)
		}
		if err != nil {
			return err
		}
	}
	return withDevice(ctx, vold, volume, func(device string) error { return nvram.Format(device, state) })
}

// lacksRoom asks whether a volume is too large for its disk group. That refusal shares its code with others.
func lacksRoom(ctx context.Context, vold operation.Daemon, q *v1.CreateVolumeRequest) bool {
	room := &v1.LargestVolumeRequest{Group: q.Group, Rules: q.Rules}
	largest, err := operation.Ask[v1.LargestVolumeResponse](ctx, vold, room)
	return err == nil && largest.Size < q.Size
}

// withRoomAdvice says what to do if a disk group is too full for a state volume, as it is after a recipe's --size max.
func withRoomAdvice(err error, volume string, mirrors uint32) error {
	group, name, _ := strings.Cut(strings.TrimSuffix(volume, nvram.Suffix), "/")
	f := *failure.Of(err)
	return f.Then(fmt.Sprintf("add a small disk for each copy with holdfast dg add-disk %s, or keep the state in "+
		"another shared disk group, where snapshots and replicas of the disk lack it: "+
		"holdfast guest state create OTHER/%s-%s --mirrors %d", group, group, name, max(mirrors, 1)))
}

// withDevice runs f on a state volume that no guest has.
func withDevice(ctx context.Context, vold operation.Daemon, volume string, f func(device string) error) error {
	if err := checkUnused(ctx, vold, volume); err != nil {
		return err
	}
	m, err := operation.Ask[v1.AttachVolumeResponse](ctx, vold, &v1.AttachVolumeRequest{Volume: volume, Here: true})
	if err != nil {
		return err
	}
	if err = f(m.Device); err != nil {
		err = &failure.Error{Code: errcode.Conflict, Message: fmt.Sprintf("volume %s: %v", volume, err),
			Next: "check the name; to give up what the volume has, run holdfast volume delete " + volume}
	}
	// Force is for a program such as udev that has the device open.
	q := &v1.DetachVolumeRequest{Volume: volume, Here: true, Force: true}
	detached := operation.Tell(context.WithoutCancel(ctx), vold, q)
	return cmp.Or(err, detached)
}

// checkUnused also finds a user on this node, whose attachment would pass for ours.
func checkUnused(ctx context.Context, vold operation.Daemon, volume string) error {
	m, err := operation.Ask[v1.ShowVolumeClusterResponse](ctx, vold, &v1.ShowVolumeClusterRequest{})
	for _, g := range m.GetGroups() {
		for _, shared := range g.Volumes {
			if g.Name+"/"+shared.Name == volume && len(shared.Users) > 0 {
				return &failure.Error{Code: errcode.Conflict, Message: shared.Users[0].Node + " uses volume " + volume,
					Next: "stop its guest first; if none runs, detach the volume on that node"}
			}
		}
	}
	return err
}
