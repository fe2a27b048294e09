// Package ticket decides which of several clusters may serve a global group. A ticket is one Paxos register whose
// voters are the clusters, called sites here, and arbiters. docs/design/tickets.md gives the rules T1 to T14.
//
//   - A [Voter] answers for an arbiter.
//   - A [Site] runs on a cluster's leader. It votes too, and it takes, pins and releases the ticket.
//   - A [Lease] runs on each node that serves, and says until when the node may do so.
//
// What must never happen, unless a person has forced the ticket:
//
//	K1  two sites serve at one time
//	K2  two sites get the same term
//	K3  a site gets the ticket and lacks a flush that was answered, unless a person has accepted that loss
//	K4  a site stops only because arbiters are away
//
// Nobody here opens a connection or reads a clock, and no time is compared with that of another machine.
package ticket
