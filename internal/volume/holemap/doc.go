// Package holemap gives any disk holes, as a sparse file has them.
//
// A map on the disk has a bit for each chunk. A chunk that is a hole reads as zeroes, whatever the disk holds there. So
// zeroing costs one write of the map, and copies can pass over what was never written. docs/design/holes.md has the
// argument, and docs/formats/volume-holemap.md the bytes.
//
//	H1  A chunk stops being a hole only after all of it is durable on the disk: the write, and zeroes around it.
//	H2  No write or zeroing ends before the map on the disk durably says what the map in memory says of its chunks.
//	H3  The disk is told to discard a chunk only while that is durably a hole.
//	H4  What was read is durable after the next flush, also if a write of the map has failed before.
//	H5  Where neither copy of the map can be read, requests fail. Nothing is guessed.
package holemap
