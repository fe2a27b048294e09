package backup

// A service that is restored under another name, which lets it run beside its original.

import (
	"cmp"
	"context"
	"path"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// rename completes the request for a copy, unless that could reach the original's data or take its place.
func (s *ServiceRestore) rename(ctx context.Context, r *v1.Recipe) error {
	q, original := s.Request, s.definition.GetName()
	if !recipe.ValidName(q.Name) {
		return failure.Usage("%q can't name a service", q.Name).
			Then("write a small letter, then up to 31 small letters, digits, - and _")
	}
	if namesItsDirectory(r) {
		return failure.Conflict("the data of %s name their directory, so a copy would work on the original's files",
			original).Then("fetch files with holdfast backup mount, or restore it under its own name")
	}
	if r.GetStorage() == recipe.Volume {
		if err := s.requireStopped(ctx, original); err != nil {
			return err
		}
	}
	if dir := s.definition.GetDir(); q.Dir == "" && dir != "" {
		q.Dir = path.Join(path.Dir(dir), q.Name)
	}
	if recipe.Uses(r.GetInitialize(), "name") {
		s.login = cmp.Or(s.login, original)
	}
	return nil
}

// namesItsDirectory says whether a recipe may have written the directory's path into the data.
func namesItsDirectory(r *v1.Recipe) bool {
	scripts := r.GetInitialize() + "\n" + r.GetAdopt()
	return recipe.Uses(scripts, "dir") || recipe.Uses(scripts, "data")
}

// requireStopped is for a guest. Its disk has its addresses, and nothing outside can change them.
func (s *ServiceRestore) requireStopped(ctx context.Context, guest string) error {
	shown, err := operation.Ask[v1.ShowGroupResponse](ctx, s.Cluster, &v1.ShowGroupRequest{Group: guest})
	switch {
	case hasCode(err, errcode.NotFound):
		return nil
	case len(shown.GetGroup().GetActiveOn()) > 0:
		return failure.Conflict("%s runs, and its copy would start with the same network settings", guest).
			Then("stop " + guest + " first, or fetch files with holdfast backup mount")
	}
	return err
}
