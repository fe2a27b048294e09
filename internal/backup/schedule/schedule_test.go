package schedule

import (
	"reflect"
	"testing"
	"time"
)

// TestOneBackupADay goes through a year whose clocks skip and repeat the hour of the schedule.
func TestOneBackupADay(t *testing.T) {
	start := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	s, backups, drills := &Schedule{At: "02:30", TimeZone: "Europe/Berlin", DrillDays: 7, Since: start}, 0, 0
	for now := start; now.Before(start.AddDate(1, 0, 0)); now = now.Add(30 * time.Minute) {
		if s.IsOld(now) || s.DrillIsOld(now) {
			t.Fatalf("at %v, something is too old: %+v", now, s)
		}
		if !s.IsDue(now) {
			continue
		}
		if s.Good, backups = now, backups+1; s.DrillIsDue(now) {
			s.Drilled, drills = now, drills+1
		}
	}
	if backups != 366 || drills != 53 {
		t.Errorf("a year has %d backups and %d drills", backups, drills)
	}
}

func TestOldAndFutureBackups(t *testing.T) {
	now := time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	for name, s := range map[string]*Schedule{
		"never":        {Since: now.Add(-3 * day)},
		"old":          {Since: now, Good: now.Add(-3 * day)},
		"of next year": {Good: now.AddDate(1, 0, 0)},
		"unreadable":   Of(map[string]string{"backup.to": "/b", TagGood: "yesterday"}),
	} {
		if !s.IsOld(now) || !s.IsDue(now) {
			t.Errorf("a backup that is %s counts", name)
		}
	}
}

func TestTags(t *testing.T) {
	at := time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	s := &Schedule{[]string{"a/b", "a/c"}, "/b", "/k", "/c", "02:00", "UTC", "7d", 100, 7, at, at.UnixMilli() + 1,
		at, "f", at, "d", "e", OtherSite{"s", at, at}}
	if again := Of(s.Tags()); !reflect.DeepEqual(again, s) {
		t.Errorf("it reads again as %+v", again)
	}
	for tag, value := range new(Schedule).Tags() {
		if value != "" {
			t.Errorf("the end of a schedule leaves %s", tag)
		}
	}
}

func FuzzParseAt(f *testing.F) {
	cases := map[string]string{"2:00": "02:00", "2 PM": "14:00", "23:59:00": "23:59", "24:00": "", "2": ""}
	for text, want := range cases {
		if got, _ := ParseAt(text); got != want {
			f.Errorf("%q reads as %q", text, got)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		at, err := ParseAt(text)
		if again, _ := ParseAt(at); err == nil && again != at {
			t.Errorf("%q reads again as %q", at, again)
		}
	})
}
