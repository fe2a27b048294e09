package pacemaker

import "github.com/holdfast-ha/holdfast/internal/foreign"

var note, warning, severe = foreign.Note.Topic, foreign.Warning.Topic, foreign.Severe.Topic

const (
	unfreeze = ". Then run holdfast group unfreeze"
	moveData = "Follow the steps for DRBD in docs/tasks/from-pacemaker.md"
)

// Each topic says what became of something, what it meant, and what comes nearest.
var (
	// silent settings are kept, or say nothing that has to be.
	silent foreign.Topic

	idleProperty = note("Holdfast does not need this property", "It tuned Pacemaker, or an agent kept a value there",
		"Nothing to do")
	unknownPart = warning("The importer does not translate this, and leaves it out",
		"It may come from another version, or tune what Holdfast does in its own way",
		"Look it up in your version's manual, and for its equivalent in docs/reference/attributes.md")
	unknownProperty = warning("The importer does not know this property, and leaves it out",
		"It may come from another version, be misspelled, or be a note of an agent",
		"Copy an agent's note with holdfast node attribute set (docs/tasks/promotable.md)")
	unknownMeta = warning("The importer does not know this meta attribute, and leaves it out",
		"It may come from another version, be misspelled, or be a remark",
		"If the agent reads it, add the attribute CRM_meta_NAME to the resource and its type")
	nodeAttribute = warning("This node attribute is left out, and no rule uses it",
		"An agent or a script may have read it", "If so, copy it with holdfast node attribute set")
	lostParameter = warning("Holdfast has no use for this parameter here, and leaves it out",
		"Pacemaker passed it to the agent, or steered the agent by it", "Check that the service works without it")
	oddParameter = warning("This parameter is left out, because an attribute can't have its name",
		"The agent got it as a variable", "If the agent reads it, give it another name there and here")
	lostOperation = warning("Holdfast never runs this operation by itself", "Pacemaker may have run it",
		"Run it from a timer with holdfast resource action")
	lostOperationSetting = warning("This setting of an operation is left out",
		"It delayed or timed the operation, or was passed to the agent",
		"For a service that needs time after its start, raise onlineWaitLimit or toleranceLimit")
	monitorWasOff = warning("This monitor was switched off, and now runs. Holdfast acts on its failures",
		"Pacemaker did not run it", "Set manageFaults: none, or freeze the group")
	noMonitor = warning("Holdfast monitors these resources and acts on their failures. They had no recurring monitor",
		"Pacemaker did not notice when they failed", "Set monitorInterval in their limits, or manageFaults: none")
	storageNotRestarted = warning("This storage is not restarted in place: it stays down on the node of its first "+
		"fault. If it is critical, its group leaves that node",
		"Pacemaker restarted it in place, with all that used it", "Set onlineRetryLimit of the group")
	discovery = warning("Holdfast probes a resource on all nodes of its systemList, and on no others",
		"It decided on which nodes Pacemaker looked for the resource", "Install the agent on each listed node")
	throttle = warning("This limit is left out", "It bounded how many actions ran at once",
		"Set numThreads of the types. Holdfast has no limit for the whole cluster")
	alert = warning("The alert is left out", "Pacemaker ran this alert agent for its events",
		"Add a notifier for mail, SNMP, a webhook or a program (docs/tasks/notifiers.md)")
	acl = warning("Access control lists are left out, so only root can manage the cluster",
		"This user could read or change parts of the CIB", "Run holdfast user add NAME --role ROLE")
	quorumDevice = warning("The quorum device is left out: Holdfast does not speak to qnetd",
		"It broke the tie when the cluster split into halves",
		"Run an arbiter on that host, and add it with holdfast quorum add (docs/tasks/quorum.md)")
	remoteNode = warning("The remote node is left out", "It ran resources without being a member",
		"Make it a node of the cluster, and add it to the systemList of its groups")
	standby = warning("The node is frozen, so it takes no groups", "It was in standby or maintenance",
		"Run holdfast node unfreeze when it may")
	ruledSet = warning("These values are left out, because a rule decides when they count",
		"They counted at certain times, on certain nodes, or for certain agents",
		"Write the values that you need on the resources. Only rules on permanent node attributes are worked out")

	mergedGroup = note("These resources are now one group, because they must run on the same node",
		"Colocation constraints with INFINITY tied them together",
		"Move them with holdfast group switch. Stop one with holdfast resource offline")
	splitGroup = note("The group is now several, because constraints give its members different nodes or needs",
		"Each member ran with those before it, and those could run without it",
		"Move them with holdfast group switch --propagate")
	singleInstance = note("The clone is now a group that fails over", "It had one instance", "Nothing to do")
	leaderGroup    = warning("The promotable clone is now two groups: one runs the copies, and NAME-leader promotes "+
		"one. It waits until all copies but one have said how current they are",
		"Pacemaker promoted the best of the instances that it could see",
		"Move the promoted role with holdfast group switch NAME-leader. MinCandidates: 1 waits for no other copy")
	bundledEqual = note("The bundled type %[1]s replaces this agent",
		"The OCF agent did the same, and was polled; the bundled one notices changes at once",
		"Check it on each node with holdfast group drill. Import again with --keep-agents to keep the agent")
	agentNotHere = warning("This OCF agent is not on this machine, or does not describe itself. Its type has only "+
		"the parameters in use",
		"Pacemaker ran it from /usr/lib/ocf/resource.d",
		"Install it on every node. It must work without the programs of Pacemaker, such as crm_attribute")
	systemdUnit = warning("Holdfast starts the unit only if it is disabled and has Restart=no",
		"Pacemaker wrote a drop-in with Restart=no by itself",
		"Run systemctl disable, and add that drop-in on every node. For an init script, use type Application")
	restartsForEver = note("After a failed monitor these resources restart in place without limit",
		"Without a migration-threshold, Pacemaker did not move them", "Lower restartLimit, so that the group moves")
	restartsAlone = warning("What requires this resource keeps running while it restarts in place",
		"Pacemaker restarted its dependents too",
		"If they do not outlive that, set restartLimit: 0 and the group's onlineRetryLimit")
	lostDemotion = warning("After this failure Holdfast restarts the copy, or takes it down",
		"Pacemaker only demoted it", "Set restartLimit of the resource")
	longTime = warning("This time is cut to 24 hours, the longest that Holdfast takes", "It was longer",
		"Check the limits that it has become")
	deepCheck = warning("The deeper check is left out", "The agent looked more closely in this monitor",
		"Set levelTwoMonitorFreq, or import again with --keep-agents")
	unmanaged = warning("The resource is only monitored", "Pacemaker neither started nor stopped it",
		"Remove monitorOnly when Holdfast may")
	maintenance = warning("The group is frozen", "Pacemaker left it alone for maintenance",
		"Run holdfast group unfreeze when Holdfast may act")
	disabled = note("It does not start by itself", "It was disabled",
		"Start it with holdfast group online, and add an autoStartList or remove autoStart: false")
	ignoredFailure = warning("The resource is not critical, but its fault is not ignored: Holdfast cleans it up, "+
		"and unless it restarts, stops what requires it. Only a critical one of those moves the group",
		"Pacemaker pretended that the operation had not failed", "Set manageFaults: none to leave it alone")
	idleOnFail = warning("The setting is left out: Holdfast leaves each failure of this resource to an administrator",
		"It said what Pacemaker did after this failure", "Remove monitorOnly or manageFaults, to have faults handled")
	lostOnFail = warning("The setting is left out: Holdfast recovers from this failure as from any other",
		"Pacemaker ignored the failure of this operation, or left the resource to an administrator",
		"Set manageFaults: none or critical: false, if that should hold for every failure")
	cutShort = warning("The text has no Cluster Properties, so it may be cut off before constraints and devices",
		"pcs config prints those before the properties", "Import all of its output, or what pcs cluster cib prints")
	killedAfterStop = warning("After a stop that fails or hangs, Holdfast kills the resource's processes. It waits "+
		"for an administrator only if that does not help", "Pacemaker left the resource as it was",
		"Give it an offlineTimeout, and a StopWait if it has one, that no healthy stop exceeds")
	otherFailure = warning("After this failure Holdfast kills the resource. If that is critical, its group leaves "+
		"the node. Holdfast neither fences nor drains it",
		"Pacemaker fenced the node, put it in standby, or left the resource stopped",
		"Set autoFailOver: 0 to stay down. A resource that cannot be stopped blocks its group, and is an event")
	neededUnmanaged = warning("The group is frozen, because others need a resource that is only monitored",
		"They started only while it ran", "Remove monitorOnly when Holdfast may act"+unfreeze)
	agentPath = warning("The agent must lie in its provider's directory", "The configuration named it by a path",
		"Link it into /usr/lib/ocf/resource.d/PROVIDER on every node")
	postgres = warning("The bundled type PostgreSQL replaces this agent, and sets up the replication itself",
		"The agent managed streaming replication through Pacemaker",
		"Compare LeaderHosts and the other attributes with holdfast type show PostgreSQL. Other parameters, such as "+
			"rep_mode and restore_command, are left out. Import again with --keep-agents to keep the agent")
	lostSynchrony = warning("Commits no longer wait for a standby, so a failover can lose some",
		"The agent made the replication synchronous", "Give the Leader the attribute Replication: synchronous")

	hiddenValue = severe("The file does not have the value of this parameter. Its group is frozen",
		"crmsh shows passwords as stars, and cibsecret keeps them outside of the CIB",
		"Write it into the resource's attributes, or import what cibadmin --query prints"+unfreeze)
	otherClass = severe("Holdfast does not run agents of this class. The resource is left out, and its group is frozen",
		"Upstart, Nagios or Heartbeat ran it", "Add a resource of type SystemdUnit or Application"+unfreeze)
	clonedAddress = severe("An address cannot be on several nodes. It is left out, and its group is frozen",
		"The nodes shared its load through CLUSTERIP", "Put one address before a load balancer"+unfreeze)
	agentNotes = warning("The agent runs unchanged, but what it has noted in the CIB is not carried over",
		"Node attributes and cluster properties told it which copy led last, and which ones were up to date",
		"Before the first start, copy them with holdfast node attribute set (docs/tasks/promotable.md)")
	needsPacemaker = severe("This agent is not supported: %[1]s. The resource is left out, and its groups are frozen",
		"Its instances kept in step through Pacemaker",
		"Run one instance on a mirrored disk group (docs/tasks/volumes-cluster.md)"+unfreeze)
	refusedResource = severe("Holdfast refuses this resource (%[1]s). It is left out, and its group is frozen",
		"Pacemaker did not check its parameters", "Correct it, and import again")
	nothingPromoted = severe("No resource of this clone can be promoted. Its groups are frozen",
		"Pacemaker promoted one instance", "Add a resource of type Leader to the group NAME-leader"+unfreeze)
	manyInstances = severe("Holdfast runs one instance on each node. The group is frozen",
		"The clone had several instances on a node", "Write a resource for each instance, if you need them"+unfreeze)
	manyPromoted = severe("Holdfast promotes one copy, or each copy of a single agent. The groups are frozen",
		"Pacemaker promoted several, and left others unpromoted or promoted a whole group",
		"Check that the service works with one, or leave only the nodes of promoted copies in systemList"+unfreeze)
	allPromoted = warning("Each copy is promoted as part of its start, and is online only then",
		"Pacemaker promoted all copies too, but one could also run unpromoted",
		"A copy without a promotion score keeps starting (docs/tasks/promotable.md)")
	neverPromoted = severe("This agent serves only while each copy is promoted. The resource is left out, and its "+
		"groups are frozen", "It ran in a group, unpromoted, or outside of a promotable clone",
		"Give it a parallel group of its own (docs/tasks/promotable.md)"+unfreeze)
	uniqueInstances = warning("Each node runs the instance of its own number. The agent is not told that they differ",
		"The instances were distinct, and one could move to a free node",
		"If they differ, write a group that fails over for each")
	orderedInstances = warning("The instances start at the same time", "They started one after another",
		"Serialize them in a preonline trigger, if they need it")
	noNotifications = warning("The agent gets no notifications, since the clone is not promotable",
		"It was told when other instances started and stopped", "Check that the agent works without them")
	fewerInstances = warning("The clone runs only on its first nodes. No other node replaces a lost one",
		"Pacemaker kept so many instances on any nodes", "Add nodes to systemList, if it may run on all of them")
	bundle = severe("The bundle has no equal: %[1]s. It is left out, and its group is frozen",
		"Pacemaker ran its containers, and any agent inside them",
		"Add a resource of type Container (docs/tasks/containers.md), or run the agent on the nodes"+unfreeze)
	agentInside = warning("An Application calls this agent inside the container. There it can't reach the cluster",
		"Pacemaker's remote daemon ran it, and was the container's first process",
		"Check that the agent works without crm_attribute and the like, and that the image has /bin/sh and sleep")
	bundleImage = warning("The bundle is now a Container. Its image must be in podman's storage on every node",
		"Docker or podman ran it", "Run podman pull on each node (docs/tasks/containers.md)")
	lostContainerOption = warning("This option of the container is left out", "It was given to docker or podman",
		"holdfast type show Container lists what you can set")
	hostNetwork = warning("The container now uses the node's network, so all its ports are open there",
		"It had a network of its own", "Close the other ports in the node's firewall")

	mirrored = warning("A mirrored disk group replaces DRBD. You must create it and copy the data before the group "+
		"starts", "DRBD mirrored a block device between the nodes, and Pacemaker chose the Primary", moveData)
	unknownVolumes = warning("A mirrored disk group replaces DRBD, but no resource names its device. The group is "+
		"frozen", "A guest, a volume group or a program used the device by a setting of its own",
		moveData+". Write the volume's device into that setting"+unfreeze)
	unknownMirror = severe("No constraint tells to which resource of DRBD this device belongs. Its group is frozen",
		"It was a device of DRBD", "Write the device of the new volume, and let it require its DiskGroup"+unfreeze)
	dualPrimary = severe("DRBD with several Primaries and no cluster file system is left out. Its groups are frozen",
		"Several nodes wrote to the device, as for the live migration of a guest",
		"Create a shared disk group, and add a CVMVolDg resource (docs/tasks/volumes-cluster.md)"+unfreeze)
	adoptedGFS2 = warning("Holdfast mounts this GFS2 with its own lock manager. The group is frozen, because two "+
		"clusters would destroy it", "dlm_controld and Corosync kept its locks",
		"Prepare the nodes (docs/tasks/gfs2.md), and unmount it on every node of the old cluster"+unfreeze)
	copiedFileSystem = warning("Holdfast's cluster file system replaces this one. You must copy the files before the "+
		"group starts", "All nodes mounted it, and locked through Corosync",
		"Create this volume in a shared disk group, attach it, run mkfs.xfs, copy the files, and detach it "+
			"(docs/tasks/cluster-fs.md)")
	lostMountOption = warning("The new mount does not take this option, so it is left out",
		"It changed how the file system behaves", "See MountOpt in docs/reference/types.md")
	singleClusterMount = severe("GFS2 or OCFS2 outside of a clone is left out, and its group is frozen",
		"One node at a time mounted it, through the lock manager",
		"Mount it on all nodes (docs/tasks/gfs2.md), and let the group depend on that"+unfreeze)
	lockManager = warning("The lock manager is left out. Holdfast locks only for its own file systems",
		"GFS2, OCFS2, shared LVM or clustered RAID locked through it", "Check that nothing else uses it")
	movedLVM = warning("Shared LVM is left out. Only logical volumes with a cluster file system get a replacement",
		"It activated logical volumes on several nodes", "Move any others to a shared disk group")
	sharedLVM = severe("Shared LVM needs Corosync. It is left out, and its group is frozen",
		"It activated logical volumes on several nodes",
		"Move the data to a shared disk group, and add a CVMVolDg resource (docs/tasks/volumes-cluster.md)"+unfreeze)

	failback = note("The group returns to its first node by itself, at the earliest after five minutes elsewhere",
		"Its preference outweighed its stickiness, so it returned at once", "Set failback: manual to let it stay")
	partialFailback = warning("The group does not return by itself to a better node",
		"From its worst nodes it returned, since the preference outweighed its stickiness. From others it did not",
		"Set failback: automatic, which returns it to its first node from all others")
	immobile = warning("This group may have no other node to go to. A fault of one resource then stops all of them",
		"Pacemaker kept those running that did not need the failed one",
		"Give it another node, or set critical: false on resources that the others can do without")
	lacksLeftOut = warning("The group does not start by itself, because it needs a resource that could not run",
		"It stayed down too", "Start it with holdfast group online, and add an autoStartList")
	shortRoom = warning("When room is short, Holdfast may keep other groups down than Pacemaker did",
		"Pacemaker placed single resources by their priority, and moved others to make them fit",
		"Check with holdfast simulate --fail, and set dragPriority")
	noRoom = warning("The group is disabled on all nodes, and its load is left out: no node has room for all of it",
		"Pacemaker ran as much of it as there was room for", "Correct load or capacity, and run holdfast group enable")
	promotionPreference = warning("The preference for the promoted role decides only between copies with equal bids",
		"Pacemaker added it to the agent's promotion score", "Move the role with holdfast group switch")
	enqueueReplica = warning("The central services fail over to the node of the enqueue replica, which then leaves. "+
		"The replica starts only while they run on another node",
		"The rule brought them to the lock table. The replica could also start alone", "Nothing to do")
	nowhere = warning("The group is disabled on all nodes", "Its location constraints left no node for it",
		"Run holdfast group enable with the nodes on which it may run")
	unknownNode = warning("The constraint names no member of the cluster, and is left out",
		"The node is a remote one, has been removed, or is misspelled", "Check the group's systemList")
	leftoverMove = warning("This leftover of a move only puts the node first in systemList",
		"pcs resource move or crm resource move pinned the resource until somebody cleared it",
		"Reorder systemList if you like. A switch in Holdfast leaves no constraint behind")
	leftoverBan = warning("The group is disabled on this node",
		"A ban or a move kept it away until somebody cleared it",
		"Run holdfast group enable NAME --node NODE")
	networkRule = note("A resource of type %[1]s in the group replaces this rule",
		"It kept the resource off nodes that had lost the network",
		"The group runs where the link is up, and at least one of the hosts answers")
	oneHostSuffices = warning("The rule is left out in part: the group now runs where one of the hosts answers",
		"Several hosts had to answer", "Add a Subnet resource for each host that must answer")
	lostNetworkRule = warning("The rule is left out, so the group stays on a node that has lost this network",
		"It preferred nodes that reached certain hosts", "Add a NIC resource with NetworkHosts to the group")
	mandatoryRule = severe("The rule is left out, because it depends on what changes while the cluster runs. The "+
		"group is frozen", "It kept the resource off a node at certain times, or by an attribute that an agent sets",
		"Add a PersistentGenericResource, and set it with holdfast signal set"+unfreeze)
	coordinatorRule = warning("The rule is left out, so the group may run on any of its nodes",
		"It tied the resource to the node that coordinated the cluster, which could be any", "Order systemList")
	advisoryRule = warning("The rule is left out, because it depends on what changes while the cluster runs",
		"It preferred or avoided nodes at certain times, or by an attribute that an agent sets", "Order systemList")
	lifetime = warning("The constraint now counts for ever", "It counted only for a time",
		"Remove it from the file if it has ended, and import again")
	advisoryColocation = warning("The score is left out. A group that preferred another one starts on its node if it "+
		"can; one that avoided it no longer does", "The resources preferred to be together, or apart",
		"Order the groups' systemList, or write a local or offline dependency")
	otherColocation = severe("The colocation is left out, and its group is frozen",
		"It went by a node attribute, the unpromoted role or the stopped one",
		"Write a dependency with location: site or remote"+unfreeze)
	contradiction = severe("The colocation contradicts another one. Its group is frozen",
		"The resources had to run together and apart, so one of them stayed down", "Remove one, and import again")
	avoidsClone = warning("The group does not list the nodes of the clone that it avoids",
		"It could take a node on which the clone had failed", "Add such a node to its systemList when you need it")
	avoidsBlocked = warning("The group may use any of its nodes while the other one is down",
		"Pacemaker kept a node free for a resource that waited for an order", "Order systemList")
	lostPush = warning("The avoided group follows its systemList, and may push the other one off its last node",
		"Pacemaker weighed the nodes of both anew after each failure, and could find room for both",
		"Check each node's loss with holdfast simulate --fail. Order the avoided group's systemList, or shorten it")
	addressAfterClone = warning("The clone now starts before the address, and does not restart when that moves",
		"All copies waited for the address, also those on other nodes",
		"Let the service listen on all addresses, or set the sysctl ip_nonlocal_bind")
	cutPriority = warning("When room is short, this priority counts as the nearest one from 0 to 3000",
		"It ranked the resource against all others", "Set dragPriority of the groups: the greater one wins")
	joinedPrimaries = warning("These resources now always run together, since a third one needs both",
		"Pacemaker could place them apart, and the third one then stayed down", "Split the group, if they must part")
	stopOrder = warning("The order of stops now counts only when both stop at once, and in reverse when both start",
		"The stop of the first resource also restarted the second", "Write a dependency, if one needs the other")
	turnedRound = warning("The colocation now binds the other group, since other constraints let that one start later",
		"Pacemaker placed the resources in one order, and started them in another",
		"Check with holdfast simulate which group stays down when only one can run")
	sharedNeed = warning("The whole group now needs this parallel group on its node",
		"Only some of its resources did, and the others could run without", "Split the group, if they must")
	shortDrag = warning("A fault of this group may leave it down: it takes along one group that it runs with, "+
		"and only for a fault of its own",
		"Pacemaker moved all colocated resources", "Give them the same nodes and orders, so that they are one group")
	optionalInGroup = warning("Inside a group the order always holds: the later resource requires the earlier one",
		"The order counted only when both started or stopped at once", "Remove it from requires, if it must run alone")
	lostOptionalOrder = warning("The optional order is left out: it would keep a resource down, or form a cycle or "+
		"too long a chain", "It counted when both started or stopped at once",
		"Add requires or startsAfter, if you need it")
	orderCycle = severe("This order closes a cycle. It is left out, and its group is frozen",
		"Pacemaker could start none of these resources", "Remove one of the orders"+unfreeze)
	idleDependency = warning("Holdfast refuses this dependency (%[1]s). It is left out of a group that has no node",
		"The constraints left no node for the resource", "Write the dependency before you enable the group")
	otherOrder = warning("The order is left out", "It ordered only stops, a start after a stop, or kept actions apart",
		"Resources stop in the reverse order of their start. An offline dependency stops one group for another")
	addressFirst = warning("The address now comes up just before the promotion, so that it can stay until the "+
		"demotion has ended", "It came up after the promotion, and went after the demotion",
		"Let pg_hba.conf reject replication from a node to itself, as PAF's guides do")
	allInsteadOfOne = warning("The later resources now wait for all of the earlier ones",
		"One of them was enough (require-all=false)", "Inside one group, use requiresAtLeast")
	refusedDependency = severe("Holdfast refuses this dependency between groups (%[1]s). It is left out, and the "+
		"group is frozen", "Pacemaker ordered and placed single resources, in chains of any length",
		"Regroup the resources, or drop a dependency that others imply"+unfreeze)
	ticket = severe("The ticket is left out, because the import does not know the other clusters. The group is "+
		"frozen: nothing keeps it from running at two sites",
		"It ran only in the cluster to which booth or an administrator had granted the ticket",
		"Do not unfreeze it. Join the new clusters with holdfast site join (docs/tasks/sites.md). At each, import "+
			"again with the same list of their names, such as --sites %[1]s,OTHER. If only this cluster is left, "+
			"remove the ticket's constraints from the file instead")
	sharedTicket = severe("This ticket is left out, because several groups or a promoted role need it. The group is "+
		"frozen", "All that needed the ticket ran in the same cluster",
		"Put the resources into one group with a clusterList (docs/tasks/sites.md), or give each group a clusterList "+
			"and move them by a plan (docs/tasks/sites-plan.md)"+unfreeze)
	ticketStays = warning("A site that is lost or cut off keeps the ticket, and loss-policy is left out",
		"With booth, the ticket expired, its resources stopped, and another site got it",
		"Remove booth's resources, and prepare for holdfast site takeover (docs/tasks/sites.md)")

	untestedDevice = warning("Test this fence device before you rely on it. Any node may run it, and it leaves a "+
		"lost node off", "Pacemaker rebooted every lost node, and followed the device's location constraints",
		"Run holdfast fence test NODE on every node. That can't find a wrong plug: compare each with the machine, "+
			"and cut each node off once (docs/tasks/fencing.md). For a reboot, set action: reboot")
	unclearPlugs = warning("The device is left out: its parameters do not tell which node it switches",
		"Pacemaker could use it for a node whose machine it did not switch",
		"Give it a pcmk_host_list with its one node, or a pcmk_host_map and no port, and import again")
	lostHost = warning("This entry of the device's hosts names no node with its plug, and is left out. So is a "+
		"plug that it may be the rest of", "It named another machine, or Pacemaker could not read it either",
		`Write NODE:PLUG;NODE:PLUG with the nodes' names, and \ before a blank. Then import again`)
	earlyOff = warning("This parameter is left out, because the agent would report a running machine as off",
		"A machine that was not found, cut off or still stopping counted as fenced",
		"Check that the agent may switch the machine off (docs/tasks/fencing.md)")
	longFencing = warning("Each run of the fence agent now has at most 10 minutes", "It had longer",
		"Measure how long the device takes, and raise tries")
	fencePassword = warning("The device's password is left out. The device works when this file has it",
		"It stood in the CIB",
		"Write it into that file on every node, readable only by root, and run holdfast fence test")
	fenceDelay = note("The delay is left out", "It decided which of two nodes shot first",
		"Only the side with the quorum fences. Set preferredFencing to choose that side")
	otherFencing = warning("This kind of fencing is left out",
		"SBD, a watchdog or a plugin of Heartbeat reset the node",
		"Use a watchdog with a lock disk (docs/tasks/quorum.md), or an agent of fence-agents (docs/tasks/fencing.md)")
	stoppedDevice = warning("The fence device is left out", "It was disabled", "Add it to fenceDevices when it works")
	refusedDevice = warning("Holdfast refuses this fence device (%[1]s). It is left out, with its levels",
		"Pacemaker did not check its parameters", "Correct it, and add it to fenceDevices and fenceLevels")
	guessedPlugs = warning("The device is taken to know the nodes by their names",
		"Without pcmk_host_list or pcmk_host_map, Pacemaker asked the device", "Check plugs with holdfast fence test")
	lostContainerData = severe("This option of the container is left out, and its group is frozen",
		"It gave the container files, variables or its program", "Use Mounts, Environment or Command"+unfreeze)
	ownKeys = warning("The device becomes one for each node, each with a key of its own",
		"fence_scsi made its keys from Corosync's configuration",
		"Check that devices names all shared disks, and try it with holdfast fence test (docs/tasks/fencing.md)")
	noPlugs = warning("The device names no member of the cluster, and is left out", "It switched other machines",
		"Add it to fenceDevices, with a plug for each node")
	lostTarget = warning("The fencing level is left out: its target is no node that the importer knows",
		"It may have been for nodes by an attribute or a pattern, which pcs does not print in full",
		"Import what cibadmin --query prints, or write fenceLevels of the nodes")
	partialDevice = warning("The device is not used for this node: no level names the node, and others need the "+
		"device together with a second one", "Pacemaker followed a level that the file does not tie to the node, "+
		"or took this device alone for proof",
		"Write fenceLevels of the node, with all of its power supplies in one level")
	fixedDelay = warning("No side is preferred in a split", "The node whose fencing was delayed won",
		"Set preferredFencing: nodeWeight, and give that node the greater weight")
	lostLevel = warning("The fencing level is left out: one of its devices is missing, or does not know the node",
		"All devices of a level had to succeed", "Correct fenceLevels of the node")

	failingPing = warning("This monitor of the network is left out, and with it its faults",
		"With failure_score it failed without a network, and stopped or moved what depended on it",
		"Add a resource of type Subnet with NetworkHosts to those groups")
	unmonitoredNodes = warning("The rule is left out in part: the group may run on nodes without the old monitor",
		"The monitor set its attribute only on the nodes where it ran, and the rule could rule out the others",
		"Take those nodes out of systemList")
	ping = note("This monitor of the network is left out. Rules that use it have findings of their own",
		"It set a node attribute for location rules", "Resources of type NIC or Subnet watch the network")
)

// withoutEqual are agents that work only under Pacemaker.
var withoutEqual = foreign.ByName(map[string]foreign.Topic{
	"ocf:pacemaker:ping ocf:pacemaker:pingd ocf:heartbeat:pingd ocf:heartbeat:ethmonitor": ping,
	"ocf:pacemaker:remote": remoteNode,
	"ocf:pacemaker:ClusterMon ocf:heartbeat:ClusterMon ocf:pacemaker:SysInfo ocf:heartbeat:SysInfo " +
		"ocf:pacemaker:HealthCPU ocf:pacemaker:HealthIOWait ocf:pacemaker:HealthSMART ocf:pacemaker:attribute " +
		"ocf:heartbeat:NodeUtilization ocf:pacemaker:booth-site": warning("The resource is left out",
		"It fed Pacemaker with attributes, or reported on it",
		"Use holdfast signal set, notifiers or metrics (docs/tasks/monitoring.md)"),
	"ocf:heartbeat:drbddisk ocf:heartbeat:drbd ocf:linbit:drbd": severe("DRBD outside of a promotable clone "+
		"is left out, and its group is frozen",
		"It made this node the Primary", moveData+", and put a DiskGroup resource below the Mount"+unfreeze),
})
