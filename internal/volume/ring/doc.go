// Package ring runs a [block.Loop] on the machine: one goroutine on a thread of
// its own that waits in one io_uring for disks, sockets and timers, and does all
// work of its volumes. Where the kernel has no io_uring for us, goroutines with
// plain system calls do the same, slower.
//
// What callers owe it:
//
//   - Methods of [Loop], [Disk] and [Stream] are called from within the loop, aside from those that say otherwise;
//     [Loop.Do] and [Loop.Call] bring a function there. Nothing in the loop may block.
//   - What was received into, and what is being sent, stays untouched until the answer.
//
// Invariants:
//
//	R1  Memory that the kernel may still read or write is never given to anyone else: a request is completed, a
//	    stream answers, when the system call has ended, however long that takes. A request that is given back before, because
//	    its disk hangs, gets other memory below its addresses first.
//	R2  A disk's lock and its requests share one open file description, which nobody else has. So the lock lasts
//	    until the last write has ended, even that of a killed process.
//	R3  Flushes cover what was completed before they were submitted: one that arrives while another is on its way
//	    waits for the next system call if a write has been completed since. If a flush fails that nobody had asked
//	    for, the next flush fails. So do all other requests until then, or until a write has got that error.
//	R4  An idle loop sleeps in the kernel. It looks busily for events only while that finds some, and never longer
//	    than [Options.Spin] at a time. It lets clients finish before it serves them only while that does more at once.
//	R5  Requests allocate nothing; the memory of their data is locked.
//	R6  The loop does not wait for new memory: another goroutine gets it. Clients wait meanwhile, and who can't wait
//	    gets a spare region. The loop maps memory itself only if that is used up, too.
//	R7  The loop makes no call that waits for the server of a FUSE file system.
//	R8  The loop never sleeps while a job waits that no worker has begun.
package ring
