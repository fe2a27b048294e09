package advisor

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"
)

// Counters says what the numbers of a file count.
type Counters string

const (
	// Interval is what was written since the row before, Total what was written since some start.
	Interval Counters = "interval"
	Total    Counters = "total"
)

// DateOrder says how to read a date such as 03/04/31.
type DateOrder string

const (
	DayFirst   DateOrder = "day-first"
	MonthFirst DateOrder = "month-first"
)

// Options say what a file may leave open. Without one that it needs, it is refused.
type Options struct {
	Counters Counters
	Dates    DateOrder
	// Devices of sysstat's output that are added up.
	Devices []string
	// Zone of times that name none. It must be set.
	Zone *time.Location
}

// columns of a file by the words that may head them. units has the bytes of those that say how much was written.
var (
	columnWords = map[string]string{
		"time": "time", "timestamp": "time", "date": "time", "datetime": "time", "seconds": "seconds",
		"writes": "writes", "logged": "logged", "peak": "peak",
	}
	units = map[string]float64{"bytes": 1, "blocks": 512, "sectors": 512, "kb": 1 << 10, "kib": 1 << 10, "mib": 1 << 20}
)

// header says where the columns stand.
type header struct {
	at    map[string]int
	unit  float64
	width int
	// thousands is what the file separates them with; empty: it does not show that.
	thousands string
	// utc says that the header names the zone of the times.
	utc bool
}

func headerOf(cells []string) (*header, error) {
	h := &header{at: map[string]int{}, width: len(cells)}
	twice := ""
	for i, cell := range cells {
		words := strings.FieldsFunc(strings.ToLower(cell), func(r rune) bool { return !unicode.IsLetter(r) })
		namesUTC := slices.Contains(words, "utc")
		words = slices.DeleteFunc(words, func(w string) bool { return w == "written" || w == "write" || w == "utc" })
		word := strings.Join(words, "")
		name := columnWords[word]
		if units[word] > 0 {
			name, h.unit = "amount", units[word]
		}
		if _, has := h.at[name]; has && name != "" {
			twice = cell
		}
		h.at[name] = i
		h.utc = h.utc || name == "time" && namesUTC
	}
	if _, timed := h.at["time"]; !timed || h.unit == 0 {
		return nil, nil
	}
	if twice != "" {
		return nil, fmt.Errorf("column %q repeats another one: keep one for the time and one for the amount",
			twice)
	}
	return h, nil
}

// A row of a file.
type row struct {
	line  int
	cells []string
	end   time.Time
	// values by the names of columns, the amount in bytes.
	values map[string]float64
}

// Parse a table of samples, or the output of iostat, sar or sadf, as docs/reference/replicas.md describes.
func Parse(file []byte, o Options) (Record, error) {
	lines := strings.Split(decode(file), "\n")
	rows, timed, err := readFile(lines, o)
	if err != nil {
		return nil, err
	}
	for _, r := range rows {
		if r.values["amount"] > 1<<60 || r.values["writes"] > 1<<46 {
			return nil, fmt.Errorf("line %d: its numbers are too large: check the units in the header", r.line)
		}
	}
	slices.SortStableFunc(rows, func(a, b *row) int { return a.end.Compare(b.end) })
	for i := 1; i < len(rows); i++ {
		if rows[i].end.Equal(rows[i-1].end) {
			return nil, fmt.Errorf("line %d has the time of line %d: give each volume a file of its own, "+
				"and write times "+
				"with seconds and a zone", rows[i].line, rows[i-1].line)
		}
	}
	if o.Counters == "" && !timed && rises(rows) {
		return nil, errors.New("the numbers never fall, so they may be running totals: " +
			"say --counters total or --counters interval")
	}
	return samplesOf(rows, o.Counters == Total, timed)
}

// readFile returns the rows in the order of the file, and whether they have their lengths.
func readFile(lines []string, o Options) (_ []*row, timed bool, _ error) {
	read := sysstatReader(lines)
	if read == nil {
		return readTable(lines, o)
	}
	all, err := read(lines)
	if err != nil {
		return nil, false, err
	}
	rows, err := all.rows(o)
	return rows, true, err
}

func readTable(lines []string, o Options) (_ []*row, timed bool, _ error) {
	h, rows, err := readRows(lines)
	if err != nil {
		return nil, false, err
	}
	if len(o.Devices) > 0 {
		return nil, false, errors.New("only the output of iostat, sar and sadf has devices: leave --device out")
	}
	var stamps []stamp
	for _, r := range rows {
		stamps = append(stamps, stamp{line: r.line, text: r.cells[h.at["time"]]})
	}
	shownIn := o.Zone
	if h.utc {
		o.Zone = time.UTC
	}
	times, err := readTimes(stamps, o)
	if err != nil {
		return nil, false, err
	}
	h.thousands = thousandsIn(rows, h.at["amount"])
	for i, r := range rows {
		r.end = times[i].In(shownIn)
		if err := r.parseValues(h); err != nil {
			return nil, false, fmt.Errorf("line %d: %w", r.line, err)
		}
	}
	_, timed = h.at["seconds"]
	return rows, timed, nil
}

// colours are in the output of sysstat that was captured from a terminal.
var colours = regexp.MustCompile("\x1b\\[[0-9;]*m")

// decode the encodings and line ends in which programs save text.
func decode(b []byte) string {
	text := string(b)
	if big := bytes.HasPrefix(b, []byte{0xfe, 0xff}); big || bytes.HasPrefix(b, []byte{0xff, 0xfe}) {
		var units []uint16
		for ; len(b) >= 2; b = b[2:] {
			if big {
				units = append(units, uint16(b[0])<<8|uint16(b[1]))
			} else {
				units = append(units, uint16(b[1])<<8|uint16(b[0]))
			}
		}
		text = string(utf16.Decode(units))
	}
	return strings.NewReplacer("\ufeff", "", "\x1a", "", "\r\n", "\n", "\r", "\n", "\u00a0", " ", "\u202f", " ").
		Replace(colours.ReplaceAllString(text, ""))
}

// split a line into cells without the empty ones at its end. A blank as separator means any run of them.
func split(line string, separator rune) []string {
	if separator == ' ' {
		return strings.Fields(line)
	}
	r := csv.NewReader(strings.NewReader(line))
	r.Comma, r.LazyQuotes, r.TrimLeadingSpace = separator, true, separator != '\t'
	cells, _ := r.Read() // with lazy quotes only an empty line fails
	for i := range cells {
		cells[i] = strings.Trim(cells[i], " \t\"")
	}
	for len(cells) > 0 && cells[len(cells)-1] == "" {
		cells = cells[:len(cells)-1]
	}
	return cells
}

const separators = "\t;,| "

// findHeader returns the header and its separator, and how many lines come before the rows.
func findHeader(lines []string) (_ *header, separator rune, skip int, _ error) {
	for i, line := range lines {
		for _, separator := range separators {
			if h, err := headerOf(split(strings.TrimPrefix(line, "#"), separator)); err != nil {
				return nil, 0, 0, fmt.Errorf("line %d: %w", i+1, err)
			} else if h != nil {
				return h, separator, i + 1, nil
			}
		}
	}
	// Without a header, the first line must be a row: a header of unknown words may mean another unit.
	i := slices.IndexFunc(lines, func(line string) bool { return !isComment(line) })
	for _, separator := range separators {
		if i < 0 {
			break
		}
		if cells := split(lines[i], separator); len(cells) == 2 && layoutsOf(cells[0]) != nil &&
			!sheetDays.MatchString(cells[0]) { // those could be seconds since a start
			return &header{at: map[string]int{"time": 0, "amount": 1}, unit: units["blocks"],
				width: 2}, separator, i, nil
		}
	}
	return nil, 0, 0, errors.New(`it has no header that names the columns: begin it with a line such as ` +
		`"time,bytes,writes" or "time,blocks", or give the output of iostat -t, sar -d or sadf -d -- -d unchanged`)
}

func isComment(line string) bool {
	line = strings.Trim(line, separators+`"`)
	return line == "" || line[0] == '#'
}

func readRows(lines []string) (*header, []*row, error) {
	h, separator, skip, err := findHeader(lines)
	if err != nil {
		return nil, nil, err
	}
	var rows []*row
	for i := skip; i < len(lines); i++ {
		if isComment(lines[i]) || skip > 0 && lines[i] == lines[skip-1] { // files that were joined repeat the header
			continue
		}
		cells := split(lines[i], separator)
		if len(cells) > h.width {
			return nil, nil, fmt.Errorf("line %d has %d values for %d columns: quote values that contain %q",
				i+1, len(cells), h.width, separator)
		}
		rows = append(rows, &row{line: i + 1, cells: append(cells, make([]string, h.width-len(cells))...)})
	}
	if len(rows) == 0 {
		return nil, nil, errors.New("it has no rows below its header")
	}
	return h, rows, nil
}

func (r *row) parseValues(h *header) (err error) {
	r.values = map[string]float64{}
	for _, name := range []string{"amount", "writes", "seconds", "logged", "peak"} {
		if i, has := h.at[name]; has {
			if r.values[name], err = parseNumber(r.cells[i], h.thousands, name == "seconds"); err != nil {
				return err
			}
		}
	}
	r.values["amount"] *= h.unit
	return nil
}

// rises says whether the amounts look like running totals, which begin anew now and then.
func rises(rows []*row) bool {
	var ups, downs int
	for i := 1; i < len(rows); i++ {
		switch cmp.Compare(rows[i].values["amount"], rows[i-1].values["amount"]) {
		case 1:
			ups++
		case -1:
			downs++
		}
	}
	return ups > 0 && downs <= ups/10
}

func samplesOf(rows []*row, totals, timed bool) (r Record, err error) {
	var steps []time.Duration
	for i := 1; i < len(rows); i++ {
		steps = append(steps, rows[i].end.Sub(rows[i-1].end))
	}
	if len(steps) == 0 && (totals || !timed) {
		return nil, errors.New("one row covers no time: give at least two")
	}
	var lengths []time.Duration
	if !totals && !timed {
		if lengths, err = intervals(steps); err != nil {
			return nil, err
		}
	}
	for i, now := range rows {
		s := Sample{Bytes: whole(now.values["amount"]), Writes: whole(now.values["writes"])}
		switch {
		case totals && i == 0:
			continue
		case totals:
			s.Length = steps[i-1]
			s.Bytes, s.Writes = s.Bytes-whole(rows[i-1].values["amount"]), s.Writes-whole(rows[i-1].values["writes"])
			if s.Bytes < 0 || s.Writes < 0 { // the machine has restarted
				continue
			}
		case timed:
			s.Length, s.Logged, s.Peak = duration(now.values["seconds"]), whole(now.values["logged"]),
				whole(now.values["peak"])
			if s.Length == 0 || s.Length > keep || i > 0 && s.Length > steps[i-1]+jitter {
				return nil, fmt.Errorf("line %d: its seconds are 0, or reach back beyond the row before", now.line)
			}
			if i > 0 {
				s.Length = min(s.Length, steps[i-1])
			}
		default:
			s.Length = lengths[max(i-1, 0)] // the first row is taken to be like the second
		}
		s.Start, s.Logged = now.end.Add(-s.Length), cmp.Or(s.Logged, LogCost(s.Writes, s.Bytes))
		r = append(r, s)
	}
	if len(r) == 0 {
		return nil, errors.New("its totals only fall: say --counters interval")
	}
	return r, nil
}

// CSV writes a record as [Parse] reads it.
func (r Record) CSV() []byte {
	b := []byte("time,seconds,bytes,writes,logged,peak\n")
	for _, s := range r {
		b = fmt.Appendf(b, "%s,%.4f,%d,%d,%d,%d\n", s.End().UTC().Format("2006-01-02T15:04:05.000Z"),
			s.Length.Seconds(),
			s.Bytes, s.Writes, s.Logged, whole(s.peak()))
	}
	return b
}
