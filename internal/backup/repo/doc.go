// Package repo makes, reads, verifies and prunes the backups in a repository. Any number of processes may do that at
// once, and each may pause or die between two calls of the store. None takes a lock, and no time-out guards data.
//
// A backup is in one of these states:
//
//	sending     it has packs, and no manifest
//	unfinished  it has a manifest, which keeps its packs. No list shows it
//	complete    it also has its record in complete/
//	damaged     it is complete, and something that it needs is known to be bad or missing
//
// What must never happen:
//
//	K1  a backup depends on another manifest
//	K2  a backup has other bytes than its source, or zeroes for what could not be read
//	K3  a manifest is written before its packs are durable, or a name of a pack, manifest or mark is written twice
//	K4  something leaves the machine unencrypted, or is believed without the repository's secret
//	K5  pruning deletes a pack of a complete backup, or the newest good backup of a series
//	K6  a new backup relies on a pack that is known to be bad
//	K7  a backup needs the right to delete, or an object of a new backup has a shorter lock than the repository's
//
// The argument is in docs/design/backups.md, and the bytes are in docs/formats/backups.md.
package repo
