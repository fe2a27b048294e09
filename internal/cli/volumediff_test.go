package cli

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

func TestDiffStream(t *testing.T) {
	const high = "\x00\x00\x00\x00\x00\x00\x00"
	const want = "rbd diff v1\n" + "s\x08" + high +
		"w\x01" + high + "\x02" + high + "bc" + "z\x04" + high + "\x03" + high + "e"
	var out strings.Builder
	a := &app{Streams: Streams{Out: &out}}
	m := &v1.DiffSnapshotsResponse{Size: 8, Ranges: []*v1.ChangedRange{{Offset: 1, Length: 2}, {Offset: 4, Length: 3}}}
	if err := a.streamDiff(t.Context(), m, strings.NewReader("abcd\x00\x00\x00h")); err != nil || out.String() != want {
		t.Errorf("%q, %v", out.String(), err)
	}
	out.Reset()
	if a.streamDiff(t.Context(), m, strings.NewReader("abcd")) == nil || strings.HasSuffix(out.String(), "e") {
		t.Errorf("the stream of a snapshot that can't be read looks complete: %q", out.String())
	}
}
