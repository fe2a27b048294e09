package replica

import (
	"cmp"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A forced takeover may leave a volume torn, or without its end. The configuration in the log says so at every site,
// until the volume is restored or a person accepts it.

// allTorn returns a configuration that calls all its volumes torn.
func allTorn(c *replicapb.Config) *replicapb.Config {
	c = proto.CloneOf(c)
	for _, v := range c.Volumes {
		v.Torn = true
	}
	return c
}

// noteLacking records that a person has forced a takeover without the rest of a volume. What this member has in its
// place is the content from now on.
func (r *replica) noteLacking(number uint32) {
	r.noteVolume(number, func(v *replicapb.Volume) {
		v.Lacking = max(v.Lacking, v.Uncopied)
		v.Source = r.table.Member
	})
}

// carryDamageMarks gives a volume of a new configuration the marks that it had before, unless a restore has just ended.
func (r *replica) carryDamageMarks(v, was *replicapb.Volume) {
	givenUp := v.Torn // as the volume manager says of its last restore
	v.Torn = was.GetTorn()
	v.Lacking = was.GetLacking()
	v.Restorer = ""
	if v.Restoring {
		v.Restorer = r.table.Member
	}
	switch {
	case !was.GetRestoring():
	case givenUp, was.Restorer != r.table.Member: // or this member has taken over in the middle
		v.Torn = true
	case !v.Restoring:
		clearDamageMarks(v)
	}
}

func clearDamageMarks(v *replicapb.Volume) {
	v.Torn = false
	v.Lacking = 0
}

// acceptDamage clears the damage marks of a volume, because a person says so.
func (r *replica) acceptDamage(number uint32) error {
	if !r.waitFor(openPatience, func() bool { return r.leading && len(r.notes) == 0 }) {
		return fmt.Errorf("this site is not the Primary, or its log is not accepting writes: "+
			"see holdfast replica status %s", r.ref())
	}
	r.noteVolume(number, clearDamageMarks)
	if !r.primary() || !r.makeDurable(r.head.offset) {
		return cmp.Or(r.failure, errSecondary)
	}
	return nil
}
