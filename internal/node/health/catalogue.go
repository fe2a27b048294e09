package health

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// All conditions and their texts; docs/reference/conditions.md is generated from them. A code never changes.

// Codes that other packages report or look for.
const (
	DiskFull         = "disk-full"
	StoreUnwritable  = "store-unwritable"
	NodeNew          = "node-new"
	PeerUnheard      = "peer-unheard"
	PortClosed       = "port-closed"
	AddressUnmovable = "address-unmovable"
	LinkDown         = "link-down"
	FaultUncleared   = "fault-uncleared"
)

const (
	explainGroup = "see holdfast explain group {group}"
	startNode    = "start {node}; if it is lost for good, see docs/tasks/replace-node.md"
	makeRoom     = "delete files, or grow it; see docs/tasks/resize.md"
	growService  = "delete files, or run holdfast service grow {service} +SIZE"
	siteReady    = "see holdfast site ready"
)

// Quorum.
var (
	noLease = define(kind{code: "no-lease", level: fails,
		text: "no quorum: {node} runs nothing and changes nothing{: why}", detail: "{: lease}"})
	noLeader = define(kind{code: "no-leader", level: degrades,
		text: "no leader: nothing can be changed at the moment"})
	noQuorum = define(kind{code: "no-quorum", level: warns,
		text: "{node} has no quorum", advice: "start or reconnect {nodes}"})
	leftBehind = define(kind{code: "left-behind", level: warns,
		text:   "the cluster went on without {node}",
		detail: ", which may lack newer data and must not go on alone",
		advice: "start or reconnect {nodes}. If that is lost for good, see holdfast cluster reseed --help"})
	notSeeded = define(kind{code: "not-seeded", level: fails,
		text:   "groups are not started before {needed} nodes have been seen together",
		advice: "start the missing nodes{, or wait up to grace}, or go on without them by holdfast cluster seed",
		about:  "Only a warning without groups."})
	startWaits = define(kind{code: "start-waits", level: fails,
		text: "groups are not started while {nodes} may still serve",
		advice: "wait: this ends by itself unless links are broken. Then repair those to {nodes}, " +
			"or run holdfast cluster seed{ on leader}",
		about: "After a cold start, until the nodes that stay away have lost their leases. " +
			"Only a warning without groups."})
	irregular = define(kind{code: "irregular", level: warns,
		text:   "{node} needs a longer peerinact than auto chooses: {why}",
		advice: "remove the cause, or use holdfast cluster set --peerinact"})
	noPoints = define(kind{code: "no-coordination-points", level: informs,
		text:   "two nodes and no coordination point: when one fails, the other stops its groups",
		advice: "holdfast quorum add makes a point"})
	pointAbstains = define(kind{code: "point-abstains", level: degrades, event: "quorum.point-abstains",
		text: "coordination point {name} has lost its state", detail: ", and does not vote until it is replaced",
		advice: "run holdfast quorum replace {name} NAME, with a new token or another disk"})
	pointUnreachable = define(kind{code: "point-unreachable", level: degrades, event: "quorum.point-lost",
		text: "the coordination point {name} can't be used", detail: " from {node} ({where}){, for time}{: why}",
		several: "the coordination points {names} can't be used",
		advice:  "repair {name}, or see holdfast quorum replace --help",
		about:   "Only a warning if it is another node that can't use it."})
	lockDiskNotShared = define(kind{code: "lockdisk-not-shared", level: warns, event: "quorum.point-not-shared",
		text:   "the writes of {nodes} to the lock disk {name} do not arrive where {node} looks",
		detail: ": it is another disk there, or has become a copy, and after a split both sides could win",
		advice: "see holdfast lockdisk show"})
	noArbitration = define(kind{code: "no-arbitration", level: warns, event: "quorum.no-arbitration",
		text: "nothing stops while the nodes see each other, but without {points} the next failure of a node, " +
			"or a split, may stop everything"})
)

// Nodes and links.
var (
	nodeFailed = define(kind{code: "node-failed", level: degrades, event: "node.evicted",
		text: "node {node} has failed", advice: startNode})
	nodeUnproven = define(kind{code: "unproven", level: degrades, event: "node.unproven",
		text: "node {node} has failed, and it is not proven yet that it has stopped", detail: ": {why}",
		advice: "if that lasts, make sure that {node} is off, and then run holdfast node confirm-down {node}"})
	nodeOnProbation = define(kind{code: "node-probation", level: degrades, event: "node.probation",
		text:   "node {node} has failed again and again, and may join again in {time}",
		advice: "see holdfast explain node {node}"})
	nodeDetached = define(kind{code: "node-detached", level: degrades, event: "node.detached",
		text:   "node {node} is detached: what it runs goes on without the cluster",
		advice: "run systemctl start holdfast on {node}"})
	nodeStopped = define(kind{code: "node-stopped", level: degrades, event: "node.left",
		text: "node {node} is stopped", advice: "run systemctl start holdfast on {node}"})
	nodeNew     = define(kind{code: NodeNew, level: degrades, text: "node {node} has not joined yet"})
	nodeJoining = define(kind{code: "node-joining", level: degrades, text: "node {node} is joining"})
	nodeLeaving = define(kind{code: "node-leaving", level: degrades, event: "node.leaving",
		text: "node {node} is leaving"})
	nodeSilent = define(kind{code: "node-silent", level: degrades,
		text: "node {node} is silent", advice: "check {node} and its links"})
	engineDown = define(kind{code: "engine-down", level: degrades,
		text: "the engine of node {node} is down", detail: ": its services go on, for a while",
		advice: "see journalctl -u holdfast on {node}"})
	silence = define(kind{code: "silence", level: warns, event: "node.silence",
		text: "{node} has announced a silence: nobody evicts it meanwhile"})
	nodeReset = define(kind{code: "node-reset", level: warns, event: "node.reset",
		text: "{node} is to be reset: {why}"})
	nodeFrozen = define(kind{code: "node-frozen", level: warns, event: "node.frozen",
		text: "no group comes to {node}: it is {hold}", advice: "{command}"})
	highLoad = define(kind{code: "load", level: warns, event: "node.load",
		text: "{name} of {node}: {used} of {capacity} is in use"})
	linkDown = define(kind{code: LinkDown, level: degrades,
		text:   "link {name} to {node} is {state}",
		advice: "check the cable, switch and firewall of {name}; see holdfast link list"})
	jeopardy = define(kind{code: "jeopardy", level: warns, event: "node.jeopardy",
		text: "{node} is reachable over its last link only"})
	noGuard = define(kind{code: "no-guard", level: warns, private: true,
		text: "guard is not connected: this node has no lease, and knows nothing of the links"})
	versions      = define(kind{code: "versions", level: informs, text: "nodes run different versions: {versions}"})
	noFenceLevels = define(kind{code: "no-fence-levels", level: warns,
		text:   "{groups} may run on {node} and must know that a lost node is off, but nothing can switch {node} off",
		detail: ": if it is lost they wait for holdfast node confirm-down {node}"})
	fenceLied = define(kind{code: "fence-lied", level: warns, event: "fence.lied",
		text: "fence agents say that {node} is off, but it is alive", advice: "look at the plugs of its devices"})
)

// Keys and certificates.
var (
	duplicate = define(kind{code: "duplicate", level: degrades, event: "node.duplicate",
		text: "two machines have run as node {node}", detail: ": the later one is refused",
		advice: "switch the copy off, and reboot the original if it was refused"})
	certificateEnds = define(kind{code: "certificate-ends", level: warns, event: "certificate.ending",
		text: "{what}", advice: "replace it with {command}",
		about: "A certificate ends soon. It degrades the cluster when that is urgent."})
	authorityEnds = define(kind{code: "authority-ends", level: warns, event: "certificate.ending",
		text: "{what}", advice: "replace it with {command}",
		about: "The authority's certificate ends soon. It degrades the cluster in the last 30 days."})
	rotationOpen = define(kind{code: "rotation-open", level: warns,
		text: "the old {secret} still counts", detail: ": {progress}", about: "It degrades the cluster after an hour."})
	siteKey = define(kind{code: "site-key", level: warns,
		text: "this site's new key is waiting for site {sites}, which may still accept the old key"})
)

// Operations. {name} is the id of one.
var (
	runUnfinished = define(kind{code: "operation-unfinished", level: warns,
		text: "an operation has ended half way: {title}", advice: "see holdfast operation show {name}",
		about: "It ends when the command is repeated, or after a week."})
	secretsRemain = define(kind{code: "secrets-remain", level: degrades,
		text:   "rotate-all has not finished, so old secrets may still count",
		advice: "see holdfast operation show {name}, and repeat holdfast cluster rotate-all"})
)

// Groups. {what} is a group, or one of its instances.
var (
	groupDown = define(kind{code: "group-down", level: fails,
		text: "{what} is {state}{ on node}{: why}", several: "{count} groups are {state}: {names}",
		advice: explainGroup})
	groupTwice = define(kind{code: "group-twice", level: fails, event: "group.violation",
		text: "{what} runs on {nodes} at once", advice: explainGroup})
	promotedTwice = define(kind{code: "promoted-twice", level: fails,
		text: "resource {resource} is promoted on {nodes} at once", advice: explainGroup})
	groupUnknown = define(kind{code: "group-unknown", level: degrades,
		text: "nobody can tell whether {what} runs on {node}", advice: explainGroup,
		about: "The cluster has failed if the group should run."})
	groupDetached = define(kind{code: "group-detached", level: degrades,
		text: "{what} goes on, detached, on {node}", several: "{count} groups go on, detached: {names}"})
	groupImpaired = define(kind{code: "group-impaired", level: degrades,
		text: "{what}{: why}", advice: explainGroup, about: "It is where it should be, but a resource has a problem."})
	copyAway = define(kind{code: "copy-away", level: degrades,
		text:    "{what} lacks a copy of its data",
		several: "{count} groups lack a copy of their data: {names}"})
	copyFilling = define(kind{code: "copy-filling", level: degrades,
		text: "the data of {what} are being copied", several: "the data of {count} groups are being copied: {names}",
		advice: "wait; holdfast task list shows the progress"})
	groupByHand = define(kind{code: "group-partial", level: degrades,
		text: "{what} is partial on {node}{: why}", about: "Somebody works on it by hand."})
	groupHeld = define(kind{code: "group-held", level: degrades,
		text: "{what}, which an administrator took offline, is {state}{: why}", advice: explainGroup})
	groupWaits = define(kind{code: "group-waits", level: degrades,
		text: "{what} is offline{: why}", several: "{count} groups are offline: {names}",
		about: "It was stopped with its node."})
	groupElsewhere = define(kind{code: "group-elsewhere", level: degrades,
		text: "{what} is faulted at this site, and belongs to another", advice: explainGroup})
	groupChanging = define(kind{code: "group-changing", level: degrades,
		text: "{what} is {state} on {node}{: why}", several: "{count} groups are {state}: {names}",
		about: "It starts, stops or moves."})
	groupOffline = define(kind{code: "group-offline", level: degrades,
		text: "{what} is offline, though nobody has taken it offline{: why}", advice: explainGroup})
	groupDisabled = define(kind{code: "resources-disabled", level: degrades,
		text: "group {group} counts as online, but all its resources are disabled"})
	dependencyBroken = define(kind{code: "dependency-broken", level: degrades,
		text: "a dependency of a frozen group is not kept: {why}", advice: explainGroup})
	faultUncleared = define(kind{code: FaultUncleared, level: warns, event: "group.faulted",
		text:   "{group} can't fail over to {nodes}, where it is faulted",
		advice: "remove the cause, and run holdfast group clear {group}"})
	standbyUnready = define(kind{code: "standby-unready", level: degrades,
		text:   "{node} is not ready for {group}: {why}",
		advice: "repair that, and run holdfast group drill {group} --node {node}"})
	noStandby = define(kind{code: "no-standby", level: warns,
		text: "{group} would stay down if its node failed, with this reason: {why}", advice: explainGroup})
	senderUnready = define(kind{code: "sender-unready", level: degrades,
		text: "{node} is not ready to send {group}: {why}", advice: "repair that, and run holdfast group drill"})
	standbyUnknown = define(kind{code: "standby-unknown", level: degrades,
		text: "it is not known yet whether {node} is ready for {groups}"})
	commitsWait = define(kind{code: "commits-wait", level: fails,
		text: "commits of group {group} wait for a follower",
		advice: "bring a follower back; to go on without one, set the attribute Replication of its Leader to " +
			"synchronous"})
	noSuccessor = define(kind{code: "no-successor", level: degrades,
		text: "no copy can take group {group} over", detail: "{: why}", advice: explainGroup})
	replicationHazard = define(kind{code: "replication-hazard", level: warns,
		text: "group {group}: {why}", about: "A failover may lose commits."})
)

// holds would be forgotten if nobody was told of them again and again.
var holds = map[v1.HoldKind]*kind{
	v1.HoldKind_HOLD_KIND_FROZEN: define(kind{code: "group-frozen", level: warns, event: "group.frozen",
		text: "nothing is done about group {group}: it is {hold}", advice: "{command}"}),
	v1.HoldKind_HOLD_KIND_SWITCHING_OFF: define(kind{code: "switching-off", level: warns, event: "group.switching-off",
		text: "group {group} neither starts nor moves by itself: {hold}", advice: "{command}"}),
	v1.HoldKind_HOLD_KIND_MAINTENANCE: define(kind{code: "maintenance", level: warns, event: "group.maintenance",
		text: "faults of group {group} are ignored: it is {hold}", advice: "{command}"}),
	v1.HoldKind_HOLD_KIND_AUTO_DISABLED: define(kind{code: "auto-disabled", level: warns,
		text: "group {group} is started nowhere: it is {hold}", advice: "{command}"}),
	v1.HoldKind_HOLD_KIND_ADMIN_WAIT: define(kind{code: "admin-wait", level: warns, event: "resource.admin-wait",
		text: "group {group} needs an administrator: it is {hold}", advice: "{command}"}),
	v1.HoldKind_HOLD_KIND_DETACHED: define(kind{code: "detached", level: warns, event: "node.detached",
		text: "group {group} is not managed: it is {hold}", advice: "{command}"}),
}

// Resources.
var (
	resourceWarning = define(kind{code: "resource-warning", level: warns,
		text: "{resource} on {node}: {why}", about: "Its monitor or drill warns."})
	changePending = define(kind{code: "change-pending", level: warns,
		text:   "the change of {attributes} of {resource} is not in force on {node}",
		advice: "restart or switch group {group}"})
	spaceLow = define(kind{code: "space-low", level: warns,
		text:   "{path} of group {group} is {percent}% full, with {free} free{, enough for about time}",
		advice: makeRoom, serviceAdvice: growService,
		about: "From 90%, or from 75% if the rest lasts less than 6 hours."})
	spaceOut = define(kind{code: "space-out", level: degrades,
		text: spaceLow.text, advice: makeRoom, serviceAdvice: growService,
		about: "From 97%, with less than 10 GiB free."})
	inodesLow = define(kind{code: "inodes-low", level: warns,
		text:   "{path} of group {group} uses {percent}% of its inodes, with {free} free{, enough for about time}",
		advice: makeRoom, serviceAdvice: growService,
		about: spaceLow.about})
	inodesOut = define(kind{code: "inodes-out", level: degrades,
		text: inodesLow.text, advice: makeRoom, serviceAdvice: growService,
		about: "From 97%, with less than 100,000 free."})
)

// Sites. {name} is a site.
var (
	siteSilent = define(kind{code: "site-silent", level: degrades, event: "site.lost",
		text: "site {name} does not answer", advice: "check {name} and the network to it"})
	noTicket = define(kind{code: "no-ticket", level: degrades,
		text: "{group} can't start or fail over at this site: {why}"})
	provisional = define(kind{code: "provisional", level: degrades,
		text:  "site {name} has taken {group} over provisionally, and site {holder} may serve it too{hint}",
		about: "The cluster has failed if both are seen to serve."})
	atTwoSites  = define(kind{code: "two-sites", level: fails, text: "{group} runs at the sites {sites}"})
	changesSite = define(kind{code: "site-move", level: degrades, event: "site.ticket",
		text: "{group} is moving to site {name}"})
	noRole   = define(kind{code: "no-role", level: fails, text: "{group} can't start at this site: {why}"})
	atNoSite = define(kind{code: "no-site", level: degrades,
		text: "{group} is at no site", advice: "holdfast group online {group} starts it here"})
	ticketUnused = define(kind{code: "ticket-unused", level: degrades,
		text:   "{group} runs at no site{ except perhaps silent}, and this one has its ticket",
		advice: "holdfast site takeover {group} --dry-run says how to start it"})
	downElsewhere = define(kind{code: "down-elsewhere", level: warns,
		text: "{group} runs at no site", advice: "see holdfast status at site {name}, which has its ticket",
		about: "A person holds it offline there, or that site has an older release and does not tell."})
	runsNowhere = define(kind{code: "runs-nowhere", level: degrades,
		text:   "{group} runs at no site, and nobody has taken it offline",
		advice: "see holdfast status at site {name}, which has its ticket"})
	partlyElsewhere = define(kind{code: "partly-elsewhere", level: degrades,
		text: "only a part of {group} runs at site {name}", advice: "see holdfast status at site {name}"})
	remnant = define(kind{code: "site-remnant", level: degrades,
		text:   "{group} has lost its ticket at site {name}, and has yet to stop there",
		advice: "if that lasts, restart the node of site {name} that has run it",
		about:  "Its processes were killed. A mount stays for as long as iod or a disk hangs."})
	siteUnready = define(kind{code: "site-unready", level: degrades,
		text: "{group} can't move to site {name}: {why}", advice: siteReady})
	noTakeover = define(kind{code: "no-takeover", level: degrades,
		text: "site {name} would not take {group} over by itself: {why}", advice: siteReady})
	siteDrillFailed = define(kind{code: "site-drill-failed", level: degrades, event: "site.drill-failed",
		text: "the last drill of {group} at site {name} has failed: {why}"})
	planWaits = define(kind{code: "plan-waits", level: degrades, event: "site.plan-waits",
		text: "plan {name} waits for a person", advice: "see holdfast site plan show {number}"})
)

// asReported is the text of what a daemon finds on its own machine, and words itself.
const asReported = "{report}"

var (
	fenceDevice = private("fence-device", "A fence device can't be used from this node.")

	_ = define(kind{code: StoreUnwritable, level: degrades, text: asReported,
		advice: "see dmesg on {node}, and repair its disk",
		about:  "A node's state directory takes no durable write, so the node can't vote."})
	_ = shared(DiskFull, "A node's state directory or run directory has too little room.")
	_ = shared(PeerUnheard, "Two members do not hear each other. They stay members only while a third hears both.")
	_ = shared(PortClosed, "firewalld keeps the clients or peers of a service out.")
	_ = shared(AddressUnmovable, "An address relies on ARP, and the node is in a cloud.")
	_ = shared("slow-disk", "Writes to a node's log are slow, which delays every failover, and may restart groups in one.")
	_ = shared("secret-readable", "Other users can read a file with a secret.")
	_ = shared("gave-up", "A node has stopped itself, and has said why.")
	_ = shared("tcp-blocked", "A node's heartbeats arrive, but no connection gets through.")
	_ = shared("udp-blocked", "A node takes connections, but its heartbeats do not arrive.")
	_ = private("event-log", "This node can't keep all events on its disk.")
	_ = private("guard-state-not-saved", "guard can't save its state.")
	_ = private("link-not-bound", "guard can't use the address of a link.")
	_ = private("may-be-copy", "This machine may be a copy of the node.")
	_ = private("memory-not-locked", "guard's memory may be swapped out.")
	_ = private("no-realtime", "Heartbeats run without real-time priority.")
	_ = private("not-listening", "clusterd can't listen on one of its ports.")
	_ = private("not-taken-down", "Something could not be stopped when the lease ended.")
	_ = private("notifier-failing", "A notifier has failed for a while.")
	_ = private("notifier-unusable", "A notifier can't be used from this node.")
	_ = private("old-program", "A daemon still runs another program than the installed one.")
	_ = private("rotation-fault", "A node can't follow a change of keys or certificates.")
	_ = private("watchdog-armed", "A watchdog is armed. Only information unless it has trouble.")
	_ = private("watchdog-not-armed", "No watchdog is armed, although one was asked for.")
)

func shared(code, about string) *kind {
	return define(kind{code: code, level: warns, text: asReported, about: about})
}

func private(code, about string) *kind {
	return define(kind{code: code, level: warns, text: asReported, about: about, private: true})
}

// A claim is a promise, or an item of evidence for one.
type claim struct{ code, text string }

var (
	quorumSurvives = claim{"quorum-survives", "quorum survives the loss of {node}"}
	groupSurvives  = claim{"group-survives", "{group} survives the loss of {node}"}
	isRestorable   = claim{"restorable", "{group} can be restored{ as it was age}"}

	hasBackup   = claim{"backup", "{group} has a good backup of the last 60 hours"}
	wasRestored = claim{"restore-drill", "a drill has lately restored a backup of {group}, and none has failed since"}
	turnWasGood = claim{"backup-turn", "the last turn of the schedule has found no damage, and had no other trouble"}

	enoughVotes   = claim{"votes", "without {node}, a majority of the voters answers and can write"}
	canVote       = claim{"voter", "{node} is heard, has a valid certificate, and has lately written to its disk"}
	isPlaced      = claim{"placement", "the planner would start {group} on another node"}
	isDrilled     = claim{"drill", "{node} has passed its drill for today's configuration and data"}
	isSound       = claim{"sound", "nothing is wrong with {node}, nor with what {group} requires there"}
	hasCopies     = claim{"copies", "the volumes of {group} have complete copies outside {node}"}
	takesCommits  = claim{"followers", "{group} keeps a follower, without which its strict replication takes no commit"}
	canBeProven   = claim{"proof", "the cluster can prove by itself that {node} has stopped"}
	childSurvives = claim{"dependency", "{group}, which it requires, survives too"}
)
