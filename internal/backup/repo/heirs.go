package repo

import (
	"slices"
	"time"
)

// Each site of a service has a series of its own, since both may serve while they are cut off from each other. After a
// move, the former site's series would never age. So the backups that have come after its end count in its retention.

// heirsOf a series are the good backups that follow it, and are newer than all of it by both clocks. A series that
// still gets backups has hardly any. So two sites that both serve do not push out each other's.
func heirsOf(series, all []Backup) (heirs []Backup) {
	own := series[0].Series
	for _, b := range all {
		isNotOlder := func(old Backup) bool { return !old.Taken.Before(b.Taken) || !old.Stored.Before(b.Stored) }
		if own != "" && b.Follows == own && b.IsGood() && !slices.ContainsFunc(series, isNotOlder) {
			heirs = append(heirs, b)
		}
	}
	slices.SortStableFunc(heirs, func(a, b Backup) int { return a.Taken.Compare(b.Taken) })
	return heirs
}

// expiredBefore returns the backups of a series that may go. Its newest good one stays: after a takeover, it may have
// data that never reached the other site.
func (k Keep) expiredBefore(series, heirs []Backup, cutoff time.Time) []Backup {
	last, found := NewestGood(series)
	if !found {
		return nil
	}
	gone := k.expired(slices.Concat(series, heirs), cutoff)
	return slices.DeleteFunc(gone, func(b Backup) bool { return b.Series != last.Series || b.ID == last.ID })
}
