// Package siteplan moves the tiers of a service to another site, in order (docs/tasks/sites-plan.md). [Steps] turns a
// plan into steps, which the replicated state then records. [Next] says what a node does about them, and a [Runner]
// does it through the API of each site.
//
// What must never happen:
//
//	O1  a step begins before the one before it is done, or a person has skipped that
//	O2  a script runs a second time, unless a person says so
//	O3  a plan takes a group over from a site that does not answer
//	O4  a step begins, or a run is done, although a tier is no longer as the earlier steps have left it
//	O5  a run neither ends nor says what it waits for
package siteplan
