// Package diskgroup decides about disk groups: which configuration counts, who may
// import it, what a transaction changes and when it is decided. It reads and
// writes no disk: its caller does (package disks), and tells it what came of that.
//
// [Judge] makes findings of what stands on disks. [Finding.Plan] says whether a host may import
// a group, and why not. A [Machine] carries that out, and is the imported group from then on:
// it returns work for disks ([IO]) and is told of each result. Its caller owes it that
//
//   - a disk does one IO after the other, and a write that was reported as done is durable;
//   - the machine is used by one goroutine at a time;
//   - Expire is called when a step has lasted too long, or a disk that hangs stops everybody.
//
// What holds; docs/design/diskgroups.md has the argument, and the schedules that break simpler rules:
//
//	G1  A configuration is decided when more than half of the copies that decide about it hold it. These are the copies
//	    that the one before named. It is found by every import from then on, unless that is forced.
//	G2  A copy holds what it was given last, whole, until it has the next one whole.
//	G3  An importer has an epoch of its own, which a majority has promised in their headers before anything is
//	    written under it. Of two configurations of one lineage the one with the higher (epoch, generation) counts.
//	G4  What an import finds is decided anew, under its epoch, before the group is used.
//	G5  With fewer than a majority nothing is imported. Force begins a new lineage, and so does choosing a side.
//	G6  Nothing is written to a disk whose header is not as this host has last seen or written it.
//	G7  A disk names its group before a configuration names the disk, and until a majority of the new copies know that it is out.
//	G8  A configuration that a commit did not get decided is never decided later, unless the outcome was unknown.
//	G9  A disk that goes from one group to another names one of the two at all times.
//	G10 A header grows after the configuration that says so is decided, and only if its device is that large.
package diskgroup
