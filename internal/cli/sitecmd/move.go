package sitecmd

import (
	"context"
	"fmt"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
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
