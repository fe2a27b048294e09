package backup

import (
	"context"
	"fmt"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// Check changes nothing, and returns what a person should know before Run. It refuses a creation that has questions:
// those are about erasing or stopping something, and nobody will be there to answer.
func (s *ServiceRestore) Check(ctx context.Context) (notes []string, _ error) {
	if err := s.completeRequest(ctx); err != nil {
		return nil, err
	}
	left, err := s.findLeftovers(ctx)
	if err != nil {
		return nil, err
	}
	if left.hasData || len(left.volumes) > 0 { // no creation accepts their disk group yet
		return append(s.Remarks(), "An earlier restore under this name was interrupted. This one finishes it."), nil
	}
	trial := s.preparation()
	trial.DryRun = true
	planned, err := operation.Ask[v1.ServiceRunResponse](ctx, s.Cluster, trial)
	if err != nil {
		return nil, err
	}
	warnings, err := apiview.JudgeChecks(planned.GetRun())
	if err != nil {
		return nil, err
	}
	if questions := planned.GetRun().GetQuestions(); len(questions) > 0 {
		return nil, failure.Conflict("the restore would have to %s", human.List(questions)).
			Then("choose another name, or use holdfast backup restore in a shell")
	}
	room := fmt.Sprintf("%s gets %d copies of %s from the pool, and starts when its data are complete.",
		s.Request.Name, s.Request.Copies, human.Size(s.Chosen.Volumes[0].Size))
	return append(append([]string{room}, s.Remarks()...), warnings...), nil
}

// Remarks say how the restored service differs from its original. They need a Check or a Run.
func (s *ServiceRestore) Remarks() []string {
	name := s.Request.Name
	all := []string{name + " has no backups of its own."}
	if s.login != "" && s.login != name {
		all = append(all, "Its login keeps the name "+s.login+", and the password of that time.")
	}
	if len(s.Request.Unlock) > 0 {
		all = append(all, "It has a new key, and no recovery key: run holdfast volume key recovery "+name+"/data.")
	}
	return all
}
