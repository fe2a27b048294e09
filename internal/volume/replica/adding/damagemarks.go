package adding

import (
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A forced takeover may leave a volume torn, or without its end. The configuration in the log says so at every site,
// until the volume is restored or a person accepts it.

// AllTorn returns a configuration that calls all its volumes torn.
func AllTorn(c *replicapb.Config) *replicapb.Config {
	c = proto.CloneOf(c)
	for _, v := range c.Volumes {
		v.Torn = true
	}
	return c
}

// noteLacking records that a person has forced a takeover without the rest of a volume. What this member has in its
// place is the content from now on.
func (c *Copier) noteLacking(number uint32) {
	c.noteVolume(number, func(v *replicapb.Volume) {
		v.Lacking = max(v.Lacking, v.Uncopied)
		v.Source = c.Table().Member
	})
}

// carryDamageMarks gives a volume of a new configuration the marks that it had before, unless a restore has just ended.
func (c *Copier) carryDamageMarks(v, was *replicapb.Volume) {
	givenUp := v.Torn // as the volume manager says of its last restore
	v.Torn = was.GetTorn()
	v.Lacking = was.GetLacking()
	v.Restorer = ""
	if v.Restoring {
		v.Restorer = c.Table().Member
	}
	switch {
	case !was.GetRestoring():
	case givenUp, was.Restorer != c.Table().Member: // or this member has taken over in the middle
		v.Torn = true
	case !v.Restoring:
		clearDamageMarks(v)
	}
}

func clearDamageMarks(v *replicapb.Volume) {
	v.Torn = false
	v.Lacking = 0
}

// AcceptDamage notes that a volume has no marks any more.
func (c *Copier) AcceptDamage(number uint32) { c.noteVolume(number, clearDamageMarks) }
