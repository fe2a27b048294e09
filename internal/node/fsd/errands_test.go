//go:build linux

package fsd

import (
	"encoding/hex"
	"strings"
	"testing"
)

func TestBytesOfErrands(t *testing.T) {
	const numberAndFile = "0100000000000000" + "0200000000000000"
	noSummary := strings.Repeat("00", 20)
	head := func(kind uint32) errandHead { return errandHead{ID: 1, File: 2, Kind: kind} }
	for want, e := range map[string]errand{
		numberAndFile + "04000000" + noSummary + "6162":             {errandHead: head(cacheName), name: "ab"},
		numberAndFile + "05000000" + noSummary + "0300000000000000": {errandHead: head(dropNames), dir: 3},
	} {
		if got := hex.EncodeToString(e.encode()); got != want {
			t.Errorf("%+v has the bytes %s, want %s", e, got, want)
		}
		if got, err := decodeErrand(e.encode()); err != nil || got != e {
			t.Errorf("%+v arrives as %+v: %v", e, got, err)
		}
	}
}
