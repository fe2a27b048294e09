package advisor

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// sarClock begins each line of sar but the averages. Korean, with its blanks, is not read.
var sarClock = regexp.MustCompile(`(?i)^\d\d[:.]\d\d[:.]\d\d( [AP]M)?\s`)

// cutClock splits a line of sar into its time and the other fields. Without a time there are none.
func cutClock(line string) (clock string, fields []string) {
	line = timeUnits.Replace(line)
	clock = sarClock.FindString(line)
	if clock == "" {
		return "", nil
	}
	return strings.ToUpper(strings.ReplaceAll(strings.TrimSpace(clock), ".", ":")), strings.Fields(line[len(clock):])
}

func isSarHeader(fields []string) bool {
	return slices.Contains(fields, "tps") && sysstatTableOf(fields) != nil
}

// sarReader follows the lines of sar. A report begins where the one before has ended, or at its header's time.
type sarReader struct {
	reports
	// perDevice says that the file has the table of -d. That of -b is then left out.
	perDevice bool
	// table is nil within other tables.
	table *sysstatTable
	// date is from the banner. clock is the time of day of the last report, and days are the midnights before it.
	date  string
	days  int
	clock time.Time
	// running says that no restart and no other run lies between the last report and this line.
	running bool
}

func readSar(lines []string) (reports, error) {
	s := &sarReader{}
	s.perDevice = slices.ContainsFunc(lines, func(line string) bool {
		fields := strings.Fields(line)
		return isSarHeader(fields) && slices.Contains(fields, "DEV")
	})
	for i, line := range lines {
		if err := s.readLine(i+1, line); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	return s.reports, nil
}

func (s *sarReader) readLine(number int, line string) error {
	if m := banner.FindStringSubmatch(line); m != nil {
		*s = sarReader{reports: s.reports, perDevice: s.perDevice, date: m[1]}
		return nil
	}
	clock, fields := cutClock(line)
	if len(fields) == 0 || fields[0] == "COM" { // averages, empty lines and comments
		return nil
	}
	at := stamp{line: number, text: plainTime(s.date + " " + clock)}
	switch {
	case fields[0] == "LINUX": // RESTART
		s.table, s.running = nil, false
	case !slices.ContainsFunc(fields, sysstatNumber.MatchString):
		return s.readHeader(at, clock, fields)
	case s.table != nil:
		return s.readRow(at, clock, fields)
	}
	return nil
}

func (s *sarReader) readHeader(at stamp, clock string, names []string) error {
	s.table = nil
	if !isSarHeader(names) || slices.Contains(names, "DEV") != s.perDevice {
		return nil
	}
	if s.date == "" {
		return fmt.Errorf("the date is missing: keep sar's first line, which begins with %q", "Linux")
	}
	s.table = sysstatTableOf(names)
	if s.running && s.last().text == at.text {
		return nil
	}
	return s.beginAt(at, clock) // within a run, -z has left all devices out since the last report
}

func (s *sarReader) readRow(at stamp, clock string, cells []string) error {
	device, load, err := s.table.read(cells)
	if err != nil {
		return err
	}
	if !s.continues(at, device) {
		if err := s.beginAt(at, clock); err != nil {
			return err
		}
	}
	s.last().devices[device] = load
	return nil
}

// longestSetBack is more than the end of summer time takes back. A longer step back passes midnight.
const longestSetBack = 2 * time.Hour

func (s *sarReader) beginAt(at stamp, clock string) error {
	now, err := parseTime("2000-1-1 "+clock, "2006-1-2")
	if err != nil {
		return fmt.Errorf("%q is not a time of day: run LC_ALL=C sar", clock)
	}
	if s.clock.Sub(now.Time) > longestSetBack {
		s.days++
	}
	at.days = s.days
	s.begin(report{stamp: at, opens: !s.running})
	s.clock, s.running = now.Time, true
	return nil
}
