//go:build linux

// Package keeper keeps what must outlive iod, the data path: descriptors of the
// kernel's sessions with it, and a few bytes about each. It keeps iod and vold
// running, and gives a new iod what the former one has left.
//
// [Run] is the daemon (holdfast volumed), one per run directory, on any host that has
// volumes, with a cluster or without. It does no I/O and holds no state on disk. A
// daemon speaks to it through a [Client].
//
//	K1  One keeper per run directory, one iod and one vold per keeper, also across the keeper's death.
//	K2  A new iod gets the items only after the former one has ended: its process, with all threads.
//	K3  Whatever the keeper has, the daemon that gave it has too. So either may die and I/O goes on; when both are
//	    dead, the kernel fails the I/O of the devices, and nothing hangs.
//	K4  The end for good (SIGINT) ends vold and iod, in this order, and then closes the descriptors: who still waits for
//	    I/O gets an error.
//	K5  SIGTERM ends a process that has a successor. The keeper leaves vold and iod running, and the next one starts those
//	    anew that run an older program; iod leaves its block devices to the next iod, and nobody gets an error.
//	K6  If the older iod can't be drained, or would start the older program again, neither daemon is replaced, and
//	    R/volumed.refusal says why.
//
// Files in the run directory R: R/volumed.lock, R/volumed.sock, R/iod.lock, R/vold.lock.
package keeper
