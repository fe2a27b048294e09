package advisor

import (
	"encoding/xml"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"
)

var noon = time.Date(2031, 3, 14, 12, 0, 0, 0, time.UTC)

// steady has one sample of a length for each rate.
func steady(length time.Duration, rates ...float64) (r Record) {
	for i, rate := range rates {
		n := whole(rate * length.Seconds())
		r = append(r, Sample{Start: noon.Add(time.Duration(i) * length), Length: length, Bytes: n, Logged: n})
	}
	return r
}

func near(t *testing.T, what string, got, want, within float64) {
	t.Helper()
	if !(math.Abs(got-want) <= within) {
		t.Errorf("%s is %v, want %v", what, got, want)
	}
}

func TestLogCost(t *testing.T) {
	for _, c := range [][3]int64{
		{0, 5000, 5000}, {1, 512, 8192}, {8, 4096, 8 * 8192}, {2, 12288, 20480}, {1, 4608, 12288}, {3, 0, 12288},
	} {
		if got := LogCost(c[0], c[1]); got != c[2] {
			t.Errorf("%d writes of %d bytes cost %d, want %d", c[0], c[1], got, c[2])
		}
	}
}

func TestBusyDayAndQuietNight(t *testing.T) {
	const gb = 1e9
	day := steady(12*time.Hour, gb/3600, gb/4/3600)
	a := Advise(day, Question{Outage: 24 * time.Hour, Lag: time.Nanosecond, LogSize: 12*gb + beside})
	near(t, "the outage", float64(a.OutageBytes), 15*gb, 1)
	near(t, "the log", float64(a.LogSize), 15*gb+beside, 1<<20)
	near(t, "the bandwidth", float64(a.Asynchronous), framing*gb/3600, 1)
	near(t, "the bridged outage", a.Bridges.Hours(), 12, 0.001)
	a = Advise(day, Question{Outage: 60 * time.Hour, Growth: 2, Compression: 4})
	near(t, "a long outage", float64(a.OutageBytes), 2*(30+12)*gb, 1)
	near(t, "the least bandwidth", float64(a.Least), 2*15*gb/86400*framing/4, 1)
	if a = Advise(day, Question{Outage: time.Hour, Bandwidth: 1000, Size: 1}); a.Drain != Never ||
		a.FirstCopy != Never {
		t.Errorf("a link below the average catches up in %v, and copies in %v", a.Drain, a.FirstCopy)
	}
	if a = Advise(steady(time.Hour, 0), Question{Outage: time.Hour, LogSize: 1 << 30}); a.Bridges != Never ||
		a.Lag != 0 {
		t.Errorf("without writes: %+v", a)
	}
}

// A log that is filled and drained second by second agrees with the advice.
func TestAdviceAgainstSimulation(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		rates := make([]float64, 1+rng.IntN(30))
		for i := range rates {
			rates[i] = float64(1000 + rng.IntN(2)*rng.IntN(100000))
		}
		const step = 10
		q := Question{Outage: time.Duration(1+rng.IntN(900)) * time.Second,
			Lag: time.Duration(1+rng.IntN(20)) * time.Second}
		a := Advise(steady(step*time.Second, rates...), q)
		period, carries := step*len(rates), float64(a.Carries)
		at := func(second int) float64 { return rates[second%period/step] }
		worst := func(carries float64) (most float64) {
			level := 0.0
			for s := range 3 * period {
				level = max(0, level+at(s)-carries)
				most = max(most, level)
			}
			return most
		}
		name := fmt.Sprint("seed ", seed, ": ")
		near(t, name+"the backlog", float64(a.Loss), worst(carries), float64(period))
		if worst(carries+1) > (carries+1)*q.Lag.Seconds() {
			t.Errorf("%sthe bandwidth is too low", name)
		}
		if less := carries * 0.99; less > headroom*float64(a.Average) && worst(less) <= less*q.Lag.Seconds() {
			t.Errorf("%sa lower bandwidth would do", name)
		}
		outage, drains := 0.0, false
		for from := range period {
			level, s := 0.0, from
			for ; s < from+int(q.Outage.Seconds()); s++ {
				level += at(s)
			}
			outage = max(outage, level)
			if whole(level) == a.OutageBytes {
				end := s
				for ; level > 0; s++ {
					level += at(s) - carries
				}
				drains = drains || math.Abs(float64(s-end)-a.Drain.Seconds()) <= 1+a.Drain.Seconds()/100
			}
		}
		if near(t, name+"the outage", float64(a.OutageBytes), outage, 1); !drains {
			t.Errorf("%sno worst outage drains in %v", name, a.Drain)
		}
	}
}

func TestRecordIsBoundedAndKeepsBursts(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	rates := make([]float64, 2*maxSamples)
	for i := range rates {
		rates[i] = float64(1000 + rng.IntN(1000))
	}
	rates[7] = 1e6
	all, q := steady(10*time.Second, rates...), Question{Outage: time.Hour, Lag: 5 * time.Second}
	var r Record
	for _, s := range all {
		r = r.Add(s)
	}
	got, want := Advise(r, q), Advise(all, q)
	if len(r) != maxSamples || got.Average != want.Average || got.Peak != 1e6 || got.Asynchronous != want.Asynchronous {
		t.Errorf("%d samples; average %d, peak %d, bandwidth %d", len(r), got.Average, got.Peak, got.Asynchronous)
	}
	b := r.Encode()
	if back, err := Decode(b); err != nil || !reflect.DeepEqual(back, r) || len(b) > 64<<10 {
		t.Errorf("%d bytes come back otherwise: %v", len(b), err)
	}
	b[20] ^= 1
	if _, err := Decode(b); err == nil {
		t.Error("damage is not found")
	}
	for range 40 {
		r = r.Add(Sample{Start: r[len(r)-1].End(), Length: longest})
	}
	if r.Length() != keep {
		t.Errorf("it covers %v", r.Length())
	}
}

func TestClockJumpsLoseNothing(t *testing.T) {
	var r Record
	for _, jump := range []time.Duration{0, 9000 * time.Hour, time.Minute, -time.Hour} {
		r = r.Add(Sample{Start: noon.Add(jump), Length: time.Minute, Logged: 60})
	}
	if checkOrder(t, r); r.Length() != 4*time.Minute || !r[3].Start.Equal(noon.Add(-time.Hour)) {
		t.Error(r)
	}
}

func checkOrder(t *testing.T, r Record) {
	t.Helper()
	for i, s := range r {
		if s.Length <= 0 || s.Logged < 0 || i > 0 && s.Start.Before(r[i-1].End()) {
			t.Fatalf("sample %d of %v", i, r)
		}
	}
}

func describe(r Record) string {
	var parts []string
	for _, s := range r {
		parts = append(parts, fmt.Sprintf("%s+%v:%d", s.Start.UTC().Format("02T15:04"), s.Length, s.Bytes))
	}
	return strings.Join(parts, " ")
}

func TestSum(t *testing.T) {
	late := Record{{Start: noon.Add(time.Hour), Length: time.Minute, Bytes: 7}}
	got := describe(Sum(steady(time.Minute, 1, 2), steady(2*time.Minute, 10), late))
	if want := "14T12:00+1m0s:660 14T12:01+1m0s:720 14T13:00+1m0s:7"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

const twoRows = "14T12:00+1m0s:2048000 14T12:01+1m0s:512"

var files = []struct {
	text     string
	counters Counters
	want     string
}{
	{"time,bytes\n2031-03-14T12:01:00Z,2048000\n2031-03-14T13:02:00+01:00,512\n", "", twoRows},
	{"1931256060,4000\n1931256120,1", "", twoRows},
	{"# by hand\n1931256120000  1\n1931256060000 4000\n", "", twoRows},
	{"\ufeffsep=;\r\nLoad of db\r\n;;\r\nNote;Bytes written;Time;\r\n" +
		"x;2.048.000;14.03.2031 12:01;\r\n;512,0;14.03.2031 12:02\r\n",
		"", twoRows},
	{"Time\tSectors\n3/14/2031 12:01 PM\t4 000\n3/14/2031 12:02 PM\t1\n", "", twoRows},
	{"time, bytes\n\"Mar 14, 2031 12:01\", \"2,048,000\"\n\"Mar 14, 2031 12:02\", 5.12E+02\n", "", twoRows},
	{"\xff\xfe" + strings.Join(strings.Split("1931256060,4000\n1931256120,1\n", ""), "\x00") + "\x00", "", twoRows},
	{"time;bytes;writes\n47921,5006944444;2.048.000;1.000\n47921,5013888889;512;1\n", "", twoRows},
	{"1931256000,5\n1931256060,4005\n1931256120,4006\n1931256180,2", Total, twoRows},
	{"1931256060,4000\n1931256120,1\n1931259660,0", "", twoRows + " 14T13:00+1m0s:0"},
	{"1931256000,5\n1931256060,4005\n", "", "may be running totals"},
	{"time,bytes\n03/04/2031 12:01,2\n03/04/2031 12:02,1\n", "", "line 2: in \"03/04/2031 12:01\" day and month"},
	{"time;bytes\n1931256000;1.234\n", "", "line 2: \"1.234\" may have a fraction"},
	{"time,bytes\n1931256000,2,048\n", "", "line 2 has 3 values"},
	{"time,bytes\n1931256000,-1\n", "", "line 2: \"-1\" is not a number"},
	{"time,bytes\n1931256000,1\n1931256060\n", "", "line 3: \"\" is not a number"},
	{"time,bytes\n1931256000,1\nsum,1\n", "", "line 3: \"sum\" is not a time"},
	{"time,bytes\n1931256000,1\n1931256000,1\n", "", "line 3 has the time of line 2"},
	{"time,bytes,blocks\n", "", "column \"blocks\""},
	{"when,megabytes\n1931256000,1\n", "", "no header"},
	{"", "", "no header"},
}

func TestParse(t *testing.T) {
	for _, f := range files {
		r, err := Parse([]byte(f.text), Options{Counters: f.counters, Zone: time.UTC})
		if err != nil && !strings.Contains(err.Error(), f.want) || err == nil && describe(r) != f.want {
			t.Errorf("%q: %s, %v; want %s", f.text, describe(r), err, f.want)
		}
	}
	r := Record{}.Add(Sample{noon, 1500 * time.Millisecond, 1, 2, 3, 4})
	r = r.Add(Sample{noon.Add(time.Hour), time.Minute, 5, 6, 7, 8})
	if back, err := Parse(r.CSV(), Options{Zone: time.UTC}); err != nil || string(back.Encode()) != string(r.Encode()) {
		t.Errorf("%s comes back as %v, %v", r.CSV(), back, err)
	}
}

func FuzzParse(f *testing.F) {
	for _, file := range files {
		f.Add([]byte(file.text), file.counters == Total)
	}
	f.Add(steady(time.Minute, 1, 5).CSV(), false)
	for _, file := range sysstatFiles {
		f.Add([]byte(file.text), false)
	}
	berlin := zone(f, "Europe/Berlin")
	f.Add([]byte("time,bytes\n"+strings.Join(night(autumn.In(berlin), 30*time.Minute, totalRow), "\n")), true)
	f.Fuzz(func(t *testing.T, file []byte, totals bool) {
		counters := map[bool]Counters{true: Total, false: Interval}[totals]
		r, err := Parse(file, Options{Counters: counters, Zone: berlin})
		if err != nil {
			return
		}
		checkOrder(t, r)
		a := Advise(Sum(r, r), Question{Outage: time.Hour, Lag: time.Second, LogSize: 1 << 30, Size: 1 << 30})
		if a.LogSize <= 0 || a.Drain < 0 || a.Asynchronous < 0 {
			t.Errorf("%+v", a)
		}
		p := Plot{Title: string(file), Curve: a.Backlog, Line: 1,
			Format: func(v float64) string { return fmt.Sprint(v) }}
		p.Text()
		p.Title = "<a & b>"
		if err := xml.Unmarshal(SVG("x", []string{"<"}, p), new(struct{})); err != nil {
			t.Error(err)
		}
	})
}
