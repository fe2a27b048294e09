package storage

import (
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Family lists the agents of this package.
var Family = host.Family{
	Kinds: []host.Kind{
		mountKind,
		diskGroupKind,
		volumeKind,
		volumeDaemonKind,
		cvmClusterKind,
		cvmVolDgKind,
		cfsMountKind,
		cfsShareKind(),
		gfs2MountKind,
		replicaKind,
		replicaPrimaryKind,
		replicaSnapshotKind,
		nfsSetting.Kind(),
		nfsRestartSetting.Kind(),
		shareSetting.Kind(),
		lvmSetting.Kind(),
		mdSetting.Kind(),
		iscsiTargetSetting.Kind(),
		iscsiSessionSetting.Kind(),
	},
	Review: excuse,
}
