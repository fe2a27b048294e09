package pacemaker

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-ha/holdfast/internal/group/agents/external"
)

// promotesAll says whether a primitive of a promotable clone is meant to be promoted wherever it runs.
// checkAllPromoted tests that once its nodes are known.
func (im *importer) promotesAll(r *resource) bool {
	most, _ := im.promotedMax(r)
	switch {
	case len(r.outermost().leaves()) > 1 || unpromoted(im.meta(r, "target-role").text):
		return false
	case !strings.HasPrefix(r.agent(), "ocf:") || isDRBD(r) || listed("pgsql pgsqlms", r.program()):
		return false
	}
	return most > 1 || most == 1 && external.ServesOnlyPromoted(r.program())
}

func (r *resource) hasNoFollowers() bool {
	return slices.ContainsFunc(r.leaves(), func(leaf *resource) bool { return leaf.allPromoted })
}

func (im *importer) checkAllPromoted() {
	for _, r := range where(im.primitives, func(r *resource) bool { return r.allPromoted && r.keep }) {
		most, v := im.promotedMax(r)
		topic := allPromoted
		if r.many && int(most) < len(r.nodes) {
			topic = manyPromoted
		}
		im.report(r.outermost(), v, "promoted-max="+cmp.Or(v.text, "1"), topic)
	}
}

// promotedTimeouts are those of a start with its promotion, and of a stop with its demotion.
func promotedTimeouts(of map[string]time.Duration, usual time.Duration) (online, offline *durationpb.Duration) {
	if usual == 0 {
		usual = 2 * time.Minute // what galera's agent asks for, except to promote
	}
	timeout := func(operation string) time.Duration { return cmp.Or(of[operation], usual) }
	// A demotion gets half of the time for a stop.
	return span(min(external.PromotedStartTimeout(timeout("start"), timeout("promote")), longestTime)),
		span(min(2*max(timeout("stop"), timeout("demote")), longestTime))
}
