package advisor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // the machine may have none
)

func zone(t testing.TB, name string) *time.Location {
	t.Helper()
	z, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}
	return z
}

// The clocks of Berlin change at these times.
var (
	spring = time.Date(2031, 3, 30, 1, 0, 0, 0, time.UTC)
	autumn = time.Date(2031, 10, 26, 1, 0, 0, 0, time.UTC)
)

// night has a row for each step of the eight hours around a time. format gets the seconds since the first.
func night(around time.Time, step time.Duration, format func(at time.Time, seconds int) string) (rows []string) {
	for d := time.Duration(0); d <= 8*time.Hour; d += step {
		rows = append(rows, format(around.Add(d-4*time.Hour), int(d.Seconds())))
	}
	return rows
}

func totalRow(at time.Time, seconds int) string {
	return fmt.Sprint(at.Format(time.DateTime), ",", seconds*1024)
}

func parseRows(header string, rows []string, o Options) (Record, error) {
	return Parse([]byte(header+"\n"+strings.Join(rows, "\n")), o)
}

// mustBeSteady checks for 1 KiB a second without gaps.
func mustBeSteady(t *testing.T, name string, r Record, err error) {
	t.Helper()
	if err != nil {
		t.Errorf("%s: %v", name, err)
	}
	for i, s := range r {
		if s.Bytes != whole(1024*s.Length.Seconds()) || i > 0 && !s.Start.Equal(r[i-1].End()) {
			t.Errorf("%s: sample %d is %+v", name, i, s)
			return
		}
	}
}

func TestChangesOfTheClock(t *testing.T) {
	berlin := zone(t, "Europe/Berlin")
	halfHour := time.Date(2031, 4, 5, 15, 0, 0, 0, time.UTC).In(zone(t, "Australia/Lord_Howe"))
	for _, change := range []time.Time{spring.In(berlin), autumn.In(berlin), halfHour} {
		for _, step := range []time.Duration{61 * time.Second, 10 * time.Minute, 30 * time.Minute} {
			name, o := fmt.Sprint(change, " every ", step), Options{Zone: change.Location(), Dates: DayFirst}
			r, err := parseRows("Linux 6.1 (db1) "+change.Add(-4*time.Hour).Format(time.DateOnly),
				night(change, step, func(at time.Time, seconds int) string {
					if seconds == 0 {
						return at.Format(time.TimeOnly) + " DEV tps wkB/s"
					}
					return at.Format(time.TimeOnly) + " sdb 1.00 1.00"
				}), o)
			if mustBeSteady(t, name+", sar", r, err); r.Length() != (8 * time.Hour).Truncate(step) {
				t.Errorf("%s: sar covers %v", name, r.Length())
			}
			o.Counters = Total
			rows := night(change, step, totalRow)
			r, err = parseRows("time,bytes", rows, o)
			mustBeSteady(t, name, r, err)
			slices.Reverse(rows)
			r, err = parseRows("time,bytes", rows, o)
			mustBeSteady(t, name+", newest first", r, err)
		}
	}
}

func TestTimesWithTwoMeaningsOrNone(t *testing.T) {
	berlin := zone(t, "Europe/Berlin")
	local := night(autumn.In(berlin), 61*time.Second, totalRow)
	for _, c := range []struct {
		name string
		rows []string
		zone *time.Location
		want string
	}{
		{"sorted", slices.Sorted(slices.Values(local)), berlin, "twice"},
		{"ends in the first pass", local[:200], berlin, "twice"},
		{"from another zone", local, time.UTC, "goes back"},
		{"skipped", night(spring, time.Minute, totalRow), berlin, "skip 2031-03-30 02:00:00"},
	} {
		_, err := parseRows("time,bytes", c.rows, Options{Counters: Total, Zone: c.zone})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %s", c.name, err, c.want)
		}
	}
	inUTC := night(spring, time.Minute, totalRow)
	r, err := parseRows("time (UTC),bytes", inUTC, Options{Counters: Total, Zone: berlin})
	mustBeSteady(t, "a header that names UTC", r, err)
}

func TestIntervalChanges(t *testing.T) {
	for _, c := range []struct{ steps, want []int }{
		{[]int{10, 10, 10, 10, 60, 60}, nil},
		{[]int{60, 60, 60, 60, 10, 10}, nil},
		{[]int{10, 10, 10, 25, 60, 61, 10, 10}, nil},
		{[]int{10, 10, 10, 3600, 60, 60}, []int{10, 10, 10, 60, 60, 60}},
		{[]int{60, 60, 3600, 9000, 60, 60}, []int{60, 60, 60, 60, 60, 60}},
		{[]int{3600, 60, 60}, []int{60, 60, 60}},
	} {
		at := noon.Unix()
		rows := []string{fmt.Sprint(at, ",1")}
		for _, step := range c.steps {
			at += int64(step)
			rows = append(rows, fmt.Sprint(at, ",1"))
		}
		r, err := parseRows("time,bytes", rows, Options{Zone: time.UTC})
		var got []int
		for _, s := range r {
			got = append(got, int(s.Length.Seconds()))
		}
		if c.want == nil {
			c.want = c.steps
		}
		if want := append(c.want[:1:1], c.want...); !slices.Equal(got, want) {
			t.Errorf("steps of %v give %v, %v; want %v", c.steps, got, err, want)
		}
	}
	if _, err := intervals([]time.Duration{10, 90, 20, 400, 5, 70, 30, 900}); err == nil {
		t.Error("steps without a rule are taken for intervals and gaps")
	}
}
