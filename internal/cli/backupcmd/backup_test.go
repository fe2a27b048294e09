package backupcmd

import (
	"testing"
	"time"
)

func FuzzParseTime(f *testing.F) {
	nine := time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Time{
		"2027-01-04T09:00:00Z":      nine,
		"2027-01-04 9:00 utc":       nine,
		"2027-01-04 10:00:00 +0100": nine,
		"2027-01-04t10:00+01:00\r":  nine,
		"2027/1/4":                  time.Date(2027, 1, 4, 0, 0, 0, 0, time.Local),
		"01/04/2027":                {},
		"2027-02-30":                {},
	} {
		if got, err := parseTime(text); !got.Equal(want) || (err != nil) != want.IsZero() {
			f.Errorf("%q reads as %v (%v)", text, got, err)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := parseTime(text); err == nil && text != "" && got.IsZero() {
			t.Errorf("%q hides nothing", text)
		}
	})
}
