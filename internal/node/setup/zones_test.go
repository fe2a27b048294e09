package setup

import (
	"strings"
	"testing"
)

func TestInterviewAsksForZonesInACloud(t *testing.T) {
	begin := "shop\nn1 n2\n10.0.1.1\n10.0.1.2\n" + arbiterToken() + "\n"
	for answers, want := range map[string]struct {
		zones   int
		warning string
	}{
		"\n":                          {0, ""},
		"a\nb\nc\n":                   {3, ""},
		"a b\nshop\na\n\nb\nb\n":      {2, "the loss of zone b would stop all groups"},
		"eu-west-1a\nnone\nus-east\n": {2, "the zone of n2 is not known"},
	} {
		var out strings.Builder
		v := interview(begin+answers, &out)
		v.inCloud = true
		d, err := v.NewCluster(t.Context())
		if err != nil {
			t.Fatalf("%q: %v\n%s", answers, err, &out)
		}
		p, warnings := planOf(t, d), ""
		(&preflight{Plan: p, report: func(f Finding) { warnings += f.Text }}).zones()
		if len(p.Zones()) != want.zones || !strings.HasPrefix(warnings, want.warning) ||
			(warnings == "") != (want.warning == "") {
			t.Errorf("%q: zones %v, warnings %q", answers, p.Zones(), warnings)
		}
	}
}

func TestPipedAnswersMeetNoQuestionAboutZones(t *testing.T) {
	var out strings.Builder
	v := NewInterview(strings.NewReader("shop\nn1 n2\n10.0.1.1\n10.0.1.2\nnone\nyes\n"), &out, false)
	v.inCloud = true
	if _, err := v.NewCluster(t.Context()); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	if yes, err := v.Confirm(t.Context(), "Go on?"); !yes || err != nil {
		t.Errorf("the last answer is gone: %v\n%s", err, &out)
	}
}
