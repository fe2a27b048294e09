package monitoring

import (
	"context"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/linux/distro"
	"github.com/holdfast-ha/holdfast/internal/linux/firewall"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// examineGuards looks at what differs between distributions. It is silent about what a machine does not have.
func (m Machine) examineGuards(ctx context.Context, e *examination, s *survey) {
	if problem, fix := distro.OldCgroups(); problem != "" {
		e.check("cgroups", "", func(e *examination) { e.found(Warning, fix, "%s", problem) })
	}
	if s.quorum == nil {
		return
	}
	export := apiclient.NewConfigService(m.Clusterd.Client, m.Clusterd.URL).Export
	limited, cancel := context.WithTimeout(ctx, surveyLimit)
	defer cancel()
	// The check of the configuration reports a clusterd that does not answer.
	cfg := ask(&session{ctx: limited}, export, &v1.ExportRequest{HideSecrets: true}).GetConfiguration()
	node := s.status.GetSource().GetNode()
	if len(recipe.OpeningsOn(node, cfg.GetGroups(), cfg.GetNodes())) == 0 || !firewall.Runs(ctx) {
		return
	}
	e.check("firewall", "firewalld has the ports of all services open", func(e *examination) {
		for _, g := range cfg.GetGroups() {
			checkPorts(ctx, e, g.GetName(), recipe.AccessOf(g, cfg.GetNodes()).Openings(node))
		}
	})
}

func checkPorts(ctx context.Context, e *examination, service string, openings []*v1.Opening) {
	j, err := firewall.Check(ctx, openings)
	if err != nil {
		e.found(Warning, "as root: firewall-cmd --list-all", "the ports of %s can't be checked: %v", service, err)
		return
	}
	if closed := j.Closed(); closed != "" {
		e.found(Warning, "", "service %s: %s", service, closed)
	}
	for _, doubt := range j.Doubts {
		e.found(Warning, "connect to it from a client", "service %s: %s", service, doubt)
	}
	for _, limit := range j.Limits {
		e.found(OK, "", "service %s: %s", service, limit)
	}
}
