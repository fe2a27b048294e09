package schedule

import (
	"maps"
	"strconv"
	"time"
)

// Each site of a protected service has the schedule in the tags of its own volume. They tell each other the news.

const (
	// tagRevision outlives its schedule, so that the end of one reaches the other site too.
	tagRevision     = "backup.revision"
	tagOtherSeries  = "backup.other-series"
	tagOtherGood    = "backup.other-good"
	tagOtherDrilled = "backup.other-drilled"
)

// An OtherSite has a series and results of its own.
type OtherSite struct {
	Series        string
	Good, Drilled time.Time
}

// revisionOf is 0 if there has never been a schedule. That of an older release counts from its beginning.
func revisionOf(tags map[string]string) int64 {
	revision, _ := strconv.ParseInt(tags[tagRevision], 10, 64)
	since, _ := time.Parse(time.RFC3339, tags["backup.since"])
	return max(revision, since.UnixMilli(), 0)
}

// NextRevision goes by the clock. So of two changes that the sites have made apart, the later one wins.
func NextRevision(tags map[string]string, now time.Time) int64 {
	return max(revisionOf(tags)+1, now.UnixMilli())
}

// HasNews says whether a volume has a schedule, or has had one.
func HasNews(tags map[string]string) bool { return revisionOf(tags) > 0 }

// NewsFor returns the tags that the other site's volume must get from ours, whose backups are a series.
func NewsFor(theirs, ours map[string]string, series string) map[string]string {
	if revisionOf(theirs) > revisionOf(ours) {
		return nil
	}
	news := adopt(Of(theirs), Of(ours), series)
	news.Revision = revisionOf(ours)
	tags := news.Tags()
	maps.DeleteFunc(tags, func(tag, value string) bool { return theirs[tag] == value })
	return tags
}

// adopt returns our settings with their results, as far as those still count.
func adopt(theirs, ours *Schedule, series string) Schedule {
	if ours == nil {
		return Schedule{}
	}
	s := *ours
	s.ForgetResults()
	if theirs != nil && theirs.Address == s.Address && theirs.Since.Equal(s.Since) {
		s.Good, s.Failure = theirs.Good, theirs.Failure
		s.Drilled, s.Drill, s.DrillFailure = theirs.Drilled, theirs.Drill, theirs.DrillFailure
	}
	if s.DrillDays == 0 {
		s.DrillFailure = ""
	}
	s.Other = OtherSite{series, ours.Good, ours.Drilled}
	return s
}
