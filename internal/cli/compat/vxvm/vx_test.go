package vxvm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

func TestVxstatShowsIntervals(t *testing.T) {
	o := &vxCounted{kind: "vol", name: "web"}
	for _, c := range [][2]int64{{10, 10}, {14, 4}, {3, 3}} { // iod restarts before the last one
		line := o.advance(&iodpb.Counters{Reads: c[0], ReadBytes: c[0] * 512, ReadTime: c[0] * 250})
		want := fmt.Sprintf("vol web %d 0 %[1]d 0 0.25 0.00", c[1])
		if got := strings.Join(strings.Fields(line), " "); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func FuzzVeritasArguments(f *testing.F) {
	f.Add("make web 10g ncol=+2 layout=stripe,mirror !left")
	f.Add("growto  9999999999t = ncol=")
	f.Fuzz(func(t *testing.T, line string) {
		args := strings.Split(line, " ")
		for _, arg := range args {
			if n, err := vxBytes(arg); err == nil && (n <= 0 || n%vxSector != 0) {
				t.Errorf("%q is %d bytes", arg, n)
			}
		}
		for _, form := range vxassist().Forms {
			var x vxCall
			if meant, fault := x.match(form.Synopsis, args); !meant || fault != "" {
				continue
			}
			if len(parseSynopsis(form.Synopsis).verbs)+len(x.operands)+len(x.attributes) != len(args) {
				t.Errorf("%s ignores a part of %q", form.Synopsis, line)
			}
			_, _ = x.rules(x.operands, nil)
		}
	})
}
