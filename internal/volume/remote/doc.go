// Package remote lets the nodes of a cluster use each other's disks, and sees to it
// that only one import of a disk group writes to a disk.
//
// Every node serves its disks to the others as NBD over TLS; [Disk] is the other end, a device like one of
// this machine. A [Gate] stands before each disk that is served, for local users as well. An import of a group has an
// epoch, higher than all before it, and states it when it opens a disk.
//
//	F1  A disk is used by the host whose import has the highest epoch that has opened it. Requests of others are refused from then on, and
//	    the first request of the new one begins when none of theirs is on its way any more.
//	F2  The epoch outlives the server: an import writes it into the disk's header before it relies on the disk, and
//	    whoever serves the disk anew begins with what stands there.
//	F3  A node whose connection was cut asks again what has no answer. Its former connection counts as another user that must have ended: an
//	    old write never lands on a newer one.
//	F4  A server whose machine was restarted is another one: what it had acknowledged and not flushed may be lost.
//
// The node that has imported a shared group, its master, serves the group's volumes to the others in the same way; [Volume] is the other
// end, and follows its group from master to master.
//
//	F5  A volume is used by the nodes that its master names, each through one connection. The requests of one that is no longer named have
//	    ended before any other request begins.
//	F6  What a master had acknowledged and not flushed is repeated to the next one, in its order, before anything else. Where several
//	    nodes write, each write is durable before it is acknowledged, and nothing has to be repeated. While the
//	    disks refuse the repeated writes, all requests fail, and each tries them again.
//	F7  A request fails for the volume's own reasons only: for want of a master it waits.
//	F8  What a master has read is answered only if its node's lease lasts after the reading. Another one acknowledges writes only when
//	    that lease has ended: a master that was paused, and wakes, answers nothing old.
//	F9  A node that stands by reads, and its writes wait. It becomes the writer in the change that removes the
//	    last one.
//
// [OpenURI] is for disks that some other NBD server has for this machine alone: nobody there knows of imports.
//
//	F10 A connection to such a server is noted durably before it writes. Once nobody uses it, the disk is not used until
//	    its writes are known to have ended: see [Notes].
package remote
