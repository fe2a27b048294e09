package agent

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A report has the parts that the text of an older release is translated to.
func TestPartsOfAMessage(t *testing.T) {
	const exit = "process 7 exited with status 3"
	const withOutput = exit + "; its last output: starting; port in use"
	x := &resource{}
	ended := Result{Message: exit, LastWords: "starting; port in use", ExitLine: "port in use", Log: "/a.log"}
	refused := Done{Result: Result{Err: "no route"}}
	for a, want := range map[account][2]string{
		x.whyNotOnline(ended):                               {withOutput, "port in use"},
		x.detail(Result{Log: "/a.log"}):                     {"the monitor found it offline"},
		refused.failure(x, Online):                          {"no route"},
		refused.failure(x, Migrate).during("it stays here"): {"no route"},
	} {
		for _, st := range []*v1.ResourceStatus{{Message: a.text}, {Message: "reworded", MessageParts: a.parts()}} {
			if got := accountOf(st); [2]string{got.cause, got.lastLine} != want {
				t.Errorf("%v: %q", st, got)
			}
		}
	}
}
