package kit

import (
	"cmp"
	"fmt"
	"io"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// WritePromises shows the evidence that does not hold, or all.
func WritePromises(w io.Writer, promises []*v1.Promise, all bool, width int) {
	fmt.Fprintln(w, "\nPromises")
	if len(promises) == 0 {
		fmt.Fprintln(w, "  none: the node knows no members, or runs an older release")
	}
	for _, p := range promises {
		fmt.Fprintf(w, "  %s: %s\n", Word(p.GetState()), p.GetMessage())
		for _, e := range p.GetEvidence() {
			if all || e.GetState() != v1.Assurance_ASSURANCE_HOLDS {
				line := e.GetCode() + " (" + Word(e.GetState()) + "): " + cmp.Or(e.GetWhy(), e.GetMessage())
				fmt.Fprintf(w, "    %s\n", Wrap(line, width-4))
			}
		}
	}
}
