package advisor

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"
)

// What iostat, sar and sadf have in common: reports with the rates of devices.

// rateUnits has the bytes of the columns that say how fast a device is written. sysstat's kB and MB are binary.
var rateUnits = map[string]float64{
	"kB_wrtn/s": 1 << 10, "MB_wrtn/s": 1 << 20, "Blk_wrtn/s": 512, // iostat
	"wkB/s": 1 << 10, "wMB/s": 1 << 20, "wsec/s": 512, // iostat -x, sar -d
	"wr_sec/s": 512, // sar -d of older versions
	"bwrtn/s":  512, // sar -b
}

var (
	// writeCounts are the columns that count writes. "tps" counts reads too.
	writeCounts   = []string{"w/s", "wtps"}
	deviceColumns = []string{"Device", "Device:", "DEV"}
)

// allDisks is the device of sar -b.
const allDisks = ""

// deviceLoad is what a device takes in a second.
type deviceLoad struct{ bytes, writes float64 }

// A report is what sysstat says about one interval, which ends at its stamp.
type report struct {
	stamp
	// seconds is its length; 0: it begins with the report before.
	seconds float64
	// opens says that the report only begins a run: what it shows is of an unknown time, such as that since boot.
	opens bool
	// devices may lack the idle ones.
	devices map[string]deviceLoad
}

// sysstatTable says where the columns stand. -1: there is none.
type sysstatTable struct {
	width, device, rate, writes int
	unit                        float64
}

// sysstatTableOf returns nil for a header that says nothing about writes to disks.
func sysstatTableOf(names []string) *sysstatTable {
	among := func(list []string) int {
		return slices.IndexFunc(names, func(name string) bool { return slices.Contains(list, name) })
	}
	rate := slices.IndexFunc(names, func(name string) bool { return rateUnits[name] > 0 })
	if rate < 0 {
		return nil
	}
	return &sysstatTable{width: len(names), device: among(deviceColumns), rate: rate, writes: among(writeCounts),
		unit: rateUnits[names[rate]]}
}

// read the device and its load from a row.
func (t *sysstatTable) read(cells []string) (device string, l deviceLoad, err error) {
	if len(cells) != t.width {
		return "", l, fmt.Errorf("it has %d values for %d columns: remove it if it is cut off", len(cells), t.width)
	}
	if t.device >= 0 {
		device = cells[t.device]
	}
	if l.bytes, err = parseRate(cells[t.rate], t.unit); err == nil && t.writes >= 0 {
		l.writes, err = parseRate(cells[t.writes], 1)
	}
	return device, l, err
}

// sysstatNumber has a decimal point or comma, and never separates thousands. With -h it has a unit of its own.
var sysstatNumber = regexp.MustCompile(`^(\d+(?:[.,]\d{1,2})?)([BkMGT]?)$`)

func parseRate(text string, unit float64) (float64, error) {
	m := sysstatNumber.FindStringSubmatch(text)
	if m == nil {
		return 0, fmt.Errorf("%q is not a rate as sysstat writes it: correct it, or remove the row", text)
	}
	if m[2] != "" {
		unit = math.Pow(1024, float64(strings.Index("BkMGT", m[2])))
	}
	n, err := parseNumber(m[1], "", false)
	return n * unit, err
}

// reports of a file, in its order.
type reports []*report

func (all *reports) begin(r report) {
	r.devices = map[string]deviceLoad{}
	*all = append(*all, &r)
}

func (all reports) last() *report {
	if len(all) == 0 {
		return nil
	}
	return all[len(all)-1]
}

// continues says whether a row belongs to the last report. Two reports in autumn can have one time.
func (all reports) continues(at stamp, device string) bool {
	last := all.last()
	if last == nil || last.text != at.text {
		return false
	}
	_, has := last.devices[device]
	return !has
}

// sysstatReader returns the reader for a file's lines, or nil if sysstat has not written them.
func sysstatReader(lines []string) func([]string) (reports, error) {
	for _, line := range lines {
		switch fields := strings.Fields(line); {
		case strings.HasPrefix(line, `{"sysstat"`), strings.HasPrefix(line, "<sysstat"):
			return func([]string) (reports, error) {
				return nil, errors.New("it is sysstat's JSON or XML: use sadf -d, or iostat without -o")
			}
		case strings.HasPrefix(line, sadfHeader), isSadfField(line):
			return readSadf
		case isIostatHeader(fields):
			return readIostat
		case isSarHeader(fields):
			return readSar
		}
	}
	if banner.MatchString(lines[0]) && strings.HasSuffix(lines[0], " CPU)") { // a table's title may be similar
		return func([]string) (reports, error) { return nil, errNoDisks }
	}
	return nil
}

var errNoDisks = errors.New("it says nothing about writes to disks: use iostat -dxt, sar -d, or sadf -d -- -d")

// banner begins each run of iostat and sar, and has the date.
var banner = regexp.MustCompile(`^Linux \S+ \(.*?\)\s+(\S.*?)\s*(?:\s_\w+_.*)?$`)

var (
	// Chinese and Japanese write units into dates and times.
	timeUnits = strings.NewReplacer("年", "-", "月", "-", "日", "", "時", ":", "时", ":", "分", ":", "秒", "")
	// dutchDate has a year of two digits.
	dutchDate   = regexp.MustCompile(`^(\d\d)-(\d\d)-(\d\d) `)
	dottedClock = regexp.MustCompile(` (\d\d)\.(\d\d)\.(\d\d)$`)
)

// plainTime rewrites the date and time of some locales so that parseTime reads them.
func plainTime(text string) string {
	text = dutchDate.ReplaceAllString(timeUnits.Replace(text), "$1.$2.$3 ")
	return dottedClock.ReplaceAllString(text, " $1:$2:$3")
}

// choose the devices that count. Adding all would count a write to a partition, a path or a logical volume twice.
func (all reports) choose(wanted []string) ([]string, error) {
	seen := map[string]bool{}
	for _, r := range all {
		for device := range r.devices {
			seen[device] = true
		}
	}
	if len(seen) > 1 {
		delete(seen, allDisks) // sar -A has both
	}
	devices := slices.Sorted(maps.Keys(seen))
	switch {
	case len(devices) == 0:
		return nil, errNoDisks
	case len(wanted) == 0 && len(devices) > 1:
		return nil, fmt.Errorf("it has several devices: choose with --device among %s", strings.Join(devices, ", "))
	case len(wanted) == 0:
		return devices, nil
	case seen[allDisks]:
		return nil, errors.New("it has only the sum of all disks: leave --device out, or use sar -d")
	}
	var chosen []string
	for _, name := range wanted {
		if !seen[name] {
			name = strings.TrimPrefix(strings.TrimPrefix(name, "/dev/"), "mapper/")
		}
		if !seen[name] {
			return nil, fmt.Errorf("it has no device %s: choose among %s", name, strings.Join(devices, ", "))
		}
		chosen = append(chosen, name)
	}
	slices.Sort(chosen)
	return slices.Compact(chosen), nil
}

// rows turns rates into amounts.
func (all reports) rows(o Options) (rows []*row, _ error) {
	if o.Counters == Total {
		return nil, errors.New("sysstat writes rates, not running totals: leave --counters out")
	}
	devices, err := all.choose(o.Devices)
	if err != nil {
		return nil, err
	}
	var stamps []stamp
	for _, r := range all {
		stamps = append(stamps, r.stamp)
	}
	times, err := readTimes(stamps, o)
	if err != nil {
		return nil, err
	}
	for i, r := range all {
		seconds := r.seconds
		if r.opens || seconds == 0 && i == 0 {
			continue
		}
		if seconds == 0 {
			seconds = times[i].Sub(times[i-1]).Seconds()
		}
		if seconds < time.Millisecond.Seconds() {
			return nil, fmt.Errorf("line %d is not later than line %d: if summer time has ended there, %s",
				r.line, all[i-1].line, otherZone)
		}
		values := map[string]float64{"seconds": seconds}
		for _, device := range devices {
			values["amount"] += r.devices[device].bytes * seconds
			values["writes"] += r.devices[device].writes * seconds
		}
		rows = append(rows, &row{line: r.line, end: times[i], values: values})
	}
	if len(rows) == 0 {
		return nil, errors.New("it has only first reports, whose interval is unknown: " +
			"let one run write many, as iostat -dxt 10 does")
	}
	return rows, nil
}
