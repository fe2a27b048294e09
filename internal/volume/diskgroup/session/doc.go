// Package session carries out what package diskgroup decides: it finds disks by what stands on them, never by name,
// orders the steps of an import or a commit, and gives each step its time limit. It runs in fibers and touches no
// device: [Devices] and [Cluster] do, on a machine or in the simulator.
//
//	set := session.New(options)
//	group, err := set.Import(ctx, set.Scan(ctx), "data", diskgroup.ImportOptions{Cause: cause})
//	err = group.Commit(ctx, next, cause)
//	err = group.Deport(ctx, session.DeportOptions{Cause: cause})
//
// Commit returns nil when the new configuration is decided: it stands on a majority of the copies and every later
// import finds it. Otherwise the error says which of these it is:
//
//	diskgroup.ErrUndecided  nothing has changed; as with refusals, which come before anything is written
//	diskgroup.ErrUnknown    either may be found after a restart: hold what depends on it, and commit again
//	diskgroup.ErrTaken      another host has the group: stop all I/O on it
//
// What holds:
//
//	S1  A disk that hangs costs one time limit. After that nobody waits for it until it has answered.
//	S2  A disk rejoins its group only as it was read after the last write to it had ended.
//	S3  A group never works on an older version of the cluster's record than it has seen.
package session
