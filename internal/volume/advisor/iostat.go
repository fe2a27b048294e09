package advisor

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// isIostatHeader: -h and --pretty put the device last.
func isIostatHeader(fields []string) bool {
	return (slices.Contains(fields, "Device") || slices.Contains(fields, "Device:")) &&
		(slices.Contains(fields, "tps") || slices.Contains(fields, "r/s") || slices.Contains(fields, "w/s") ||
			slices.Contains(fields, "d/s") || slices.Contains(fields, "f/s"))
}

// iostatTime is the line that -t writes before each report. A row of -h also begins with a digit, but has more words.
var iostatTime = regexp.MustCompile(`^\d+[-/.]\d+[-/.]\d+[T ]\d+:\d\d\S*( \S+){0,2}$`)

// readIostat leaves the first report of each run without a length. Unless -y was given, it covers the time since boot.
func readIostat(lines []string) (all reports, _ error) {
	var table *sysstatTable
	opens, hasWrites := true, false
	for i, line := range lines {
		fields := strings.Fields(line)
		switch when := plainTime(strings.TrimSpace(line)); {
		case isComment(line):
		case banner.MatchString(line):
			table, opens = nil, true
		case iostatTime.MatchString(when):
			all.begin(report{stamp: stamp{line: i + 1, text: when}, opens: opens})
			table, opens = nil, false
		case isIostatHeader(fields):
			if table = sysstatTableOf(fields); table == nil {
				continue // -xh has a table each for reads, writes and discards
			}
			hasWrites = true
			if all.last() == nil || len(all.last().devices) > 0 {
				return nil, fmt.Errorf("line %d: this report has no time that can be read: "+
					"run S_TIME_FORMAT=ISO iostat -dxt 10", i+1)
			}
		case fields[0] == "avg-cpu:":
			table = nil
		case table != nil:
			device, load, err := table.read(fields)
			if err != nil {
				return nil, fmt.Errorf("line %d: %w", i+1, err)
			}
			all.last().devices[device] = load
		}
	}
	if !hasWrites {
		return nil, errors.New("it has no column for writes alone: run iostat without -s")
	}
	return all, nil
}
