// Package replica copies the writes of a set of volumes to other sites, in their order. It holds no file, socket,
// clock or thread: everything happens in the [block.Loop] that it is given.
//
// A replica is a layer above its volumes. The Primary appends writes to its log in batches, acknowledges them, and
// applies them to the volumes in the background. A Secondary appends the same batches to its own log and applies them.
// Each member notes in a change map at which offset of the log each region last changed. So a member that lacks more
// than the log has, or has another history, gets the regions that differ in a pass. The listed members are the
// synchronous ones, for which flushes wait. The reasons are in docs/design/replication.md, the bytes in
// docs/formats/replica-log.md and docs/formats/replica-link.md.
//
//	L1  Writes take effect in the order of the log, on every member.
//	L2  A volume gets a write only when the log durably has it. A read also sees the writes that only the log has.
//	L3  The Primary acknowledges a write when the log's disk has that write and all earlier ones. Each start of a
//	    Primary begins an epoch.
//	L4  The Primary answers a flush when its own log, and that of each listed member, is durable up to the flush.
//	L5  A Secondary applies only what the Primary has called durable.
//	L6  A member that takes over keeps its whole log, even the part that the old Primary has not called durable.
//	L7  Writes, messages and configurations travel in one stream. Snapshots are taken between two batches.
//	L8  A slow or broken link does not delay the application, unless a protection asks for that. The change map names
//	    every region that has changed.
//	L9  A Secondary keeps its old state in snapshots before a pass overwrites anything.
//	L10 The old Primary durably refuses writes before it offers its role. It takes the role back only after the other
//	    member has durably refused the offer.
//	L11 A Primary refuses writes once it hears of a term that succeeds its own. Snapshots keep the writes that only it
//	    has. If neither of two terms succeeds the other, a person decides.
//	L12 The Primary durably takes a member off the list before it answers a flush without that member. A migration hands
//	    the list to the new Primary.
//	L13 A member repairs a block from another member only if a checksum or a position in the log proves the data right.
//	L14 [Judge] alone says whether a member can take the role. Only a person's force overrules it.
//	L15 The Primary answers no flush without a member that a ticket may list, or without its bunker.
//
// bunker.go and replay.go have the rules B1 to B4 for members that keep only the log, and election.go the rules E1 and
// E2 for provisional takeovers.
//
// These packages have its parts. Each reaches the replica only through interfaces, its own or those of package parts.
// parts.go connects most of them.
//
//	logformat     headers, batches, the change map and histories, with their bytes
//	journal       the open log, which alone moves its offsets
//	rounds        the writes from the log to the volumes: L1
//	reading       reads that also see the log: L2
//	adding        the content of added and grown volumes
//	messaging     in-band messages, which wait in package inbox: L7
//	needs         what the volume manager is to do: L9
//	terms         which Primary succeeds which: L11
//	mending       the repair of the blocks that package badblocks lists: L13
//	examining     tests of the disks, before a member takes the role
//	flaws         what is wrong with a copy: L14
//	pledge        the members that a ticket may list: L15
//	writefailure  a Secondary whose disks take no writes
//	rescue        the way from a Primary's failed log to a new one
//
// The caller adds every volume to the [Host], applies their tables, connects members, and meets each replica's need.
package replica
