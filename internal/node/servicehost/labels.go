package servicehost

import (
	"context"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/linux/selinux"
)

func (h Host) label(service string, step *v1.WorkRequest_Label) error {
	if step.GetRemove() {
		return h.Labels.Remove(selinux.LocalEquivalences(), service)
	}
	return h.Labels.Add(selinux.LocalEquivalences(), service, step.GetLabelLike())
}

// labelCopy gives a copy the labels that the recipe asks for. It keeps those of the original if the recipe asks for
// none, or for just those: the administrator may have set some by hand.
func labelCopy(ctx context.Context, from, dir, copied string) error {
	rules := selinux.LocalEquivalences()
	if like := rules.Of(copied); like == from || like == "" && rules.Of(dir) == "" {
		return nil
	}
	return selinux.Relabel(ctx, copied)
}
