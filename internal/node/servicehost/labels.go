package servicehost

import (
	"context"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/linux/selinux"
)

func label(step *v1.WorkRequest_Label) error {
	if step.GetRemove() {
		return selinux.LocalEquivalences().Remove(step.GetLabelLike())
	}
	return selinux.LocalEquivalences().Add(step.GetLabelLike())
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
