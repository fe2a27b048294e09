// Package states names the states and roles that the API gives as strings. Scripts and other releases rely on the
// values.
package states

// Roles of a site in a replica.
const (
	RolePrimary   = "primary"
	RoleSecondary = "secondary"
	RoleUnknown   = "unknown"
)

// States of a replica at one site.
const (
	ReplicaOK       = "ok"
	ReplicaDegraded = "degraded"
	ReplicaFailed   = "failed"
	ReplicaStarting = "starting"
	ReplicaCreating = "creating"
	ReplicaDeleting = "deleting"
)

// States of the link to another member of a replica.
const (
	LinkUnknown         = "unknown"
	LinkDisconnected    = "disconnected"
	LinkIdle            = "idle"
	LinkReplicating     = "replicating"
	LinkResynchronising = "resynchronising"
	LinkPaused          = "paused"
	LinkStopped         = "stopped"
	LinkStale           = "stale"
	LinkConflict        = "conflict"
)

// States of a replica's verification.
const (
	VerifyRunning   = "running"
	VerifyEqual     = "equal"
	VerifyDifferent = "different"
	VerifyFailed    = "failed"
)

// Roles of a volume. An ordinary one has none.
const (
	VolumeSnapshot = "snapshot"
	VolumeCache    = "cache"
	VolumeLog      = "log"
)

// States of a plex.
const (
	PlexActive    = "active"
	PlexIOFail    = "iofail"
	PlexStale     = "stale"
	PlexOffline   = "offline"
	PlexReturning = "returning"
	PlexTemp      = "temp"
)

// States of a snapshot. Package snapshot says what they mean.
const (
	SnapshotReady       = "ready"
	SnapshotFilling     = "filling"
	SnapshotRestoring   = "restoring"
	SnapshotReattaching = "reattaching"
	SnapshotDamaged     = "damaged"
	SnapshotBroken      = "broken"
	SnapshotTorn        = "torn"
	SnapshotUnavailable = "unavailable"
	SnapshotDeleted     = "deleted"
)

// States of a cluster file system on a node where it is not mounted.
const (
	MountAway    = "away"
	MountFaulted = "faulted"
	MountOffline = "offline"
	MountUnknown = "unknown"
)
