// Package sitedrill starts a copy of a global group at a site that stands by, and reports how that went
// (docs/design/sites.md). clusterd takes snapshots of the group's replicas, and starts a process in namespaces of its
// own. That process builds a sandbox, and brings the copy online with the usual agents.
//
// What must never happen:
//
//	D1  the copy writes a live volume or a file of the node
//	D2  the copy reaches anything outside: no address, no socket, no other device
//	D3  a resource of an unknown type runs in a drill, or a drill passes without one of the group's checks
//	D4  a takeover waits for a drill, or the copy has no limit on its I/O and the report does not say so
//	D5  a drill's processes outlive clusterd, or its snapshots outlive the next drill
package sitedrill
