package health

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Args of a finding are strings, or lists of them.
type Args = args

// With makes a finding.
func (o *Objection) With(a Args) *v1.SiteFinding {
	f := &v1.SiteFinding{
		Code: o.code, Evidence: o.against.code, State: o.makes, Message: fill(o.text, a),
		Arguments: map[string]*v1.Argument{},
	}
	for name, value := range a {
		f.Arguments[name] = argument(value)
	}
	return f
}

// Because makes a finding of a core's reason, or none if that is empty.
func (o *Objection) Because(why string) []*v1.SiteFinding {
	if why == "" {
		return nil
	}
	return []*v1.SiteFinding{o.With(args{"why": why})}
}

// Tell puts all that a site has found of itself into its news.
func Tell(news *statepb.GroupNews, findings []*v1.SiteFinding) {
	news.Findings = findings
	for _, c := range checkedBySite {
		news.Checked = append(news.Checked, c.code)
	}
	news.Unready = Takeover{AtSite: news}.Obstacle() // an older release reads only this
}

// A Takeover is that of a group by a site, which has not happened. Status, forecasts, dry runs and moves all ask it.
type Takeover struct {
	Group, Site, Holder string
	// These are the last news of the two sites; nil: there are none.
	AtSite, AtHolder *statepb.GroupNews
	// Silent: the news of the site may be old.
	Silent bool
	// OfTicket are the findings of the site that asks.
	OfTicket []*v1.SiteFinding
}

// Promise judges all evidence.
func (t Takeover) Promise() *v1.Promise {
	items := append([]claim{getsTicket}, checkedBySite...)
	if t.AtSite.GetAutomatic() || t.AtHolder.GetAutomatic() {
		items = append(items, needsNoOne)
	}
	p := &v1.Promise{Code: siteTakesOver.code, Group: t.Group, Site: t.Site, Message: t.word(siteTakesOver)}
	for _, c := range items {
		e := t.evidence(c)
		e.Message = t.word(c)
		p.Evidence = append(p.Evidence, e)
		p.State = max(p.State, e.State)
	}
	return p
}

// Obstacle says why a planned move would fail, or leave data behind; empty: nothing is known.
func (t Takeover) Obstacle() string { return t.firstBroken(neededForMove...) }

// OldData says why the group would not find all its data at the site; empty: nothing is known.
func (t Takeover) OldData() string { return t.firstBroken(hasAllData) }

// NoAccess says why the group could not use the data that the site has; empty: nothing is known.
func (t Takeover) NoAccess() string { return t.firstBroken(canUseData) }

// NoStart says why no node of the site could start the group; empty: nothing is known.
func (t Takeover) NoStart() string {
	for _, f := range t.AtSite.GetFindings() {
		if f.GetCode() == NoNode.code {
			return f.GetMessage()
		}
	}
	return ""
}

func (t Takeover) word(c claim) string { return fill(c.text, args{"group": t.Group, "site": t.Site}) }

func (t Takeover) firstBroken(items ...claim) string {
	for _, c := range items {
		if e := t.evidence(c); e.State == broken {
			return e.Why
		}
	}
	return ""
}

// evidence holds only if each site that can see it has looked, and has found nothing.
func (t Takeover) evidence(c claim) *v1.Evidence {
	e := &v1.Evidence{Code: c.code, State: proven}
	weigh(e, "", t.OfTicket)
	if !slices.Contains(checkedBySite, c) {
		return e
	}
	if t.Silent {
		weaken(e, unproven, "site "+t.Site+" does not answer")
	}
	weigh(e, "", findingsIn(t.AtSite))
	requireCheck(e, t.Site, t.AtSite)
	if t.Holder == "" || t.Holder == t.Site {
		return e
	}
	weigh(e, "", ReplicaBehind.Because(t.AtHolder.GetBehind()[t.Site]))
	if c == hasAllData { // the group may have other volumes where it runs
		weigh(e, "at site "+t.Holder+", ", t.AtHolder.GetFindings())
		requireCheck(e, t.Holder, t.AtHolder)
	}
	return e
}

// findingsIn also translates the news of an older release.
func findingsIn(news *statepb.GroupNews) []*v1.SiteFinding {
	if len(news.GetChecked()) > 0 {
		return news.GetFindings()
	}
	return slices.Concat(NoNode.Because(news.GetUnready()), DrillFailed.Because(news.GetFailedDrill()))
}

func weigh(e *v1.Evidence, prefix string, findings []*v1.SiteFinding) {
	for _, f := range findings {
		if f.GetEvidence() == e.Code {
			e.Findings = append(e.Findings, f)
			weaken(e, f.GetState(), prefix+f.GetMessage())
		}
	}
}

func requireCheck(e *v1.Evidence, site string, news *statepb.GroupNews) {
	switch {
	case news == nil:
		weaken(e, unproven, "site "+site+" has not told of the group")
	case !slices.Contains(news.GetChecked(), e.Code):
		weaken(e, unproven, "site "+site+" runs an older release, which does not tell what it has checked")
	}
}

func weaken(e *v1.Evidence, to v1.Assurance, why string) {
	if to > e.State {
		e.State, e.Why = to, why
	}
}

// SitePromises are those of all sites that stand by for a group.
func SitePromises(f *Facts) (all []*v1.Promise) {
	if !f.hasQuorum() {
		return nil // what this node has heard of other sites may be days old
	}
	for _, g := range f.GlobalGroups {
		for _, at := range g.GetSites() {
			if at.GetPromise() != nil {
				all = append(all, at.GetPromise())
			}
		}
	}
	return all
}
