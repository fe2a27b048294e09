package replica

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/flaws"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// stallLimit is how long the volumes may take for one round before they count as failed.
	stallLimit = 10 * time.Second
	// maxFlaws of a member are told. One is enough to make it unfit.
	maxFlaws = 16
	// maxToldBad ranges of bad blocks are told. The others count as sound.
	maxToldBad = 256
)

// flaws of this member's copy. Those that no person can overrule come first.
func (r *replica) flaws() []*replicapb.Flaw {
	if !r.open {
		if cause := cmp.Or(r.failure, r.down); cause != nil {
			return []*replicapb.Flaw{flaws.New(replicapb.Flaw_KIND_LOG_FAILED, "%v", cause)}
		}
		return []*replicapb.Flaw{flaws.New(replicapb.Flaw_KIND_INCONSISTENT, "its log has not been read yet")}
	}
	var badAtPrimary []*replicapb.Range
	if l := r.link(r.Header().Primary); l != nil {
		badAtPrimary = l.condition.GetBad()
	}
	badBlocks := flaws.OfBlocks(r.Head().Config, &r.mender, badAtPrimary)
	all := slices.Concat(flaws.OfLog(r.base), r.failedWrite.Flaws(), r.examiner.Survey().GetFlaws(), badBlocks)
	if r.isBunker() {
		all = append(all, flaws.New(replicapb.Flaw_KIND_BUNKER, replicapb.BunkerReason))
	}
	// One dead disk or full disk group has many effects. The manager knows the cause.
	explained := slices.ContainsFunc(r.examiner.Survey().GetFlaws(), func(f *replicapb.Flaw) bool {
		return f.Kind == replicapb.Flaw_KIND_VOLUME_FAILED || f.Kind == replicapb.Flaw_KIND_NO_ROOM
	})
	if fault := r.volumeFault(); fault != "" && !explained {
		all = append(all, flaws.New(replicapb.Flaw_KIND_VOLUME_FAILED, "%s", fault))
	}
	slices.SortStableFunc(all, func(a, b *replicapb.Flaw) int {
		return cmp.Compare(verdictOn(b.Kind), verdictOn(a.Kind))
	})
	return all[:min(len(all), maxFlaws)]
}

// volumeFault says what keeps the volumes from serving, or returns "" if nothing does.
func (r *replica) volumeFault() string {
	if fault := cmp.Or(r.absent(r.Applied().Config), r.applyError); fault != "" {
		return fault
	}
	if r.roundBegan > 0 && r.Loop.Now()-r.roundBegan > stallLimit {
		return fmt.Sprintf("a write to its volumes has been stalled for more than %v", stallLimit)
	}
	if r.log.test.Err != nil {
		return fmt.Sprintf("its log can't be read: %v", r.log.test.Err)
	}
	for _, v := range r.bound {
		if v.test.Err != nil && logformat.VolumeIn(r.Head().Config, v.number()) != nil {
			return fmt.Sprintf("volume %s can't be read: %v", v.table.Name, v.test.Err)
		}
	}
	return ""
}

// fitness of this member.
func (r *replica) fitness() *replicapb.Fitness { return Judge(r.facts()) }

// lossWithoutPrimary is what this member's log would lack if the Primary were lost now. Its volumes play no part: a
// member that fetches the log does not get them.
func (r *replica) lossWithoutPrimary() replicapb.Fitness_Loss {
	f := r.facts()
	f.Linked = false
	f.Flaws = slices.DeleteFunc(flaws.OfLog(r.base), func(f *replicapb.Flaw) bool {
		return f.Kind == replicapb.Flaw_KIND_INCOMPLETE || f.Kind == replicapb.Flaw_KIND_DIFFERS
	})
	return Judge(f).Loss
}

func (r *replica) facts() Facts {
	f := Facts{Known: true, Flaws: r.flaws()}
	if !r.open {
		return f
	}
	own := logformat.MemberIn(r.Head().Config, r.table.Member)
	f.Primary = r.primary()
	f.Listed = r.believesListed()
	f.Linked = r.session != nil && r.session.alive()
	f.Strict = own.GetSettings().GetSynchronous() == protectionFail && own.GetActivity() != stopped
	f.EarlierTerm = r.isEarlierTerm(r.Fallback().Epoch())
	return f
}

// isEarlierTerm reports whether another member has got the role after an epoch began.
func (r *replica) isEarlierTerm(e *replicapb.Epoch) bool {
	return r.Header().Primary != r.table.Member && e.GetTerm() < r.Header().Term
}

// fitness of another member, by what it has said last.
func (l *link) fitness() *replicapb.Fitness {
	r := l.replica
	f := Facts{Known: l.condition != nil, Flaws: l.condition.GetFlaws()}
	if l.end == nil {
		f.Age = max(r.Loop.Now()-l.closedAt, time.Millisecond)
	}
	switch {
	case r.primary():
		// This member knows what it has answered, with the link or without it.
		f.Listed = l.hasAllFlushes() || l.isCovered()
		f.Linked = true
	case l.known.GetRole() == primary && r.Header().Primary == l.name:
		f.Primary = true
	}
	return Judge(f)
}

// conditionFor another member.
func (r *replica) conditionFor(l *link) *replicapb.Condition {
	c := &replicapb.Condition{Flaws: r.flaws(), Examined: l.examined, Bunker: r.bunkerLog()}
	c.Divergence = l.divergence()
	bad := r.mender.Bad.Ranges()
	c.Bad = bad[:min(len(bad), maxToldBad)]
	c.Reconfiguring = r.open && (len(r.Configs()) > 0 || r.wantedConfig() != nil)
	for _, other := range r.links {
		if other.end == nil {
			c.Unreached = append(c.Unreached, other.name)
		}
	}
	return c
}

// tellCondition to the members that have heard another one.
func (r *replica) tellCondition() {
	for _, l := range r.links {
		if l.hello.GetCondition() == nil {
			continue
		}
		c := r.conditionFor(l)
		if !proto.Equal(c, l.toldCondition) {
			l.toldCondition = c
			l.send(&replicapb.Frame{Kind: &replicapb.Frame_Condition{Condition: c}}, nil)
		}
	}
}

// assumedCondition is that of a member whose release tells only whether its volumes are consistent.
func assumedCondition(usable bool) *replicapb.Condition {
	c := &replicapb.Condition{}
	if !usable {
		c.Flaws = append(c.Flaws, flaws.New(replicapb.Flaw_KIND_INCONSISTENT, "it is being synchronised"))
	}
	return c
}
