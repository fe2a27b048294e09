package replicacmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
)

func memberOf(r *v1.ReplicaInfo, site string) (*v1.ReplicaMember, error) {
	var sites []string
	for _, m := range allMembers(r) {
		if sites = append(sites, m.GetSite()); m.GetSite() == site {
			return m, nil
		}
	}
	return nil, kit.NotThere("other site", site, sites)
}

// LinksOf a member are those over which writes flow: all of a Primary, and a Secondary's to the Primary.
func LinksOf(r *v1.ReplicaInfo) []*v1.ReplicaMember {
	return slices.DeleteFunc(slices.Clone(r.GetMembers()), func(m *v1.ReplicaMember) bool {
		isIdleBunker := r.GetBunkerOf() != "" && r.GetBunkerOf() != r.GetPrimary()
		return r.GetRole() != states.RolePrimary && m.GetSite() != r.GetPrimary() || isIdleBunker
	})
}

// bunkersOf a member are those that take its log now.
func bunkersOf(r *v1.ReplicaInfo) []*v1.ReplicaMember {
	return slices.DeleteFunc(slices.Clone(r.GetBunkers()), func(m *v1.ReplicaMember) bool {
		return r.GetRole() != states.RolePrimary || m.GetBunkerOf() != r.GetSite()
	})
}

// SecondaryUsable is about the Secondary of a link, which may be this member.
func SecondaryUsable(r *v1.ReplicaInfo, m *v1.ReplicaMember) bool {
	if r.GetRole() == states.RolePrimary {
		return m.GetUsable()
	}
	return r.GetUsable()
}

func secondaryFitness(r *v1.ReplicaInfo, m *v1.ReplicaMember) *v1.ReplicaFitness {
	if r.GetRole() == states.RolePrimary {
		return m.GetFitness()
	}
	return r.GetFitness()
}

func whyUnfit(f *v1.ReplicaFitness) string { return strings.Join(f.GetReasons(), "; ") }

func replicaWait(a *kit.App) *cobra.Command {
	var site string
	var limit time.Duration
	c := onReplica(a, "wait REPLICA", "Wait until the copies are usable and have caught up", 0, 0,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, _ []string) error {
			info, err := awaitReplica(ctx, a, v, r, site, limit)
			return changed(a, info, err)
		})
	c.Long = `Wait until the copies are usable, and links that should be synchronous are. On the Primary,
the Secondaries' logs then have all that was written before the command. Their volumes follow
a moment later. An interrupt ends only the wait.`
	siteFlag(a, c, &site, "site", "only this Secondary (default: all)")
	c.Flags().Var(parsed("duration", parseSpan, into(&limit)), "timeout", "give up after this time (default: never)")
	return c
}

// awaitReplica until its Secondaries have what the Primary has now. Under load they never have all.
func awaitReplica(
	ctx context.Context, a *kit.App, v *kit.VolumeClient, ref volumecmd.ReplicaRef, site string, limit time.Duration,
) (*v1.ReplicaInfo, error) {
	w := &catchUp{ref: ref, site: site, began: time.Now(), goal: -1}
	var r *v1.ReplicaInfo
	err := a.Wait(ctx, func(p *kit.Progress) (done bool, err error) {
		if r, err = ShowReplica(ctx, v, ref); err != nil {
			return false, err
		}
		open, err := w.missing(r)
		if err != nil || len(open) == 0 {
			return true, err
		}
		if limit > 0 && time.Since(w.began) >= limit {
			return false, &kit.Failure{Code: errcode.WaitedTooLong,
				Next:    "holdfast replica status " + ref.String() + " follows it",
				Message: fmt.Sprintf("not caught up after %s: %s", roughly(limit), strings.Join(open, "; "))}
		}
		p.ShowCalmly(strings.Join(open, "; "))
		return false, nil
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}

// A catchUp is one wait for the Secondaries of a replica, or for the one at site.
type catchUp struct {
	ref   volumecmd.ReplicaRef
	site  string
	began time.Time
	// goal is the position that they must reach. It is -1 until the replica is steady.
	goal int64
}

// missing says what r still lacks. It fails if that does not come by itself.
func (w *catchUp) missing(r *v1.ReplicaInfo) ([]string, error) {
	if r.GetBunkerOf() != "" {
		return nil, kit.Usage("this site is a bunker: wait at the Primary")
	}
	links := slices.Concat(LinksOf(r), bunkersOf(r))
	if w.site != "" && w.site != r.GetSite() {
		m, err := memberOf(r, w.site)
		if err != nil {
			return nil, err
		}
		if m.GetBunkerOf() != "" && !slices.Contains(links, m) {
			return nil, kit.Usage("bunker %s takes only the log of site %s: wait there", w.site, m.GetBunkerOf())
		}
		// A bunker is of use when it covers the Secondaries.
		links = slices.DeleteFunc(links, func(o *v1.ReplicaMember) bool { return o.GetReliesOn() != w.site || o == m })
		links = append(links, m)
	}
	var open []string
	for _, v := range r.GetVolumes() {
		if v.GetObstacle() != "" && time.Since(w.began) > settle {
			return nil, &kit.Failure{Code: errcode.Conflict, Next: "holdfast replica wait " + w.ref.String(),
				Message: fmt.Sprintf("volume %s is not copied further: %s", v.GetName(), v.GetObstacle())}
		}
		if v.GetUncopied() > 0 {
			open, w.goal = append(open, fmt.Sprintf("%s: %s to copy", v.GetName(), kit.Size(v.GetUncopied()))), -1
		}
	}
	if r.GetState() != states.ReplicaOK && r.GetState() != states.ReplicaDegraded ||
		r.GetRole() != states.RolePrimary && len(links) == 0 {
		open, w.goal = append(open, r.GetSummary()), -1
	}
	if r.GetRole() == states.RolePrimary && !r.GetUsable() {
		open = append(open, "this copy is not usable: "+whyUnfit(r.GetFitness()))
	}
	steady := len(open) == 0
	for _, m := range links {
		if slices.Contains([]string{"paused", "stopped", "stale", "conflict"}, m.GetState()) &&
			time.Since(w.began) > settle {
			return nil, &kit.Failure{Code: errcode.Conflict, Next: m.GetNext(),
				Message: fmt.Sprintf("the link to %s does not catch up by itself: %s", m.GetSite(), m.GetSummary())}
		}
		has, end := r.GetPosition()-m.GetBehindBytes(), r.GetPosition()
		if r.GetRole() != states.RolePrimary {
			has, end = r.GetPosition(), r.GetPosition()+m.GetBehindBytes()
		}
		if w.goal < 0 && steady && (r.GetRole() == states.RolePrimary || m.GetState() == states.LinkReplicating) {
			w.goal = end
		}
		usable := SecondaryUsable(r, m) || m.GetBunkerOf() != ""
		uncovered := m.GetWhyNotCovered() != "" && slices.ContainsFunc(links, func(bunker *v1.ReplicaMember) bool {
			return bunker.GetSite() == m.GetReliesOn() && bunker.GetSynchronous()
		})
		if m.GetState() != states.LinkReplicating || !usable || has < w.goal || uncovered ||
			wantsSynchronous(m.GetSettings()) && !m.GetSynchronous() {
			why := m.GetReason()
			if m.GetBunkerOf() != "" {
				why = cmp.Or(why, m.GetWhyNotSynchronous())
			} else if m.GetState() == states.LinkReplicating {
				why = cmp.Or(whyUnfit(secondaryFitness(r, m)), why, m.GetWhyNotCovered())
			}
			open = append(open, m.GetSite()+": "+listed(m.GetState(), describeBehind(m), describeRest(m), why))
		}
	}
	return open, nil
}

// settle is how long a link may still look paused after it was resumed.
const settle = 3 * time.Second
