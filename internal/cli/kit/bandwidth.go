package kit

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
)

var bitRate = regexp.MustCompile(`^([0-9.]+) ?([kKmMgG]?)(?:bit|bps)$`)

// ParseBandwidth returns the bytes a second of a text such as 200Mbit, 25M or 25MiB/s.
func ParseBandwidth(text string) (int64, error) {
	bare := strings.TrimSuffix(text, "/s")
	if m := bitRate.FindStringSubmatch(bare); m != nil {
		n, err := strconv.ParseFloat(m[1], 64)
		n *= map[string]float64{"": 1, "k": 1e3, "m": 1e6, "g": 1e9}[strings.ToLower(m[2])]
		if err == nil && n < 1e18 {
			return int64(math.Ceil(n / 8)), nil
		}
	} else if n, err := ParseSize(bare); err == nil && !strings.HasSuffix(bare, "b") { // Mb may mean either
		return n, nil
	}
	return 0, errors.New("write bits a second as in 200Mbit, or bytes a second as in 25M")
}

// BandwidthValue is a flag in bytes a second.
type BandwidthValue int64

func (b *BandwidthValue) Type() string   { return "rate" }
func (b *BandwidthValue) String() string { return (*SizeValue)(b).String() }

// Set also takes every size, such as 25mb: these flags have always read that as bytes.
func (b *BandwidthValue) Set(text string) error {
	n, err := ParseBandwidth(text)
	if size, notSize := ParseSize(text); notSize == nil {
		n, err = size, nil
	}
	*b = BandwidthValue(n)
	return err
}
