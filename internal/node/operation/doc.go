// Package operation plans, records and carries out changes of several steps (docs/design/operations.md). It is a core:
// calls, time and records pass [World] and [Store]. Package runhost drives it, and package kinds lists what it runs.
//
//	O1  a plan changes nothing, and is the dry run
//	O2  a step is recorded before it begins, and only by the run's newest attempt
//	O3  no step runs under a risk that a person has not accepted
//	O4  a run that was interrupted plans again, and loses its consent if it has stood still
//	O5  every run ends, with success or a reason
package operation
