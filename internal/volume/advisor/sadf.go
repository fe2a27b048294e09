package advisor

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Each line of sadf begins with host, interval and time. With -d, a table's row follows. With -p, which is the default,
// a device, one column's name and its value follow.
const (
	sadfHeader = "# hostname;interval;timestamp;"
	sadfPrefix = 3
)

// isSadfField says whether a line of sadf -p has the rate of writes.
func isSadfField(line string) bool {
	cells := strings.Split(line, "\t")
	return len(cells) == sadfPrefix+3 && rateUnits[cells[sadfPrefix+1]] > 0
}

// sadfReader keeps the tables of -b and -d apart, since each passes the whole day.
type sadfReader struct {
	sums, devices reports
	// table is nil within other tables.
	table *sysstatTable
	// writes of -p come a line before the rate.
	writes float64
}

func readSadf(lines []string) (reports, error) {
	s := &sadfReader{}
	for i, line := range lines {
		if err := s.readLine(i+1, strings.TrimSpace(line)); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	if len(s.devices) > 0 {
		return s.devices, nil
	}
	return s.sums, nil
}

func (s *sadfReader) readLine(number int, line string) (err error) {
	fields, cells := strings.Split(line, "\t"), strings.Split(line, ";")
	switch {
	case strings.HasPrefix(line, sadfHeader):
		s.table = sysstatTableOf(cells)
		if s.table != nil && strings.Contains(line, "[...]") {
			return errors.New("it has all devices in one line: run sadf without -h")
		}
	case isComment(line), len(cells) > 1 && cells[1] == "-1": // restarts and comments have this interval
	case isSadfField(line):
		load, device := deviceLoad{writes: s.writes}, fields[sadfPrefix]
		if device == "-" {
			device = allDisks
		}
		s.writes = 0
		if load.bytes, err = parseRate(fields[sadfPrefix+2], rateUnits[fields[sadfPrefix+1]]); err != nil {
			return err
		}
		return s.add(number, fields, device, load)
	case len(fields) == sadfPrefix+3 && slices.Contains(writeCounts, fields[sadfPrefix+1]):
		s.writes, err = parseRate(fields[sadfPrefix+2], 1)
	case s.table != nil:
		device, load, err := s.table.read(cells)
		if err != nil {
			return err
		}
		return s.add(number, cells, device, load)
	}
	return err
}

func (s *sadfReader) add(number int, cells []string, device string, load deviceLoad) error {
	seconds, err := strconv.ParseUint(cells[1], 10, 32)
	if err != nil {
		return fmt.Errorf("%q is not an interval in seconds: correct it, or remove the row", cells[1])
	}
	if seconds == 0 { // two collectors have run at once
		return nil
	}
	all := &s.devices
	if device == allDisks {
		all = &s.sums
	}
	if at := (stamp{line: number, text: cells[2]}); !all.continues(at, device) {
		all.begin(report{stamp: at, seconds: float64(seconds)})
	}
	all.last().devices[device] = load
	return nil
}
