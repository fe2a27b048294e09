package identity

import (
	"os"
	"strings"
	"time"
)

// ClockVariable names a file with a duration, such as 8760h, by which the clock of certificates runs ahead. Tests live
// through years that way; Linux has no namespace for the time of day.
const ClockVariable = "HOLDFAST_CERTIFICATE_CLOCK"

// Now is the time by which certificates are signed, judged and renewed.
func Now() time.Time { return time.Now().Add(ClockAhead()) }

// ClockAhead is 0 outside of tests.
func ClockAhead() time.Duration {
	path := os.Getenv(ClockVariable)
	if path == "" {
		return 0
	}
	text, _ := os.ReadFile(path) // without a duration, the clock is not ahead
	ahead, _ := time.ParseDuration(strings.TrimSpace(string(text)))
	return ahead
}
