package pacemaker

import "github.com/holdfast-ha/holdfast/internal/foreign"

// The names that the importer knows, for [importer.settings]. Those that are silent are translated or harmless.

var propertyTopics = foreign.ByName(map[string]foreign.Topic{
	"no-quorum-policy": warning("A node without quorum always stops its groups",
		"Its resources kept running, or the node reset itself",
		"Give a cluster of two nodes a coordination point (docs/tasks/quorum.md)"),
	"maintenance-mode=true": warning("All groups are frozen", "Pacemaker left all resources alone",
		"Run holdfast group unfreeze for each when Holdfast may act"),
	"stop-all-resources=true": warning("No group starts by itself", "Pacemaker kept all resources stopped",
		"Remove the property from the file, and import again"),
	"node-health-strategy": warning("The health of nodes is left out, so a sick node takes groups",
		"Attributes named #health kept resources off it", "Freeze the node, or use a PersistentGenericResource"),
	"shutdown-lock=true": warning("Groups leave a node that reboots", "Pacemaker kept its resources for it",
		"Set evacuateOnShutdown: false on the nodes"),
	"enable-startup-probes=false stop-orphan-resources=false stop-removed-resources=false": warning(
		"Holdfast always probes, and refuses to remove what runs",
		"Pacemaker did not look for running resources, or left removed ones running", "Nothing to do"),
	"priority-fencing-delay": warning("No side is preferred in a split",
		"The node with the more important resources won",
		"Set preferredFencing: groupPriority, and give each group the sum of its resources' priorities as priority"),
	"have-watchdog=true stonith-watchdog-timeout fencing-watchdog-timeout": otherFencing,
	"startup-fencing=false": warning("A node that nobody has seen is not taken to be down",
		"Pacemaker started its resources elsewhere without fencing it", "Run holdfast node confirm-down for it"),
	"fence-reaction=panic fencing-reaction=panic": warning("A node that is cut off from its storage is not reset",
		"It rebooted when it heard of its own fencing", "Give guard a watchdog (docs/tasks/fencing.md)"),
	"batch-limit node-action-limit load-threshold migration-limit": throttle,

	// They time Pacemaker's own daemons, or keep its files.
	"cluster-delay dc-deadtime election-timeout shutdown-escalation transition-delay crmd-transition-delay " +
		"join-integration-timeout join-finalization-timeout crmd-integration-timeout crmd-finalization-timeout " +
		"cluster-recheck-interval cluster-ipc-limit node-pending-timeout pe-input-series-max pe-warn-series-max " +
		"pe-error-series-max stonith-action fencing-action stonith-max-attempts fencing-max-attempts " +
		"fence-reaction fencing-reaction concurrent-fencing startup-fencing stop-orphan-actions " +
		"cancel-removed-actions": idleProperty,

	"cluster-name stonith-enabled stonith-timeout symmetric-cluster placement-strategy start-failure-is-fatal " +
		"maintenance-mode stop-all-resources default-resource-stickiness default-action-timeout " +
		"is-managed-default": silent,
	// Pacemaker writes these itself, or they count only with something that has a finding.
	"dc-version cluster-infrastructure have-watchdog last-lrm-refresh expected-quorum-votes enable-acl " +
		"node-health-base node-health-green node-health-yellow node-health-red shutdown-lock-limit": silent,
	// Defaults, which Holdfast shares.
	"no-quorum-policy=stop node-health-strategy=none shutdown-lock enable-startup-probes stop-orphan-resources " +
		"stop-removed-resources priority-fencing-delay=0 stonith-watchdog-timeout=0 fencing-watchdog-timeout=0 " +
		"batch-limit=0 node-action-limit=0 migration-limit=-1": silent,
})

var metaTopics = foreign.ByName(map[string]foreign.Topic{
	"remote-node": warning("The guest is no longer a node: nothing runs resources inside it",
		"Pacemaker Remote ran resources in the guest", "Let the guest's own init system start them"),
	"container": warning("The resource runs with its container and after it, and its fault restarts only itself",
		"Pacemaker restarted the container too", "Set restartLimit: 0 and the group's onlineRetryLimit"),
	"multiple-active": warning("A second instance is always stopped, and the first one goes on",
		"Pacemaker left both alone, or stopped both", "Enable the trigger violation to hear of it"),
	"clone-min": warning("One instance is enough for what depends on this clone", "It needed so many",
		"Count them in a preonline trigger"),

	"target-role is-managed maintenance priority critical resource-stickiness migration-threshold failure-timeout " +
		"allow-migrate ordered collocated interleave notify globally-unique promotable clone-max clone-node-max " +
		"promoted-max master-max requires": silent,
	// Remarks, what Holdfast does in any case, and what counts only with something that has a finding.
	"description comment provides multiple-active=stop_start multiple-active=stop_unexpected clone-min=0 " +
		"clone-min=1 promoted-node-max master-node-max allow-unhealthy-nodes container-attribute-target " +
		"remote-addr remote-port remote-connect-timeout remote-allow-migrate": silent,
})

// usualOperation are settings that do nothing, or only show an operation in Pacemaker's status.
const usualOperation = "id description record-pending start-delay=0 start-delay=0s interval=0 interval=0s "

var (
	opDefaultTopics = foreign.ByName(map[string]foreign.Topic{usualOperation + "timeout on-fail enabled": silent})
	operationTopics = foreign.ByName(map[string]foreign.Topic{
		usualOperation + "name interval timeout role on-fail enabled " + checkLevel: silent,
	})
)

var corosyncTopics = foreign.ByName(map[string]foreign.Topic{
	"totem.token": warning("Holdfast chooses its own timeout for a lost node, between 300 ms and 2 s",
		"Somebody set it, perhaps because nodes or networks pause", "If they still do, set timers.peerinact"),
	"quorum.wait_for_all quorum.last_man_standing quorum.auto_tie_breaker nodelist.node.quorum_votes": warning(
		"This rule of the quorum is left out", "It changed how many nodes a cluster needed",
		"See seedNodes and preferredFencing (docs/tasks/quorum.md)"),
	// Holdfast has a transport of its own, and two nodes have a finding.
	"totem.version totem.transport totem.cluster_uuid totem.config_version totem.crypto_cipher totem.crypto_hash " +
		"totem.crypto_model totem.secauth totem.ip_version totem.link_mode totem.rrp_mode totem.clear_node_high_bit " +
		"totem.join totem.consensus totem.max_messages totem.token_retransmits_before_loss_const " +
		"totem.interface.ringnumber totem.interface.linknumber totem.interface.bindnetaddr totem.interface.ttl " +
		"totem.interface.mcastaddr totem.interface.mcastport nodelist.node.nodeid nodelist.node.quorum_votes=1 " +
		"quorum.provider quorum.two_node quorum.expected_votes quorum.wait_for_all=0 quorum.last_man_standing=0 " +
		"quorum.auto_tie_breaker=0": silent,
})
