package health

// Topics of conditions. Each is a check of doctor.
const (
	TopicStorage     = "storage"
	TopicScrub       = "scrub"
	TopicReplicas    = "replicas"
	TopicFileSystems = "fs"
)

// FSWaits is the code of a cluster file system that answers no program.
const FSWaits = "fs-waits"

const (
	showVolume     = "see holdfast volume show {name}"
	replicaStatus  = "see holdfast replica status {name}"
	explainReplica = "see holdfast explain replica {name}"
	explainMount   = "see holdfast explain resource {resource}"
)

// Disk groups and volumes.
var (
	storageUnknown = define(kind{code: "storage-unknown", level: degrades, topic: TopicStorage,
		text: "the volume manager of {node} does not answer", detail: "{, so nothing is known of diskGroups}",
		advice: "see systemctl status 'holdfast*' on {node}"})
	disksMissing = define(kind{code: "disks-missing", level: degrades, topic: TopicStorage,
		text: "disk group {name} misses {count}: {disks}", several: "{count} disk groups miss disks: {names}",
		advice: "reconnect or replace {disks}; see holdfast dg show {name}",
		serviceAdvice: "reconnect the disk of {owners}; if it is lost, run holdfast service add-node {service} " +
			"{owners} --replace {owners}, with room in the pool or with --disk"})
	disksUnwritable = define(kind{code: "disks-unwritable", level: degrades, topic: TopicStorage,
		text:   "disk group {name} can't write to {disks}",
		advice: "repair or replace {disks}; see holdfast dg show {name}"})
	diskGroupAbsent = define(kind{code: "disk-group-absent", level: degrades, grave: true, topic: TopicStorage,
		text:    "disk group {name} has not come back{ on node}",
		several: "{count} disk groups have not come back: {names}",
		advice:  "reconnect its disks; if it is gone for good, run holdfast dg deport {name} --force{ on node}",
		about:   "The machine had imported it before its volume manager started anew."})
	diskGroupWarning = define(kind{code: "disk-group-warning", level: warns, topic: TopicStorage,
		text: "disk group {name}: {why}", advice: "see holdfast dg show {name}"})
	volumeFailed = define(kind{code: "volume-failed", level: degrades, grave: true, topic: TopicStorage,
		text: "volume {name} has failed", detail: "{: why}", several: "{count} volumes have failed: {names}",
		advice: showVolume})
	volumeLocked = define(kind{code: "volume-locked", level: degrades, grave: true, topic: TopicStorage,
		text: "volume {name} is locked", detail: "{: why}", several: "{count} volumes are locked: {names}",
		advice: "see holdfast volume key list {diskGroup}; holdfast volume key unlock {name} takes its recovery key",
		about:  "The node with its disk group can't get its key. Its disks and copies are not to blame."})
	noRecoveryKey = define(kind{code: "volume-no-recovery-key", level: warns, topic: TopicStorage,
		text:    "the encrypted volume {name} has no recovery key",
		several: "{count} volumes have no recovery key: {names}",
		advice:  "run holdfast volume key recovery {name}, and store the key outside the cluster"})
	volumeDamaged = define(kind{code: "volume-damaged", level: degrades, grave: true, topic: TopicStorage,
		text: "volume {name} has lost data", detail: "{: why}", several: "{count} volumes have lost data: {names}",
		advice: showVolume})
	volumeDegraded = define(kind{code: "volume-degraded", level: degrades, topic: TopicStorage,
		text: "volume {name} is degraded", detail: "{: why}", several: "{count} volumes are degraded: {names}",
		advice: showVolume})
	volumeSyncing = define(kind{code: "volume-syncing", level: warns, topic: TopicStorage,
		text: "volume {name} is syncing", detail: "{: why}", advice: "holdfast task list shows the progress"})
	volumeWarning = define(kind{code: "volume-warning", level: warns, topic: TopicStorage,
		text: "volume {name}: {why}", advice: showVolume})
	snapshotFailed = define(kind{code: "snapshot-failed", level: warns, grave: true, topic: TopicStorage,
		text: "snapshot {name} can't be used{: why}", advice: showVolume})
	neverScrubbed = define(kind{code: "scrub-unscheduled", level: warns, topic: TopicScrub,
		text:   "never scrubbed, and without a schedule: {volumes}",
		advice: "run holdfast volume set {first} --scrub-every 30d"})
	scrubLate = define(kind{code: "scrub-late", level: warns, topic: TopicScrub,
		text:   "the scrub is more than two weeks late: {volumes}",
		advice: "see holdfast task list; a volume that is stopped is not scrubbed"})
)

// Replicas.
var (
	replicaFailed = define(kind{code: "replica-failed", level: degrades, grave: true, topic: TopicReplicas,
		text: "replica {name} has failed", detail: ": {why}", advice: replicaStatus})
	replicaWarning = define(kind{code: "replica-warning", level: warns, topic: TopicReplicas,
		text: "replica {name}: {why}", advice: replicaStatus})
	bunkerWarning = define(kind{code: "bunker-warning", level: warns, topic: TopicReplicas,
		text: "bunker of replica {name}: {why}", advice: replicaStatus})
	copyUnusable = define(kind{code: "replica-unusable", level: warns, topic: TopicReplicas,
		text: "the copy of replica {name} at this site is not usable: {why}", advice: explainReplica})
	replicaThrottled = define(kind{code: "replica-throttled", level: warns, topic: TopicReplicas,
		text: "replica {name}: {why}", advice: explainReplica, about: "It holds up writes."})
	replicaAlone = define(kind{code: "replica-alone", level: warns, topic: TopicReplicas,
		text: "replica {name} has no Secondary", advice: "run holdfast replica add {name} --to SITE"})
	noSpareLog = define(kind{code: "replica-no-spare-log", level: warns, topic: TopicReplicas,
		text: "replica {name} can't replace a log that fails: {why}", advice: replicaStatus})
	replicaBranch = define(kind{code: "replica-branch", level: warns, topic: TopicReplicas,
		text:   "replica {name} keeps {size} of writes that the new Primary lacks, in {snapshots}",
		advice: "save what you need, and delete that with holdfast snapshot delete"})
	replicaTorn = define(kind{code: "replica-torn", level: degrades, grave: true, topic: TopicReplicas,
		text: "replica {name}: volume {part} may be a mix of older and newer blocks", advice: replicaStatus})
	replicaLacking = define(kind{code: "replica-incomplete", level: degrades, grave: true, topic: TopicReplicas,
		text: "replica {name}: a forced takeover has left volume {part} incomplete", advice: replicaStatus})
	replicaConflict = define(kind{code: "replica-conflict", level: degrades, grave: true, topic: TopicReplicas,
		text: "replica {name} has two Primaries", detail: "; site {part}: {why}", advice: explainReplica})
	replicaDiffers = define(kind{code: "replica-differs", level: degrades, grave: true, topic: TopicReplicas,
		text:   "the copy of {name} at {part} differed when it was last compared",
		advice: "run holdfast replica verify {name} --site {part}"})
	replicaCut = define(kind{code: "replica-cut", level: degrades, topic: TopicReplicas,
		text: "replica {name} does not replicate with site {part}", detail: ": {why}", advice: explainReplica})
	replicaResting = define(kind{code: "replica-link", level: warns, topic: TopicReplicas,
		text: "replica {name}, site {part}: {why}", advice: explainReplica,
		about: "The link catches up, or somebody has paused or stopped it."})
	notCovered = define(kind{code: "replica-not-covered", level: warns, topic: TopicReplicas,
		text: "bunker {bunker} does not cover site {part} in replica {name}: {why}", advice: explainReplica})
	notSynchronous = define(kind{code: "replica-not-synchronous", level: warns, topic: TopicReplicas,
		text: "replica {name} is not synchronous with {part}: {why}", advice: explainReplica})
)

// Cluster file systems. What lasts degrades the cluster through the group of the mount.
var (
	fsWaits = define(kind{code: FSWaits, level: warns, grave: true, topic: TopicFileSystems,
		text: "programs wait for file system {name}: {why}", advice: "see holdfast fs show {name}"})
	fsOneCopy = define(kind{code: "fs-one-copy", level: warns, topic: TopicFileSystems,
		text:   "file system {name} waits on all nodes if {node} fails, which has its only complete copy",
		advice: "add a mirror, or repair the other copy; " + showVolume})
	mountLost = define(kind{code: "mount-lost", level: warns, grave: true, topic: TopicFileSystems,
		text:   "{node} has lost its mount of {name}: {why}",
		advice: explainMount + ", then run holdfast fs mount {name}", event: "resource.faulted"})
	mountImpaired = define(kind{code: "mount-impaired", level: warns, topic: TopicFileSystems,
		text: "the mount of {name} on {node} is impaired: {why}", advice: explainMount})
	mountRenewed = define(kind{code: "mount-renewed", level: warns, topic: TopicFileSystems,
		text: "{node} has lately lost its mount of {name}, which ended its programs there", advice: explainMount})
)
