package repo

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/failure"
)

// A Keep says how many backups of a series stay: the newest ones, and the newest of so many hours, days, weeks, months
// and years that have one. The periods are those of UTC.
type Keep struct{ counts [len(periods)]int }

type period struct {
	letter string
	words  []string
	// of names the period in which a time lies.
	of func(time.Time) string
}

var periods = [...]period{
	{"", nil, nil},
	{"h", []string{"hour", "hours", "hourly"}, func(t time.Time) string { return t.Format("2006010215") }},
	{"d", []string{"day", "days", "daily"}, func(t time.Time) string { return t.Format("20060102") }},
	{"w", []string{"week", "weeks", "weekly"}, func(t time.Time) string { return fmt.Sprint(t.ISOWeek()) }},
	{"m", []string{"month", "months", "monthly"}, func(t time.Time) string { return t.Format("200601") }},
	{"y", []string{"year", "years", "yearly"}, func(t time.Time) string { return t.Format("2006") }},
}

// ParseKeep takes a text such as "7d,4w,12m". A bare number counts the newest backups.
func ParseKeep(text string) (Keep, error) {
	var k Keep
	form := regexp.MustCompile(`^([0-9]{1,4}) *([a-z]*)$`)
	for part := range strings.SplitSeq(text, ",") {
		match := form.FindStringSubmatch(strings.ToLower(strings.TrimSpace(part)))
		i := slices.IndexFunc(periods[:], func(p period) bool {
			return match != nil && (match[2] == p.letter || slices.Contains(p.words, match[2]))
		})
		if i < 0 {
			return Keep{}, failure.Usage("%q does not say how many backups stay", part).
				Then("write 7d,4w,12m for 7 daily, 4 weekly and 12 monthly ones; h and y are for hours and years")
		}
		count, _ := strconv.Atoi(match[1]) // it has at most four digits
		if count == 0 || k.counts[i] != 0 {
			return Keep{}, failure.Usage("%q: name each period once, with a number from 1 to 9999", text)
		}
		k.counts[i] = count
	}
	return k, nil
}

func (k Keep) String() string {
	var parts []string
	for i, count := range k.counts {
		if count > 0 {
			parts = append(parts, strconv.Itoa(count)+periods[i].letter)
		}
	}
	return strings.Join(parts, ",")
}

// choose adds the backups that stay by one clock.
func (k Keep) choose(series []Backup, when func(Backup) time.Time, stay map[string]bool) {
	for i, count := range k.counts {
		seen := map[string]bool{}
		for _, b := range slices.Backward(series) {
			name := b.ID
			if periods[i].of != nil {
				name = periods[i].of(when(b).UTC())
			}
			if len(seen) < count && !seen[name] {
				seen[name], stay[b.ID] = true, true
			}
		}
	}
}

// expired returns the backups of a series that may go. None was stored after cutoff.
//
// A backup stays if either clock keeps it. The maker's clock may be wrong or forged, and a copy of the repository has
// lost the store's times. A damaged backup takes no good one's place, and keeps its own: most of it can be read.
func (k Keep) expired(series []Backup, cutoff time.Time) (gone []Backup) {
	good := slices.DeleteFunc(slices.Clone(series), func(b Backup) bool { return !b.IsGood() })
	if k == (Keep{}) || len(good) == 0 {
		return nil
	}
	stay := map[string]bool{}
	for _, candidates := range [][]Backup{good, series} {
		k.choose(candidates, func(b Backup) time.Time { return b.Taken }, stay)
		k.choose(candidates, func(b Backup) time.Time { return b.Stored }, stay)
	}
	for _, b := range series {
		if !stay[b.ID] && !b.Stored.After(cutoff) {
			gone = append(gone, b)
		}
	}
	return gone
}
