// Package schedule says when volumes are due for a backup, and when their last one is too old. A schedule and its
// results are tags of a volume, so they move with the disk group (docs/formats/backups.md). It reads no clock.
package schedule

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// The tags that a run sets.
const (
	TagGood         = "backup.good"
	TagFailure      = "backup.failure"
	TagDrilled      = "backup.drilled"
	TagDrill        = "backup.drill"
	TagDrillFailure = "backup.drill-failure"
)

const (
	day = 24 * time.Hour
	// MostAge is that of a backup after one missed night, with half a day for the next one to end.
	MostAge = 2*day + 12*time.Hour
	// mostAhead is how far the clocks of two nodes may differ.
	mostAhead = time.Hour
)

// A Schedule takes one backup a day.
type Schedule struct {
	// Subjects are a service's name, or volumes.
	Subjects                          []string
	Address, KeyFile, CredentialsFile string
	// At is the time of day as HH:MM, in TimeZone or else in UTC.
	At, TimeZone string
	// Keep is empty if another machine prunes.
	Keep      string
	Bandwidth int64
	// DrillDays lie between two drills. 0: there are none.
	DrillDays int
	// Since is when it has got its address.
	Since time.Time
	// Revision rises with each change of the settings above. Of two sites, the one with the higher revision is right.
	Revision int64

	// Good is the moment of the newest backup against which nothing is known.
	Good time.Time
	// Failure is that of the last run.
	Failure string
	// Drilled is when a drill has last passed, and Drill what that has found.
	Drilled             time.Time
	Drill, DrillFailure string

	// Other is what the other site of a protected service has last told.
	Other OtherSite
}

// Of returns the schedule in a volume's tags; nil: it has none.
func Of(tags map[string]string) *Schedule {
	if tags["backup.to"] == "" {
		return nil
	}
	when := func(tag string) time.Time {
		t, _ := time.Parse(time.RFC3339, tags[tag]) // else it has never happened
		return t
	}
	bandwidth, _ := strconv.ParseInt(tags["backup.bandwidth"], 10, 64)
	drillDays, _ := strconv.Atoi(tags["backup.drill-days"])
	return &Schedule{
		Subjects: strings.Fields(tags["backup.of"]), Address: tags["backup.to"], KeyFile: tags["backup.key-file"],
		CredentialsFile: tags["backup.credentials-file"], At: tags["backup.at"], TimeZone: tags["backup.time-zone"],
		Keep: tags["backup.keep"], Bandwidth: bandwidth, DrillDays: drillDays, Since: when("backup.since"),
		Revision: revisionOf(tags),
		Other:    OtherSite{tags[tagOtherSeries], when(tagOtherGood), when(tagOtherDrilled)},
		Good:     when(TagGood), Failure: tags[TagFailure],
		Drilled: when(TagDrilled), Drill: tags[TagDrill], DrillFailure: tags[TagDrillFailure],
	}
}

// Tags returns all of them. Those that must go are empty, so the zero schedule removes one.
func (s *Schedule) Tags() map[string]string {
	number := func(n int64) string { return strings.TrimPrefix(strconv.FormatInt(n, 10), "0") }
	return map[string]string{
		"backup.of": strings.Join(s.Subjects, " "), "backup.to": s.Address, "backup.key-file": s.KeyFile,
		"backup.credentials-file": s.CredentialsFile, "backup.at": s.At, "backup.time-zone": s.TimeZone,
		"backup.keep": s.Keep, "backup.bandwidth": number(s.Bandwidth), "backup.drill-days": number(int64(s.DrillDays)),
		"backup.since": Stamp(s.Since), tagRevision: number(s.Revision), TagGood: Stamp(s.Good), TagFailure: s.Failure,
		TagDrilled: Stamp(s.Drilled), TagDrill: s.Drill, TagDrillFailure: s.DrillFailure,
		tagOtherSeries: s.Other.Series, tagOtherGood: Stamp(s.Other.Good), tagOtherDrilled: Stamp(s.Other.Drilled),
	}
}

// ForgetResults is for another repository, or other volumes.
func (s *Schedule) ForgetResults() {
	s.Good, s.Failure = time.Time{}, ""
	s.Drilled, s.Drill, s.DrillFailure = time.Time{}, "", ""
	s.Other = OtherSite{}
}

// Service is empty if the subjects are volumes.
func (s *Schedule) Service() string {
	if len(s.Subjects) != 1 || strings.Contains(s.Subjects[0], "/") {
		return ""
	}
	return s.Subjects[0]
}

// Files returns those that a node needs to run it.
func (s *Schedule) Files() []string {
	if strings.HasPrefix(s.Address, "s3://") {
		return []string{s.KeyFile, s.CredentialsFile}
	}
	return []string{s.KeyFile}
}

// Stamp is a time as a tag has it.
func Stamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

// ParseAt takes a time of day such as 02:00, 2:00, 02:00:00 or 2am, and returns it as HH:MM.
func ParseAt(text string) (string, error) {
	bare := strings.ToLower(strings.Join(strings.Fields(text), ""))
	for _, layout := range []string{"15:04", "15.04", "15:04:00", "3:04pm", "3pm"} {
		if t, err := time.Parse(layout, bare); err == nil {
			return t.Format("15:04"), nil
		}
	}
	return "", fmt.Errorf("%q is no time of day: write it as 02:00", text)
}

// lastTurn is the latest time of the schedule that has come.
func (s *Schedule) lastTurn(now time.Time) time.Time {
	zone, err := time.LoadLocation(s.TimeZone)
	if err != nil { // a backup at the wrong hour is better than none
		zone = time.UTC
	}
	at, _ := time.Parse("15:04", s.At)
	local := now.In(zone)
	for back := 0; ; back++ {
		turn := time.Date(local.Year(), local.Month(), local.Day()-back, at.Hour(), at.Minute(), 0, 0, zone)
		if !turn.After(now) {
			return turn
		}
	}
}

// IsDue also makes up for a turn that was missed.
func (s *Schedule) IsDue(now time.Time) bool {
	return s.Good.Before(s.lastTurn(now)) || s.Good.After(now.Add(mostAhead))
}

// Newest is the moment of the newest good backup of either site.
func (s *Schedule) Newest() time.Time { return later(s.Good, s.Other.Good) }

// IsOld says whether the newest good backup is too old, or of a time that has not come.
func (s *Schedule) IsOld(now time.Time) bool {
	return isOutside(cmp.Or(s.Newest(), s.Since), now, MostAge)
}

// DrillIsDue is asked after a backup.
func (s *Schedule) DrillIsDue(now time.Time) bool {
	return s.DrillDays > 0 && (s.DrillFailure != "" || isOutside(s.Drilled, now, s.drillPause()-day/2))
}

// DrillIsOld says whether the drills have stopped without a failure.
func (s *Schedule) DrillIsOld(now time.Time) bool {
	newest := later(s.Drilled, s.Other.Drilled)
	return s.DrillDays > 0 && isOutside(cmp.Or(newest, s.Since), now, s.mostDrillAge())
}

// HasBackup says whether this site has made a good backup lately. The other site's may be in a place of its own.
func (s *Schedule) HasBackup(now time.Time) bool { return !isOutside(s.Good, now, MostAge) }

// HasDrill says whether a drill at this site has passed lately, and none has failed since.
func (s *Schedule) HasDrill(now time.Time) bool {
	return s.DrillDays > 0 && s.DrillFailure == "" && !isOutside(s.Drilled, now, s.mostDrillAge())
}

// IsProven says whether there is a recent backup, and a recent drill that has passed (K9).
func (s *Schedule) IsProven(now time.Time) bool { return s.HasBackup(now) && s.HasDrill(now) }

func (s *Schedule) mostDrillAge() time.Duration { return s.drillPause() - day + MostAge }

func (s *Schedule) drillPause() time.Duration { return time.Duration(s.DrillDays) * day }

func isOutside(then, now time.Time, most time.Duration) bool {
	return now.Sub(then) > most || then.Sub(now) > mostAhead
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
