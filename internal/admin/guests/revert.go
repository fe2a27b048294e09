package guests

import (
	"context"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/guest/p2v"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/guestops"
)

// Revert stops an imported guest for good, and then runs resume on its source. It returns how things stand.
func Revert(ctx context.Context, s admin.Session, name, resume string, sshOptions []string) (string, error) {
	source, err := sourceOf(ctx, s, name)
	if err != nil {
		return "", err
	}
	machine, _, err := p2v.Locate(source, sshOptions)
	if err != nil {
		return "", err
	}
	if err := retire(ctx, s, name); err != nil {
		return "", failure.WithNext(err, "the guest may still run, so leave its source off")
	}
	done := name + " is offline and disabled"
	if resume == "" {
		return done + "; you may start its source, " + source, nil
	}
	if _, err := machine.Run(ctx, resume); err != nil {
		return "", failure.WithNext(err, done+"; start its source yourself")
	}
	return done + "; its source runs again", nil
}

// sourceOf a guest's first volume.
func sourceOf(ctx context.Context, s admin.Session, name string) (string, error) {
	m, err := operation.Ask[v1.ListResourcesResponse](ctx, s.Cluster, &v1.ListResourcesRequest{Group: name})
	if err != nil {
		return "", err
	}
	for _, r := range m.Resources {
		if disks := strings.Fields(r.Resource.Attributes["Volumes"]); len(disks) > 0 {
			m, err := operation.Ask[v1.ShowVolumeResponse](ctx, s.Volumes, &v1.ShowVolumeRequest{Volume: disks[0]})
			if source := m.GetVolume().GetTags()[guestops.ImportedTag]; source != "" || err != nil {
				return source, err
			}
		}
	}
	return "", &failure.Error{Code: errcode.Invalid, Message: "group " + name + " is not an imported guest"}
}

// retire a group: it runs nowhere, and does not start again.
func retire(ctx context.Context, s admin.Session, name string) error {
	q := &v1.DisableGroupRequest{Group: name, Reason: "went back to the source of its import"}
	if err := operation.Tell(ctx, s.Cluster, q); err != nil {
		return err
	}
	m, err := operation.Ask[v1.OfflineGroupResponse](ctx, s.Cluster, &v1.OfflineGroupRequest{Group: name})
	if err != nil {
		return err
	}
	return s.Await(ctx, m.GetOperation())
}
