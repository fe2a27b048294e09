package serviceguard

import "github.com/holdfast-ha/holdfast/internal/foreign"

var note, warning, severe = foreign.Note.Topic, foreign.Warning.Topic, foreign.Severe.Topic

// Each topic says what became of something, what it meant, and what comes nearest.
var (
	unknownKeyword = warning("This keyword is not known to the importer, and is left out",
		"It may come from another version or platform",
		"Look it up in your version's manual, and for its equivalent in docs/reference/packages.md")
	timeout = note("Holdfast chooses its own timeout for a lost node, between 300 ms and 2 s",
		"A node that was silent for so many microseconds had failed", "Set timers.peerinact for a fixed time")
	longTimeout = warning("This long timeout is left out: Holdfast takes a node for lost after at most 2 s",
		"Somebody raised it above the default, perhaps because nodes or networks pause",
		"If they still do, set timers.peerinact, up to 60s")
	wholeCapacity = warning("The capacity is rounded up to a whole number", "It had decimals",
		"Multiply capacities and weights by 1000 to keep them")
	noCapacity = warning("Weights are left out, because no node has such a capacity",
		"They kept a node from running too much", "Import the cluster's file together with the packages")
	guessedSubnet = warning("The files give no netmask for this subnet, so the importer guesses %[1]s",
		"Serviceguard took the mask from the network card",
		"Compare with ip address on a node, and import again with --subnet %[1]s or the right prefix")
	crossSubnet = severe("The address would be added on every node, so the package is frozen",
		"In a cluster across subnets, it was added only on the nodes named here",
		"Give each subnet a package for its address, with those nodes, that depends on this package with "+
			"location: same_node. Then run holdfast group unfreeze")
	toolkit = severe("This module's scripts and parameters are left out, and the package is frozen",
		"A toolkit or a replication module started, stopped and watched the application",
		"Write a group with the bundled type or the OCF agent for the application (holdfast type list), or add an "+
			"external script. Then run holdfast group unfreeze")
	genericResource = warning("The monitor of this generic resource must report to Holdfast",
		"A script set it with cmsetresource", "Let the script call holdfast signal set instead")
	ems = warning("The EMS resource is left out, so its loss no longer moves the package",
		"The Event Monitoring Service of HP-UX watched it",
		"Add a generic resource with beforeStart, and set it with holdfast signal set")
	sharedGroup = severe("The shared disk group is left out, and the package is frozen",
		"Cluster Volume Manager activated it on several nodes",
		"Write a group with a CVMVolDg resource in place of the package (docs/tasks/volumes-cluster.md)")
	softwareRAID = severe("The md array is left out, and the package is frozen", "The control script assembled it",
		"Assemble it in an external pre-script. Then run holdfast group unfreeze")
	noType = warning("The file system has no type, so the importer assumes ext4", "mount found the type itself",
		"Compare with blkid, and correct type")
	mountFlag = warning("Flags of mount other than -o and -r are left out", "They were given to the mount command",
		"Write them as options in mountOpt")
	volumeMonitor = warning("This monitor is left out, so the loss of its disks no longer moves the package by itself",
		"It read the devices, and failed the package when they were lost",
		"Add a service that reads them. A Mount fails only after its file system has met an error")
	fsckRepairs = warning("fsck also gets -y, so it repairs whatever it finds", "It had no option that answers",
		"Write -p into fsckOpt for safe repairs only, or -n for none")
	lostStep = warning("This step of the start and the halt is left out", "The master control script ran it",
		"Call it from an external script")
	otherOrder = warning("The package starts in Holdfast's order, in which this step comes earlier",
		"operation_sequence had another order",
		"Use externalPreScript, or write a group with requires (docs/reference/packages.md)")
	sharedVolumeGroup = severe("The volume groups are left out, and the package is frozen",
		"Several nodes activated them at once",
		"Activate local ones in an external pre-script, and move shared ones to a shared disk group "+
			"(docs/tasks/volumes-cluster.md). Then run holdfast group unfreeze")
	lostActivation = warning("This is left out: the script runs vgchange -a y and -a n, once and without options",
		"It changed how the volume groups were activated or deactivated", "Write it into the script for LVM")
	ownDirectory = warning("The customer defined functions still look into %[1]s, which must stay on every node",
		"They found it by $0", "Keep it when you remove Serviceguard, or write other paths into the script")
	ownReturnCode = warning("After test_return %[1]s the new script goes on, and fails only for a number up to 52",
		"The control script's own test_return decided what that number means",
		"If a failure there must end the start or the halt, write exit 1 into the new script")
	unsetVariable = warning("The customer defined functions use $%[1]s, which the new script does not set",
		"Serviceguard or another part of the control script may have set it", "Set it in the new script")
	installation = warning("$%[1]s is taken to be %[2]s, and its programs must stay when you remove Serviceguard",
		"cmcluster.conf set it", "Move the programs to a directory of their own, and correct the paths")
	externalScript = warning("The script gets start, stop and its PEV_ variables as before, but none of the shell "+
		"functions of Serviceguard", "Scripts from the template read cmcluster.conf and $SG_UTILS, for sg_log and "+
		"sg_source_pkg_env", "If it has those lines, remove them, and replace sg_log by echo")
	runTimeValue = warning("The command uses a value that only the control script knew, such as a variable or PATH. "+
		"The service does not get it",
		"The script found that value when it ran", "Write the value itself into the service's cmd")
	unstartedService = warning("The service is left out: no control script has a SERVICE_CMD for it",
		"A script may have started it with cmrunserv", "Add it under services, with its command")
	nfsToolkit = severe("The NFS exports are left out, and the package is frozen",
		"The NFS toolkit exported these directories where the package ran",
		"Write a group with NFS and Share resources in place of the package (docs/tasks/nfs.md)")
	unknownVariable = warning("This variable of the control script is left out: nothing that is imported uses it",
		"A toolkit, another version, or a program that the script started may have read it",
		"If a program needs it, set it in its command or in an external script")
	conditionalValue = severe("This assignment depends on a condition. It is left out, and the package is frozen",
		"The script chose the value when it ran, perhaps another one on each node",
		"Write one value without a condition, and import again")
	lostCommand = warning("This part of the package's scripts is left out", "It ran when the package started or halted",
		"Move it into an external script, unless it belongs to Serviceguard's template")
	strayScript = warning("This control script is left out, because no package names it",
		"It started and halted a package", "Also name the package's file, which has PACKAGE_NAME and RUN_SCRIPT")

	needsScript = severe("This needs a script that the importer can write. Without it the package is frozen",
		"%[1]s", "Import again with --scripts DIRECTORY")
	customerCommands = warning("The customer defined functions are now an external script",
		"The control script ran them between the addresses and the services",
		"Read the script, and copy it to the same path on every node")
	ownControl = warning("An external script now calls the run and halt scripts",
		"Scripts of your own started and halted the package",
		"Copy it to the same path on every node. The scripts must work without cmmodnet and cmrunserv")
	volumeGroups = warning("An external pre-script now activates the LVM volume groups",
		"Serviceguard activated the volume groups on the node of the package, and host tags kept other nodes out",
		"Read the script, and copy it to the same path on every node. It removes the tags of other nodes, also of "+
			"running ones: never activate these groups by hand unless the package is offline and frozen")
)

var (
	// silent keywords say nothing that has to be kept.
	silent foreign.Topic
	users  = warning("Access policies are left out, so only root can manage the cluster",
		"These users had a role in Serviceguard",
		"Run holdfast user add NAME --role ROLE, with --group for a package's administrator")
	noEffect = note("Holdfast does not need this parameter", "It tuned how Serviceguard did its work", "Nothing to do")
)

var clusterTopics = foreign.ByName(map[string]foreign.Topic{
	"qs_host": warning("The quorum server is left out: Holdfast does not speak its protocol",
		"It broke the tie when the cluster split into halves",
		"Run an arbiter on that host, and add it with holdfast quorum add (docs/tasks/quorum.md)"),
	"cluster_lock_lun first_cluster_lock_vg second_cluster_lock_vg": warning("The cluster lock is left out",
		"It broke the tie when the cluster split into halves", "When Serviceguard no longer uses the disk, run "+
			"holdfast lockdisk format and holdfast quorum add (docs/tasks/quorum.md)"),
	"user_name": users,
	"configured_io_timeout_extension": warning("Holdfast does not wait for the I/O of a lost node to drain",
		"It delayed failover, for NFS or distant storage", "Give the nodes fence devices (docs/tasks/fencing.md)"),
	"ip_monitor": warning("A monitored subnet counts as up while its card has a link",
		"Serviceguard also polled peers or targets",
		"For polling, use a group with a Subnet resource and NetworkHosts"),
	"generic_resource_name": warning("The cluster's own generic resource is left out",
		"Serviceguard ran its monitor on all nodes",
		"Run the monitor as a service of a multi-node package, and let it call holdfast signal set"),
	"root_disk_monitor": warning("Nothing watches the root disk", "A node whose root disk failed left the cluster",
		"Give guard a watchdog (docs/tasks/fencing.md)"),
	"load_balancing": warning("Packages start by their own policies", "Serviceguard placed them by the nodes' load",
		"Set failoverPolicy: min_package_node"),
	"auto_start_timeout network_polling_interval heartbeat_interval network_failure_detection " +
		"network_auto_failback max_configured_packages forced_pr_disable": noEffect,
	"hostname_address_family qs_addr qs_polling_interval qs_timeout_extension first_cluster_lock_pv " +
		"second_cluster_lock_pv site_name network_interface subnet polling_target volume_group ops_volume_group " +
		"user_host user_role generic_resource_type generic_resource_cmd generic_resource_scope " +
		"generic_resource_restart generic_resource_halt_timeout root_disk_monitor_interval " +
		"root_disk_monitor_exclude_nodes": silent,
})

var packageTopics = foreign.ByName(map[string]foreign.Topic{
	"user_name": users,
	"email_id": warning("This address gets no mail", "It was told when the package started, halted or failed",
		"Add a notifier with groups: (docs/tasks/notifiers.md)"),
	"script_log_file": note("Output of scripts and services goes to the log of each resource",
		"The package had a log file of its own", "See docs/tasks/troubleshooting.md"),
	"vmdk_file_name datastore_name scsi_controller disk_type": severe("The virtual disk is left out, and the package "+
		"is frozen", "VMware attached it to the node of the package", "Use a disk that all nodes reach, or a mirror"),
	"pv": warning("Holdfast does not reserve this disk, so only fencing keeps a lost node from writing to it",
		"Serviceguard protected it by a persistent reservation",
		"Give the package takeover: storage, and the nodes fence devices (docs/tasks/fencing.md)"),
	"fs_umount_opt": warning("Options of umount are left out", "They were given to the umount command",
		"Holdfast ends the processes that use the file system, and tries again"),
	"kill_processes_accessing_raw_devices": warning("Processes that were started outside the package are not "+
		"killed for using its volumes", "They were, at a halt", "Kill them in an external script"),
	"local_lan_failover_allowed net_switching_enabled": warning("Addresses do not move to a standby card",
		"HP-UX switched cards by itself", "Use a bond"),
	"service_halt_on_maintenance": warning("The service goes on running in maintenance", "It was halted then",
		"Stop it with holdfast resource offline"),
	"module_version package_description log_level user_host user_role " +
		"cvm_activation_cmd vxvol_cmd vxvm_dg_retry enable_threaded_vgchange " +
		"concurrent_vgchange_operations concurrent_fsck_operations concurrent_mount_and_umount_operations " +
		"resource_polling_interval resource_start resource_up_value": silent,
})
