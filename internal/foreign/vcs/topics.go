package vcs

import "github.com/holdfast-ha/holdfast/internal/foreign"

var note, warning, severe = foreign.Note.Topic, foreign.Warning.Topic, foreign.Severe.Topic

// Each topic says what became of something, what it meant, and what comes nearest.
var (
	vendorTypesMissing = warning("A types file of the product is not here, so its standard types are assumed",
		"It defines the bundled agents, with the times and limits that you may have changed by hatype",
		"Copy it beside main.cf and import again, to keep such changes")
	unknownAttribute = warning("This attribute is not known to the importer, and is left out",
		"It may come from another version or platform",
		"Look it up in your version's manual, and for its equivalent in docs/reference/attributes.md")
	outOfRange = warning("Holdfast does not take %[2]s for %[1]s, and uses its default",
		"VCS allowed more values", "For %[3]s, %[4]s")
	notLocal = warning("This value for one system now counts on all of them",
		"The attribute was localised",
		"Only attributes of a resource's type can differ between nodes. A trigger can test $HOLDFAST_NODE")
	idleAttribute = note("Holdfast's agent does not need this attribute",
		"It tuned how the agent of VCS did its work", "Nothing to do")
	lostAttribute = warning("Holdfast's agent for %[1]s has no such attribute, so it is left out",
		"It changed how the agent of VCS starts, stops or monitors the resource",
		"holdfast type show %[2]s lists what you can set")

	remoteCluster = warning("Links to other clusters are left out",
		"The Global Cluster Option let clusters watch each other",
		"Join the clusters with holdfast site join (docs/tasks/sites.md)")
	connector = note("The wide-area connector is left out: each cluster's leader does its work",
		"It connected the clusters of the Global Cluster Option", "Nothing to do")
	attachDaemon = note("VxVM's vxattachd is left out: vold attaches disks that return",
		"It reattached plexes and sites", "Nothing to do")
	otherSystem = note("This value is left out, because the group does not run on that system",
		"It would have counted there", "Write nodeAttributes when you add the node to systemList")
	lostTypeSetting = warning("This static attribute is left out, as Holdfast has an agent of its own for the type",
		"It changed how VCS treats all resources of the type", "See the limits in docs/reference/attributes.md")
	typeSettingLost = warning("%[1]s", "It changed how VCS treats all resources of the type",
		"See the limits in docs/reference/attributes.md")
	noAutomaticTakeover = warning("The group moves by itself only while its site answers, because it does not start "+
		"by itself", "With Auto, another cluster took the group over when its cluster had faulted",
		"Give it an autoStartList, and clusterFailOverPolicy auto (docs/tasks/sites-takeover.md)")
	automaticTakeover = warning("Another site takes the group over by itself only with a majority of the sites and "+
		"arbiters, and only from a synchronous replica", "With Auto, it did so whenever the cluster had faulted",
		"Give the sites one arbiter, and run holdfast site ready (docs/tasks/sites-takeover.md)")
	noRemoteClusters = warning("The other clusters of this list are not defined in the file",
		"Holdfast knows them from holdfast site join", "Set up the Global Cluster Option, and add them with haclus -add")
	notOnClusterList = severe("This cluster is not on the group's ClusterList. The group is imported as a local one, "+
		"and frozen", "It ran in one cluster of ClusterList at a time, and could fail over to another",
		"Join the clusters and give it a clusterList (docs/tasks/sites.md), then run "+
			"holdfast group unfreeze")
	priorityWeight = warning("This rank becomes priority %[1]d: in a split, the side with the greater sum wins",
		"Priority 1 was the highest, and each rank weighed about five times the next",
		"Check with holdfast quorum show which side wins")
	idlePriority = note("This rank becomes a weight, of which the greater one is more important",
		"Priority 1 was the highest", "It counts only with preferredFencing: groupPriority")
	coarseRank = warning("This priority becomes the nearest of four ranks, of which 1 is the highest",
		"It was a weight, and the greater sum won a split", "Check Priority of all groups")
	noZones = warning("The group may fail over to any of its nodes, because they have no zones or sites",
		"It failed over by itself only within a zone or site",
		"Write systemZones and autoFailOver: 2, or autoFailOver: 0")
	plainArguments = warning("The arguments have a quote without an end, so all quotes are passed on as they are",
		"The agent of VCS gave the text to the process", "Compare Arguments with what ps shows on the old node")
	refusedValue = severe("Holdfast refuses a value of this resource (%[1]s). It is left out, and its group is frozen",
		"VCS left the value to its agent", "Correct it, and import again")
	noPreference = warning("No site is preferred in a split, because no site has a Preference",
		"The site with the best preference won the fencing race", "Set preferredFencing: site and preferredSite")
	triggers = warning("Trigger scripts stay in %[1]s, and get the same arguments. They cannot rely on programs of VCS",
		"VCS ran them at these events",
		"Keep that directory on every node, and read the scripts (docs/reference/triggers.md)")
	preOnline = warning("The preonline script must say yes or no by its exit status",
		"The group came online only when the script called hagrp -online -nopre",
		"Replace that call by exit 0, and end all other paths with exit 1")
	hardCapacity = warning("A group does not start on a node whose capacity is used up",
		"Load only ranked the systems, and a system could be overloaded",
		"Check with holdfast simulate that all groups find room after the loss of a node, or raise capacity")
	otherMIB = warning("SNMP traps have Holdfast's object identifiers", "Consoles decoded traps by the MIB of VCS",
		"Load docs/HOLDFAST-MIB.txt into the console")
	community = warning("The SNMP community is left out, so traps carry the community public",
		"Consoles may accept only their own community",
		"Put it into a file that only root can read, and set communityFile (docs/tasks/notifiers.md)")

	compiledAgent = severe("Holdfast has no agent for type %[1]s. The resource is left out, and its group is frozen",
		"Its agent is a program that runs only under VCS",
		"Add a resource of type Application or SystemdUnit, or an OCF agent (holdfast type import-ocf). "+
			"Then run holdfast group unfreeze")
	scriptAgent = note("The scripts of this agent run unchanged, from the same directory",
		"It is an agent of your own", "Keep the directory on every node when you remove VCS")
	agentNotHere = warning("The directory of this agent is not on this machine, so the importer assumes scripts",
		"It is an agent of your own or of a vendor",
		"Copy it to every node. It needs the programs online, offline and monitor: a compiled agent does not run")
	renamedType = note("The type is now called %[1]s, because Holdfast has one of its name",
		"It is an agent of your own", "Use the new name in commands")
	typeRemark   = note("%[1]s", "It steered the agent framework of VCS", "Nothing to do")
	argumentLost = warning("%[1]s", "The scripts got this value of the engine or of another resource",
		"Declare an attribute for it, if the scripts read it")

	onOnly = warning("This process now stops with its group", "ProcessOnOnly was started and never stopped",
		"Put it into a parallel group of its own, if it must stay")
	noNetMask = warning("The address has no NetMask, so it gets the /%[1]d of its class",
		"The operating system chose the mask", "Compare with ip address on the old node, and correct Address")
	replica = warning("The replica must be set up again: Holdfast does not speak the protocol of VVR",
		"Volume Replicator copied these volumes to another site",
		"Create a replica of this name before the group starts (docs/tasks/replicate.md)")
	autoTakeover = warning("The group does not take over by itself while the Primary is out of reach",
		"With AutoTakeover, the default, going online made this site the Primary",
		"Run holdfast replica takeover, or set AutoTakeover for a group that only people start")
	otherShell = warning("The programs now run in %[1]s, whatever the user's shell is",
		"su ran them in the user's shell, which read its own files",
		"Check that they get the same variables and limits. Else name the user's shell in the commands")
	semicolon = severe("MonitorProcesses can't hold a semicolon. The entry ends there, and the group is frozen",
		"It was part of the process's arguments",
		"Use PidFiles or a MonitorProgram instead. Then run holdfast group unfreeze")
	notHeldBack = warning("This is left out with its resource. What replaces that, and what required it, now starts",
		"VCS did not start the resource with its group", "Disable those resources, if they must stay down")
	nfsVersion4 = warning("The server now offers version 4 of NFS too, and clients prefer that",
		"Without NFSv4Support it offered only older versions", "Mount with vers=3 where clients rely on it")
	noLockAddress = warning("This NFSRestart resource is left out, because its group has no address",
		"It told clients of NFS version 3 to reclaim their locks", "Add it with the Address by which they mount")
	nfsLocks = warning("NFS locks do not move with the group yet", "The lock state lay on shared storage",
		"Set StateDir of the NFS resource to this directory, and make it require the Mount")
	loneLogicalVolume = severe("The resource is left out, and its group is frozen: it has no LVMVolumeGroup for it",
		"It activated one logical volume",
		"Give the group that resource, unless it depends on one that has it. Then unfreeze it")
	nfsSecurity = warning("Holdfast does not start the daemon for Kerberos", "The agent of VCS started rpc.svcgssd",
		"Run gssproxy or rpc.svcgssd on each node")
	lostTarget = severe("The proxy's target is left out, so its group is frozen",
		"It mirrored the state of that resource",
		"Point TargetResName at what has taken the target's place, and unfreeze the group")
	lvmSystemID = warning("Holdfast keeps other nodes off the volume group by LVM's system ID, not by tags",
		"The agent of VCS tagged it with the node's name, or relied on fencing",
		`Set system_id_source = "uname" in lvm.conf, remove its volume_list, and run vgchange --setautoactivation n`)
	noLocks = note("This NFSRestart resource is left out: it recovers no locks",
		"It stopped and started the NFS daemons around the shares", "The NFS resource does that itself")
	noMasters = warning("DNS updates go to the host that has the domain's name",
		"The agent asked DNS for the domain's servers", "Write the primary servers into StealthMasters")
	remoteGroup = warning("The other cluster must be a Holdfast cluster, and a certificate replaces the password",
		"The resource followed or steered a group of another VCS cluster",
		"Run holdfast cluster client in the other cluster, put the result into %[1]s on every node, and "+
			"check IpAddress")

	users = warning("Users and their roles are left out, so only root can manage the cluster",
		"These users logged in to VCS",
		"Run holdfast user add NAME --role ROLE for system users, with --group for a role in one group")
	noEffect = note("Holdfast does not need this attribute", "It tuned the engine of VCS, or was for information",
		"Nothing to do")
	recipients = warning("These receivers get no mail", "They were told of this object's events",
		"Add a notifier with groups: (docs/tasks/notifiers.md)")
)

var clusterTopics = foreign.ByName(map[string]foreign.Topic{
	"UserNames Administrators Operators Guests AdministratorGroups OperatorGroups GuestGroups " +
		"DefaultGuestAccess": users,
	"UseFence": warning("Coordination points are not imported: they stand in /etc/vxfenmode, in the formats of VCS",
		"I/O fencing decided a split, and kept the loser off the disks",
		"A majority decides, and Holdfast's disk groups fence themselves. With an even number of nodes, run "+
			"holdfast quorum add (docs/tasks/quorum.md)"),
	"SecureClus FipsMode": note("Connections always use TLS", "It turned on encryption and authentication",
		"Nothing to do"),
	"ClusterAddress Stewards WACPort ConnectorState": remoteCluster,
	"ClusterRecipients": recipients,
	"EngineShutdown": warning("Nothing keeps an administrator from stopping the cluster",
		"It could refuse hastop, or ask first", "Give the role administrator to few users"),
	"CounterInterval CounterMissTolerance CounterMissAction HacliUserLevel BackupInterval AutoStartTimeout " +
		"AutoAddSystemtoCSG DeleteOnlineResource LockMemory PanicOnNoMem LogClusterUUID PrintMsg " +
		"OpenExternalCommunicationPort ClusterLocation ClusterOwner SiteAware MeterUnit MeterControl HostMeters " +
		"ProtocolNumber CredRenewFrequency LogSize GroupLimit TypeLimit ClusterTimeout EnableFFDF EnablePBF " +
		"EnableVMAutoDiscovery ReadOnly CID": noEffect,
})

var systemTopics = foreign.ByName(map[string]foreign.Topic{
	"SystemRecipients": recipients,
	"DynamicLoad": warning("A load that is set from outside is left out", "hasys -load replaced the sum of loads",
		"Use failOverPolicy: biggestAvailable, which measures"),
	"CPUUsageMonitoring CPUThresholdLevel MemThresholdLevel SwapThresholdLevel": warning(
		"These thresholds are left out", "VCS sent a message, ran a trigger or rebooted the system above them",
		"Use the alerts of your monitoring (docs/tasks/monitoring.md)"),
	"ShutdownTimeout NoAutoDisable LLTNodeId SystemLocation SystemOwner UserInt UserStr CPUBinding": noEffect,
})

var groupTopics = foreign.ByName(map[string]foreign.Topic{
	"Administrators Operators Guests AdministratorGroups OperatorGroups GuestGroups": users,
	"GroupRecipients": recipients,
	"ProPCV": warning("A start by hand on a second node is stopped only after it was noticed",
		"The kernel refused to run the group's programs on other nodes",
		"Lower offlineMonitorInterval of its resources"),
	"ContainerInfo": severe("The group's container is left out", "Its resources ran in a zone or partition",
		"Add a Container resource, and set Inside (docs/tasks/containers.md)"),
	"Authority UserStrGlobal UserIntGlobal UserStrLocal UserIntLocal UserAssoc Tag " +
		"PrintTree MeterWeight NumRetries VCSi3Info": noEffect,
})

var resourceTopics = foreign.ByName(map[string]foreign.Topic{
	"ResourceRecipients": recipients,
	"TriggerPath": warning("Triggers of this resource run from its group's directory",
		"The resource had a trigger directory of its own", "Put the scripts into triggerPath of the group"),
	"FaultPropagation": warning("A single resource cannot change faultPropagation",
		"It decided whether a fault took the parents offline", "Set it on the group or the type"),
	"ComputeStats ResourceOwner ResourceInfo LogDbg NumThreads MonitorStatsParam": noEffect,
})

// withoutEqual are the product's types that no bundled type replaces.
var withoutEqual = foreign.ByName(map[string]foreign.Topic{
	"CFSfsckd": note("The daemon of the cluster file system is left out", "It replayed the logs of CFS",
		"Nothing to do"),
	"RVGLogowner": note("The resource is left out: the disk group's master writes a replica's log",
		"It chose the node that wrote the log of a shared RVG", "Nothing to do"),
	"LVMLogicalVolume": note("The resource is left out: LVMVolumeGroup activates all volumes of its group",
		"It activated one logical volume", "Nothing to do"),
	"RestServer": warning("The REST server of VCS is left out", "Programs managed the cluster through it",
		"Let them use Holdfast's API"),
	"HostMonitor VRTSWebApp": note("This part of VCS is left out", "It served VCS itself",
		"Nothing to do"),
	"SambaShare NetBios": warning("The resource is left out: SambaServer serves what its ConfigFile has",
		"It added a share or a NetBIOS name to a running Samba", "Write it into that file on every node"),
	"Oracle Netlsnr ASMInst ASMDG": severe("Holdfast has no agent for Oracle. The resource is left out, and its "+
		"group is frozen", "A compiled agent of VCS ran the database, its listener or ASM",
		"Use the OCF agents oracle, oralsnr and oraasm, as in holdfast type import-ocf heartbeat:oracle. "+
			"Then run holdfast group unfreeze"),
	"Db2udb Sybase SybaseBk": severe("Holdfast has no agent for this database. The resource is left out, and its "+
		"group is frozen", "A compiled agent of VCS ran it",
		"Use the OCF agent db2 or sybaseASE (holdfast type import-ocf). Then run holdfast group unfreeze"),
	"LDom Zone LPAR WPAR Project MemCPUAllocator VMwareDisks": severe("This guest or partition is left "+
		"out, and its group is frozen", "VCS started it through the platform's own tools",
		"See holdfast guest --help and docs/tasks/containers.md. Then run holdfast group unfreeze"),
	"AWSIP AWSRoute53 EBSVol AzureIP AzureDNSZone AzureDisk AzureAuth GoogleIP GoogleDisk": severe("This cloud "+
		"resource is left out, and its group is frozen", "The agent moved an address or a disk by the provider's API",
		"Use the provider's OCF agent (holdfast type import-ocf). Then run holdfast group unfreeze"),
	"RVGSnapshot": severe("This snapshot resource is left out, and its group is frozen",
		"It took snapshots for a fire drill, and named them PREFIX-VOLUME",
		"Add a ReplicaSnapshot, and use its names VOLUME.LABEL above it. Then run holdfast group unfreeze"),
	"DiskReservation": severe("The SCSI reservation is left out, and its group is frozen",
		"It kept other nodes off these disks",
		"Add a fence device (docs/tasks/fencing.md), and keep takeover: storage. Then run holdfast group unfreeze"),
	"VolumeSet DiskGroupSnap Disk SFCache CSSD " +
		"PrivNIC MultiPrivNIC CRSResource": severe("This storage or RAC resource is left out, and its group is frozen",
		"It managed a feature of InfoScale that has no agent here",
		"See docs/reference/types.md for what there is. Then run holdfast group unfreeze"),
})

// Topics of the way back.
var (
	notExported = warning("main.cf has no attribute for this, so it is left out", "",
		"Set up its equivalent in VCS by hand")
	noAgentThere = severe("VCS has no agent for this type. The file defines the type, so that nothing is lost", "",
		"Write an agent for it, or replace its resources by those of type Application")
	rounded = note("Times are rounded up to whole seconds", "", "Nothing to do")
)
