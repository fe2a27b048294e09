package manager

import (
	"fmt"
	"time"
)

// minuteOf the day.
func minuteOf(text string) (uint32, error) {
	t, err := time.Parse("15:04", text)
	if err != nil && text != "24:00" {
		return 0, invalid("%q is not a time of day: write HH:MM", text)
	}
	return uint32(t.Hour()*60 + t.Minute()), nil
}

// clock is a minute of the day as HH:MM.
func clock(minute uint32) string { return fmt.Sprintf("%02d:%02d", minute/60, minute%60) }
