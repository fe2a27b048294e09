// Package target makes devices from tables: extents of disks, concatenated,
// striped, mirrored. It holds no file, clock or goroutine: everything happens in
// the [block.Loop] that it is given.
//
// A [Volume] is what exporters see. Its table is replaced under load: Prepare
// builds the new one and holds I/O, Resume goes on with it or with the old one.
// Its caller keeps the disks open that a table names, and closes them after the
// Resume that ends their use. A table is decided between the two: once it is
// durable that this table counts, and not before.
//
//	V1  A held request is slow; it never fails because a table changes.
//	V2  Between the done of Prepare and Resume no disk has a request of the volume, but for those that it has given back
//	    (B7).
//	V3  A table that is refused has changed nothing.
//
// A mirror keeps copies of one range, its plexes, and on each of them a map of the
// regions that may differ. Why its rules are enough, and what breaks without each:
// docs/design/volumes-data.md. What stands in the maps: docs/formats/volume-maps.md.
//
//	M1  Two reads agree. Where plexes may differ, what was read is durable on all of them before it is returned.
//	M2  Overlapping writes are done one after the other, on all plexes; a read waits for the writes that it overlaps.
//	M3  A region is dirty in every map in force before any plex is written there.
//	M4  A plex that has missed anything takes nothing more, and nothing is acknowledged until a table says DETACHED.
//	M5  A region is forgotten only after a flush of all plexes that began after its last write. After a crash those that
//	    were dirty are in recovery before the first read, by one write that does both.
//	M6  The last whole plex is never given up. What fails on all is an error for its range, which is then made alike.
//	M7  Before a table is decided, the maps of all its ACTIVE plexes say what it needs. A map that can't be read may be
//	    the one that knows most: then everything may differ.
//	M8  What a plex that returns lacks: all that was dirty or in recovery when it left, all that was written since, and
//	    what its own map says.
//	M9  A checksum on the disks may be older than its block only while the block's region is dirty or in recovery. There
//	    a mismatch is no error: the plex that matches is preferred, else any. Elsewhere wrong data is never returned.
//	M10 Where its checksums can't tell, a layer with its own chooses the copy. A scrub overwrites no copy on a guess.
package target
