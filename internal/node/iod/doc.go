// Package iod is the data path of a node: one process that holds disks, serves
// volumes by the tables that vold compiles, and presents them. It knows no policy.
//
// It runs up to one [ring.Loop] for each processor. A loop with its disk groups is a shard, and shards share no disk
// and no volume. Calls over the socket run in goroutines that bring a function to a loop and wait for its answer.
//
//	I1  Nothing acknowledged depends on who asked: vold may die at any time, and I/O goes on. Only what needs its
//	    decision waits for it: a volume that is held, no longer than its limit and than vold lives, and a write whose plex has failed.
//	I2  A disk is used once it is locked and its header says that it is the one that was meant; so nothing is
//	    written before the last write of a killed predecessor has ended.
//	I3  The tables of one Prepare are all ready, or none is, and all volumes go on with their old ones.
//	I4  A stop flushes all volumes and notes that their copies are alike. What still waits then fails, so that no
//	    process stays in the kernel for ever; with a successor (SIGTERM) it waits for that one instead.
//	I5  Whoever waits for a disk, or for a volume that is attached or detached, holds up nobody else.
//	I6  Only root, or the user that runs iod, reaches the socket.
//	I7  When another host has taken a disk group, its disks get nothing more from here within a second, whether vold lives or not.
//	I8  When the lease of this node is over, all that volumes of its cluster have here ends within seconds, also what a former iod has left, and
//	    whether vold lives or not: a process that waits for I/O could not be killed, and the node not come back.
package iod
