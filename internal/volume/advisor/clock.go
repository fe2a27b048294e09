package advisor

import (
	"fmt"
	"slices"
	"time"
)

// A stamp is the time of a row, as the file has it.
type stamp struct {
	line int
	text string
	// days to add: sar writes the date only once.
	days int
}

// A reading is a time, or only what a clock has shown. Such a local one is kept as if it were in UTC.
type reading struct {
	time.Time
	local bool
}

// readTimes returns the time of each stamp. They come in the order of the file.
func readTimes(stamps []stamp, o Options) ([]time.Time, error) {
	layout, err := timeLayout(stamps, o.Dates)
	if err != nil {
		return nil, err
	}
	readings := make([]reading, len(stamps))
	meanings := make([][]time.Time, len(stamps))
	for i, s := range stamps {
		if readings[i], err = parseTime(s.text, layout); err != nil {
			return nil, fmt.Errorf("line %d: %w", s.line, err)
		}
		readings[i].Time = readings[i].AddDate(0, 0, s.days)
		if meanings[i] = readings[i].meanings(o.Zone); len(meanings[i]) == 0 {
			return nil, fmt.Errorf("line %d: clocks in this time zone skip %s: %s",
				s.line, readings[i].Format(time.DateTime), otherZone)
		}
	}
	order := forwards(readings)
	times := make([]time.Time, len(stamps))
	for rest := order; len(rest) > 0; {
		if i := rest[0]; len(meanings[i]) == 1 {
			times[i], rest = meanings[i][0], rest[1:]
			continue
		}
		end := slices.IndexFunc(rest, func(i int) bool { return len(meanings[i]) == 1 })
		if end < 0 {
			end = len(rest)
		}
		// In the repeated hour, only the step back tells the first pass from the second.
		passes := risingRuns(rest[:end], func(i int) time.Time { return readings[i].Time })
		if len(passes) != 2 {
			return nil, fmt.Errorf("line %d: clocks in this time zone show %s twice, and the rows do not tell which "+
				"is meant: keep them in the order in which they were written, or write times with a zone",
				stamps[rest[0]].line, readings[rest[0]].Format(time.DateTime))
		}
		for pass, rows := range passes {
			for _, i := range rows {
				times[i] = meanings[i][pass]
			}
		}
		rest = rest[end:]
	}
	return times, checkSetBack(stamps, times, order)
}

const otherZone = "set TZ to the zone of the machine that was measured, such as TZ=Europe/Berlin"

// meanings are the times at which a zone's clocks show a reading, the earlier first: none in the hour that spring
// skips, and two in the one that autumn repeats.
func (r reading) meanings(zone *time.Location) (all []time.Time) {
	if !r.local {
		return []time.Time{r.In(zone)}
	}
	for _, distance := range []time.Duration{-24 * time.Hour, 24 * time.Hour} {
		_, offset := r.Add(distance).In(zone).Zone()
		t := r.Add(-time.Duration(offset) * time.Second).In(zone)
		if _, then := t.Zone(); then == offset {
			all = append(all, t)
		}
	}
	return slices.CompactFunc(all, time.Time.Equal)
}

// forwards returns the indexes of the readings, from the last to the first if the file has the newest on top.
func forwards(readings []reading) (order []int) {
	trend := 0
	for i := range readings {
		order = append(order, i)
		if i > 0 {
			trend += readings[i].Compare(readings[i-1].Time)
		}
	}
	if trend < 0 {
		slices.Reverse(order)
	}
	return order
}

// risingRuns cuts a list of rows wherever the time does not advance.
func risingRuns(rows []int, at func(row int) time.Time) (runs [][]int) {
	start := 0
	for i := 1; i <= len(rows); i++ {
		if i == len(rows) || !at(rows[i]).After(at(rows[i-1])) {
			runs, start = append(runs, rows[start:i]), i
		}
	}
	return runs
}

// checkSetBack refuses a file that is in order but passes some time twice, as one from another zone does in autumn.
// Sorting would shuffle the two passes together.
func checkSetBack(stamps []stamp, times []time.Time, order []int) error {
	runs := risingRuns(order, func(i int) time.Time { return times[i] })
	if isShuffled := len(runs)-1 > len(order)/10; isShuffled {
		return nil
	}
	for i := 1; i < len(runs); i++ {
		before, after := runs[i-1], runs[i]
		if times[after[0]].Before(times[before[len(before)-1]]) && times[after[len(after)-1]].After(times[before[0]]) {
			return fmt.Errorf("line %d goes back to a time that other rows cover: if summer time has ended there, %s; "+
				"else correct the rows", stamps[after[0]].line, otherZone)
		}
	}
	return nil
}
