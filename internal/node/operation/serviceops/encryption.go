package serviceops

import (
	"context"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// checkUnlock refuses a document that would not be true of a service's encryption.
func (r *run) checkUnlock(ctx context.Context, doc *v1.Service) error {
	if len(doc.GetUnlock()) == 0 {
		return nil
	}
	m, err := r.mirror(ctx)
	if err != nil {
		return err
	}
	e := m.data.GetEncryption()
	if e == nil {
		return failure.Conflict("%s is not encrypted, and a document does not change that", r.name).
			Then("leave the key unlock out, or make another service and move the data there")
	}
	if !slices.Equal(slices.Sorted(slices.Values(e.GetUnlock())), slices.Sorted(slices.Values(doc.GetUnlock()))) {
		return failure.Conflict("%s has other ways to unlock it, and a document does not change those", r.name).
			Then("run holdfast volume key rotate " + r.volume().Name + " --unlock WAY")
	}
	return nil
}

// makeWayForKey lets the replica create the other site's volume, unless that has the key of ours. It reports whether
// the volume stays. The caller has checked that its data may be overwritten.
func (p *protection) makeWayForKey(ctx context.Context, ours mirror, theirs *v1.SharedVolume) (stays bool, _ error) {
	if theirs.GetEncryption().GetKeyId() == ours.data.GetEncryption().GetKeyId() {
		return true, nil
	}
	if ours.data.GetEncryption() != nil {
		q := &v1.SetDiskGroupRequest{Name: p.name, Level: terms.EncryptionLevel}
		if err := operation.Tell(ctx, p.there.vold, q); err != nil {
			return false, err
		}
	}
	if theirs == nil {
		return false, nil
	}
	return false, operation.Tell(ctx, p.there.vold, &v1.DeleteVolumeRequest{Volume: p.volume().Name, Purge: true})
}
