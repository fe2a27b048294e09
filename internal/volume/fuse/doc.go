//go:build linux

// Package fuse presents a volume as the one file of a FUSE file system, for a
// loop device on top, and goes on with the same session after iod was killed.
//
// [Mount] makes the file system, without a place in any directory: it lives as
// long as somebody has its file open. A [Session] serves it from within the
// loop of the volume. Its state is the descriptor of the kernel's connection
// and a [State] that never changes, so whoever holds both can go on: all nodes and
// handles have fixed numbers, the answer to INIT follows from this package alone, and
// what a killed server had taken and not answered comes again: from the kernel since Linux 6.9, else from a [Journal].
//
// The protocol is the kernel's, version 7.40 and older ones.
//
//	F1  Each request is answered once by each session that has read it, after the device has completed it.
//	F2  FSYNC is answered after a Flush of the device; closing the file flushes nothing.
//	F3  A resumed session asks for the unanswered requests before it reads anything, so it never
//	    gets a request twice.
//	F4  A request that can't come again fails: nobody waits for a server that has ended.
//
// What the caller owes: when a session is resumed, the process that had it has
// ended, and so has every write that it had given to a disk. The kernel repeats
// these writes; an old copy that was still on its way could land on newer data.
//
// A process must not open the file that it serves, nor the device on top: its
// threads would wait for an answer that only they can give, and a process that
// is killed while it waits like that never ends.
package fuse
