// Package kinds lists the operations that the daemons run. Its tests kill client and daemon at each step of each.
package kinds

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/backupops"
	"github.com/holdfast-ha/holdfast/internal/node/operation/clusterops"
	"github.com/holdfast-ha/holdfast/internal/node/operation/fsops"
	"github.com/holdfast-ha/holdfast/internal/node/operation/guestops"
	"github.com/holdfast-ha/holdfast/internal/node/operation/keyops"
	"github.com/holdfast-ha/holdfast/internal/node/operation/serviceops"
	"github.com/holdfast-ha/holdfast/internal/node/operation/siteops"
	"github.com/holdfast-ha/holdfast/internal/node/operation/storageops"
)

// All kinds.
var All = slices.Concat(storageops.Kinds, serviceops.Kinds, backupops.Kinds, operation.Kinds{
	siteops.Takeover,
	siteops.Election,
	siteops.Join,
	siteops.Remove,
	siteops.ReplicaTakeover,
	siteops.Repair,
	siteops.Resync,
	fsops.Create,
	fsops.Delete,
	fsops.Grow,
	fsops.Mount,
	fsops.Unmount,
	fsops.MountCheckpoint,
	fsops.UnmountCheckpoint,
	guestops.Create,
	keyops.RotateAll,
	clusterops.Retire,
	clusterops.StopAll,
	clusterops.AddHeld,
})
