package replicacmd

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func TestBandwidthsAndSpans(t *testing.T) {
	for text, want := range map[string]int64{
		"200Mbit": 25e6, "1gbps": 125e6, "1.5Mbit/s": 187500, "25M": 25 << 20, "1MiB/s": 1 << 20, "0": 0, "1bit": 1,
		"200Mb": -1, "200Mb/s": -1, "-1": -1, "fast": -1, "1.2.3Mbit": -1, "": -1,
	} {
		if got, err := kit.ParseBandwidth(text); err != nil != (want < 0) || err == nil && got != want {
			t.Errorf("%q is %d, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		"2d": "2d", "10d": "10d", "2d10h": "2d10h", "1d": "24h", "90s": "1m30s", "0": "0s", "-1s": "", "d": "", "5": "",
		"1d-1h": "", "1.5d": "",
	} {
		if d, err := parseSpan(text); OnlyIf(err == nil, roughly(d)) != want {
			t.Errorf("%q is %v, %v", text, d, err)
		}
	}
}

func TestExplainPromisesNoProtectionThatIsOff(t *testing.T) {
	strict := &v1.ReplicaSettings{Synchronous: new("fail")}
	for want, m := range map[string]*v1.ReplicaMember{
		"writes wait":  {State: "replicating", Synchronous: true},
		"writes go on": {State: "stopped"},
		"but only if":  {State: "disconnected"},
	} {
		m.Settings = strict
		if got := explainCut(m); !strings.Contains(got, want) {
			t.Errorf("%s: %s", m.State, got)
		}
	}
}

// A Secondary can't know what people did at the Primary after the link ended.
func TestExplainPromisesNothingBeyondTheLink(t *testing.T) {
	fitness := &v1.ReplicaFitness{Verdict: "fit", Loss: "unflushed"}
	secondary := &v1.ReplicaInfo{Role: "secondary", Usable: true, Fitness: fitness}
	for _, connected := range []bool{true, false} {
		text := explainLoss(secondary, &v1.ReplicaMember{Connected: connected})
		if !strings.Contains(text, "loses nothing") || strings.Contains(text, "stopped the link") == connected {
			t.Errorf("connected %v: %s", connected, text)
		}
	}
}
