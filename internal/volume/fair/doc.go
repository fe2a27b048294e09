// Package fair shares disks among the volumes of a loop.
//
// A disk serves requests roughly in the order of their arrival. So a volume that keeps 32 MiB at the disk makes each
// small request of its neighbours wait for 32 MiB. This package keeps such a backlog in front of the disk, where others
// can pass it. docs/design/fairness.md has the reasons.
//
//	Q1  The requests of a disk's only user go straight to the disk. So do those of its logs and its cache.
//	Q2  A volume gives way if it has had more than its share, or if a volume of higher priority uses the disk. Copies
//	    and scrubs give way to all users.
//	Q3  Those who give way send small pieces. Together they have no more at the disk than it serves without a queue.
//	    They take turns by priority.
//	Q4  No request waits here much longer than [longestWait], whatever the disk does. A flush never waits.
//	Q5  Nothing waits here for a volume that is in a hurry, as when its table changes.
package fair
