// Package human writes and reads quantities as people do.
package human

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

const sizeUnits = "KMGTPE"

// ParseSize returns the bytes of a text such as 512M, 10GiB or 1.5T.
func ParseSize(text string) (int64, error) {
	number := strings.TrimSuffix(strings.TrimSuffix(strings.ToUpper(text), "B"), "I")
	unit := 1.0
	if n := len(number); n > 0 {
		if i := strings.IndexByte(sizeUnits, number[n-1]); i >= 0 {
			unit, number = math.Pow(1024, float64(i+1)), number[:n-1]
		}
	}
	f, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if err != nil || f < 0 || math.IsNaN(f) || f*unit >= math.MaxInt64 {
		return 0, fmt.Errorf("%q is not a size; write 512M, 10G or 1.5T (powers of 1024)", text)
	}
	return int64(f * unit), nil
}

// Size writes bytes in the unit that makes them short: "10 GiB", "1.5 TiB".
func Size(n int64) string {
	f, i := float64(n), -1
	for ; f >= 1024 && i < len(sizeUnits)-1; i++ {
		f /= 1024
	}
	unit := "B"
	if i >= 0 {
		unit = sizeUnits[i:i+1] + "iB"
	}
	precision := 1
	if f >= 100 || f == math.Trunc(f) {
		precision = 0
	}
	return strconv.FormatFloat(f, 'f', precision, 64) + " " + unit
}

// ExactSize writes a size as a flag takes it, without rounding.
func ExactSize(bytes int64) string {
	unit := ""
	for _, larger := range []string{"K", "M", "G", "T"} {
		if bytes%1024 != 0 {
			break
		}
		bytes, unit = bytes/1024, larger
	}
	return strconv.FormatInt(bytes, 10) + unit
}
