package pacemaker

import "github.com/holdfast-ha/holdfast/internal/foreign"

var note, warning, severe = foreign.Note.Topic, foreign.Warning.Topic, foreign.Severe.Topic

const unfreeze = ". Then run holdfast group unfreeze"

// Each topic says what became of something, what it meant, and what comes nearest.
var (
	// silent settings are kept, or say nothing that has to be.
	silent foreign.Topic

	idleProperty = note("Holdfast does not need this property", "It tuned Pacemaker, or an agent kept a value there",
		"Nothing to do")
	idleMeta = note("Holdfast does not know this meta attribute", "It tuned Pacemaker, or was a remark",
		"Agents do not get it as OCF_RESKEY_CRM_meta_NAME")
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
	leaderGroup = note("The promotable clone is now two groups: one runs the copies, and NAME-leader promotes "+
		"one. It waits until all copies but one have said how current they are",
		"Pacemaker promoted the best of the instances that it could see",
		"Move the promoted role with holdfast group switch NAME-leader. MinCandidates: 1 waits for no other copy")
	bundledEqual = note("The bundled type %[1]s replaces this agent",
		"The OCF agent did the same, and was polled; the bundled one notices changes at once",
		"Import again with --keep-agents to keep it")
	agentNotHere = warning("This OCF agent is not on this machine, so its type has only the parameters in use",
		"Pacemaker ran it from /usr/lib/ocf/resource.d",
		"Install it on every node. It must work without the programs of Pacemaker, such as crm_attribute")
	systemdUnit = warning("Holdfast starts the unit only if it is disabled and has Restart=no",
		"Pacemaker wrote a drop-in with Restart=no by itself",
		"Run systemctl disable, and add that drop-in on every node. For an init script, use type Application")
	restartsForEver = note("After a failed monitor these resources restart in place without limit. What requires "+
		"them keeps running", "Without a migration-threshold, Pacemaker did not move them. It restarted their "+
		"dependents too", "Lower restartLimit, so that the group moves instead")
	deepCheck = warning("The deeper check is left out", "The agent looked more closely in this monitor",
		"Set levelTwoMonitorFreq, or import again with --keep-agents")
	unmanaged = warning("The resource is only monitored", "Pacemaker neither started nor stopped it",
		"Remove monitorOnly when Holdfast may")
	maintenance = warning("The group is frozen", "Pacemaker left it alone for maintenance",
		"Run holdfast group unfreeze when Holdfast may act")
	disabled = note("It does not start by itself", "It was disabled",
		"Start it with holdfast group online, and add an autoStartList or remove autoStart: false")
	ignoredFailure = warning("The resource is not critical: its fault does not move the group, but is still cleaned up",
		"Pacemaker pretended that the operation had not failed", "Set manageFaults: none to leave it alone")
	otherFailure = warning("After this failure Holdfast kills the resource and moves its group. It neither fences "+
		"nor drains the node", "Pacemaker fenced the node, put it in standby, or left the resource stopped",
		"Set autoFailOver: 0 to stay down. A resource that cannot be stopped blocks its group, and is an event")
	notCollocated = warning("The members of this group now run on one node", "They could run on different nodes",
		"Make a group of each")
	postgres = warning("The bundled type PostgreSQL replaces this agent, and sets up the replication itself",
		"The agent managed streaming replication through Pacemaker",
		"Compare LeaderHosts and the other attributes with holdfast type show PostgreSQL. Other parameters, such as "+
			"rep_mode, are left out")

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
	needsPacemaker = severe("This agent reads the CIB or promotes several copies. The resource is left "+
		"out, and its groups are frozen", "Its instances kept their replication in step through the cluster",
		"Run one instance on a mirrored disk group (docs/tasks/volumes-cluster.md)"+unfreeze)
	nothingPromoted = severe("No resource of this clone can be promoted. Its groups are frozen",
		"Pacemaker promoted one instance", "Add a resource of type Leader to the group NAME-leader"+unfreeze)
	manyInstances = severe("Holdfast runs one instance on each node, and promotes one. The group is frozen",
		"The clone had several instances on a node, distinct instances, or several promoted ones",
		"Write a resource for each instance, if you need them"+unfreeze)
	fewerInstances = warning("The clone runs only on its first nodes. No other node replaces a lost one",
		"Pacemaker kept so many instances on any nodes", "Add nodes to systemList, if it may run on all of them")
	bundle = severe("The bundle is left out, and its group is frozen", "Pacemaker ran its resource in containers",
		"Add a resource of type Container (docs/tasks/containers.md)"+unfreeze)

	failback = note("The group returns to its first node by itself, at the earliest after five minutes elsewhere",
		"Its preference outweighed its stickiness, so it returned at once", "Set failback: manual to let it stay")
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
	lostNetworkRule = warning("The rule is left out, so the group stays on a node that has lost this network",
		"It preferred nodes that reached certain hosts", "Add a NIC resource with NetworkHosts to the group")
	mandatoryRule = severe("The rule is left out, because it depends on what changes while the cluster runs. The "+
		"group is frozen", "It kept the resource off a node at certain times, or by an attribute that an agent sets",
		"Add a PersistentGenericResource, and set it with holdfast signal set"+unfreeze)
	advisoryRule = warning("The rule is left out, because it depends on what changes while the cluster runs",
		"It preferred or avoided nodes at certain times, or by an attribute that an agent sets", "Order systemList")
	lifetime = warning("The constraint now counts for ever", "It counted only for a time",
		"Remove it from the file if it has ended, and import again")
	advisoryColocation = warning("The preference is left out", "The resources preferred to be together, or apart",
		"Give the groups the same or opposite orders in systemList, or a local or offline dependency")
	otherColocation = severe("The colocation is left out, and its group is frozen",
		"It went by a node attribute or the unpromoted role, or it contradicts another one",
		"Write a dependency with location: site or remote"+unfreeze)
	optionalOrder = warning("The later group now waits until the earlier one is online, and then runs on without it",
		"The order counted only when both started at once", "Remove the soft dependency if it must start alone")
	otherOrder = warning("The order is left out", "It ordered only stops, a start after a stop, or kept actions apart",
		"Resources stop in the reverse order of their start. An offline dependency stops one group for another")
	allInsteadOfOne = warning("The later resources now wait for all of the earlier ones",
		"One of them was enough (require-all=false)", "Inside one group, use requiresAtLeast")
	refusedDependency = severe("Holdfast refuses this dependency between groups (%[1]s). It is left out, and the "+
		"group is frozen", "Pacemaker ordered and placed single resources, in chains of any length",
		"Regroup the resources, or drop a dependency that others imply"+unfreeze)
	ticket = severe("Tickets are left out. The group is frozen: nothing keeps it from running at two sites",
		"It ran only in the cluster to which booth or an administrator had granted the ticket",
		"Import again with --sites, and name all clusters")
	sharedTicket = severe("This ticket is left out, because several groups or a promoted role need it. The group is "+
		"frozen", "All that needed the ticket ran in the same cluster",
		"Put the resources into one group with a clusterList (docs/tasks/sites.md)"+unfreeze)
	ticketStays = warning("A site that is lost or cut off keeps the ticket, and loss-policy is left out",
		"With booth, the ticket expired, its resources stopped, and another site got it",
		"Remove booth's resources, and prepare for holdfast site takeover (docs/tasks/sites.md)")

	staysOff = note("Holdfast switches a node off, leaves it off, and does so only for groups that share storage",
		"Pacemaker rebooted every lost node", "Set action: reboot on the device, or takeover: power on groups")
	fencePassword = warning("The device's password is left out. The device works when this file has it",
		"It stood in the CIB",
		"Write it into that file on every node, readable only by root, and run holdfast fence test")
	fenceDelay = note("The delay is left out", "It decided which of two nodes shot first",
		"Only the side with the quorum fences. Set preferredFencing to choose that side")
	otherFencing = warning("This kind of fencing is left out",
		"SBD, a watchdog or a plugin of Heartbeat reset the node",
		"Use a watchdog with a lock disk (docs/tasks/quorum.md), or an agent of fence-agents (docs/tasks/fencing.md)")
	guessedPlugs = warning("The device is taken to know the nodes by their names",
		"Without pcmk_host_list or pcmk_host_map, Pacemaker asked the device", "Check plugs with holdfast fence test")
	noPlugs = warning("The device names no member of the cluster, and is left out", "It switched other machines",
		"Add it to fenceDevices, with a plug for each node")
	lostLevel = warning("The fencing level is left out: one of its devices is missing, or does not know the node",
		"All devices of a level had to succeed", "Correct fenceLevels of the node")

	ping = note("This monitor of the network is left out. Rules that use it have findings of their own",
		"It set a node attribute for location rules", "Resources of type NIC or Subnet watch the network")
)

var propertyTopics = foreign.ByName(map[string]foreign.Topic{
	"no-quorum-policy=ignore no-quorum-policy=freeze no-quorum-policy=demote": warning(
		"A node without quorum always stops its groups", "Its resources kept running",
		"Give a cluster of two nodes a coordination point (docs/tasks/quorum.md)"),
	"maintenance-mode=true": warning("All groups are frozen", "Pacemaker left all resources alone",
		"Run holdfast group unfreeze for each when Holdfast may act"),
	"stop-all-resources=true": warning("No group starts by itself", "Pacemaker kept all resources stopped",
		"Remove the property from the file, and import again"),
	"node-health-strategy shutdown-lock=true": warning("The property is left out",
		"It moved resources off sick nodes, or kept them for a node that reboots",
		"Use a PersistentGenericResource, or sysDownPolicy of the groups"),
	"cluster-name dc-version cluster-infrastructure have-watchdog last-lrm-refresh stonith-enabled stonith-timeout " +
		"symmetric-cluster placement-strategy start-failure-is-fatal maintenance-mode stop-all-resources " +
		"no-quorum-policy default-resource-stickiness default-action-timeout is-managed-default " +
		"expected-quorum-votes node-health-strategy=none": silent,
})

var metaTopics = foreign.ByName(map[string]foreign.Topic{
	"remote-node": warning("The guest is no longer a node: nothing runs resources inside it",
		"Pacemaker Remote ran resources in the guest", "Let the guest's own init system start them"),
	"multiple-active": note("A second instance is always stopped where it should not run",
		"It said what to do with a resource that was found on two nodes", "Nothing to do"),
	"clone-min": warning("One instance is enough for what depends on this clone", "It needed so many", ""),
	"target-role is-managed maintenance priority critical resource-stickiness migration-threshold failure-timeout " +
		"allow-migrate ordered collocated interleave notify globally-unique promotable clone-max clone-node-max " +
		"promoted-max master-max promoted-node-max master-node-max description provides requires remote-addr " +
		"remote-port remote-connect-timeout": silent,
})

// withoutEqual are agents that work only under Pacemaker.
var withoutEqual = foreign.ByName(map[string]foreign.Topic{
	"ocf:pacemaker:ping ocf:pacemaker:pingd ocf:heartbeat:pingd ocf:heartbeat:ethmonitor": ping,
	"ocf:pacemaker:remote": remoteNode,
	"ocf:pacemaker:ClusterMon ocf:heartbeat:ClusterMon ocf:pacemaker:SysInfo ocf:heartbeat:SysInfo " +
		"ocf:pacemaker:HealthCPU ocf:pacemaker:HealthIOWait ocf:pacemaker:HealthSMART ocf:pacemaker:attribute " +
		"ocf:heartbeat:NodeUtilization ocf:pacemaker:booth-site": warning("The resource is left out",
		"It fed Pacemaker with attributes, or reported on it",
		"Use holdfast signal set, notifiers or metrics (docs/tasks/monitoring.md)"),
	"ocf:pacemaker:controld ocf:pacemaker:o2cb ocf:heartbeat:clvm ocf:heartbeat:lvmlockd": severe(
		"The lock manager needs Corosync. It is left out, and its group is frozen",
		"GFS2, OCFS2 or shared LVM locked through it",
		"Mount the file system on one node at a time, and export it by NFS"+unfreeze),
	"ocf:linbit:drbd ocf:heartbeat:drbd": severe("DRBD is left out, and its groups are frozen",
		"It mirrored a block device between the nodes, and Pacemaker chose the Primary",
		"Create a disk group that mirrors the nodes' own disks, and copy the data (docs/tasks/volumes-cluster.md). "+
			"Put a DiskGroup resource below the Mount, and remove the dependency on DRBD's group"+unfreeze),
})
