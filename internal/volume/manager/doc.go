// Package manager is what vold decides: which disk groups this node imports, what iod serves of them, which copies
// are in service, and what people are shown. It runs in fibers (package fiber), reads no clock and opens nothing:
// its [Config] does that. vold and the simulator of volumes run the same code, commands included.
//
// News only wakes the manager. It then asks iod, the disks and the cluster how things stand, and acts on the
// difference to what was decided. So news that comes early, twice or never changes no outcome.
//
// # Parts
//
// This package is the core: disks, groups, volumes, changes, iod and the cluster. To learn it, read manager.go,
// group.go, change.go and align.go. Its commands are mostly in cmd_*.go. Its tests drive whole managers with all parts.
//
// These parts keep their own state, and reach the core only through interfaces. Package core declares those of the
// first three, and parts.go connects them. The others declare their own.
//
//	replication   sites, members, roles, repairs, verification
//	snapshotting  snapshots, caches, schedules, restores, diffs
//	freezing      file systems that are kept still: V19
//	zeroing       new space: V20
//	tiering       moves between fast and slow disks
//	scrub         checks of all copies
//	writeload     the record of how much is written
//	unlocking     the keys of encrypted volumes on this node
//
// These packages serve all, and know no imported group.
//
//	calls       commands, errors, time limits and retries
//	records     edits of a group's records, and questions about them
//	rehearsal   dry runs: V21
//	torn        the mark of a volume that may mix older and newer blocks
//	gueststate  the volume with a guest's UEFI variables and TPM
//	trust       the keys and tokens of sites
//
// # Invariants
//
//	V1   A change holds the I/O that it touches, is decided on the disks, and only then takes effect: prepare at iod,
//	     commit, resume. What is not decided leaves nothing behind.
//	V2   A group has one change at a time. A command first gives iod what earlier changes have decided.
//	V3   vold keeps nothing that disks and iod do not have. It may be killed at any moment, and I/O does not notice.
//	V4   A write that a copy has missed waits in iod until the loss is on the disks, however long vold takes.
//	V5   Nothing is dropped. iod keeps what waits for a decision, and each pass over a group asks for all of it.
//	V6   The newest counts: views by epoch, records by version and generation, open disks by iod's incarnation.
//	V7   Every call has a time limit. What is still owed is tried again for ever, and reported.
//	V8   A transient error is waited out: until a second before the caller's deadline, or for 5 s without one.
//	V9   A volume is healthy only if iod serves the decided table, every plex is ACTIVE and lacks nothing, and
//	     nothing waits for a decision. Lists wait, within V8's limit, for a change that would show a volume as failed.
//	V10  A copy gains by proof only. It returns while iod serves its mirror without it, after its disk has taken a
//	     write, and becomes ACTIVE when iod reports it complete. An ACTIVE copy that lacks data is RETURNING.
//	     A map that could not be written counts again only after a running mirror has written all of it.
//	V11  Blame comes last. A plex that fails becomes STALE. Its disk is failing when it has answered with errors
//	     three times, and was there all the time.
//	V12  The end of the lease ends all shared groups here, and all use of other nodes' volumes.
//	V13  A bad disk is alone. No decision that I/O waits for waits for a disk to be scanned or opened.
//	V14  A log is in force before its volume's first moment, and stays until a table without it is. Records name all
//	     unfinished work on snapshots, so any master ends it.
//	V15  Nobody keeps a volume open while it gets other content: all ways to it end before, and return after.
//	V16  Another site proves its key. A stranger may only pair, with a token that works once. A paired site may enlist
//	     this one in a replica; the members of a replica reach only that. Nothing shows the site's private key.
//	V17  Only the Primary changes a replica's configuration. The others take it from the log.
//	V18  A new Secondary sleeps until the Primary's records have it. If they never do, it undoes what it has made.
//	V19  File systems are frozen before the change that takes their snapshots, and each node thaws by itself at a
//	     limit. A role is handed over only while no file system is mounted on its volumes.
//	V20  Space is zeroed before a volume gets it, also if another site is to fill it. The exceptions: a person does
//	     without that, nobody can read more of it than was written, or it is a further copy of a mirror. vold
//	     remembers zeroed free space only in memory, and until a change or a discard takes it.
//	V21  A rehearsal runs the command's own checks, and writes nothing to a disk, to iod or to another machine. It is a
//	     request of its own type, so an older release refuses it.
//	V22  A deleted volume leaves the records before anything writes to its space or discards it. It returns only from
//	     the records, and only if each import since has kept this rule.
//	V23  Only the node that presents a volume needs its key. A locked volume is served to other nodes and sites all
//	     the same, and blames no disk. No change and no decision waits for a key command.
//	V24  A way to unlock gets into the records only after this node and those with the group's disks have tried it.
//	V25  Every member of a replica with an encrypted volume has level 4. Each that has volumes has wrapped the key
//	     before the configuration names the volume or the member.
package manager
