package turns

import (
	"testing"
	"time"
)

func TestOneTurnADayThroughSummerTime(t *testing.T) {
	for _, name := range []string{"Europe/Berlin", "America/New_York", "Australia/Lord_Howe", ""} {
		zone, _ := time.LoadLocation(name)
		for days, want := range map[time.Duration]int{1: 364, 7: 52} {
			s := Schedule{Every: days * Day, At: "02:15", TimeZone: name}
			last, count, odd := time.Date(2027, 1, 1, 15, 0, 0, 0, zone), 0, 0
			for now := last; now.Year() == 2027; now = now.Add(45 * time.Minute) {
				turn, due := s.Due(last, now)
				if !due {
					continue
				}
				if last, count = turn, count+1; turn.Format(clockLayout) != s.At || now.Sub(turn) > time.Hour {
					odd++
				}
			}
			if count != want || odd > 1 { // one night has no 02:15
				t.Errorf("%s: %d turns, %d at another time", s.When(), count, odd)
			}
		}
	}
}

func TestCheck(t *testing.T) {
	for s, good := range map[Schedule]bool{
		{Every: Day, Keep: 1, At: "2:30", TimeZone: "Asia/Tokyo"}: true,
		{Every: Day, Keep: 1, At: "2:30", TimeZone: "Local"}:      false,
		{Every: Day, Keep: 1, At: "25:00"}:                        false,
		{Every: Day, Keep: 1, TimeZone: "UTC"}:                    false,
		{Every: time.Hour, Keep: 1, At: "02:30"}:                  false,
		{Every: time.Hour}:                                        false,
	} {
		if err := s.Check(); (err == nil) != good {
			t.Errorf("%+v: %v", s, err)
		}
	}
}
