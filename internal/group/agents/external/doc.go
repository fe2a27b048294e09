// Package external has the agents that are programs: OCF resource agents, the script agents of Veritas Cluster Server,
// and the scripts and services of Serviceguard packages. It also imports their types.
//
//	H6  a companion (the program notify of an agent) runs only while resources of its type are watched; what it
//	    prints causes notices, at most one a second for each resource, and nothing else
package external
