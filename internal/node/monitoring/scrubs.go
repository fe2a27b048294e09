package monitoring

import (
	"strings"
	"time"
)

// scrubPatience is how late a scrub may end: those of a disk group take turns.
const scrubPatience = 14 * 24 * time.Hour

// checkScrubs names the volumes that were never scrubbed, and those whose schedule does not get on.
func (s *survey) checkScrubs(e *examination, now time.Time) {
	var unscheduled, late, young []string
	for _, v := range s.volumes {
		name := v.GetGroup() + "/" + v.GetName()
		switch scrub := v.GetScrub(); {
		case scrub == nil:
		case scrub.Due != nil && now.Sub(scrub.Due.AsTime()) > scrubPatience:
			late = append(late, name)
		case scrub.Last == nil && scrub.Due == nil:
			unscheduled = append(unscheduled, name)
		case scrub.Last == nil:
			young = append(young, name)
		}
	}
	if len(unscheduled) > 0 {
		e.found(Warning, "holdfast volume set "+unscheduled[0]+" --scrub-every 30d",
			"never scrubbed, and without a schedule: %s", strings.Join(unscheduled, ", "))
	}
	if len(late) > 0 {
		e.found(Warning, "holdfast task list; a volume that is stopped is not scrubbed",
			"the scrub is more than two weeks late: %s", strings.Join(late, ", "))
	}
	if len(young) > 0 {
		e.found(OK, "", "never scrubbed, but scheduled: %s", strings.Join(young, ", "))
	}
}
