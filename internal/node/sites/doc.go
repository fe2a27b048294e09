// Package sites is a cluster's side of its dealings with other clusters (docs/design/sites.md). A [Connector] runs on
// the leader. It exchanges heartbeats, drives the tickets of global groups, and moves groups between sites. All that
// outlasts a leader is in the replicated state.
//
// What must never happen:
//
//	G1  a global group is ordered online at two sites, unless a person has taken it over
//	G2  a site tells of a vote that it has not committed
//	G3  a site releases a ticket while one of its nodes may run the group
//	G4  a move neither ends nor says what it waits for
//	G5  a site takes a group over by itself, and lacks a flush that was answered
//	G6  a site has the ticket of a group that no person has stopped, could run the group, and does not
//	G7  a site keeps a group that it can't show to work, while another would take it over after the site's loss
//
// A [Renewer] runs on each node. It renews the tickets that another site could take, and gives guard their deadlines.
package sites
