package advisor

import (
	"strings"
	"testing"
	"time"
)

const (
	linux = "Linux 6.1.0-9-amd64 (db1) \t03/14/31 \t_x86_64_\t(4 CPU)\n\n"

	iostatPlain = linux + `03/14/31 12:00:00
avg-cpu:  %user   %nice %system %iowait  %steal   %idle
           1.00    0.00    1.00    0.00    0.00   98.00

Device             tps    kB_read/s    kB_wrtn/s    kB_dscd/s    kB_read    kB_wrtn    kB_dscd
sdb              90.00         9.00      9999.00         9.00     900000   99990000     900000


03/14/31 12:01:00
avg-cpu:  %user   %nice %system %iowait  %steal   %idle
           1.00    0.00    1.00    0.00    0.00   98.00

Device             tps    kB_read/s    kB_wrtn/s    kB_dscd/s    kB_read    kB_wrtn    kB_dscd
sdb               3.00         9.00       100.00         9.00        540       6000        540


03/14/31 12:02:00
Device             tps    kB_read/s    kB_wrtn/s    kB_dscd/s    kB_read    kB_wrtn    kB_dscd
sdb               3.00         9.00         0.50         9.00        540         30        540
`
	iostatHuman = linux + `2031-03-14T13:00:00+0100
     w/s     wkB/s Device
    9,00      9,9G sdb
2031-03-14T13:01:00+0100
     r/s     rkB/s Device
    9,00      9,9G sdb

     w/s     wkB/s Device
    2,00    100,0k sdb

     d/s     dkB/s Device
    9,00      9,9G sdb
2031-03-14T13:02:00+0100
     w/s     wkB/s Device
    1,00      0,5k sdb
`
	sarSums = `12:00:00          tps      rtps      wtps   bread/s   bwrtn/s
12:01:00         9.00      7.00      2.00      9.00    200.00
12:02:00         9.00      8.00      1.00      9.00      1.00
Average:         9.00      7.50      1.50      9.00    100.50
`
	sarDevices = `12:00:00 PM       DEV       tps     rkB/s     wkB/s     %util
12:01:00 PM       sda      9.00      9.00      1.00      1.00
12:01:00 PM       sdb      9.00      9.00    100.00      1.00
12:02:00 PM       sda      9.00      9.00      1.00      1.00
12:02:00 PM       sdb      9.00      9.00      0.50      1.00
Average:          sda      9.00      9.00      1.00      1.00
`
	sarProcessors = `12:00:00        CPU     %user
12:01:00        all      1.00
`
	sadfDevices = `# hostname;interval;timestamp;DEV;tps;rkB/s;wkB/s
db1;-1;2031-03-14 11:59:00 UTC;LINUX-RESTART	(4 CPU)
db1;60;2031-03-14 12:01:00 UTC;sdb;9,00;9,00;100,00
db1;60;2031-03-14 12:02:00 UTC;sdb;9,00;9,00;0,50
`
	twoReports = "14T12:00+1m0s:6144000 14T12:01+1m0s:30720"
)

func replace(text string, pairs ...string) string { return strings.NewReplacer(pairs...).Replace(text) }

var sysstatFiles = []struct {
	name, text string
	options    Options
	want       string
}{
	{name: "iostat", text: iostatPlain, want: twoReports},
	{name: "iostat -xh", text: iostatHuman, want: twoReports},
	{name: "colours", text: replace(iostatPlain, "sdb", "\x1b[32;22msdb\x1b[0m"), want: twoReports},
	{name: "German", want: twoReports,
		text: replace(iostatPlain, "03/14/31", "14.03.2031", ".00", ",00", ".50", ",50")},
	{name: "Dutch", text: replace(iostatPlain, "03/14/31", "14-03-31"), want: twoReports},
	{name: "Japanese", want: twoReports,
		text: replace(linux+sarSums, "03/14/31", "2031年03月14日", "12:0", "12時0", ":00 ", "分00秒 ")},
	{name: "two runs", text: iostatPlain + replace(iostatPlain, " 12:", " 13:"),
		want: twoReports + " 14T13:00+1m0s:6144000 14T13:01+1m0s:30720"},
	{name: "iostat without -t", text: replace(iostatPlain, "03/14/31 12:0", "#"), want: "has no time"},
	{name: "iostat -s", text: replace(iostatPlain, "kB_wrtn/s", "kB_w+d/s"), want: "without -s"},
	{name: "since boot", text: strings.Split(iostatPlain, "\n\n\n")[0], want: "only first reports"},
	{name: "cut off", text: iostatPlain[:len(iostatPlain)-30], want: "line 21: it has 5 values for 8"},
	{name: "JSON", text: `{"sysstat": {`, want: "JSON or XML"},

	{name: "sar -b", text: linux + sarSums, want: twoReports},
	{name: "sar -A", text: linux + sarProcessors + sarSums + sarDevices + sarProcessors,
		options: Options{Devices: []string{"/dev/sdb"}}, want: twoReports},
	{name: "sum", text: linux + sarDevices, options: Options{Devices: []string{"sda", "sdb", "sda"}},
		want: "14T12:00+1m0s:6205440 14T12:01+1m0s:92160"},
	{name: "restart", text: linux + sarSums + "12:30:00     LINUX RESTART\t(4 CPU)\n" + replace(sarSums, "12:", "13:"),
		want: twoReports + " 14T13:00+1m0s:6144000 14T13:01+1m0s:30720"},
	{name: "midnight", text: linux + replace(sarSums, "12:00", "23:58", "12:01", "23:59", "12:02", "00:00"),
		want: "14T23:58+1m0s:6144000 14T23:59+1m0s:30720"},
	{name: "sar -z", text: linux + "12:00:00 DEV tps wkB/s\n\n12:01:00 DEV tps wkB/s\n12:02:00 sdb 1.00 0.50\n",
		want: "14T12:00+1m0s:0 14T12:01+1m0s:30720"},
	{name: "several devices", text: linux + sarDevices, want: "--device among sda, sdb"},
	{name: "other device", text: linux + sarDevices, options: Options{Devices: []string{"sdc"}}, want: "no device sdc"},
	{name: "device of a sum", text: linux + sarSums, options: Options{Devices: []string{"sdb"}}, want: "only the sum"},
	{name: "totals", text: linux + sarSums, options: Options{Counters: Total}, want: "leave --counters out"},
	{name: "no banner", text: sarSums, want: "date is missing"},
	{name: "no disks", text: linux + sarProcessors, want: "nothing about writes"},
	{name: "day or month", text: replace(linux, "14", "04") + sarSums, want: "--dates"},
	{name: "day first", text: replace(linux, "14", "04") + sarSums, options: Options{Dates: DayFirst},
		want: replace(twoReports, "14T", "03T")},
	{name: "month first", text: replace(linux, "14", "04") + sarSums, options: Options{Dates: MonthFirst},
		want: replace(twoReports, "14T", "04T")},

	{name: "sadf -d", text: sadfDevices, want: twoReports},
	{name: "sadf -dh", text: replace(sadfDevices, "wkB/s", "wkB/s;%util[...]"), want: "without -h"},
	{name: "sadf -pU", want: twoReports, text: "db1\t60\t1931256060\t-\twtps\t2.00\n" +
		"db1\t60\t1931256060\t-\tbwrtn/s\t200.00\ndb1\t60\t1931256120\t-\tbwrtn/s\t1.00\n"},
}

func TestSysstat(t *testing.T) {
	for _, f := range sysstatFiles {
		f.options.Zone = time.UTC
		r, err := Parse([]byte(f.text), f.options)
		if err != nil && !strings.Contains(err.Error(), f.want) || err == nil && describe(r) != f.want {
			t.Errorf("%s: %s, %v; want %s", f.name, describe(r), err, f.want)
		}
	}
}

func TestSysstatCountsOnlyWrites(t *testing.T) {
	for text, want := range map[string]int64{iostatPlain: 0, iostatHuman: 120, linux + sarSums: 120, sadfDevices: 0} {
		if r, err := Parse([]byte(text), Options{Zone: time.UTC}); err != nil || r[0].Writes != want {
			t.Errorf("%q: %v, %v; want %d writes", text, r, err, want)
		}
	}
}
