// Package volumes puts a disk group that nodes share on the machines of the simulated cluster.
//
// All that decides is the product's own code: guard, engine and raft with the group's record in their log; each node's
// manager, with its commands, imports and commits on disks of the real format; each node's data path, with mirrors,
// gates and the protocol between nodes. This package supplies processes, connections, disks, and people.
//
// # Faults
//
// Beside those of package sim:
//
//	volume-iod N for D     the data path is killed, and restarts after so long
//	volume-vold N for D    vold is
//	volume-stall N for D   vold does not get the processor, and goes on after so long
//	volume-disk N for D    reads and writes of the node's disk fail
//	volume-refuse N for D  only writes fail
//	volume-hang N for D    the disk does not answer, and does later what it was asked for
//	volume-slow N for D    some of its requests take up to 2 s
//	volume-blink N for D   it is gone, and returns as another device
//	volume-late N for D    it is missing for so long after the machine's next start
//	volume-old N for D     after so long it is replaced by a copy of what it holds now
//	volume-reset N         all connections of the data path break
//	volume-views N for D   after so long clusterd briefly shows the view and the record of now again
//	volume-master N        a person hands the group over to the node
//	volume-give N          the same, with the command typed at the master
//	volume-agent N         an agent imports the group there
//	volume-relayout N      a person gives the volume any other layout
//	volume-reverse N       a person turns that around
//	volume-evacuate N      a person moves the volume off the node's disk
//	volume-tiers N         a person gives the volume the other tier, by a policy
//	volume-scrub N         a person starts a scrub
//
// A machine that loses its power loses any writes that were not flushed.
//
// # Never
//
//	V1  a block is no register: an acknowledged write is lost while a copy has it, or old data are read. Where one
//	    node writes alone, what it had not flushed may go with that node, or with the only disk.
//	V2  a write of an import reaches a disk that a later import of another host has used
//	V3  a former master acknowledges a write that it was asked for after another one had begun to serve
//	V4  after everything is healed a copy stays away or differs, or a user gets only errors or no answer
//	V5  a volume is shown as healthy, and its copies differ
//	V6  a disk is blamed that has never answered with an error
//	V7  an agent's call fails before its deadline, for a cause that can pass
//	V8  processes wait for a volume 10 s after the end of their node's lease
//	V9  a manager repeats something without a pause
//	V10 a snapshot shows what no power cut at its moment could have left, or changes by itself. With
//	    Options.Snapshots a person takes, refreshes, restores and deletes them; in the end nothing may be left of them.
//
// Nodes that share a volume keep out of each other's way, block by block, as cluster file systems do.
package volumes
