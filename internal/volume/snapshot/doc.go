// Package snapshot is the layer above a volume's targets that keeps its earlier states and knows what has changed. It
// holds no file, clock or thread: everything happens in the [block.Loop] that it is given.
//
// A source is a volume that has snapshots, a moment is the instant of one, and a block's home is its place in the
// source. A source takes the first write to a block after a moment into its log. Its mover saves the old block in a
// cache, and then writes the new one home. A view presents a moment as a volume. A fill makes one volume read as
// another while it copies: that is a full-sized snapshot, a refresh or a restore. The reasons are in
// docs/design/snapshots.md, the bytes in docs/formats/snapshots.md.
//
//	S1  The layer takes a moment while all its sources are held and flushed, with no request under way and an empty log.
//	S2  A moment is durable before vold decides it, and survives an abort. A moment that a table names and the log does
//	    not know is broken.
//	S3  A home is overwritten only after its old block is durable in the cache.
//	S4  A view trusts a block that it has read at home only if the cache still lacks that block after the read.
//	S5  A source never fails because of its cache, and waits for it only for a limited time. Before the source
//	    overwrites a block that is not saved, its log durably says that the moments are broken.
//	S6  A source acknowledges a write when the disks have it. While a replay of the log would write a block again, all
//	    writes to that block go through the log.
//	S7  The change map names a region durably before its home is written. A damaged map says "changed".
//	S8  The cache reuses a page only when the page is durably free, and no reader still uses it.
//	S9  A region leaves the plan of a fill after its copy is flushed, and before any user writes there.
//	S10 A table describes the wanted state. After a crash, the process that serves it next finishes the work.
//	S11 The caller keeps a source, its log and its cache in one disk group, so that one fence covers them.
//	S12 If a cache or a log lies on a mirror, the layer's checksums decide which copy is right.
//	S13 A cache shrinks only to its goal, and only when it uses no page beyond the goal. It allocates none there.
//	S14 After a read of a snapshot has failed, the snapshot is not ready until that range has been read. [Judge] alone
//	    says whether a snapshot is ready.
//	S15 A table may take the log from an idle source while requests are under way. None of them fails for that.
//
// The caller adds every volume to the [Set], and has each table checked before it is decided and applied afterwards.
package snapshot
