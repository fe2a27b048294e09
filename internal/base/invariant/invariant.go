// Package invariant stops a process whose memory contradicts a rule of its code, before that reaches a disk. The next
// start reads the disks again, as after any crash.
//
// The caller checks only what its own code guarantees. What a disk, a peer or a person supplies gets an error.
package invariant

import "fmt"

// Thorough turns on the checks that cost more than the work that they check. Tests and simulators set it before they
// start.
var Thorough bool

// Check panics if a rule does not hold. It allocates nothing, so requests may call it.
func Check(holds bool, rule string) {
	if !holds {
		Broken("%s", rule)
	}
}

// Broken panics with the rule that does not hold, and the facts.
func Broken(format string, args ...any) {
	panic("broken invariant: " + fmt.Sprintf(format, args...))
}
