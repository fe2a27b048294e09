package sitecmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// Switch moves a group to another site. It asks the site that has the ticket.
func Switch(ctx context.Context, a *kit.App, q *v1.SwitchSiteRequest, w *kit.Waiting) error {
	c, err := a.Dial()
	if err != nil {
		return err
	}
	global, err := kit.Call(ctx, c, c.Global.List, &v1.ListGlobalRequest{})
	if err != nil {
		return err
	}
	if holder := otherHolder(global, q.GetGroup()); holder != "" {
		a.Site = holder
		if c, err = a.Dial(); err != nil {
			return err
		}
	}
	m, err := kit.Call(ctx, c, c.Global.Switch, q)
	if err != nil {
		return err
	}
	for _, at := range apiview.GlobalGroup(global, q.GetGroup()).GetSites() {
		if at.GetSite() == q.GetSite() {
			warnOfTarget(a.Err, q.GetGroup(), at)
		}
	}
	if q.GetDryRun() {
		return a.Did(q.GetGroup(), fmt.Sprintf("%s would move to site %s", q.GetGroup(), q.GetSite()))
	}
	return a.Finish(ctx, c, m.GetOperation(), w, "")
}

// otherHolder is the site that has a group's ticket, if that is another one and answers.
func otherHolder(global *v1.ListGlobalResponse, group string) string {
	for _, g := range global.GetGroups() {
		for _, site := range global.GetSites() {
			if g.GetName() == group && site.GetName() == g.GetHolder() && !site.GetLocal() && site.GetConnected() {
				return site.GetName()
			}
		}
	}
	return ""
}

func warnOfTarget(w io.Writer, group string, at *v1.GroupAtSite) {
	if at.GetUnready() != "" { // after a failed move, a group goes back even to a site that is not ready
		fmt.Fprintf(w, "warning: site %s gets the ticket, but may not be able to start %s: %s\n", at.GetSite(), group,
			kit.OneLine(at.GetUnready()))
	}
	if at.GetMayVeto() {
		fmt.Fprintf(w, "warning: at site %s, the preonline of %s may veto the start.\n", at.GetSite(), group)
	}
	if displaced := at.GetDisplaces(); len(displaced) > 0 {
		fmt.Fprintf(w, "warning: at site %s, %s must give way to %s, and may stay offline.\n", at.GetSite(),
			strings.Join(displaced, ", "), group)
	}
}
