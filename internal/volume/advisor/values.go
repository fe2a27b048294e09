package advisor

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// unixTime stands for plain numbers among the layouts: seconds or milliseconds since 1970, or a spreadsheet's days.
const unixTime = "unix"

var (
	dateLayouts = []string{
		"2006-1-2", "2006/1/2", "2.1.2006", "2.1.06", "1/2/2006", "2/1/2006", "1/2/06", "2/1/06", "2-1-2006",
		"1-2-2006",
		"2-Jan-2006", "2-Jan-06", "2 Jan 2006", "2 January 2006", "Jan 2, 2006", "January 2, 2006",
	}
	clockLayouts = []string{" 15:04:05", " 15:04", " 3:04:05 PM", " 3:04 PM", ""}
	zoneLayouts  = []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700"}

	isoSeparator = regexp.MustCompile(`(\d)T(\d)`)
	sheetDays    = regexp.MustCompile(`^[3-6]\d{4}([.,]\d+)?$`)
	unixSeconds  = regexp.MustCompile(`^\d{9,10}(\.\d+)?$|^\d{13}$`)
)

// parseTime with a layout of the date. Rows may differ in how they write the rest.
func parseTime(text, date string) (reading, error) {
	if date == unixTime && unixSeconds.MatchString(text) {
		n, _ := strconv.ParseFloat(text, 64)
		if n < 1e10 {
			n *= 1000
		}
		return reading{Time: time.UnixMilli(whole(n)).UTC()}, nil
	}
	if date == unixTime && sheetDays.MatchString(text) {
		n, _ := strconv.ParseFloat(strings.Replace(text, ",", ".", 1), 64)
		days, part := math.Modf(n)
		t := time.Date(1899, 12, 30+int(days), 0, 0, int(math.Round(part*86400)), 0, time.UTC)
		return reading{Time: t, local: true}, nil
	}
	plain := isoSeparator.ReplaceAllString(strings.Replace(strings.ToUpper(text), " UTC", "Z", 1), "$1 $2")
	for _, offset := range zoneLayouts {
		for _, clock := range clockLayouts {
			t, err := time.ParseInLocation(date+clock+offset, plain, time.UTC)
			if err == nil && date != unixTime && t.Year() >= 1970 && t.Year() < 2100 {
				return reading{Time: t.Truncate(time.Millisecond), local: offset == ""}, nil
			}
		}
	}
	return reading{}, fmt.Errorf("%q is not a time like the others: write 2031-03-01 14:30:00, or seconds since 1970",
		text)
}

func fits(text, layout string) bool {
	_, err := parseTime(text, layout)
	return err == nil
}

func layoutsOf(text string) (all []string) {
	for _, layout := range append([]string{unixTime}, dateLayouts...) {
		if fits(text, layout) {
			all = append(all, layout)
		}
	}
	return all
}

// timeLayout is the one way in which all rows can be read: D4.
func timeLayout(stamps []stamp, order DateOrder) (string, error) {
	first := stamps[0].text
	layouts := layoutsOf(first)
	if layouts == nil {
		return "", fmt.Errorf("line %d: %q is not a time: write 2031-03-01 14:30:00, or seconds since 1970",
			stamps[0].line, first)
	}
	if order != "" && len(layouts) > 1 {
		layouts = slices.DeleteFunc(layouts, func(l string) bool { return (l[0] == '2') != (order == DayFirst) })
	}
	for _, s := range stamps {
		if len(layouts) > 1 {
			if i := slices.IndexFunc(layouts, func(l string) bool { return !fits(s.text, l) }); i >= 0 {
				layouts = slices.Delete(layouts, i, i+1)
			}
		}
	}
	for _, s := range stamps {
		if len(layouts) == 1 {
			break
		}
		a, _ := parseTime(s.text, layouts[0])
		if b, _ := parseTime(s.text, layouts[1]); !a.Equal(b.Time) {
			return "", fmt.Errorf("line %d: in %q day and month can't be told apart: "+
				"say --dates %s or --dates %s", s.line, s.text, DayFirst, MonthFirst)
		}
	}
	return layouts[0], nil
}

var (
	plainNumber = regexp.MustCompile(`^\+?\d+([.,]\d+)?([eE]\+?\d+)?$`)
	// eitherWay may have a fraction or thousands.
	eitherWay     = regexp.MustCompile(`^[1-9]\d{0,2}[.,]\d{3}$`)
	groupedNumber = regexp.MustCompile(
		`^[1-9]\d{0,2}(?:(?:[ '’]\d{3})+([.,]\d+)?|(?:,\d{3})+(\.\d+)?|(?:\.\d{3})+(,\d+)?)$`)
	notDigit = regexp.MustCompile(`\D`)
)

// thousandsIn finds a separator that a number has twice, so that it can't be the decimal one.
func thousandsIn(rows []*row, column int) string {
	for _, r := range rows {
		for _, separator := range []string{",", "."} {
			if strings.Count(r.cells[column], separator) > 1 {
				return separator
			}
		}
	}
	return ""
}

// parseNumber reads what people and spreadsheets write. In seconds a point is always the decimal one.
func parseNumber(text, thousands string, seconds bool) (float64, error) {
	digits := ""
	switch m := groupedNumber.FindStringSubmatch(text); {
	case seconds && plainNumber.MatchString(text) && strings.Contains(text, "."):
		digits = text
	case eitherWay.MatchString(text) && thousands != "":
		digits = strings.Replace(text, thousands, "", 1)
	case eitherWay.MatchString(text):
		return 0, fmt.Errorf("%q may have a fraction or thousands: write numbers without separators", text)
	case plainNumber.MatchString(text):
		digits = text
	case m != nil:
		fraction := m[1] + m[2] + m[3]
		digits = notDigit.ReplaceAllString(strings.TrimSuffix(text, fraction), "") + fraction
	}
	n, err := strconv.ParseFloat(strings.Replace(digits, ",", ".", 1), 64)
	if err != nil || n > 1<<60 {
		return 0, fmt.Errorf("%q is not a number from 0 up: correct it, or remove the row", text)
	}
	return n, nil
}
