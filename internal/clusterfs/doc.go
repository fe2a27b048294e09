// Package clusterfs has the words that the parts of the cluster file system share (docs/design/cluster-fs.md).
//
// One node's server mounts XFS. Each node's client presents it through FUSE, and waits through a change of servers.
//
//	server, client  the cores: tokens, locks, recovery
//	locks           ranges of bytes and their owners
//	xfs             the server's disk
//	fusefs, store   the client's FUSE connection, and the memory that outlives its process
//	link, live      the connection between the two, and the runtime of both in a daemon
//	mountdir        where the agent and the daemons of a mount meet
//
// What must never happen:
//
//	FS-A  A read, stat or lookup shows something older than a change that has returned on any node.
//	FS-B  A change that has returned is lost while its node lives, or one that was synced is lost at all.
//	FS-C  A change happens twice, or its repetition overwrites a later one.
//	FS-D  Two owners with a lease hold locks that exclude each other.
//	FS-E  An open file disappears.
//	FS-F  A program gets an error because another node or a daemon has died.
package clusterfs
